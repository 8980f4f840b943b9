package clustertest_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// mosquittoBacklog is just below the 1,000 messages that mosquitto queues for a client by default. It discards further
// ones before the bridge can see them.
const mosquittoBacklog = 900

// TestSystemBridgeBursts sends bursts at QoS 1 and 2 in both directions between mosquitto with its default settings and a broker
// with the packaged broker.conf. Each message must arrive exactly once.
func TestSystemBridgeBursts(t *testing.T) {
	t.Parallel()
	skipShort(t)
	remote, _ := startMosquittoWith(t, "")
	n := newPackagedNode(t, "plugins.vmq_bridge = on", "vmq_bridge.tcp.b = "+remote,
		"vmq_bridge.tcp.b.topic.1 = out1 out 1", "vmq_bridge.tcp.b.topic.2 = out2 out 2",
		"vmq_bridge.tcp.b.topic.3 = in1 in 1", "vmq_bridge.tcp.b.topic.4 = in2 in 2")
	start(t, n)
	awaitBridge(t, []*clustertest.Node{n})
	for _, qos := range []byte{1, 2} {
		t.Run(fmt.Sprint("out at QoS ", qos), func(t *testing.T) {
			b := newBurst(t, n.MQTT, remote, fmt.Sprint("out", qos), qos)
			controlBridge(t, n, "stop") // so that the bridge sends the whole backlog as fast as it can
			b.publish(t, *bridged)
			controlBridge(t, n, "start")
			b.expectAll(t)
		})
		t.Run(fmt.Sprint("in at QoS ", qos), func(t *testing.T) {
			b := newBurst(t, remote, n.MQTT, fmt.Sprint("in", qos), qos)
			b.publish(t, mosquittoBacklog)
			b.expectAll(t)
		})
	}
}

// newPackagedNode returns a node with the broker.conf of the packages. Only its addresses and the given settings differ.
func newPackagedNode(t *testing.T, settings ...string) *clustertest.Node {
	t.Helper()
	n := newNode(t, "packaged")
	files := filepath.Join("..", "..", "..", "scripts", "packages", "files")
	own := append(slices.Clip(settings), "listener.tcp.default = "+n.MQTT, "listener.http.default = "+n.HTTP, "listener.vmq.clustering = "+n.Cluster)
	for _, name := range []string{"broker.conf", "vmq.acl", "vmq.passwd"} {
		text, err := os.ReadFile(filepath.Join(files, name))
		if err != nil {
			t.Fatal(err)
		}
		if name == "broker.conf" {
			text = append(text, strings.Join(own, "\n")...)
		}
		if err := os.WriteFile(filepath.Join(n.Dir, name), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return n
}

func controlBridge(t *testing.T, n *clustertest.Node, verb string) {
	t.Helper()
	if r := n.Admin(t.Context(), "bridge", verb, "name=b"); r.Code != 0 {
		t.Fatalf("bridge %s: %s", verb, r.Stderr)
	}
}

// burst is a series of messages from a publisher on one broker to a subscriber on the other.
type burst struct {
	publisher, subscriber *client
	topic                 string
	qos                   byte
	payloads              []string
}

func newBurst(t *testing.T, from, to, topic string, qos byte) *burst {
	t.Helper()
	b := &burst{
		publisher: connect(t, who{Addr: from, ID: "publisher", Version: 5}), subscriber: connect(t, who{Addr: to, ID: "subscriber", Version: 5}),
		topic: topic, qos: qos, payloads: payloads(topic, *bridged),
	}
	b.subscriber.subscribe(t, topic, 0) // without acknowledgements the subscriber is faster than the bridge, so its queue cannot overflow
	return b
}

func (b *burst) countReceived() int {
	b.subscriber.mu.Lock()
	defer b.subscriber.mu.Unlock()
	return len(b.subscriber.inbox)
}

// publish sends the messages, ten at a time, and stays at most lead messages ahead of the subscriber.
func (b *burst) publish(t *testing.T, lead int) {
	t.Helper()
	var next atomic.Int64
	var group errgroup.Group
	for range 10 {
		group.Go(func() error {
			for i := int(next.Add(1)) - 1; i < len(b.payloads); i = int(next.Add(1)) - 1 {
				err := poll.Within(patience, func() error {
					if arrived := b.countReceived(); i-arrived >= lead {
						return fmt.Errorf("only %d of the first %d messages have arrived", arrived, i)
					}
					return nil
				})
				if err != nil {
					return err
				}
				if err := b.publisher.tryPublish(b.topic, b.payloads[i], b.qos, false); err != nil {
					return err
				}
			}
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		t.Fatal(err)
	}
}

// expectAll waits for as long as messages keep arriving, and checks that each has arrived once.
func (b *burst) expectAll(t *testing.T) {
	t.Helper()
	for count := b.countReceived(); count < len(b.payloads); count = b.countReceived() {
		await(t, func() error {
			if b.countReceived() == count {
				return fmt.Errorf("only %d of %d messages have arrived", count, len(b.payloads))
			}
			return nil
		})
	}
	got, want := slices.Sorted(slices.Values(payloadsOf(b.subscriber.peek()))), slices.Sorted(slices.Values(b.payloads))
	if !slices.Equal(got, want) {
		t.Errorf("%d messages were sent and %d arrived, of which %d are different", len(want), len(got), len(slices.Compact(got)))
	}
}
