package chaos

import (
	"context"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// A fault is a row of docs/internals/fault-tests.md.
type fault struct {
	name string
	// inject does it once under load, or around a queue that waits, and counts.
	inject func(ctx context.Context, r *ring) outcome
	// mayYield: the former owner of a session is dead when that moves. Its second copy may not have caught up with an earlier
	// fault or with the flood, so messages may be out of order if a node has counted that it stopped waiting for them.
	mayYield bool
}

// outcome is the result of a fault.
type outcome struct {
	Runs, Faults, Sent, Acked, Lost, Twice, Refused, Disordered, Forgotten int
	// Slowest is the longest time from CONNECT to the last message that waited.
	Slowest time.Duration
	Wrong   string // the first broken promise
}

func (o *outcome) add(p outcome) {
	o.Runs++
	o.Faults += p.Faults
	o.Sent += p.Sent
	o.Acked += p.Acked
	o.Lost += p.Lost
	o.Twice += p.Twice
	o.Forgotten += p.Forgotten
	o.Refused += p.Refused
	o.Disordered += p.Disordered
	o.Slowest = max(o.Slowest, p.Slowest)
}

func faults() []fault {
	return []fault{
		{name: "`kill -9` of the subscriber's node", inject: subscriberNode, mayYield: true},
		{name: "`kill -9` of the publisher's node", inject: publisherNode},
		{name: "`kill -9` of the leader, clients on the others", inject: leaderNode},
		{name: "`kill -9` of the node of one member of a shared group", inject: memberNode},
		{name: "a session with 1,000 queued messages moves", inject: func(ctx context.Context, r *ring) outcome { return move(ctx, r, 1000, false) }},
		{name: "a session with 10,000 queued messages moves", inject: func(ctx context.Context, r *ring) outcome { return move(ctx, r, 10_000, false) }},
		{
			name:   "a session with 1,000 queued messages moves while its old node is down",
			inject: func(ctx context.Context, r *ring) outcome { return move(ctx, r, 1000, true) }, mayYield: true,
		},
		{
			name:   "a session with 10,000 queued messages moves while its old node is down",
			inject: func(ctx context.Context, r *ring) outcome { return move(ctx, r, 10_000, true) }, mayYield: true,
		},
	}
}

// TestFaults injects each fault into one living cluster, so many times, and
// expects that nothing acknowledged is lost.
func TestFaults(t *testing.T) {
	t.Parallel()
	skipRace(t)
	s := chooseSeed(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Duration(*runs*len(faults()))*patience)
	defer cancel()
	r := newRing(ctx, t, s, 3)
	results := map[string]outcome{}
	for _, f := range faults() {
		var sum outcome
		for i := range repeat(*runs) {
			r.changesAccounts = i%2 == 1
			hasYielded := r.watchYields(ctx)
			o := f.inject(ctx, r)
			sum.add(o)
			mayOvertake := hasYielded() && f.mayYield
			if o.Lost > 0 || o.Twice > 0 || o.Disordered > 0 && !mayOvertake {
				t.Errorf("%s, run %d: %+v\n%s", f.name, i+1, o, o.Wrong)
			}
			r.whole(ctx)
		}
		t.Logf("%s: %+v", f.name, sum)
		results[f.name] = sum
	}
	faultTable(results).write(t)
}

// under kills a node in the midst of the traffic and starts it again.
func (f *traffic) under(ctx context.Context, victim *clustertest.Node) outcome {
	f.begin(ctx)
	f.beat.wait(ctx, 200+f.rng.IntN(600))
	f.kill(victim)
	f.beat.wait(ctx, f.rng.IntN(1000))
	f.start(ctx, victim)
	f.changeAccounts(ctx)
	f.beat.wait(ctx, 500)
	o := f.end(ctx)
	o.Faults = 1
	return o
}

func subscriberNode(ctx context.Context, r *ring) outcome {
	f := r.traffic(false)
	victim := r.anyNode()
	f.subscriber(ctx, victim)
	f.subscriber(ctx, victim)
	for _, n := range r.others(victim) {
		f.publishers(n)
	}
	return f.under(ctx, victim)
}

func publisherNode(ctx context.Context, r *ring) outcome {
	f := r.traffic(false)
	victim := r.anyNode()
	f.publishers(victim)
	f.publishers(victim)
	for _, n := range r.others(victim) {
		f.subscriber(ctx, n)
	}
	return f.under(ctx, victim)
}

func leaderNode(ctx context.Context, r *ring) outcome {
	f := r.traffic(false)
	leader := r.leader(ctx)
	for _, n := range r.others(leader) {
		f.subscriber(ctx, n)
		f.publishers(n)
	}
	return f.under(ctx, leader)
}

func memberNode(ctx context.Context, r *ring) outcome {
	f := r.traffic(true)
	victim := r.anyNode()
	for _, n := range r.nodes {
		f.subscriber(ctx, n)
	}
	for _, n := range r.others(victim) {
		f.publishers(n)
	}
	return f.under(ctx, victim)
}

// move lets messages wait for a session and its client come back on another
// node, with dead while the former one is down.
func move(ctx context.Context, r *ring, messages int, dead bool) outcome {
	f := r.traffic(false)
	from := r.anyNode()
	others := r.others(from)
	s := f.subscriber(ctx, from)
	f.publishers(others[0])
	f.publishers(others[1])
	for _, p := range f.pubs {
		p.window, p.most = 100, messages/len(f.pubs)
	}
	f.send(ctx)
	f.sending.Wait()
	faults := 0
	if dead {
		r.kill(from)
		faults = 1
	}
	s.addrs = r.from(others[0])
	online, leave := context.WithCancel(ctx)
	f.leave = leave
	begin := time.Now()
	moved := make(chan time.Duration, 1)
	f.receiving.Go(func() {
		if !dead { // all of it is there to be had
			f.report(s.run(online, messages))
			moved <- time.Since(begin)
		}
		f.report(s.run(online, 0))
	})
	var took time.Duration
	if dead {
		select {
		case <-s.connected:
		case <-ctx.Done():
		}
		r.start(ctx, from)
	} else {
		select {
		case took = <-moved: // the search for missing messages takes a whole core
		case <-time.After(patience):
		}
	}
	o := f.end(ctx)
	o.Faults, o.Slowest = faults, took
	return o
}
