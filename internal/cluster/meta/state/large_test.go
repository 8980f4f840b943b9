package state_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/cluster/membership/stage"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/cluster/router"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/test/deliverytest"
	"github.com/mqadmin/mqadmin/internal/test/storetest"
)

// member is the router of a node, on a state machine that all nodes of a test share.
type member struct {
	*router.Router
	id     message.NodeID
	all    map[message.NodeID]*member
	client *queue.Attachment // every node has a queue for the client "c", so that a wrong delivery shows
}

// metadata implements router.Metadata and router.SubscriptionStore with the state machine.
type metadata struct{ of *state.Machine }

func (metadata) Stage() stage.Stage                        { return stage.Settled }
func (metadata) Cluster() message.ClusterID                { return 0 }
func (metadata) WaitVisible(context.Context, uint64) error { return nil }

func (m metadata) Member(id message.NodeID) (*state.Member, bool) { return m.of.View().Member(id) }

func (m metadata) Session(id message.SessionID) (*state.Session, bool) {
	return m.of.View().Session(id)
}

func (m metadata) Subscriptions(id message.SessionID) []message.Subscription {
	return m.of.View().Subscriptions(id)
}

func (m metadata) CountSubscriptions(id message.SessionID) int {
	return m.of.View().CountSubscriptions(id)
}

func (m metadata) Subscription(id message.SessionID, filter string) (message.Subscription, bool) {
	return m.of.View().Subscription(id, filter)
}

// Subscribe and Unsubscribe fail, because the tests give their commands to the state machine themselves.
func (metadata) Subscribe(context.Context, message.SessionID, message.Epoch, []message.Subscription, meta.Options) ([]bool, uint64, error) {
	return nil, 0, errors.ErrUnsupported
}

func (metadata) Unsubscribe(context.Context, message.SessionID, message.Epoch, []string, meta.Options) ([]bool, uint64, error) {
	return nil, 0, errors.ErrUnsupported
}

// healthyCluster implements router.Cluster.
type healthyCluster struct{}

func (healthyCluster) HasCurrentView() bool                  { return true }
func (healthyCluster) AcceptsOffers() bool                   { return true }
func (healthyCluster) KnowsAllMembers() bool                 { return true }
func (healthyCluster) MustHoldResent(message.SessionID) bool { return false }
func (healthyCluster) CanDispatchTo(message.NodeID) bool     { return true }

type silentClient struct{}

func (silentClient) Wake()               {}
func (silentClient) Close(packet.Reason) {}

// links delivers forwarded messages to the other router at once.
type links struct{ of *member }

func (l links) Forward(to message.NodeID, f peer.Publish, reply peer.Reply) {
	l.of.all[to].Receive(context.Background(), peer.Identity{Node: l.of.id}, &f, func(c peer.Code) { reply.Answer(c, nil, wake.Waker{}) })
}

func (links) TrySend(message.NodeID, peer.Frame, wake.Waker, peer.Reply) error {
	return peer.ErrLinkDown
}

func (links) SendEnvelope(message.NodeID, peer.Envelope, peer.Reply) error { return peer.ErrLinkDown }
func (links) IsUp(message.NodeID) bool                                     { return true }

func (l links) Linked() []message.NodeID {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(l.of.all)), func(id message.NodeID) bool { return id == l.of.id })
}

// startRouters returns a state machine and the routers of its members 1 and 2 and of another node.
func startRouters(t testing.TB) (*state.Machine, map[message.NodeID]*member) {
	machine, all := state.NewMachine(t), map[message.NodeID]*member{}
	for id := range message.NodeID(3) {
		m := &member{id: id + 1, all: all}
		m.open(t, machine)
		t.Cleanup(m.Close)
		m.Quorum(true)
		all[m.id] = m
	}
	return machine, all
}

func (m *member) open(t testing.TB, machine *state.Machine) {
	store, _ := storetest.Open(t)
	txns, registry, log := txn.New(store), metrics.New(), slog.New(slog.DiscardHandler)
	queues, err := queue.New(queue.Config{Store: store, Txns: txns, Metrics: registry})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(queues.Close)
	m.Router = router.New(router.Config{
		Self: m.id, Txns: txns, Queues: queues, Links: links{of: m}, Metadata: metadata{of: machine}, Subscriptions: metadata{of: machine},
		Cluster: healthyCluster{}, Settings: func() *router.Settings { return &router.Settings{} }, Metrics: registry, Logger: log,
	})
	deliverytest.Attach(t, m.Router, store, group.Config{Self: m.id, Txns: txns, Queues: queues, Metrics: registry, Logger: log})
	q, err := queues.Open(queue.OpenRequest{ID: message.SessionID{ClientID: "c"}, Durable: true, Options: queue.Options{MaxOnline: -1}})
	if err == nil {
		m.client, err = q.Attach(silentClient{})
	}
	if err != nil {
		t.Fatal(err)
	}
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
// message once, on its owner.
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
		m := &message.Message{Topic: filter[:len(filter)-1] + "x"}
		for _, from := range nodes {
			from.Publish(m, session.PublishOptions{}, func(session.PublishResult) {})
			for _, n := range nodes {
				if got := len(n.client.Pull(nil, 1<<20)); n.id == owner && got != want || n.id != owner && got != 0 {
					t.Fatalf("%s: published to %s on node %d: node %d has %d, the session is on %d and subscribed %d times", step, m.Topic, from.id, n.id, got, owner, want)
				}
			}
		}
	}
	large := map[bool]int{}
	for i := 0; i < 120 || min(large[true], large[false]) < 10 && i < 1200; i++ { // some seeds need longer to reach both sizes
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
	check := func(step string, number int, receiver message.NodeID) {
		t.Helper()
		var got, want []message.NodeID
		if receiver != 0 {
			want = append(want, receiver)
		}
		if roster := nodes[3].FindRoster(group.Key{Name: "g", Filter: fmt.Sprint("many/", number)}); roster != nil {
			for _, m := range roster.Members() {
				got = append(got, m.Node)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s, group %d: the members are on %v, want %v", step, number, got, want)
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
	for _, number := range []int{0, 8, groups / 2, groups - 2} {
		check("moved", number, 0)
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
