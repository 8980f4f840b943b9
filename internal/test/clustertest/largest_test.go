package clustertest_test

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/mqtttest"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// largest is the remaining length of the largest packets that clients send; `make soak` takes that of the
// protocol.
var largest = flag.Int("largest", 6<<20, "bytes of the largest packets of TestLargestPackets, at most 268435455")

// largestTakes limits each operation with one of them, which passes through the log of each member.
// A client whose connection breaks meanwhile sends it again.
const largestTakes = 5 * time.Minute

// TestLargestPackets sends packets that are as large as the settings let them be to the leader and to a
// follower, and kills that node behind each: the cluster serves all the while, and the node afterwards.
func TestLargestPackets(t *testing.T) {
	t.Parallel()
	skipShort(t)
	nodes := startCluster(t, 3, "max_client_id_size = 65535", "max_connect_size = 0", "max_retained_message_size = 0", "max_retained_bytes = infinity")
	packets := []struct {
		name string
		send func(*clustertest.Node) error
	}{
		{"SUBSCRIBE", largestSubscribe},
		{"PUBLISH", func(n *clustertest.Node) error { return publishRetained(n, "large", *largest-1000) }},
		{"PUBLISH that is retained", func(n *clustertest.Node) error {
			return publishRetained(n, "kept", min(*largest, meta.MaxRetainedSize)-1000)
		}},
		{"CONNECT", largestConnect},
	}
	for _, role := range []string{"leader", "follower"} {
		for _, p := range packets {
			t.Run(role+" "+p.name, func(t *testing.T) {
				i := leaderOf(t, nodes)
				if role == "follower" {
					i = (i + 1) % len(nodes)
				}
				ctx, cancel := context.WithTimeout(t.Context(), largestTakes)
				defer cancel()
				if err := poll.Await(ctx, func() error { return p.send(nodes[i]) }); err != nil {
					t.Fatal(err)
				}
				for _, n := range nodes {
					serves(t, n)
				}
				nodes[i].Kill()
				serves(t, nodes[(i+1)%len(nodes)])
				if err := nodes[i].Start(ctx); err != nil { // it reads all of that
					t.Fatal(err)
				}
				awaitMembers(t, nodes...)
				for _, n := range nodes {
					serves(t, n)
				}
			})
		}
	}
	c := connect(t, who{Addr: nodes[0].MQTT, ID: "late", Version: 4})
	c.subscribe(t, "kept", 0)
	await(t, func() error {
		c.mu.Lock()
		defer c.mu.Unlock()
		if len(c.inbox) != 1 || len(c.inbox[0].Payload) != min(*largest, meta.MaxRetainedSize)-1000 {
			return fmt.Errorf("%d retained messages, not the one that was kept", len(c.inbox))
		}
		return nil
	})
}

// serves fails the test unless a durable client connects to a node, subscribes, and receives its
// own message.
func serves(t *testing.T, n *clustertest.Node) {
	t.Helper()
	var c *client
	await(t, func() (err error) { // an election may be under way
		c, err = tryConnect(who{Addr: n.MQTT, ID: "ordinary", Version: 5, Durable: true})
		return err
	})
	defer c.close()
	c.subscribe(t, "ordinary", 1)
	c.publish(t, "ordinary", n.Name, 1, false)
	await(t, func() error { // an acknowledgement may be lost with its node, so a former one may come again
		if got := payloadsOf(c.peek()); !slices.Contains(got, n.Name) {
			return fmt.Errorf("the ordinary client got %q from %s", got, n.Name)
		}
		return nil
	})
}

// exchange connects a client that no library would be, sends a packet unless it is nil, and returns the
// answer.
func exchange(n *clustertest.Node, hello *packet.Connect, p packet.Packet) (packet.Packet, error) {
	c, err := mqtttest.Dial(context.Background(), n.MQTT)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	if err := c.SetDeadline(time.Now().Add(largestTakes)); err != nil {
		return nil, err
	}
	hello.ReceiveMaximum, hello.RequestProblem = 65535, true
	answer, err := c.Connect(hello)
	if err != nil || p == nil {
		return answer, err
	}
	return mqtttest.Ask[packet.Packet](c, p)
}

func largestSubscribe(n *clustertest.Node) error {
	const size = 65_000
	p := &packet.Subscribe{PacketID: 1}
	for i := range *largest / (size + 10) {
		p.Subscriptions = append(p.Subscriptions, message.Subscription{Filter: fmt.Sprintf("%05d%s", i, strings.Repeat("x", size-5)), QoS: 1})
	}
	answer, err := exchange(n, &packet.Connect{Version: 5, ClientID: "subscriber", SessionExpiry: durableExpiry, HasSessionExpiry: true}, p)
	if err != nil {
		return fmt.Errorf("SUBSCRIBE of %d filters: %w", len(p.Subscriptions), err)
	}
	a, ok := answer.(*packet.Suback)
	if !ok || len(a.Reasons) != len(p.Subscriptions) || slices.ContainsFunc(a.Reasons, packet.Reason.Failed) {
		return fmt.Errorf("SUBSCRIBE of %d filters was answered with %.200s", len(p.Subscriptions), fmt.Sprintf("%+v", answer))
	}
	return nil
}

func publishRetained(n *clustertest.Node, topic string, size int) error {
	answer, err := exchange(n, &packet.Connect{Version: 4, ClientID: "publisher", CleanStart: true},
		&packet.Publish{Topic: topic, PacketID: 1, QoS: 1, Retain: true, Payload: make([]byte, size)})
	if a, ok := answer.(*packet.Ack); err == nil && (!ok || a.Reason.Failed()) {
		err = fmt.Errorf("answered with %+v", answer)
	}
	if err != nil {
		return fmt.Errorf("PUBLISH of %d bytes: %w", size, err)
	}
	return nil
}

// largestConnect connects a client with a retained will that has as many properties as possible.
func largestConnect(n *clustertest.Node) error {
	will := &packet.Will{Topic: "will", Payload: make([]byte, 65_535), QoS: 1, Retain: true, Properties: &message.Properties{}}
	value := strings.Repeat("x", 65_000)
	for range (*largest - 300_000) / (len(value) + 10) {
		will.Properties.User = append(will.Properties.User, message.UserProperty{Name: "n", Value: value})
	}
	_, err := exchange(n, &packet.Connect{
		Version: 5, ClientID: strings.Repeat("c", 65_535), SessionExpiry: durableExpiry, HasSessionExpiry: true,
		Username: strings.Repeat("u", 65_535), HasUsername: true, Will: will,
	}, nil)
	return err
}
