package chaos

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// ring is a cluster that lives through all faults, one after the other.
type ring struct {
	t     *testing.T
	nodes []*clustertest.Node
	h     *referee
	rng   *rand.Rand
	runs  int // so far; each has client ids and topics of its own
	// changesAccounts: a user or a rule is added when a load begins, and when the cluster has recovered. Other runs do without, because
	// such a change repairs a node that has not noticed that its rules are current.
	changesAccounts bool
}

// skipRace skips tests that flood three processes. clustertest looks for their races, with less
// traffic.
func skipRace(t *testing.T) {
	t.Helper()
	if clustertest.RaceEnabled {
		t.Skip("the detector makes three flooded brokers too slow")
	}
}

func newRing(ctx context.Context, t *testing.T, seed uint64, nodes int, settings ...string) *ring {
	t.Helper()
	configs := make([]clustertest.Config, nodes)
	for i := range configs {
		configs[i] = clustertest.Config{Bin: clustertest.Bin(), Name: fmt.Sprintf("n%d@127.0.0.1", i+1), Settings: settings}
	}
	return formRing(ctx, t, seed, configs)
}

// formRing installs a cluster. The seed also decides whether its users and rules change under load.
func formRing(ctx context.Context, t *testing.T, seed uint64, configs []clustertest.Config) *ring {
	t.Helper()
	cluster := clustertest.Install(t, configs...)
	r := &ring{t: t, nodes: cluster.Nodes(), h: newReferee(cluster), rng: rand.New(rand.NewPCG(seed, 0))}
	r.whole(ctx)
	r.changesAccounts = r.rng.IntN(2) == 0
	return r
}

// addNode starts a further broker, which joins the others.
func (r *ring) addNode(config clustertest.Config) {
	r.t.Helper()
	r.nodes = append(r.nodes, r.h.cluster.Add(config))
}

// changeAccounts adds a user or a rule in the runs that do so. It needs a majority.
func (r *ring) changeAccounts(ctx context.Context) {
	r.t.Helper()
	if r.changesAccounts {
		r.addAccount(ctx)
	}
}

func (r *ring) addAccount(ctx context.Context) {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	r.h.add("FAULT a user or a rule is added")
	if err := r.h.cluster.ChangeAccounts(ctx, r.nodes[0]); err != nil {
		r.t.Fatal(err)
	}
}

// disturb allows the nodes to disconnect their clients until end is called.
func disturb(nodes ...*clustertest.Node) (end func()) {
	var ends []func()
	for _, n := range nodes {
		ends = append(ends, n.Disturb())
	}
	return func() {
		for _, end := range ends {
			end()
		}
	}
}

func (r *ring) start(ctx context.Context, n *clustertest.Node) {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(ctx, 5*patience)
	defer cancel()
	if err := n.Start(ctx); err != nil {
		r.t.Fatal(err)
	}
	r.h.add("%s serves", n.Name)
}

func (r *ring) kill(n *clustertest.Node) {
	r.h.add("KILL %s", n.Name)
	n.Kill()
}

// whole waits until every node sees all of them, and then calls changeAccounts.
func (r *ring) whole(ctx context.Context) {
	r.t.Helper()
	r.await(ctx, func(ctx context.Context) error {
		for _, n := range r.nodes {
			if err := n.AllRunning(ctx, r.nodes...); err != nil {
				return err
			}
		}
		return nil
	})
	r.changeAccounts(ctx)
}

// await waits until check returns nil, and ends the test if that takes too long.
func (r *ring) await(ctx context.Context, check func(context.Context) error) {
	r.t.Helper()
	wait, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if err := poll.Await(wait, func() error { return check(wait) }); err != nil {
		r.t.Fatal(err)
	}
}

// leader returns the node that leads.
func (r *ring) leader(ctx context.Context) *clustertest.Node {
	r.t.Helper()
	members, err := r.nodes[0].Members(ctx)
	if err != nil {
		r.t.Fatal(err)
	}
	for i, m := range members {
		if m.Role == "leader" {
			return r.nodes[slices.IndexFunc(r.nodes, func(n *clustertest.Node) bool { return n.Name == members[i].Node })]
		}
	}
	r.t.Fatalf("nobody leads: %+v", members)
	return nil
}

// from returns the addresses of all data nodes, the given one first: a client whose node has ended uses
// the next one.
func (r *ring) from(n *clustertest.Node) (a addresses) {
	nodes := r.listDataNodes()
	i := slices.Index(nodes, n)
	for k := range nodes {
		a = append(a, nodes[(i+k)%len(nodes)].MQTT)
	}
	return a
}

func (r *ring) anyNode() *clustertest.Node { return r.nodes[r.rng.IntN(len(r.nodes))] }

// others returns all nodes but one, in a random order.
func (r *ring) others(n *clustertest.Node) []*clustertest.Node {
	out := slices.DeleteFunc(slices.Clone(r.nodes), func(o *clustertest.Node) bool { return o == n })
	r.rng.Shuffle(len(out), func(i, k int) { out[i], out[k] = out[k], out[i] })
	return out
}

// traffic is the clients of one run: publishers of QoS 1 and 2, and durable
// subscribers, each by itself or all as one shared group.
type traffic struct {
	*ring
	name   string
	root   string // the first level of its topics
	shared bool
	beat   pulse
	pubs   []*publisher
	subs   []*subscriber

	leave              context.CancelFunc
	receiving, sending sync.WaitGroup
}

