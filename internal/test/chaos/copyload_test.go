package chaos

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// This file has the clients and the checks of TestCopies.

// paceInterval is the time between two messages of a publisher. A flood would take the CPU from the work that is being timed.
const paceInterval = 10 * time.Millisecond

// maxInFlight is the default of max_inflight_messages.
const maxInFlight = 20

// ownTraffic returns traffic with topics of its own, so that several can run at the same time. It ends with the test at the latest.
func (r *ring) ownTraffic(shared bool) *traffic {
	f := r.traffic(shared)
	f.root = f.name
	r.t.Cleanup(func() {
		f.sending.Wait()
		f.receiving.Wait()
	})
	return f
}

// pacedPublishers adds two publishers on each of the nodes.
func (f *traffic) pacedPublishers(interval time.Duration, nodes ...*clustertest.Node) {
	for _, n := range nodes {
		f.publishers(n)
	}
	for _, p := range f.pubs {
		p.interval = interval
	}
}

// movingSubscriber adds a session on a node. Its client uses the next node when the first one is down.
func (f *traffic) movingSubscriber(ctx context.Context, first, next *clustertest.Node) *subscriber {
	s := f.subscriber(ctx, first)
	s.addrs = addresses{first.MQTT, next.MQTT}
	s.mayForget = len(f.nodes) == 2 // the survivor of two cannot know whether its copy is current
	return s
}

// alsoLeave makes finish disconnect one more subscriber.
func (f *traffic) alsoLeave(leave context.CancelFunc) {
	others := f.leave
	f.leave = func() {
		others()
		leave()
	}
}

// advance returns when each publisher has sent so many more messages. A publisher cannot do that without acknowledgements.
func (f *traffic) advance(ctx context.Context, messages int) {
	f.t.Helper()
	var goals []int
	for _, p := range f.pubs {
		goals = append(goals, p.sent()+messages)
	}
	f.await(ctx, func(context.Context) error {
		for i, p := range f.pubs {
			if p.sent() < goals[i] {
				return fmt.Errorf("%s gets no acknowledgements:\n%s", p.id, f.h.about(p.id))
			}
		}
		return nil
	})
}

// backlog is an offline session with a queue.
type backlog struct {
	*traffic
	size int
}

// queueBacklog queues messages for a session on one node. Its client will connect to the next node.
func (r *ring) queueBacklog(ctx context.Context, size int, at, next *clustertest.Node) backlog {
	f := r.ownTraffic(false)
	f.movingSubscriber(ctx, at, next).addrs = addresses{next.MQTT}
	f.publishers(at)
	f.publishers(next)
	for _, p := range f.pubs {
		p.window, p.most = 100, size/len(f.pubs)
	}
	f.send(ctx)
	f.sending.Wait()
	return backlog{f, size}
}

// fetch connects the client, and returns when the whole queue has arrived. The client then stays connected to reveal repeats.
func (b backlog) fetch(ctx context.Context) {
	b.t.Helper()
	b.receive(ctx)
	b.awaitAll(ctx)
}

func (b backlog) awaitAll(ctx context.Context) {
	b.t.Helper()
	b.await(ctx, func(context.Context) error {
		if got := b.subs[0].count(); got < b.size {
			return fmt.Errorf("%s has %d of %d queued messages", b.subs[0].id, got, b.size)
		}
		return nil
	})
}

// liveLoad is the clients that are online when a node is killed.
type liveLoad struct {
	// staying has its publishers on the other nodes, and moving has them on the victim. Only staying can expect its order.
	staying, moving *traffic
}

// startLiveLoad starts publishers on all nodes, with subscribers on the victim and on the refuge, to which the victim's subscribers move.
func (r *ring) startLiveLoad(ctx context.Context, victim, refuge *clustertest.Node) liveLoad {
	l := liveLoad{r.ownTraffic(false), r.ownTraffic(false)}
	l.staying.pacedPublishers(paceInterval, r.others(victim)...)
	l.moving.pacedPublishers(paceInterval, victim)
	for _, f := range []*traffic{l.staying, l.moving} {
		f.movingSubscriber(ctx, victim, refuge)
		f.subscriber(ctx, refuge)
		f.begin(ctx)
	}
	l.advance(ctx)
	return l
}

