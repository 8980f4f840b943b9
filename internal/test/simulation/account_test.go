package simulation_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/ban"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// account sums the results for the copies of messages: one for each matching subscription, and one
// for each shared group.
type account struct {
	c *simulation.Cluster
	// copies that there should be: publish adds as many as there are subscriptions.
	copies, subscriptions int
	clients               []*simulation.Client
	sent                  int
}

func (a *account) subscriber(id string, version byte, durable bool, n *simulation.Node, filter string, qos byte) *simulation.Client {
	cl := connect(a.c, id, version, durable, n)
	subscribe(a.c, cl, filter, qos)
	a.clients = append(a.clients, cl)
	a.subscriptions++
	return cl
}

// publish sends some messages of each quality of service.
func (a *account) publish(n int, publishers ...*simulation.Client) {
	for i := range n {
		for _, p := range publishers {
			a.sent++
			publish(a.c, p, fmt.Sprintf("t/%s/%d", p.ID, i%4), fmt.Sprintf("message %04d", a.sent), byte(i%3), false)
			a.copies += a.subscriptions
		}
	}
	time.Sleep(2 * time.Second)
}

func (a *account) losses() map[loss.Reason]uint64 {
	sum := map[loss.Reason]uint64{}
	for _, n := range a.c.Nodes {
		if n.Running() {
			for r, count := range n.Parts().Losses.Total(loss.MaxSince).Total.Counts {
				if count > 0 {
					sum[loss.Reason(r)] += count
				}
			}
		}
	}
	return sum
}

// check compares both sides when nothing is on its way.
func (a *account) check(when string) {
	a.c.T.Helper()
	a.c.Await("the account closes "+when, func() error {
		delivered, waiting, lost := 0, 0, 0
		for _, cl := range a.clients {
			delivered += cl.Settled()
		}
		for _, n := range a.c.Nodes {
			if n.Running() {
				n.Parts().Queues.Each(func(i queue.Info) bool {
					waiting += i.Pending + i.Inflight
					return true
				})
			}
		}
		reasons := a.losses()
		for _, n := range reasons {
			lost += int(n)
		}
		if a.copies != delivered+waiting+lost {
			return fmt.Errorf("%d copies, and %d delivered + %d waiting + %d lost = %d: %v", a.copies, delivered, waiting, lost, delivered+waiting+lost, reasons)
		}
		return nil
	})
}

// TestTheAccountCloses: published × matching subscriptions = delivered + waiting + lost by
// reason, with limits, expiries, sessions that end, members of groups that go, a ban, and
// a node that is killed.
func TestTheAccountCloses(t *testing.T) {
	t.Parallel()
	settings := map[string]string{"max_offline_messages": "10", "max_online_messages": "15", "max_inflight_messages": "5", "receive_max_client": "5"}
	bubble(t, simulation.Options{Seed: 7, Nodes: 3, Settings: settings}, func(c *simulation.Cluster) {
		a := &account{c: c}
		pubs := []*simulation.Client{connect(c, "p0", 5, false, c.Nodes[0]), connect(c, "p1", 5, false, c.Nodes[1])}
		steady := a.subscriber("steady", 5, true, c.Nodes[2], "t/#", 1)
		a.subscriber("zero", 4, false, c.Nodes[0], "t/+/+", 0)
		a.publish(9, pubs...)
		a.check("when all are there")

		full := a.subscriber("full", 5, true, c.Nodes[1], "t/#", 2)
		full.Disconnect()
		time.Sleep(time.Second)
		a.publish(12, pubs...)
		a.check("with a full queue")

		silent := a.subscriber("silent", 5, true, c.Nodes[0], "t/#", 2)
		silent.AckOnly = -1
		leaving := a.subscriber("leaving", 5, false, c.Nodes[1], "t/#", 1)
		leaving.AckOnly = 3
		pubs[0].Lifetime = 20
		a.publish(12, pubs...)
		pubs[0].Lifetime = 0
		a.check("with clients that do not acknowledge")
		leaving.Drop()
		a.subscriptions--
		time.Sleep(30 * time.Second)
		a.check("after the end of a clean session")
		silent.AckOnly = 0
		if _, err := silent.Connect(c.Nodes[2]); err != nil { // waiting messages may have expired, and move
			c.T.Fatal(err)
		}
		time.Sleep(2 * time.Second)
		a.check("after expiries and a move")

		short := c.Client("short", 5, true)
		short.Expiry = 60
		if _, err := short.Connect(c.Nodes[0]); err != nil {
			c.T.Fatal(err)
		}
		subscribe(c, short, "t/#", 1)
		a.clients, a.subscriptions = append(a.clients, short), a.subscriptions+1
		short.Disconnect()
		time.Sleep(time.Second)
		a.publish(6, pubs...)
		time.Sleep(2 * time.Minute)
		a.subscriptions--
		a.check("after a session has expired")

		one := a.subscriber("one", 5, false, c.Nodes[0], "$share/g/t/#", 1)
		a.subscriber("two", 5, true, c.Nodes[1], "$share/g/t/#", 1)
		a.subscriptions-- // a group gets one copy
		one.AckOnly = 2
		a.publish(9, pubs...)
		one.Drop()
		a.publish(6, pubs...)
		a.check("after a member of a group has gone")

		if _, err := c.Nodes[1].Parts().Bans.Add(c.T.Context(), ban.Ban{Target: ban.Target{Kind: ban.ByClient, Name: "steady"}}); err != nil {
			c.T.Fatal(err)
		}
		<-steady.Gone()
		if _, err := steady.Connect(c.Nodes[0]); err == nil {
			c.T.Error("a banned client connected")
		}
		a.publish(9, pubs...)
		a.check("with a banned client")

		time.Sleep(6 * time.Second) // the node saves its loss counts
		c.Nodes[2].Kill()
		a.publish(6, pubs...)
		if err := c.Nodes[2].Start(); err != nil {
			c.T.Fatal(err)
		}
		c.AwaitSettled()
		time.Sleep(10 * time.Second)
		a.check("after a node was killed")
		reasons := a.losses()
		for _, r := range []loss.Reason{loss.QueueFull, loss.Expired, loss.Offline, loss.SessionEnded} {
			if reasons[r] == 0 {
				c.T.Errorf("nothing was lost as %v: %v", r, reasons)
			}
		}
	})
}

