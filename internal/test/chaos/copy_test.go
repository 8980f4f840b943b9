package chaos

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// copyFault is a row of the table about two copies. Each run has a cluster of its own.
type copyFault struct {
	test, name string
	// parallel is the number of runs at the same time.
	parallel int
	// timed says what the run returns as outcome.Slowest.
	timed string
	run   func(ctx context.Context, t *testing.T, seed uint64) outcome
}

func copyFaults() []copyFault {
	return []copyFault{
		{"DiskLost", "3 nodes: `kill -9`, and the disk is lost", 1, "to deliver 10,000", loseDisk},
		{"DiskLostOfTwo", "2 nodes: `kill -9`, and the disk is lost", 4, "", loseDiskOfTwo},
		{"Return", "3 nodes: the killed node returns with its disk", 2, "", returnWithDisk},
		{"Cut", "2 nodes: they are cut apart, and both serve", 5, "to agree", cutApart},
		{"HolderDies", "3 nodes: `kill -9` of the holder of a copy", 4, "without acknowledgements", killHolder},
	}
}

// TestCopies injects faults into clusters that keep two copies of each message. The runs of a fault have consecutive seeds.
// The test is not parallel, because the floods of other tests would make the copies fall behind.
func TestCopies(t *testing.T) {
	skipRace(t)
	first := chooseSeed(t)
	var mu sync.Mutex
	results := map[string]outcome{}
	for _, f := range copyFaults() {
		var group errgroup.Group
		group.SetLimit(f.parallel)
		for i := range repeat(*runs) {
			group.Go(func() error { // t.Parallel would allow only one run for each core, but most of them wait
				t.Run(fmt.Sprintf("%s/%d", f.test, i+1), func(t *testing.T) {
					ctx, cancel := context.WithTimeout(t.Context(), *cutTime+3*patience)
					defer cancel()
					o := f.run(ctx, t, first+uint64(i))
					if f.timed != "" {
						t.Log(o.Slowest, f.timed)
					}
					mu.Lock()
					defer mu.Unlock()
					sum := results[f.name]
					sum.add(o)
					results[f.name] = sum
				})
				return nil
			})
			if f.test == "Cut" { // otherwise all clusters would send their spools at the same moment, on the same cores
				time.Sleep(*cutTime / time.Duration(f.parallel))
			}
		}
		_ = group.Wait() // the runs report to t
	}
	copyTable(results).write(t)
}

// chooseVictim returns the leader for every other seed, because an election adds to all delays.
func (r *ring) chooseVictim(ctx context.Context, seed uint64) *clustertest.Node {
	leader := r.leader(ctx)
	if seed%2 == 0 {
		return leader
	}
	return r.others(leader)[0]
}

// destroy kills a node and deletes its data. It returns the time of the kill.
func (r *ring) destroy(n *clustertest.Node) time.Time {
	r.t.Helper()
	at := time.Now()
	r.kill(n)
	if err := os.RemoveAll(n.DataDir()); err != nil {
		r.t.Fatal(err)
	}
	return at
}

// loseDisk destroys one of three nodes, and times the delivery of a long queue that was on it.
func loseDisk(ctx context.Context, t *testing.T, seed uint64) outcome {
	r := newRing(ctx, t, seed, 3)
	victim := r.chooseVictim(ctx, seed)
	refuge := r.others(victim)[0]
	queue := r.queueBacklog(ctx, 10_000, victim, r.others(victim)[0])
	r.awaitCopies(ctx)
	group, live := r.startGroup(ctx, victim, refuge), r.startLiveLoad(ctx, victim, refuge)
	killed := r.destroy(victim)
	group.abandon()
	queue.fetch(ctx)
	took := time.Since(killed)
	live.advance(ctx)
	o := combine(r.expectOrdered(live.staying.finish(ctx)), r.expectOrdered(live.moving.finish(ctx)),
		r.expectExact(group.finish(ctx)), r.expectOrdered(queue.finish(ctx)))
	o.Slowest = took
	return o
}

// loseDiskOfTwo destroys one of two nodes that may serve alone.
func loseDiskOfTwo(ctx context.Context, t *testing.T, seed uint64) outcome {
	r := newRing(ctx, t, seed, 2)
	victim := r.chooseVictim(ctx, seed)
	survivor := r.others(victim)[0]
	queue := r.queueBacklog(ctx, 1000, victim, survivor)
	r.awaitCopies(ctx)
	live := r.startLiveLoad(ctx, victim, survivor)
	r.destroy(victim)
	queue.fetch(ctx)
	live.advance(ctx)
	return r.expectOrdered(combine(live.staying.finish(ctx), live.moving.finish(ctx), queue.finish(ctx)))
}