// advance lets the load run for a short, random time.
func (l liveLoad) advance(ctx context.Context) {
	l.staying.advance(ctx, 15+l.staying.rng.IntN(15))
	l.moving.advance(ctx, 15)
}

// abandonedGroup is a shared group with a member that does not return when its node is killed.
type abandonedGroup struct {
	*traffic
	absent *subscriber
	// abandon ends the client of absent.
	abandon context.CancelFunc
}

// startGroup starts a group with one member on the victim and one on the refuge. The refuge has no publishers, because a node
// prefers its own member. The member on the victim is slow, so it has a queue when its node is killed.
func (r *ring) startGroup(ctx context.Context, victim, refuge *clustertest.Node) abandonedGroup {
	f := r.ownTraffic(true)
	f.subscriber(ctx, refuge)
	f.receive(ctx)
	absent := f.subscriber(ctx, victim)
	absent.addrs, absent.progress = addresses{victim.MQTT}, func() { time.Sleep(paceInterval) }
	online, abandon := context.WithCancel(ctx)
	f.receiving.Go(func() { f.report(absent.run(online, 0)) })
	f.pacedPublishers(paceInterval, r.others(refuge)...)
	f.send(ctx)
	return abandonedGroup{f, absent, abandon}
}

// finish waits until the other member has the messages of the absent one. Only those that were in flight to the absent
// member stay in its session (MQTT 5.0 §4.8.2). That member reconnects at the very end, to show that they were kept.
func (g abandonedGroup) finish(ctx context.Context) outcome {
	g.t.Helper()
	g.stopSending()
	g.await(ctx, func(context.Context) error {
		if o := g.count(); o.Lost > maxInFlight {
			return fmt.Errorf("the group lacks %d messages: %s", o.Lost, o.Wrong)
		}
		return nil
	})
	online, leave := context.WithCancel(ctx)
	returned := newSubscriber(g.absent.id, g.absent.version, g.h, func() {}, g.subs[0].addrs...)
	g.absent.mu.Lock()
	returned.have = maps.Clone(g.absent.have)
	g.absent.mu.Unlock()
	g.subs = append(g.subs, returned)
	g.receiving.Go(func() { g.report(returned.run(online, 0)) })
	g.alsoLeave(leave)
	return g.traffic.finish(ctx)
}

// awaitCopies waits until the second copy of every node is current.
func (r *ring) awaitCopies(ctx context.Context) {
	r.t.Helper()
	r.await(ctx, func(ctx context.Context) error {
		return clustertest.CheckCopies(ctx, clustertest.CopyCurrent, r.listDataNodes()...)
	})
}

// holderOf returns the node that holds the second copy of a node's messages.
func (r *ring) holderOf(ctx context.Context, owner *clustertest.Node) *clustertest.Node {
	r.t.Helper()
	copies, err := owner.Copies(ctx)
	i := slices.IndexFunc(r.nodes, func(n *clustertest.Node) bool { return n.Name == copies[owner.Name].Holder })
	if i < 0 {
		r.t.Fatalf("%s has no second copy: %v, %v", owner.Name, copies, err)
	}
	return r.nodes[i]
}

// sumCounter adds up a counter of the nodes.
func (r *ring) sumCounter(ctx context.Context, name string, nodes ...*clustertest.Node) (sum int) {
	r.t.Helper()
	for _, n := range nodes {
		count, err := readCounter(ctx, name, n)
		if err != nil {
			r.t.Fatal(err)
		}
		sum += count
	}
	return sum
}

// expectExact fails the test if a message was lost, or if a QoS 2 message arrived twice.
func (r *ring) expectExact(o outcome) outcome {
	r.t.Helper()
	if o.Lost > 0 || o.Twice > 0 || o.Acked == 0 {
		r.t.Errorf("a message was lost or repeated: %+v", o)
	}
	return o
}

// expectOrdered is expectExact, and also checks the order of each publisher's messages.
func (r *ring) expectOrdered(o outcome) outcome {
	r.t.Helper()
	if o.Disordered > 0 {
		r.t.Errorf("messages arrived out of order: %+v", o)
	}
	return r.expectExact(o)
}

// combine adds up the outcomes of the parts of one run.
func combine(parts ...outcome) (sum outcome) {
	for _, o := range parts {
		sum.add(o)
		if sum.Wrong == "" || o.Lost > 0 {
			sum.Wrong = o.Wrong
		}
	}
	return sum
}
