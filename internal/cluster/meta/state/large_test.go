package state_test

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/cluster/router"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// member is the router of a node, on a state machine that all nodes of a test share.
type member struct {
	*router.Router
	id  message.NodeID
	all map[message.NodeID]*member
	got int // messages delivered to queues
}

// metadata implements router.Metadata and router.SubscriptionStore with the state machine.
type metadata struct {
	router.Metadata // nil, as the next one: the router calls only the methods below
	router.SubscriptionStore
	of *state.Machine
}

func (m metadata) Applied() uint64                           { return m.of.Index() }
func (m metadata) WaitApplied(context.Context, uint64) error { return nil }
func (metadata) HasGivenUpView() bool                        { return false }
func (m metadata) Session(id message.SessionID) (*state.Session, bool) {
	return m.of.View().Session(id)
}

func (m metadata) Subscriptions(id message.SessionID) []message.Subscription {
	return m.of.View().Subscriptions(id)
}

// queues accepts and counts all deliveries.
type queues struct{ of *member }

func (q queues) DeliverAt(_ *queue.Place, id message.SessionID, d *queue.Delivery, done func(error)) {
	q.Deliver(id, *d, done)
}

func (q queues) Deliver(_ message.SessionID, _ queue.Delivery, done func(error)) {
	q.of.got++
	done(nil)
}
func (queues) HasReceived(message.SessionID, message.ID) (bool, error)         { return false, nil }
func (queues) ConfirmReceived(message.SessionID, message.ID, func(error)) bool { return false }
func (queues) ConfirmGroupReceived(message.ID, string, string, []message.SessionID, bool, func(error)) bool {
	return false
}
func (queues) RedispatchSessions(_ []message.SessionID, done func()) { done() }

// links delivers forwarded messages to the other router at once.
type links struct {
	router.Links // nil: the router calls only the methods below
	of           *member
}

func (l links) Forward(to message.NodeID, f peer.Publish, reply peer.Reply) {
	l.of.all[to].Receive(context.Background(), peer.Identity{Node: l.of.id}, &f, func(c peer.Code) { reply.Answer(c, nil, wake.Waker{}) })
}

func (l links) Send(to message.NodeID, f peer.Frame, done func(peer.Code, error)) {
	l.of.all[to].Receive(context.Background(), peer.Identity{Node: l.of.id}, f, func(c peer.Code) { done(c, nil) })
}
func (links) IsUp(message.NodeID) bool { return true }

// startRouters returns a state machine and the routers of its members 1 and 2 and of another node.
func startRouters(t testing.TB) (*state.Machine, map[message.NodeID]*member) {
	machine, all := state.NewMachine(t), map[message.NodeID]*member{}
	for id := range message.NodeID(3) {
		m := &member{id: id + 1, all: all}
		m.Router = router.New(router.Config{
			Self: m.id, Queues: queues{m}, Links: links{of: m}, Metadata: metadata{of: machine}, Subscriptions: metadata{of: machine}, Metrics: metrics.New(), Logger: slog.New(slog.DiscardHandler),
			Settings: func() *router.Settings {
				return &router.Settings{Policy: router.PreferLocal}
			},
		})
		t.Cleanup(m.Close)
		m.Quorum(true)
		all[m.id] = m
	}
	return machine, all
}

func manyFilters(n int) []string {
	list := make([]string, n)
	for i := range list {
		switch i % 4 {
		case 0:
			list[i] = fmt.Sprintf("many/%d/+", i)
		case 1:
			list[i] = fmt.Sprintf("$share/g/many/%d/x", i)
		default:
			list[i] = fmt.Sprintf("many/%d/x", i)
		}
	}
	return list
}