// returnWithDisk alternates between the two moments at which a killed node returns.
func returnWithDisk(ctx context.Context, t *testing.T, seed uint64) outcome {
	if seed%2 == 0 {
		return returnAfterTransfer(ctx, t, seed/2) // chooseVictim uses the lowest bit too
	}
	return returnDuringTransfer(ctx, t, seed/2)
}

// returnAfterTransfer restarts a killed node when its clients have received their queues elsewhere.
func returnAfterTransfer(ctx context.Context, t *testing.T, seed uint64) outcome {
	r := newRing(ctx, t, seed, 3)
	victim := r.chooseVictim(ctx, seed)
	queue := r.queueBacklog(ctx, 1000, victim, r.others(victim)[0])
	r.awaitCopies(ctx)
	live := r.startLiveLoad(ctx, victim, r.others(victim)[0])
	r.kill(victim)
	queue.fetch(ctx)
	live.advance(ctx)
	r.start(ctx, victim)
	return r.finishReturn(ctx, live, queue)
}

// returnDuringTransfer restarts a killed node while a queue is being fetched from its copy. A slow link keeps the transfer going.
func returnDuringTransfer(ctx context.Context, t *testing.T, seed uint64) outcome {
	r, relays := newRelayedRing(ctx, t, seed, 3)
	r.awaitCopies(ctx)
	victim := r.chooseVictim(ctx, seed)
	holder := r.holderOf(ctx, victim)
	target := slices.DeleteFunc(r.others(victim), func(n *clustertest.Node) bool { return n == holder })[0]
	queue := r.queueBacklog(ctx, 6000, victim, target)
	r.awaitCopies(ctx)
	live := r.startLiveLoad(ctx, victim, holder)
	rate := &relays[slices.Index(r.nodes, holder)].answerRate
	rate.Store(64 << 10)
	r.kill(victim)
	queue.receive(ctx)
	r.await(ctx, func(ctx context.Context) error {
		if r.sumCounter(ctx, "cluster_messages_from_copy", target) == 0 {
			return fmt.Errorf("%s has fetched nothing from the copy", target.Name)
		}
		return nil
	})
	r.start(ctx, victim)
	if r.sumCounter(ctx, "cluster_messages_from_copy", target) >= queue.size {
		t.Error("the transfer had ended before the node returned")
	}
	rate.Store(0)
	queue.awaitAll(ctx)
	return r.finishReturn(ctx, live, queue)
}

// finishReturn keeps the subscribers connected until the node that has returned has handed over all that it had.
func (r *ring) finishReturn(ctx context.Context, live liveLoad, queue backlog) outcome {
	r.awaitSettled(ctx)
	live.advance(ctx)
	return combine(r.expectOrdered(live.staying.finish(ctx)), r.expectOrdered(live.moving.finish(ctx)), r.expectOrdered(queue.finish(ctx)))
}

// awaitSettled waits until the nodes see each other, all copies are current, and no session has messages on another node.
func (r *ring) awaitSettled(ctx context.Context) {
	r.t.Helper()
	r.whole(ctx)
	r.awaitCopies(ctx)
	r.await(ctx, func(ctx context.Context) error {
		if n := r.sumCounter(ctx, "cluster_sessions_incomplete", r.nodes...); n > 0 {
			return fmt.Errorf("%d sessions still have messages on another node", n)
		}
		return nil
	})
}

// cutApart cuts the link between two nodes that may serve alone. Each node has publishers and a subscriber that stay, and an
// offline session whose client comes to the other side. One more subscriber changes sides while it receives.
func cutApart(ctx context.Context, t *testing.T, seed uint64) outcome {
	r, relays := newRelayedRing(ctx, t, seed, 2)
	a := r.chooseVictim(ctx, seed)
	b := r.others(a)[0]
	queues := []backlog{r.queueBacklog(ctx, 200, a, b), r.queueBacklog(ctx, 200, b, a)}
	r.awaitCopies(ctx)
	f := r.ownTraffic(false)
	f.pacedPublishers(4*paceInterval, a, b)
	f.subscriber(ctx, a)
	f.subscriber(ctx, b)
	f.receive(ctx)
	changeSides := f.startMover(ctx, a, b)
	f.send(ctx)
	f.advance(ctx, 15)

	hasYielded := r.watchYields(ctx)
	r.h.add("FAULT the nodes are cut apart")
	restore := r.cutAll(relays)
	defer restore()
	due := time.After(*cutTime)
	r.awaitApart(ctx)
	f.advance(ctx, 15)
	changeSides()
	for _, q := range queues {
		q.receive(ctx)
	}
	<-due
	restore()
	r.h.add("FAULT has ended")

	healed := time.Now()
	r.awaitSettled(ctx)
	r.awaitSameSessions(ctx)
	took := time.Since(healed)
	for _, q := range queues { // their QoS 2 messages have waited for the other side
		q.awaitAll(ctx)
	}
	o := combine(f.finish(ctx), queues[0].finish(ctx), queues[1].finish(ctx))
	r.expectExact(o)
	if !hasYielded() && o.Disordered > 0 {
		t.Errorf("messages arrived out of order, and no node has counted that in order_yielded: %+v", o)
	}
	o.Slowest = took
	return o
}

