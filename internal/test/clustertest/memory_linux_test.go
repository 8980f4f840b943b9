package clustertest_test

import (
	"cmp"
	"flag"
	"fmt"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/mqtttest"
)

var (
	memoryBudget = flag.Int("memory-budget", 256, "memory_budget of TestMemoryBudget, in MiB")
	memoryLoad   = flag.Float64("memory-load", 0, "how many times its budget TestMemoryBudget offers; 0 runs a sample")
)

// flood publishes p count times, and counts the messages that the broker accepts.
func flood(c *mqtttest.Conn, p packet.Publish, count int, accepted *atomic.Int64) error {
	go func() {
		var head []byte
		for i := range count {
			p.PacketID = uint16(i + 1)
			head, _ = packet.AppendPublishHead(head[:0], packet.V5, &p)
			(&net.Buffers{head, p.Payload}).WriteTo(c.Conn)
		}
	}()
	for range count {
		ack, err := mqtttest.Expect[*packet.Ack](c)
		if err != nil {
			return fmt.Errorf("a publisher: %w", err)
		}
		if !ack.Reason.Failed() {
			accepted.Add(1)
		}
	}
	return nil
}

// overload has one subscriber and one publisher for each topic. The subscribers never read, and are all on the first node.
type overload struct {
	name                 string
	topics, size         int
	qos                  byte
	isDurable, isOffline bool
	sampleLoad           float64
	share                string
	// isUnreachable: the first node is down while the second one accepts all messages, and then returns.
	isUnreachable bool
}

// The full measurement is: go test ./internal/test/clustertest -v -run TestMemoryBudget -memory-load 10.
func TestMemoryBudget(t *testing.T) {
	if skipShort(t); clustertest.RaceEnabled {
		t.Skip("the race detector multiplies the use of memory")
	}
	t.Parallel()
	for _, o := range []overload{
		{name: "stalled subscribers", topics: 16, size: 60_000, qos: 1, sampleLoad: 1.5},
		{name: "stalled durable subscribers", topics: 16, size: 60_000, qos: 2, isDurable: true, sampleLoad: 0.25},
		{name: "large packets", topics: 16, size: 4 << 20, qos: 1, sampleLoad: 1.5},
		// A message store compacts its tables for the first time after about 24 of these messages.
		{name: "large packets for an unreachable node", topics: 16, size: 8 << 20, qos: 2, isDurable: true, isUnreachable: true, sampleLoad: 0.75},
		{name: "offline group", topics: 4, size: 60_000, qos: 2, isDurable: true, isOffline: true, share: "$share/workers/", sampleLoad: 0.25},
	} {
		t.Run(o.name, o.run)
	}
}

func (o overload) run(t *testing.T) {
	// With the default timeout, the load of the machine would decide whether the link breaks.
	nodes := startCluster(t, 2, fmt.Sprintf("memory_budget = %dMB", *memoryBudget), "link_ack_timeout = 5m",
		"max_online_messages = -1", "max_offline_messages = -1", "max_inflight_messages = 1000",
		"allow_register_during_netsplit = on", "allow_publish_during_netsplit = on", "allow_subscribe_during_netsplit = on")
	await(t, func() error { return clustertest.CheckCopies(t.Context(), clustertest.CopyCurrent, nodes...) })
	running := nodes
	if o.isUnreachable {
		running = nodes[1:]
	}
	var publishers []*mqtttest.Conn
	for i := range o.topics {
		id := fmt.Sprint("sub", i)
		if sub := dialPlain(t, nodes[0], id, o.isDurable, fmt.Sprint(o.share, "t/", i)); o.isOffline {
			sub.Close()
			awaitSession(t, nodes[0], id, offline(nodes[0], 0))
		}
		publishers = append(publishers, dialPlain(t, running[i%len(running)], fmt.Sprint("pub", i), o.isDurable, ""))
	}
	good := dialPlain(t, running[0], "good", false, "echo")
	if o.isUnreachable {
		nodes[0].Kill()
	}
	count, payload := int(cmp.Or(*memoryLoad, o.sampleLoad)*float64(*memoryBudget<<20))/o.topics/o.size+1, make([]byte, o.size)
	var accepted atomic.Int64
	var floods errgroup.Group
	for i, c := range publishers {
		floods.Go(func() error {
			return flood(c, packet.Publish{Topic: fmt.Sprint("t/", i), QoS: o.qos, Payload: payload}, count, &accepted)
		})
	}
	done := make(chan error, 1)
	go func() { done <- floods.Wait() }()
	for isOver := false; !isOver; time.Sleep(100 * time.Millisecond) {
		isOver = len(done) > 0
		if _, err := mqtttest.Ask[*packet.Publish](good, &packet.Publish{Topic: "echo", Payload: []byte("hello")}); err != nil {
			t.Fatal("the well-behaved client:", err)
		}
		if _, err := running[0].Copies(t.Context()); err != nil {
			t.Fatal("cluster show:", err)
		}
	}
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	offered := int64(count * o.topics)
	if o.isUnreachable {
		checkSpooled(t, nodes[1], offered*int64(o.size))
		start(t, nodes[0])
	}
	await(t, func() error { return o.checkAccounts(t, nodes, offered, accepted.Load()) })
	for _, n := range nodes {
		checkPeakMemory(t, n)
	}
}