// TestOnlineOnlyTopics: messages of such topics reach connected clients on all nodes, do not wait for
// one that is offline, and are counted then.
func TestOnlineOnlyTopics(t *testing.T) {
	t.Parallel()
	settings := map[string]string{"online_only_topics": "other, t/p0/#"}
	bubble(t, simulation.Options{Seed: 7, Nodes: 2, Settings: settings}, func(c *simulation.Cluster) {
		a := &account{c: c}
		pubs := []*simulation.Client{connect(c, "p0", 5, false, c.Nodes[0]), connect(c, "p1", 5, false, c.Nodes[0])}
		sub := a.subscriber("sub", 5, true, c.Nodes[1], "t/#", 2)
		a.publish(3, pubs...) // one of each QoS
		a.check("while it is connected")
		sub.Disconnect()
		time.Sleep(time.Second)
		a.publish(3, pubs...)
		a.check("while it is offline")
		if lost := a.losses(); lost[loss.Offline] != 4 || metric(c, "queue_message_unhandled") != 4 {
			c.T.Errorf("%v are lost, want all of p0 and one of p1", lost)
		}
		if _, err := sub.Connect(c.Nodes[0]); err != nil {
			c.T.Fatal(err)
		}
		time.Sleep(2 * time.Second)
		a.check("after its return")
		if n := sub.Settled(); n != 6+2 {
			c.T.Errorf("it has %d messages", n)
		}
	})
}

// TestTheAccountClosesAtRandom is TheAccountCloses for clients that come, go, move, end their
// sessions and acknowledge as it happens.
func TestTheAccountClosesAtRandom(t *testing.T) {
	t.Parallel()
	settings := map[string]string{"max_offline_messages": "8", "max_online_messages": "12", "max_inflight_messages": "4", "receive_max_client": "4"}
	for seed := range uint64(accountSeeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			bubble(t, simulation.Options{Seed: seed, Nodes: 3, Settings: settings}, func(c *simulation.Cluster) {
				a := &account{c: c}
				pub := connect(c, "pub", 5, false, c.Nodes[0])
				for i := range 5 {
					cl := c.Client(fmt.Sprint("c", i), 5, i%2 == 0)
					a.clients = append(a.clients, cl)
					a.come(cl, false)
				}
				for step := range 25 {
					i := c.Number(len(a.clients))
					cl := a.clients[i]
					var what string
					switch online := cl.Connected() != nil; {
					case c.Number(3) == 0:
						what = "publish"
						pub.Lifetime = uint32(c.Number(2) * 20)
						a.publish(1+c.Number(12), pub)
					case online && c.Number(2) == 0:
						what = "drop " + cl.ID
						cl.Drop()
						if !cl.Durable {
							a.subscriptions--
						}
					case online && cl.Durable && c.Number(3) == 0:
						what = "end " + cl.ID
						cl.End()
						a.subscriptions--
						a.come(cl, false)
					default:
						what = "connect " + cl.ID
						a.come(cl, cl.Durable || online)
						if online && !cl.Durable {
							a.subscriptions-- // its former session has ended
						}
					}
					time.Sleep(2 * time.Second)
					a.check(fmt.Sprintf("after step %d, %s", step, what))
				}
			})
		})
	}
}

// accountSeeds is the number of random accounts.
const accountSeeds = 4

// come connects a client to some node; a session that it had keeps its subscription.
func (a *account) come(cl *simulation.Client, had bool) {
	a.c.T.Helper()
	cl.AckOnly = []int{0, 0, -1, 2}[a.c.Number(4)]
	present, err := cl.Connect(a.c.Nodes[a.c.Number(3)])
	if err != nil {
		a.c.T.Fatal(err)
	}
	if !present {
		subscribe(a.c, cl, "t/#", byte(a.c.Number(3)))
	}
	if !had || !cl.Durable {
		a.subscriptions++
	}
}
