package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

func mustRun(ctx context.Context, t *testing.T, n *clustertest.Node, args ...string) {
	t.Helper()
	if r := n.Admin(ctx, args...); r.Code != 0 {
		t.Fatalf("%v: %+v", args, r)
	}
}

// TestBackupUnderLoad saves three nodes while clients publish and sessions move, and restores each file into one node and into five.
func TestBackupUnderLoad(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	skipRace(t)
	ctx, seed := t.Context(), chooseSeed(t)
	source := newRing(ctx, t, seed, 3)
	targets := []*ring{newRing(ctx, t, seed, 1), newRing(ctx, t, seed, 5)}
	for range repeat(*runs) {
		file := filepath.Join(t.TempDir(), "cluster.backup")
		f, acknowledged := source.saveUnderLoad(ctx, file)
		for _, target := range targets {
			target.restoreAndReceive(ctx, file, f, acknowledged)
		}
	}
}

// The first subscribers of saveUnderLoad have a subscription each, and the others are one shared group.
const singleSubscribers = 2

// saveUnderLoad returns the clients, and the publishers as they were when the backup began.
func (r *ring) saveUnderLoad(ctx context.Context, file string) (f *traffic, before []*publisher) {
	f = r.traffic(false)
	for i := range singleSubscribers + 2 {
		f.shared = i >= singleSubscribers
		f.subscriber(ctx, r.anyNode())
	}
	for _, n := range r.nodes {
		f.publishers(n)
	}
	for _, p := range f.pubs {
		p.interval, p.most = 2*time.Millisecond, 1000
	}
	moving, stop := context.WithCancel(ctx)
	defer stop()
	var movers sync.WaitGroup
	for _, s := range f.subs {
		rng := rand.New(rand.NewPCG(r.rng.Uint64(), 0))
		movers.Go(func() { // it acknowledges nothing, so all messages keep waiting
			for moving.Err() == nil {
				if c, _, err := r.h.tryDial(moving, s.addrs[rng.IntN(len(s.addrs))], s.id, s.version); err == nil {
					time.Sleep(time.Duration(rng.IntN(20)) * time.Millisecond)
					c.nc.Close()
				}
			}
		})
	}
	f.send(ctx)
	f.beat.wait(ctx, 500+r.rng.IntN(1000))
	for _, p := range f.pubs {
		p.mu.Lock()
		before = append(before, &publisher{id: p.id, qos: p.qos, acked: slices.Clone(p.acked)})
		p.mu.Unlock()
	}
	waiting, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if err := poll.Await(waiting, func() error { // an overloaded machine may make the backup give up
		if result := r.anyNode().Admin(ctx, "backup", file); result.Code != 0 {
			r.t.Logf("backup: %+v", result)
			return errors.New(result.Stderr)
		}
		return nil
	}); err != nil {
		r.t.Error(err)
	}
	stop()
	for _, p := range f.pubs {
		p.stop.Store(true)
	}
	movers.Wait()
	f.sending.Wait()
	for i, p := range before { // the file may have later messages too
		p.acked = append(p.acked, make([]bool, f.pubs[i].sent()-len(p.acked))...)
	}
	f.remove(ctx)
	return f, before
}

func (r *ring) restoreAndReceive(ctx context.Context, file string, saved *traffic, publishers []*publisher) {
	mustRun(ctx, r.t, r.anyNode(), "restore", file)
	f := r.traffic(false)
	for _, old := range saved.subs {
		s := newSubscriber(old.id, old.version, r.h, f.beat.beat, r.from(r.anyNode())...)
		s.mayForget = true
		f.subs = append(f.subs, s)
	}
	f.begin(ctx)
	waiting, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	err := poll.Await(waiting, func() error {
		for _, p := range publishers {
			for _, group := range [][]*subscriber{f.subs[:1], f.subs[1:singleSubscribers], f.subs[singleSubscribers:]} {
				if v := judge(p, group...); v.lost > 0 || v.twice > 0 && len(group) == 1 { // a backup may repeat a message for a group
					return fmt.Errorf("%d lost and %d twice for %s in a cluster of %d: %s", v.lost, v.twice, group[0].id, len(r.nodes), v.wrong)
				}
			}
		}
		return nil
	})
	f.leave()
	f.receiving.Wait()
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Logf("a subscriber got %d messages from a cluster of %d", f.subs[0].count(), len(r.nodes))
	f.pubs = saved.pubs
	f.remove(ctx)
}