// checkSpooled fails if the node has kept to its budget by refusing messages that belong on its disk.
func checkSpooled(t *testing.T, n *clustertest.Node, want int64) {
	counters, err := n.Counters(t.Context())
	if got := counters["cluster_spool_bytes"]; err != nil || got < want {
		t.Errorf("%s stores %d bytes for the other node, want %d; it has refused %d messages; error %v", n.Name, got, want, counters["memory_refusals"], err)
	}
}

// checkPeakMemory is for a node under overload, whose garbage may exceed the budget.
func checkPeakMemory(t *testing.T, n *clustertest.Node) { checkPeakBelow(t, n, 1.4) }

func checkPeakBelow(t *testing.T, n *clustertest.Node, budgets float64) {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.PID()))
	var kib float64
	fmt.Sscanf(oneLine(t, string(status), "VmHWM:"), "VmHWM: %f", &kib)
	ratio := kib / 1024 / float64(*memoryBudget)
	if t.Logf("%s took %.2f times its budget", n.Name, ratio); ratio == 0 || ratio >= budgets {
		t.Errorf("want less than %.1f times:\n%s", budgets, n.Admin(t.Context(), "node", "status").Stdout)
	}
}

// checkAccounts fails if a message was dropped, or refused without being counted. An accepted one is in a queue, unless the broker has
// disconnected its clean subscriber.
func (o overload) checkAccounts(t *testing.T, nodes []*clustertest.Node, offered, accepted int64) error {
	sessions, err := nodes[0].Sessions(t.Context())
	if err != nil {
		return err
	}
	var queued, dropped, refused int64
	for _, s := range sessions {
		queued += int64(s.WaitingAcks)
	}
	for _, n := range nodes {
		counters, err := n.Counters(t.Context())
		if err != nil {
			return err
		}
		queued += counters["queue_message_waiting"] // in sessions and in groups
		dropped, refused = dropped+counters["queue_message_drop"], refused+counters["memory_refusals"]+counters["overflow_refused"]
	}
	accounts := fmt.Errorf("offered %d, refused %d, accepted %d, queued %d, dropped %d", offered, refused, accepted, queued, dropped)
	subscribers := slices.DeleteFunc(sessions, func(s clustertest.Session) bool { return !strings.HasPrefix(s.ClientID, "sub") })
	hasLostSubscriber := !o.isDurable && len(subscribers) < o.topics
	if accepted+refused != offered || dropped > 0 || queued != accepted && !hasLostSubscriber {
		return accounts
	}
	t.Log(accounts)
	return nil
}

func TestDoctorReportsShortMemory(t *testing.T) {
	skipShort(t)
	t.Parallel()
	n := startCluster(t, 1, "memory_budget = 128MB", "max_online_messages = -1", "max_online_bytes = 0")[0]
	dialPlain(t, n, "sub", false, "t")
	pub := dialPlain(t, n, "pub", false, "")
	await(t, func() error {
		// With QoS 1, the publisher would wait until the subscriber is disconnected, which frees the memory.
		for range 3000 {
			pub.Send(&packet.Publish{Topic: "t", Payload: make([]byte, 8000)})
		}
		if r := n.Admin(t.Context(), "doctor"); !strings.Contains(r.Stdout, "is short of memory") {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
	if status := n.Admin(t.Context(), "node", "status").Stdout; !regexp.MustCompile(`memory_queues\W+\d{8}`).MatchString(status) {
		t.Errorf("node status does not show the queue:\n%s", status)
	}
}
