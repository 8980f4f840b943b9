package chaos

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// ring is a cluster that lives through all faults, one after the other.
type ring struct {
	t     *testing.T
	nodes []*clustertest.Node
	h     *history
	rng   *rand.Rand
	runs  int // so far; each has client ids and topics of its own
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

// formRing starts brokers with unlimited queues in directories of the test, and joins them.
func formRing(ctx context.Context, t *testing.T, seed uint64, configs []clustertest.Config) *ring {
	t.Helper()
	r := &ring{t: t, h: &history{start: time.Now()}, rng: rand.New(rand.NewPCG(seed, 0))}
	for _, config := range configs {
		r.addNode(ctx, config)
	}
	r.whole(ctx)
	return r
}

// addNode starts a further broker, and joins it to the first.
func (r *ring) addNode(ctx context.Context, config clustertest.Config) {
	t, i := r.t, len(r.nodes)
	t.Helper()
	config.Dir = filepath.Join(t.TempDir(), fmt.Sprint("n", i+1))
	config.Settings = append([]string{"max_offline_messages = -1", "max_online_messages = -1"}, config.Settings...)
	n, err := clustertest.New(config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		n.Kill()
		if t.Failed() && n.Output == nil {
			t.Logf("%s printed last:\n%s", n.Name, n.Tail())
		}
	})
	r.nodes = append(r.nodes, n)
	r.start(ctx, n)
	if i > 0 {
		if err := n.Join(ctx, r.nodes[0]); err != nil {
			t.Fatal(err)
		}
	}
}

func (r *ring) start(ctx context.Context, n *clustertest.Node) {
	r.t.Helper()
	if err := n.Start(ctx); err != nil {
		r.t.Fatal(err)
	}
	r.h.add("%s serves", n.Name)
}

func (r *ring) kill(n *clustertest.Node) {
	r.h.add("KILL %s", n.Name)
	n.Kill()
}

// whole waits until every node sees all of them.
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
	for _, id := range ids {
		if r := f.nodes[0].Admin(ctx, "session", "disconnect", "client-id="+id, "-c"); r.Code != 0 && !strings.Contains(r.Stderr, "no session") {
			f.t.Logf("removing %s: %+v", id, r)
		}
	}
}
