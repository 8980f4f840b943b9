package embeddedtest_test

import (
	"errors"
	"fmt"
	"strconv"
	"sync"
	"testing"

	mqtt "github.com/mochi-mqtt/server/v2"
	"github.com/mochi-mqtt/server/v2/hooks/auth"
	"github.com/mochi-mqtt/server/v2/packets"
	"go.uber.org/goleak"

	"github.com/mqadmin/mqadmin/api/client"
	"github.com/mqadmin/mqadmin/api/embedded"
	"github.com/mqadmin/mqadmin/api/embedded/embeddedtest"
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
	"github.com/mqadmin/mqadmin/internal/test/kit/mqtttest"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(machine.Isolate(m)) }

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func connect(t *testing.T, n *embeddedtest.Node, id string) (c *mqtttest.Conn) {
	t.Helper()
	poll.UntilNil(t, "a connection to "+n.Name, func() (err error) {
		c, _, err = mqtttest.Join(t.Context(), n.Address, &packet.Connect{Version: packet.V311, ClientID: id})
		return err
	})
	c.Timeout = poll.Patience
	t.Cleanup(func() { c.Close() })
	return c
}

func addGroup(t *testing.T, n *embeddedtest.Node) {
	t.Helper()
	conn, err := n.Admin()
	must(t, err)
	_, err = pb.NewGroupServiceClient(conn).AddGroup(t.Context(), &pb.AddGroupRequest{Name: "g", Topic: "jobs/#"})
	must(t, err)
}

// tally counts the payloads that its handler gets.
type tally struct {
	mu   sync.Mutex
	seen map[string]int
}

func (y *tally) handle(_ *mqtt.Client, _ packets.Subscription, pk packets.Packet) {
	y.mu.Lock()
	defer y.mu.Unlock()
	if y.seen == nil {
		y.seen = map[string]int{}
	}
	y.seen[string(pk.Payload)]++
}

// await waits for the payloads from 0 to n-1, and returns the number of repetitions.
func (y *tally) await(t *testing.T, n int) (repeats int) {
	t.Helper()
	poll.UntilNil(t, "all messages", func() error {
		y.mu.Lock()
		defer y.mu.Unlock()
		repeats = 0
		for i := range n {
			count := y.seen[strconv.Itoa(i)]
			if count == 0 {
				return fmt.Errorf("message %d of %d is missing", i, n)
			}
			repeats += count - 1
		}
		return nil
	})
	return repeats
}

func publishRange(t *testing.T, n *embeddedtest.Node, topic string, from, to int) {
	t.Helper()
	for i := from; i < to; i++ {
		must(t, n.Publish(topic, []byte(strconv.Itoa(i)), false, 2))
	}
}

func TestCrashedNodeKeepsItsDataAndSaysNothing(t *testing.T) {
	n := embeddedtest.Cluster(t, 1, nil)[0]
	addGroup(t, n)
	c, _, err := mqtttest.Join(t.Context(), n.Address, &packet.Connect{Version: packet.V5, ClientID: "a"})
	must(t, err)
	defer c.Close()
	publishRange(t, n, "jobs/a", 0, 20)
	n.Crash()
	if p, err := c.Receive(); err == nil {
		t.Errorf("a crashed node has sent %+v", p)
	}
	if err := n.Publish("jobs/a", nil, false, 1); !errors.Is(err, embedded.ErrClosed) {
		t.Errorf("Publish on a crashed node: %v", err)
	}
	n.Start()
	var jobs tally
	must(t, n.Subscribe("$share/g/jobs/#", 1, jobs.handle))
	jobs.await(t, 20)

	conn, err := client.Dial(t.Context(), client.Config{Socket: n.AdminSocket})
	must(t, err)
	defer conn.Close()
	_, err = pb.NewNodeServiceClient(conn).PingNode(t.Context(), &pb.PingNodeRequest{})
	must(t, err)
}

func TestNoJobIsLostInTheCrashOfEitherNode(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	var jobs tally
	nodes := embeddedtest.Cluster(t, 2, func(s *embedded.Server) error {
		return errors.Join(s.AddHook(new(auth.AllowHook), nil), s.Subscribe("$share/g/jobs/#", 1, jobs.handle))
	})
	addGroup(t, nodes[0])
	sent := 0
	for i, victim := range nodes {
		// The publisher is still sending when the node crashes. Only acknowledged jobs count.
		server, result := victim.Server, make(chan int)
		busy := make(chan struct{})
		go func(next int) {
			for first := next; server.Publish("jobs/a", []byte(strconv.Itoa(next)), false, 2) == nil; next++ {
				if next == first+200 {
					close(busy)
				}
			}
			result <- next
		}(sent)
		<-busy
		victim.Crash()
		sent = <-result
		jobs.await(t, sent)
		publishRange(t, nodes[1-i], "jobs/a", sent, sent+50)
		sent += 50
		jobs.await(t, sent)
		victim.Start()
	}
}

func TestPlannedRestartsRepeatNothing(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	var jobs tally
	nodes := embeddedtest.Cluster(t, 2, func(s *embedded.Server) error { return s.Subscribe("$share/g/jobs/#", 1, jobs.handle) })
	addGroup(t, nodes[0])
	for i, n := range nodes {
		publishRange(t, n, "jobs/a", 100*i, 100*i+100)
		n.Restart()
	}
	if repeats := jobs.await(t, 200); repeats > 0 {
		t.Errorf("%d jobs were repeated", repeats)
	}
}

func TestCutNodeCatchesUpAfterHeal(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	nodes := embeddedtest.Cluster(t, 2, nil)
	sub := connect(t, nodes[1], "sub")
	must(t, sub.Subscribe("a", 1))
	nodes[1].Cut()
	conn, err := nodes[0].Admin()
	must(t, err)
	poll.Until(t, "the other node is down", func() bool {
		view, _ := pb.NewClusterServiceClient(conn).ShowCluster(t.Context(), &pb.ShowClusterRequest{})
		return len(view.GetMembers()) == 2 && view.GetMembers()[0].GetRunning() != view.GetMembers()[1].GetRunning()
	})
	must(t, nodes[0].Publish("a", []byte("during the cut"), false, 1))
	nodes[1].Heal()
	p, err := mqtttest.Expect[*packet.Publish](connect(t, nodes[1], "sub"))
	must(t, err)
	if string(p.Payload) != "during the cut" {
		t.Errorf("got %q", p.Payload)
	}
}

func TestThreeNodesSurviveTheStopOfOne(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	nodes := embeddedtest.Cluster(t, 3, nil)
	var got tally
	must(t, nodes[2].Subscribe("a", 1, got.handle))
	nodes[0].Stop()
	publishRange(t, nodes[1], "a", 0, 10)
	got.await(t, 10)
}
