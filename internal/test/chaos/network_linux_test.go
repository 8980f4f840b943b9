package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/broker/setup"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

const (
	// faultTime is longer than netsplit_grace and remote_enqueue_timeout together.
	faultTime = 12 * time.Second
	// calmTime is how long the traffic runs before and after each fault.
	calmTime = 2 * time.Second
)

// injectFault starts a fault that involves the leader and one follower, and returns the functions that end it.
func (l *lab) injectFault(ctx context.Context, fault networkFault) (restore []func()) {
	leader := l.leader(ctx)
	a, b := leader, l.others(leader)[0]
	if l.rng.IntN(2) == 0 {
		a, b = b, a
	}
	switch fault {
	case cutLink:
		return []func(){l.cut(a, b), l.cut(b, a)}
	case cutOneWay:
		return []func(){l.cut(a, b)}
	case pauseNode:
		l.h.add("FAULT %s is paused", a.Name)
		if err := a.Hang(); err != nil {
			l.t.Fatal(err)
		}
		return []func(){func() {
			if err := a.Resume(); err != nil {
				l.t.Fatal(err)
			}
		}}
	default:
		for _, n := range l.nodes {
			restore = append(restore, l.dropPackets(n, "iifname eth0 numgen random mod 100 < 5"))
		}
		return restore
	}
}

// TestNetworkFaults injects each fault into clusters of each size. The cluster of two serves without a
// majority.
func TestNetworkFaults(t *testing.T) {
	requireLab(t)
	if !isInLab() {
		runInLab(t)
		return
	}
	createBridge(t)
	s, results := chooseSeed(t), map[string]outcome{}
	for _, size := range labSizes {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			l := newLab(t, s, size, clustertest.Bin())
			for _, fault := range networkFaults {
				name, sum := fault.rowName(size), outcome{}
				for range repeat(*labRuns) {
					sum.add(l.underLoad(name, func(ctx context.Context) {
						restore := l.injectFault(ctx, fault)
						time.Sleep(faultTime)
						for _, end := range restore {
							end()
						}
						l.h.add("FAULT has ended")
					}))
				}
				results[name] = sum
			}
		})
	}
	networkTable(results).write(t)
}

// underLoad runs disturb while every node has two publishers and a subscriber that stay, and two more
// subscribers change nodes. Nothing may be lost, and QoS 2 may repeat only after session present = 0.
// Only a pair may deliver messages out of order,
// and only if a node has counted that it stopped waiting for older ones.
func (l *lab) underLoad(name string, disturb func(context.Context)) outcome {
	ctx, cancel := context.WithTimeout(l.t.Context(), 10*patience)
	defer cancel()
	hasYielded := l.watchYields(ctx)
	f := l.traffic(false)
	for _, n := range l.nodes {
		f.subscriber(ctx, n).addrs = addresses{n.MQTT}
		f.publishers(n)
		for _, p := range f.pubs[len(f.pubs)-2:] {
			p.addrs, p.interval = addresses{n.MQTT}, 40*time.Millisecond
		}
	}
	hoppers := []*subscriber{f.subscriber(ctx, l.anyNode()), f.subscriber(ctx, l.anyNode())}
	online, leave := context.WithCancel(ctx)
	hopping, settle := context.WithCancel(ctx)
	f.leave = leave
	for _, s := range f.subs[:len(l.nodes)] {
		f.receiving.Go(func() { f.report(s.run(online, 0)) })
	}
	for _, s := range hoppers {
		rng := rand.New(rand.NewPCG(l.rng.Uint64(), 0))
		f.receiving.Go(func() {
			f.hop(hopping, s, rng)
			f.report(s.run(online, 0))
		})
	}
	f.send(ctx)
	time.Sleep(calmTime)
	disturb(ctx)
	l.whole(ctx)
	time.Sleep(calmTime)
	settle()
	o := f.end(ctx)
	isYielded, isPair := hasYielded(), len(l.nodes) == setup.PairSize
	l.t.Logf("%s: %d acknowledged, %d lost, %d twice, %d out of order; order_yielded has risen: %t", name, o.Acked, o.Lost, o.Twice, o.Disordered, isYielded)
	mayOvertake := isPair && isYielded
	if o.Lost > 0 || o.Twice > 0 || o.Disordered > 0 && !mayOvertake || o.Acked == 0 {
		l.t.Errorf("%s: %+v", name, o)
	}
	return o
}

// hop connects a subscriber to one random node after the other, until ctx ends.
func (f *traffic) hop(ctx context.Context, s *subscriber, rng *rand.Rand) {
	s.mayForget = true
	nodes := f.listDataNodes()
	for ctx.Err() == nil {
		s.addrs = addresses{nodes[rng.IntN(len(nodes))].MQTT}
		stay, cancel := context.WithTimeout(ctx, time.Duration(500+rng.IntN(6000))*time.Millisecond)
		f.report(s.run(stay, 0))
		cancel()
	}
}
