package simulation_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

func connectWithStatus(c *simulation.Cluster, isDurable bool, n *simulation.Node) *simulation.Client {
	c.T.Helper()
	device := c.Client("device", 5, isDurable)
	device.Will = &packet.Will{Topic: "state", Payload: []byte("offline"), QoS: 1, Retain: true}
	moveUnnoticed(c, device, n)
	return device
}

func moveUnnoticed(c *simulation.Cluster, cl *simulation.Client, n *simulation.Node) {
	c.T.Helper()
	if _, err := cl.TakeOver(n); err != nil {
		c.T.Fatalf("connecting %s to %s: %v\n%s", cl.ID, n.Name, err, c.History.About(100))
	}
}

func expectStateAfterHealing(c *simulation.Cluster, want string) {
	c.T.Helper()
	c.Heal()
	c.AwaitSettled()
	time.Sleep(3 * time.Second)
	for _, n := range c.Nodes {
		if got := readRetained(n, "state"); got != want {
			c.T.Fatalf("%s retains %q, want %q\n%s", n.Name, got, want, c.History.About(100))
		}
	}
}

// listArrivals returns the payloads that a client has received, in their order.
func listArrivals(cl *simulation.Client) (list []string) {
	for _, r := range cl.Got() {
		list = append(list, r.Payload)
	}
	return list
}

// The last packets of a device reach its former node when the network returns, before that node has its links again.
func TestAbandonedConnectionHasNoEffect(t *testing.T) {
	t.Parallel()
	for name, o := range map[string]simulation.Options{"pair": pairWith(), "three": {Nodes: 3}, "three alone": {Nodes: 3, Settings: pairSettings}} {
		for _, isDurable := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", durable=", isDurable), func(t *testing.T) {
				bubble(t, o, func(c *simulation.Cluster) {
					awaitCopies(c)
					former, next := c.Nodes[0], c.Nodes[1]
					worker, watcher := newWorker(c, "worker", true, next), connect(c, "watcher", 5, true, next)
					subscribe(c, watcher, "state", 1)
					device := connectWithStatus(c, isDurable, former)
					time.Sleep(time.Second) // until both sides know the session
					c.Split(c.Nodes[:1], c.Nodes[1:])
					c.Net.Partition("client", former.Name)
					device.Publish("state", "old", 1, true)
					device.Publish("jobs", "job", 2, false)
					device.Drop()
					time.Sleep(6 * time.Second)
					moveUnnoticed(c, device, next)
					if !isDurable { // a durable session sends it again by itself
						publish(c, device, "jobs", "job", 2, false)
					}
					publish(c, device, "state", "new", 1, true)
					c.Net.Restore("client", former.Name)
					time.Sleep(250 * time.Millisecond)
					expectStateAfterHealing(c, "new")
					expect(c, worker, "job")
					if got := listArrivals(watcher); got[len(got)-1] != "new" || device.Connected() != next {
						c.T.Errorf("the watcher got %v; the device is connected: %v", got, device.Connected() != nil)
					}
				})
			})
		}
	}
}

// The former node cannot know of the move, and accepts a late value and the will.
func TestReplacedConnectionLosesTheMerge(t *testing.T) {
	t.Parallel()
	for i := range 2 { // the journal of the leader is usually merged first
		bubble(t, pairWith(), func(c *simulation.Cluster) {
			former, next := c.Nodes[i], c.Nodes[1-i]
			old := connectWithStatus(c, false, former)
			c.Split(c.Nodes[:1], c.Nodes[1:])
			time.Sleep(6 * time.Second)
			device := connectWithStatus(c, false, next)
			publish(c, device, "state", "online", 1, true)
			publish(c, old, "state", "old", 1, true)
			old.Drop()
			time.Sleep(time.Second)
			if expectStateAfterHealing(c, "online"); device.Connected() != next {
				c.T.Error("the merge has closed the later connection")
			}
		})
	}
}

// Some segments are late, so the will and the next message race on their ways to a third node.
func TestWillPrecedesTheNextConnection(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Nodes: 3, Loss: 5}, func(c *simulation.Cluster) {
		watcher := connect(c, "watcher", 5, true, c.Nodes[2])
		subscribe(c, watcher, "state", 1)
		device := connectWithStatus(c, false, c.Nodes[1])
		device.Will.Retain = false
		var want []string
		for i := range 24 {
			moveUnnoticed(c, device, c.Nodes[i%2])
			publish(c, device, "state", "online", 1, false)
			want = append(want, "offline", "online")
		}
		time.Sleep(time.Second)
		if got := listArrivals(watcher); !slices.Equal(got, want) {
			c.T.Errorf("the watcher got %v", got)
		}
	})
}

func TestLaterValueWinsWhateverTheClocksSay(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		clockErrors []time.Duration
		step        time.Duration
	}{
		"the first node is ahead":       {clockErrors: []time.Duration{day}},
		"the second node is ahead":      {clockErrors: []time.Duration{0, day}},
		"a clock is set during the cut": {step: day},
	} {
		t.Run(name, func(t *testing.T) {
			o := pairWith()
			o.ClockErrors = tc.clockErrors
			bubble(t, o, func(c *simulation.Cluster) {
				for i, n := range c.Nodes {
					busy, quiet := connect(c, "busy", 5, false, n), connect(c, "quiet", 5, false, c.Nodes[1-i])
					c.Split(c.Nodes[:1], c.Nodes[1:])
					n.StepClock(tc.step)
					for _, value := range numbered("earlier", 10) {
						publish(c, busy, "state", value, 1, true)
					}
					time.Sleep(time.Second)
					publish(c, quiet, "state", "later", 1, true)
					expectStateAfterHealing(c, "later")
				}
			})
		})
	}
}