// TestWorkOfLargeSession: the work after one command does not grow with the subscriptions of its
// session. The test prints how long each command delays others, on the slower node: the shortest
// time of some rounds, because this process may have to wait for a processor.
func TestWorkOfLargeSession(t *testing.T) {
	const part, rounds = 1000, 5 // part is the highest number of subscriptions in one command
	id := message.SessionID{ClientID: "c"}
	type work struct {
		changes int // events, and the subscriptions in them
		took    time.Duration
	}
	measure := func(n int) map[string]work {
		machine, nodes := startRouters(t)
		follow := func(events []state.Event) (most time.Duration) {
			for _, m := range nodes {
				began := time.Now()
				m.Apply(machine.Index(), events)
				most = max(most, time.Since(began))
			}
			return most
		}
		all := manyFilters(n)
		few, steps := all[n-part/2:], map[string]work{}
		step := func(what string, command func() []state.Event) {
			began := time.Now()
			events := command()
			w := work{changes: len(events), took: time.Since(began)}
			w.took += follow(events)
			for _, e := range events {
				if e, ok := e.(state.SubscriptionsChanged); ok {
					w.changes += len(e.Added) + len(e.Removed)
				}
			}
			if before, ok := steps[what]; ok {
				w.changes, w.took = max(w.changes, before.changes), min(w.took, before.took)
			}
			steps[what] = w
		}
		follow(machine.Register(1, id, false))
		for list := range slices.Chunk(all[:n-part/2], part) {
			follow(machine.Subscribe(1, id, list))
		}
		for range rounds {
			step("SUBSCRIBE", func() []state.Event { return machine.Subscribe(1, id, few) })
			step("end of the connection", func() []state.Event { return machine.EndRegistration(1, id) })
			step("return to the same node", func() []state.Event { return machine.Register(1, id, false) })
			step("move to another node", func() []state.Event { return machine.Register(2, id, false) })
			step("move back", func() []state.Event { return machine.Register(1, id, false) })
			step("end of the hand-over", func() []state.Event { return machine.RemoveSource(1, id) })
			step("UNSUBSCRIBE", func() []state.Event { return machine.Unsubscribe(1, id, few) })
		}
		return steps
	}
	few, many := measure(part), measure(20*part)
	for _, what := range slices.Sorted(maps.Keys(few)) {
		a, b := few[what], many[what]
		t.Logf("%-24s with %d subscriptions %5d changes in %-12v with %d %5d in %v", what+":", part, a.changes, a.took, 20*part, b.changes, b.took)
		if b.changes > 2*max(a.changes, part) {
			t.Errorf("%s: %d changes with few subscriptions, %d with many", what, a.changes, b.changes)
		}
	}
}