func (r *ring) traffic(shared bool) *traffic {
	r.runs++
	f := &traffic{ring: r, name: fmt.Sprintf("r%d", r.runs), root: defaultRoot, shared: shared}
	f.beat.more.L = &f.beat.mu
	return f
}

// publishers adds two on a node: MQTT 3.1.1 and 5, QoS 1 and 2 in turn.
func (f *traffic) publishers(n *clustertest.Node) {
	for _, qos := range []byte{1, 2} {
		f.pubs = append(f.pubs, &publisher{
			id: fmt.Sprintf("%s-pub%d-q%d", f.name, len(f.pubs), qos), addrs: f.from(n), version: byte(4 + (len(f.pubs)+int(qos))%2), qos: qos,
			root: f.root, window: 10, h: f.h, progress: f.beat.beat,
		})
	}
}

// addJobPublisher adds a publisher of QoS 2, which moves between the given addresses.
func (f *traffic) addJobPublisher(addrs ...string) *publisher {
	p := &publisher{
		id: fmt.Sprint(f.name, "-pub", len(f.pubs)), root: f.root, addrs: addrs, version: byte(4 + len(f.pubs)%2), qos: 2, window: 10, h: f.h, progress: f.beat.beat,
	}
	f.pubs = append(f.pubs, p)
	return p
}

// subscriber adds a durable session on a node.
func (f *traffic) subscriber(ctx context.Context, n *clustertest.Node) *subscriber {
	f.t.Helper()
	s := newSubscriber(fmt.Sprintf("%s-sub%d", f.name, len(f.subs)), byte(4+len(f.subs)%2), f.h, f.beat.beat, f.from(n)...)
	if s.filter = f.root + "/+"; f.shared {
		s.filter = "$share/" + f.name + "/" + s.filter
	}
	if err := s.subscribe(ctx); err != nil {
		f.t.Fatal(err)
	}
	f.subs = append(f.subs, s)
	return s
}

// begin connects all clients.
func (f *traffic) begin(ctx context.Context) {
	online, leave := context.WithCancel(ctx)
	f.leave = leave
	for _, s := range f.subs {
		f.receiving.Go(func() { f.report(s.run(online, 0)) })
	}
	f.send(ctx)
	f.changeAccounts(ctx)
}

func (f *traffic) send(ctx context.Context) {
	for _, p := range f.pubs {
		f.sending.Go(func() { f.report(p.run(ctx)) })
	}
}

func (f *traffic) report(err error) {
	if err != nil {
		f.t.Error(err)
	}
}

// end is finish, and then removes the sessions.
func (f *traffic) end(ctx context.Context) outcome {
	f.t.Helper()
	defer f.remove(ctx)
	return f.finish(ctx)
}

// stopSending returns when the publishers have no unacknowledged message left.
func (f *traffic) stopSending() {
	for _, p := range f.pubs {
		p.stop.Store(true)
	}
	f.sending.Wait()
}

// finish lets the publishers finish, waits until everything has arrived, and counts.
func (f *traffic) finish(ctx context.Context) (o outcome) {
	f.t.Helper()
	f.stopSending()
	for before := math.MaxInt; ; before = o.Lost { // a long run may leave long queues
		wait, cancel := context.WithTimeout(ctx, patience)
		err := poll.Await(wait, func() error {
			if o = f.count(); o.Lost > 0 && !f.t.Failed() {
				return errors.New("not everything has arrived")
			}
			return nil
		})
		cancel()
		if err == nil || o.Lost >= before {
			break
		}
	}
	f.leave()
	f.receiving.Wait()
	return o
}

// count compares the received messages with the acknowledged ones.
func (f *traffic) count() (o outcome) {
	for _, p := range f.pubs {
		o.Sent += p.sent()
		o.Acked += len(p.kept())
		p.mu.Lock()
		o.Refused += p.refused
		p.mu.Unlock()
		for i := range f.subs {
			group := f.subs[i : i+1]
			if f.shared {
				group = f.subs
			}
			v := judge(p, group...)
			o.Lost, o.Twice, o.Disordered = o.Lost+v.lost, o.Twice+v.twice, o.Disordered+v.disordered
			o.Forgotten += v.forgotten
			if v.wrong != "" && o.Wrong == "" {
				o.Wrong = v.wrong + "\nwhat happened to it:\n" + f.h.about(v.about)
			}
			if f.shared {
				break
			}
		}
	}
	return o
}

// remove ends the sessions of the run, so that the next one is by itself.
func (f *traffic) remove(ctx context.Context) {
	var ids []string
	for _, s := range f.subs {
		ids = append(ids, s.id)
	}
	for _, p := range f.pubs {
		ids = append(ids, p.id)
	}
	admin, err := f.nodes[0].DialAdmin() // starting mqadmin for each session would take longer than many runs
	if err != nil {
		f.t.Fatal(err)
	}
	defer admin.Close()
	for _, id := range ids {
		_, err := pb.NewSessionServiceClient(admin).DisconnectSession(ctx, &pb.DisconnectSessionRequest{ClientId: id, Cleanup: true})
		if err != nil && status.Code(err) != codes.NotFound {
			f.t.Logf("removing %s: %v", id, err)
		}
	}
}
