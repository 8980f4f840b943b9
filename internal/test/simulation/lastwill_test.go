package simulation_test

import (
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// willScene has a device with a will on the last node, and a client that watches for the will on the first.
type willScene struct {
	*simulation.Cluster
	device, watcher *simulation.Client
	node            *simulation.Node // of the device
}

func newWillScene(c *simulation.Cluster, delay uint32) willScene {
	s := willScene{Cluster: c, node: c.Nodes[len(c.Nodes)-1], watcher: connect(c, "watcher", 5, true, c.Nodes[0])}
	subscribe(c, s.watcher, "state", 1)
	s.device = c.Client("device", 5, true)
	s.device.Will = &packet.Will{Topic: "state", Payload: []byte("offline"), QoS: 1, Retain: true, Delay: delay}
	if _, err := s.device.Connect(s.node); err != nil {
		c.T.Fatal(err)
	}
	time.Sleep(time.Second)
	return s
}

// expectWills waits for d, and checks how many wills have arrived by then.
func (s willScene) expectWills(d time.Duration, want int) {
	s.T.Helper()
	if time.Sleep(d); len(s.watcher.Got()) != want {
		s.T.Fatalf("%d wills have arrived, want %d\n%s", len(s.watcher.Got()), want, s.History.About(100))
	}
}

func TestWillIsPublishedOnce(t *testing.T) {
	t.Parallel()
	three, two := simulation.Options{Nodes: 3}, simulation.Options{Nodes: 2, Settings: allowAllInNetsplit()}
	for _, tc := range []struct {
		name  string
		o     simulation.Options
		delay uint32
		run   func(willScene)
	}{
		{"its node dies", three, 0, func(s willScene) {
			s.node.PowerOff()
			s.expectWills(15*time.Second, 1)
			mustStart(s.Cluster, s.node)
			s.expectWills(time.Minute, 1)
		}},
		{"its node dies, with a delay", three, 30, func(s willScene) {
			s.node.PowerOff()
			s.expectWills(29*time.Second, 0)
			s.expectWills(16*time.Second, 1)
		}},
		{"its node dies, and the leader changes during the delay", simulation.Options{Nodes: 5}, 30, func(s willScene) {
			s.node.PowerOff()
			s.expectWills(25*time.Second, 0)
			leader := s.Leader()
			leader.Stop()
			mustStart(s.Cluster, leader)
			if s.watcher.Connected() == nil {
				mustResume(s.Cluster, s.watcher, s.Nodes[0])
			}
			s.expectWills(20*time.Second, 1)
		}},
		{"its node is declared down while it has a lease", simulation.Options{Nodes: 3, Settings: map[string]string{"netsplit_grace": "0"}}, 0, func(s willScene) {
			time.Sleep(5 * time.Second) // a new leader publishes no wills
			s.node.Kill()               // to the others, a node that runs and may publish the will looks the same
			s.expectWills(600*time.Millisecond, 0)
			s.expectWills(15*time.Second, 1)
		}},
		{"its node restarts at once", three, 0, func(s willScene) {
			s.node.Kill()
			mustStart(s.Cluster, s.node)
			s.expectWills(time.Minute, 1)
		}},
		{"its node restarts with a slow clock", three, 30, func(s willScene) {
			s.node.StepClock(-time.Minute)
			s.node.Kill()
			mustStart(s.Cluster, s.node)
			s.expectWills(25*time.Second, 0)
			s.expectWills(20*time.Second, 1)
		}},
		{"its node stops", three, 0, func(s willScene) {
			s.node.Stop()
			s.expectWills(time.Minute, 1)
		}},
		{"its node is cut off", simulation.Options{Nodes: 3, Settings: allowAllInNetsplit()}, 0, func(s willScene) {
			s.Split(s.Nodes[:2], s.Nodes[2:])
			s.expectWills(15*time.Second, 1)
			s.device.Drop()
			time.Sleep(5 * time.Second)
			s.Heal()
			s.expectWills(time.Minute, 1)
		}},
		{"one of two dies and returns", two, 0, func(s willScene) {
			s.node.Kill()
			s.expectWills(20*time.Second, 1)
			mustStart(s.Cluster, s.node)
			s.expectWills(time.Minute, 1)
		}},
		{"the client is back before one of two returns", two, 0, func(s willScene) {
			s.Split(s.Nodes[:1], s.Nodes[1:]) // the survivor cannot tell that the node has ended
			s.node.PowerOff()
			time.Sleep(5 * time.Second)
			mustResume(s.Cluster, s.device, s.Nodes[0])
			s.Heal()
			mustStart(s.Cluster, s.node)
			s.expectWills(time.Minute, 0)
		}},
		{"a takeover", three, 0, func(s willScene) {
			if _, err := s.device.TakeOver(s.Nodes[1]); err != nil {
				s.T.Fatal(err)
			}
			s.expectWills(time.Minute, 1)
		}},
		{"a takeover within the delay", three, 10, func(s willScene) {
			if _, err := s.device.TakeOver(s.Nodes[1]); err != nil {
				s.T.Fatal(err)
			}
			s.expectWills(time.Minute, 0)
		}},
		{"a resume on another node within the delay", three, 10, func(s willScene) {
			s.device.Drop()
			time.Sleep(time.Second)
			mustResume(s.Cluster, s.device, s.Nodes[1])
			s.expectWills(time.Minute, 0)
		}},
		{"DISCONNECT before its node dies", three, 0, func(s willScene) {
			s.device.Disconnect()
			time.Sleep(time.Second)
			s.node.PowerOff()
			s.expectWills(time.Minute, 0)
		}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			bubble(t, tc.o, func(c *simulation.Cluster) { tc.run(newWillScene(c, tc.delay)) })
		})
	}
}
