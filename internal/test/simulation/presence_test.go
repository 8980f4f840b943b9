package simulation_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

const presenceFilter = "$SYS/brokers/+/clients/+/+"

type presenceEvent struct {
	ClientID, Node, Order, Reason string
	isOnline                      bool
}

// readPresence returns the events that the readers have received, by client and in order.
func readPresence(c *simulation.Cluster, readers ...*simulation.Client) map[string][]presenceEvent {
	events := map[string][]presenceEvent{}
	for _, r := range readers {
		for _, m := range r.Got() {
			e := presenceEvent{isOnline: strings.HasSuffix(m.Topic, "/connected")}
			if err := json.Unmarshal([]byte(m.Payload), &e); err != nil {
				c.T.Fatal(err)
			}
			events[e.ClientID] = append(events[e.ClientID], e)
		}
	}
	for _, list := range events {
		slices.SortFunc(list, func(a, b presenceEvent) int { return strings.Compare(a.Order, b.Order) })
	}
	return events
}

// expectPresence checks that the last event of each client says whether and where it is connected.
func expectPresence(c *simulation.Cluster, clients []*simulation.Client, readers ...*simulation.Client) {
	c.T.Helper()
	events := readPresence(c, readers...)
	for _, cl := range clients {
		var got, want string
		if list := events[cl.ID]; len(list) > 0 && list[len(list)-1].isOnline {
			got = list[len(list)-1].Node
		}
		if n := cl.Connected(); n != nil {
			want = n.FullName()
		}
		if got != want {
			c.T.Errorf("%s is on %q, but its events are %+v", cl.ID, want, events[cl.ID])
		}
	}
}

func expectReasons(c *simulation.Cluster, reader *simulation.Client, id string, want ...string) {
	c.T.Helper()
	var got []string
	for _, e := range slices.Compact(readPresence(c, reader)[id]) {
		got = append(got, e.Reason)
	}
	if !slices.Equal(got, want) {
		c.T.Errorf("%s: reasons %q, want %q", id, got, want)
	}
}

// churn connects, takes over and disconnects clients at random.
func churn(c *simulation.Cluster, clients []*simulation.Client, nodes []*simulation.Node, steps int) {
	for range steps {
		switch cl := clients[c.Number(len(clients))]; c.Number(5) {
		case 0:
			cl.Disconnect()
		case 1:
			cl.Drop()
		default:
			if _, err := cl.TakeOver(nodes[c.Number(len(nodes))]); err != nil {
				c.T.Fatalf("%s: %v", cl.ID, err)
			}
		}
	}
}

func TestPresenceIsExactAfterChurnAndAKill(t *testing.T) {
	t.Parallel()
	for seed := range 3 {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			o := pairWith("presence_events", "on", "max_online_messages", "-1")
			o.Seed, o.Nodes = uint64(seed+1), 2+seed/2%2
			bubble(t, o, func(c *simulation.Cluster) {
				victim := c.Nodes[seed%2]
				rest := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *simulation.Node) bool { return n == victim })
				reader := connect(c, "reader", 4, false, rest[0])
				subscribe(c, reader, presenceFilter, 1)
				group := []*simulation.Client{connect(c, "w1", 5, true, rest[0]), connect(c, "w2", 5, true, victim)}
				for _, w := range group {
					subscribe(c, w, "$share/g/"+presenceFilter, 1)
				}
				var clients []*simulation.Client
				for i := range 150 {
					clients = append(clients, c.Client(fmt.Sprint("dev/", i), byte(4+i%2), i%3 == 0))
				}
				awaitCopies(c)
				churn(c, clients, c.Nodes, 900)
				for _, cl := range clients[:40] { // their events are on the way at the kill
					cl.Drop()
					time.Sleep(50 * time.Microsecond)
				}
				victim.Kill()
				churn(c, clients, rest, 100)
				time.Sleep(20 * time.Second)
				expectPresence(c, clients, reader)
				startNode(c, victim)
				c.AwaitSettled()
				if _, err := group[1].Connect(victim); err != nil {
					c.T.Fatal(err)
				}
				time.Sleep(5 * time.Second)
				expectPresence(c, clients, reader)
				expectPresence(c, clients, group...)
			})
		})
	}
}