// startMover adds a subscriber that is connected to one node until move is called, and then to another. It follows receive.
func (f *traffic) startMover(ctx context.Context, from, to *clustertest.Node) (move func()) {
	s := f.movingSubscriber(ctx, from, to)
	online, leave := context.WithCancel(ctx)
	before, move := context.WithCancel(online)
	f.receiving.Go(func() {
		f.report(s.run(before, 0))
		s.addrs = addresses{to.MQTT}
		f.report(s.run(online, 0))
	})
	f.alsoLeave(leave)
	return move
}

// awaitApart waits until each node sees only itself running.
func (r *ring) awaitApart(ctx context.Context) {
	r.t.Helper()
	r.await(ctx, func(ctx context.Context) error {
		for _, n := range r.nodes {
			members, err := n.Members(ctx)
			if err != nil {
				return err
			}
			if slices.ContainsFunc(members, func(m clustertest.Member) bool { return m.Running && m.Node != n.Name }) {
				return fmt.Errorf("%s still sees another node: %+v", n.Name, members)
			}
		}
		return nil
	})
}

// awaitSameSessions waits until all nodes list each session once, and on the same node.
func (r *ring) awaitSameSessions(ctx context.Context) {
	r.t.Helper()
	r.await(ctx, func(ctx context.Context) error {
		var views []string
		for _, n := range r.nodes {
			sessions, err := n.Sessions(ctx)
			if err != nil {
				return err
			}
			var view strings.Builder
			for i, s := range sessions {
				if i > 0 && s.ClientID == sessions[i-1].ClientID {
					return fmt.Errorf("%s lists %s twice", n.Name, s.ClientID)
				}
				fmt.Fprintf(&view, "%s on %s; ", s.ClientID, s.Node)
			}
			views = append(views, view.String())
		}
		if views = slices.Compact(views); len(views) > 1 {
			return fmt.Errorf("the nodes list different sessions: %q", views)
		}
		return nil
	})
}

// killHolder kills a node without clients that holds the copy of another, and measures the longest pause of any publisher.
func killHolder(ctx context.Context, t *testing.T, seed uint64) outcome {
	r := newRing(ctx, t, seed, 3)
	r.awaitCopies(ctx)
	var holders []*clustertest.Node
	for _, n := range r.nodes {
		holders = append(holders, r.holderOf(ctx, n))
	}
	victim := r.chooseVictim(ctx, seed)
	if !slices.Contains(holders, victim) {
		victim = holders[0]
	}
	f := r.ownTraffic(false)
	for _, n := range r.others(victim) {
		f.subscriber(ctx, n)
	}
	f.pacedPublishers(paceInterval, r.others(victim)...)
	f.begin(ctx)
	f.advance(ctx, 15+r.rng.IntN(50))
	r.kill(victim)
	f.advance(ctx, int(3*time.Second/paceInterval)) // until the cluster has declared the node down
	o := r.expectOrdered(f.finish(ctx))
	for _, p := range f.pubs {
		o.Slowest = max(o.Slowest, p.longestPause)
	}
	return o
}

// copyTable has a row for each fault of TestCopies.
func copyTable(results map[string]outcome) table {
	b := table{name: "copies", columns: []string{"situation", "runs", "sent", "acked", "lost", "QoS 2 twice", "out of order", "longest time"}}
	for _, f := range copyFaults() {
		o, longest := results[f.name], "–"
		if f.timed != "" {
			longest = fmt.Sprintf("%v %s", o.Slowest.Round(time.Millisecond), f.timed)
		}
		row := []string{f.name}
		for _, n := range []int{o.Runs, o.Sent, o.Acked, o.Lost, o.Twice + o.Forgotten, o.Disordered} {
			row = append(row, fmt.Sprint(n))
		}
		b.rows = append(b.rows, append(row, longest))
	}
	return b
}