// TestRoutingOfLargeSession: a session that becomes large, moves, and becomes small again gets each
// message once: on its owner, or on the node that owned it when the message was matched.
func TestRoutingOfLargeSession(t *testing.T) {
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	rnd := rand.New(rand.NewPCG(seed, 0))
	machine, nodes := startRouters(t)
	id, all := message.SessionID{ClientID: "c"}, slices.DeleteFunc(manyFilters(4000), func(f string) bool { return f[0] == '$' })
	has := map[string]bool{}
	owner := message.NodeID(1)
	apply := func(events []state.Event) {
		for _, m := range nodes {
			m.Apply(machine.Index(), events)
		}
	}
	apply(machine.Register(owner, id, false))
	check := func(step string, filter string) {
		t.Helper()
		want := 0
		if has[filter] {
			want = 1
		}
		m := &message.Message{Topic: filter[:len(filter)-1] + "x", QoS: 1}
		for _, from := range nodes {
			for _, n := range nodes {
				n.got = 0
			}
			from.Publish(m, session.PublishOptions{}, func(session.PublishResult) {})
			for _, n := range nodes {
				if n.id == owner && n.got != want || n.id != owner && n.got != 0 {
					t.Fatalf("%s: published to %s on node %d: node %d has %d, the session is on %d and subscribed %d times", step, m.Topic, from.id, n.id, n.got, owner, want)
				}
			}
		}
		s, _ := machine.View().Session(id)
		for _, index := range []uint64{s.Since - 1, s.Since, machine.Index()} {
			for _, n := range nodes {
				mine := n.id == owner && s.Since <= index || slices.ContainsFunc(s.Sources, func(src state.Source) bool { return src.Node == n.id && src.Since <= index && index < src.Until })
				n.got = 0
				n.Receive(context.Background(), peer.Identity{Node: 9}, &peer.Publish{Applied: index, Message: m}, func(peer.Code) {})
				if mine = mine && has[filter]; mine != (n.got == 1) || n.got > 1 {
					t.Fatalf("%s: node %d gave %d of a message that was matched at %d; its own: %v, %+v", step, n.id, n.got, index, mine, s)
				}
			}
		}
	}
	large := map[bool]int{}
	for i := range 120 {
		from := rnd.IntN(len(all) - 900)
		list := all[from : from+1+rnd.IntN(900)]
		step := ""
		switch s, _ := machine.View().Session(id); rnd.IntN(6) {
		case 0, 1:
			step = fmt.Sprintf("%d: subscribed to %d", i, len(list))
			apply(machine.Subscribe(owner, id, list))
			for _, f := range list {
				has[f] = true
			}
		case 2, 3:
			step = fmt.Sprintf("%d: unsubscribed from %d", i, len(list))
			apply(machine.Unsubscribe(owner, id, list))
			for _, f := range list {
				delete(has, f)
			}
		case 4:
			owner = 3 - owner
			clean := rnd.IntN(2) == 0
			step = fmt.Sprintf("%d: moved to %d, clean start %v", i, owner, clean)
			if apply(machine.Register(owner, id, clean)); clean {
				clear(has)
			}
		case 5:
			if len(s.Sources) > 0 {
				step = fmt.Sprintf("%d: source removed", i)
				apply(machine.RemoveSource(owner, id))
			} else {
				step = fmt.Sprintf("%d: restart", i)
				machine.Restart()
				for _, m := range nodes {
					m.Reset(machine.Index(), machine.View())
				}
			}
		}
		s, _ := machine.View().Session(id)
		large[s.Large]++
		for range 20 {
			check(step, all[rnd.IntN(len(all))])
		}
		check(step, list[0])
	}
	if large[true] < 10 || large[false] < 10 {
		t.Errorf("the session was large %d times and small %d times", large[true], large[false])
	}
}

// TestRoutingOfEndedMembers: when a clean session with very many shared groups ends or moves, no
// message is sent to its former memberships, also while the routers still remove them. It can join
// its groups again at once.
func TestRoutingOfEndedMembers(t *testing.T) {
	const groups = 3000
	c, other := message.SessionID{ClientID: "c"}, message.SessionID{ClientID: "other"}
	filter := func(i int) string { return fmt.Sprint("$share/g/many/", i) }
	machine, nodes := startRouters(t)
	apply := func(events []state.Event) {
		for _, m := range nodes {
			m.Apply(machine.Index(), events)
		}
	}
	check := func(step string, group int, receiver message.NodeID) {
		t.Helper()
		for _, n := range nodes {
			n.got = 0
		}
		nodes[3].Publish(&message.Message{Topic: fmt.Sprint("many/", group), QoS: 1}, session.PublishOptions{}, func(session.PublishResult) {})
		for _, n := range nodes {
			if (n.got == 1) != (n.id == receiver) {
				t.Errorf("%s, group %d: node %d delivers %d messages, the member is on %d", step, group, n.id, n.got, receiver)
			}
		}
	}
	apply(machine.Connect(2, other))
	apply(machine.Join(2, other, filter(groups-1)))
	apply(machine.Connect(1, c))
	for i := range groups - 1 {
		apply(machine.Join(1, c, filter(i)))
	}
	check("joined", groups-2, 1)

	apply(machine.Connect(2, c))
	apply(machine.Join(2, c, filter(7)))
	for _, group := range []int{0, 8, groups / 2, groups - 2} {
		check("moved", group, 0)
	}
	check("moved and joined again", 7, 2)
	check("another session", groups-1, 2)

	machine.Restart()
	for _, m := range nodes {
		m.Reset(machine.Index(), machine.View())
	}
	check("after a restart", 7, 2)
	check("after a restart", 8, 0)
	apply(machine.End(2, c))
	check("ended", 7, 0)
	check("another session", groups-1, 2)
}