func TestPresenceNamesEachEndOnce(t *testing.T) {
	t.Parallel()
	for name, settings := range map[string]map[string]string{"alone": pairWith("presence_events", "on").Settings, "strict": {"presence_events": "on"}} {
		t.Run(name, func(t *testing.T) {
			bubble(t, simulation.Options{Seed: 1, Nodes: 2, Settings: settings}, func(c *simulation.Cluster) {
				n, reader := c.Nodes[0], connect(c, "reader", 5, false, c.Nodes[1])
				subscribe(c, reader, presenceFilter, 1)
				connect(c, "a", 4, true, n).Disconnect()
				connect(c, "b", 4, false, n).Drop()
				connect(c, "c", 5, true, c.Nodes[1])
				connect(c, "c", 5, true, n)
				time.Sleep(time.Second)
				killFirst(c)
				expectReasons(c, reader, "c", "", "takenover", "", "node_down")
				for _, end := range []func(){n.Stop, n.Kill} { // the node returns before it is declared down
					startNode(c, n)
					c.AwaitSettled()
					connect(c, "d", 4, false, n)
					time.Sleep(time.Second)
					end()
				}
				startNode(c, n)
				time.Sleep(20 * time.Second)
				expectReasons(c, reader, "a", "", "normal")
				expectReasons(c, reader, "b", "", "tcp_closed")
				expectReasons(c, reader, "c", "", "takenover", "", "node_down")
				expectReasons(c, reader, "d", "", "shutdown", "", "node_down")
			})
		})
	}
}

func TestPresenceAfterAllNodesWereKilled(t *testing.T) {
	t.Parallel()
	for _, nodes := range []int{1, 2} {
		o := pairWith("presence_events", "on")
		o.Nodes = nodes
		bubble(t, o, func(c *simulation.Cluster) {
			reader := connect(c, "reader", 5, true, c.Nodes[0])
			subscribe(c, reader, presenceFilter, 1)
			clients := []*simulation.Client{connect(c, "a", 4, false, c.Nodes[0]), connect(c, "b", 4, true, c.Nodes[nodes-1])}
			time.Sleep(5 * time.Second)
			expectPresence(c, clients, reader)
			for _, n := range c.Nodes {
				n.Kill()
			}
			for _, n := range c.Nodes {
				startNode(c, n)
			}
			c.AwaitSettled()
			if _, err := reader.Connect(c.Nodes[0]); err != nil {
				c.T.Fatal(err)
			}
			time.Sleep(5 * time.Second)
			expectPresence(c, clients, reader)
		})
	}
}

func TestPresenceIsCorrectedAfterANetsplit(t *testing.T) {
	t.Parallel()
	bubble(t, pairWith("presence_events", "on", "message_store.reassign_after", "1m"), func(c *simulation.Cluster) {
		reader := connect(c, "reader", 5, true, c.Nodes[0])
		subscribe(c, reader, presenceFilter, 1)
		clients := []*simulation.Client{connect(c, "stays", 4, false, c.Nodes[1]), connect(c, "leaves", 4, true, c.Nodes[1]), connect(c, "near", 4, true, c.Nodes[0])}
		awaitCopies(c)
		c.Split(c.Nodes[:1], c.Nodes[1:])
		time.Sleep(90 * time.Second)
		expectReasons(c, reader, "stays", "", "node_down")
		clients[1].Disconnect()
		clients = append(clients, connect(c, "comes", 4, false, c.Nodes[1]))
		c.Heal()
		c.AwaitSettled()
		time.Sleep(20 * time.Second)
		expectReasons(c, reader, "stays", "", "node_down", "node_up")
		expectPresence(c, clients, reader)
	})
}
