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

// startGap is the time between two starts. A node with a majority begins to serve within it.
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
	var starting sync.WaitGroup
	for i, letter := range startOrder {
		if i > 0 {
			time.Sleep(startGap)
		}
		n := nodes[letter]
		r.h.add("FAULT ends for %s", n.Name)
		starting.Go(func() { steady.report(n.Start(ctx)) })
	}
	starting.Wait()
	r.whole(ctx)
	r.awaitCopies(ctx)
	time.Sleep(calmTime)
	steady.checkPowerCut(ctx)
	backlog.checkPowerCut(ctx)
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

// checkPowerCut expects each job once, at the workers and in the counts.
func (f *traffic) checkPowerCut(ctx context.Context) {
	f.stopSending()
	f.awaitEmpty(ctx, f.name)
	o := f.finish(ctx)
	arrivals := map[string]int{}
	for _, p := range f.pubs {
		for _, s := range f.subs {
			for _, payload := range s.of(p.topic()) {
				arrivals[payload]++
			}
		}
	}
	f.checkOnce("the group "+f.name, arrivals, func(string) bool { return true })
	if f.t.Failed() {
		f.t.Log(o.Wrong)
		return
	}
	f.await(ctx, func(context.Context) error {
		g, err := f.nodes[0].Group(ctx, f.name)
		hasOthers := g.GetUnfinished() > 0 || g.GetDead()+g.GetDropped() > 0
		if err == nil && (int(g.GetAccepted()) != o.Acked || int(g.GetCompleted()) != o.Acked || hasOthers) {
			return fmt.Errorf("want %d accepted and completed jobs, got %v", o.Acked, g)
		}
		return err
	})
}
