package chaos

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/installation"
)

var powerCuts = flag.Bool("power-cuts", false, "kill all nodes of a pair, with and without a witness, and start them in each order")

// startGap is the time between two starts. A node of a pair begins to serve alone within it.
const startGap = 12 * time.Second

// TestPowerCuts kills all nodes under load. The seed chooses the order in which they die.
func TestPowerCuts(t *testing.T) {
	if !*powerCuts {
		t.Skip("takes minutes: run make chaos, or set -power-cuts")
	}
	seed := chooseSeed(t)
	startOrders := map[topology][]string{ // a is the data node that dies first, b is the other one, and w is the witness
		plainPair:       {"ab", "ba"},
		pairWithWitness: {"abw", "awb", "baw", "bwa", "wab", "wba"},
	}
	for top, orders := range startOrders {
		for _, gap := range []time.Duration{0, 4 * time.Second, 15 * time.Second} {
			for i, order := range orders {
				t.Run(fmt.Sprintf("%s,%v,%s", top, gap, order), func(t *testing.T) {
					t.Parallel()
					top.form(t, seed+uint64(gap)+uint64(i), clustertest.Bin()).cutPower(t.Context(), gap, order)
				})
			}
		}
	}
}

// cutPower has one group with a steady load, and one with a backlog whose workers connect when the first data node has died.
func (r *ring) cutPower(ctx context.Context, gap time.Duration, startOrder string) {
	deaths := r.others(nil)
	data := slices.DeleteFunc(slices.Clone(deaths), isWitness)
	nodes := map[rune]*clustertest.Node{'a': data[0], 'b': data[1], 'w': r.nodes[len(r.nodes)-1]}
	steady, backlog := r.declareWorkQueue(ctx, resumesExchanges), r.declareWorkQueue(ctx, resumesExchanges)
	for _, p := range backlog.pubs {
		p.most = 100
		backlog.report(p.run(ctx))
	}
	for _, p := range steady.pubs {
		p.window, p.interval = 2, 100*time.Millisecond
	}
	steady.begin(ctx)
	mustRun(ctx, r.t, data[0], "node", "safe-to-stop", "--wait", "--timeout", patience.String())
	time.Sleep(calmTime)

	for i, n := range deaths {
		if i > 0 {
			time.Sleep(gap)
		}
		r.t.Logf("%s dies", n.Name)
		r.kill(n)
		if n == data[0] {
			backlog.receive(ctx)
		}
	}
	var late *clustertest.Node // the data node that starts last
	var starting sync.WaitGroup
	for i, letter := range startOrder {
		if i > 0 {
			time.Sleep(startGap)
		}
		n := nodes[letter]
		if !isWitness(n) {
			late = n
		}
		r.h.add("FAULT ends for %s", n.Name)
		starting.Go(func() { steady.report(n.Start(ctx)) })
	}
	starting.Wait()
	r.whole(ctx)
	r.awaitCopies(ctx)
	time.Sleep(calmTime)
	steady.checkPowerCut(ctx, late)
	backlog.checkPowerCut(ctx, late)
}

// declareWorkQueue returns a declared group with a QoS 2 publisher and a worker on each data node. They use another node when theirs is down.
func (r *ring) declareWorkQueue(ctx context.Context, settings ...string) *traffic {
	f := r.ownTraffic(true)
	mustRun(ctx, r.t, r.nodes[0], installation.AddGroup(f.name, f.root+"/+", settings...).Args...)
	for _, n := range r.listDataNodes() {
		f.subscriber(ctx, n)
		f.addJobPublisher(r.from(n)...)
	}
	return f
}

// checkPowerCut expects each job once, at the workers and in the counts. A job may arrive a second time if its exchange was open on the
// node that started late.
func (f *traffic) checkPowerCut(ctx context.Context, late *clustertest.Node) {
	f.stopSending()
	f.awaitEmpty(ctx, f.name)
	o := f.finish(ctx)
	var wereOpen []string
	arrivals := map[string]int{}
	for _, s := range f.subs {
		wereOpen = append(wereOpen, s.interrupted[late.MQTT]...)
	}
	for _, p := range f.pubs {
		wereOpen = append(wereOpen, p.interrupted[late.MQTT]...)
		for _, s := range f.subs {
			for _, payload := range s.of(p.topic()) {
				arrivals[payload]++
			}
		}
	}
	repeats := 0
	for payload, count := range arrivals {
		if count == 2 && slices.Contains(wereOpen, payload) {
			arrivals[payload] = 1
			repeats++
		}
	}
	f.t.Logf("%s: %d exchanges were open on %s, and %d of them have repeated", f.name, len(wereOpen), late.Name, repeats)
	f.checkOnce("the group "+f.name, arrivals, func(string) bool { return true })
	if f.t.Failed() {
		f.t.Log(o.Wrong)
		return
	}
	f.awaitCounts(ctx, f.name, o.Acked, o.Acked+repeats)
}

// awaitCounts expects that a group has accepted and completed a number of jobs within a range, and has no others.
func (r *ring) awaitCounts(ctx context.Context, name string, least, most int) {
	r.t.Helper()
	isInRange := func(count uint64) bool { return least <= int(count) && int(count) <= most }
	r.await(ctx, func(context.Context) error {
		g, err := r.nodes[0].Group(ctx, name)
		hasOthers := g.GetUnfinished() > 0 || g.GetDead()+g.GetDropped() > 0
		isRight := isInRange(g.GetAccepted()) && isInRange(g.GetCompleted()) && !hasOthers
		if err == nil && !isRight {
			return fmt.Errorf("want %d to %d accepted and completed jobs, got %v", least, most, g)
		}
		return err
	})
}
