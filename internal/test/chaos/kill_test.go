package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// pulse counts the messages of the clients, so that the broker is killed in the middle of the
// traffic, however fast the machine is.
type pulse struct {
	mu   sync.Mutex
	more sync.Cond
	n    int
}

func (p *pulse) beat() {
	p.mu.Lock()
	p.n++
	p.mu.Unlock()
	p.more.Broadcast()
}

// wait returns when n more beats have come, or ctx has ended.
func (p *pulse) wait(ctx context.Context, n int) {
	defer context.AfterFunc(ctx, func() {
		p.mu.Lock()
		p.mu.Unlock() //nolint:staticcheck // goroutines that check ctx are waiting by now
		p.more.Broadcast()
	})()
	p.mu.Lock()
	defer p.mu.Unlock()
	for end := p.n + n; p.n < end && ctx.Err() == nil; {
		p.more.Wait()
	}
}

// world is one broker and its clients.
type world struct {
	t    *testing.T
	node *clustertest.Node
	h    *referee
	beat pulse
	pubs []*publisher
	subs []*subscriber // the first half is online
}

// newWorld starts the broker.
func newWorld(t *testing.T, settings ...string) *world {
	cluster := clustertest.Install(t, clustertest.Config{Bin: clustertest.Bin(), Name: "n1@127.0.0.1", Settings: settings})
	node := cluster.Nodes()[0]
	w := &world{t: t, node: node, h: newReferee(cluster)}
	w.beat.more.L = &w.beat.mu
	for _, version := range []byte{4, 5} {
		for _, qos := range []byte{1, 2} {
			w.pubs = append(w.pubs, &publisher{
				id: fmt.Sprintf("pub-v%d-q%d", version, qos), addrs: addresses{node.MQTT}, version: version, qos: qos, window: 10, h: w.h, progress: w.beat.beat,
			})
		}
	}
	for i, kind := range []string{"online", "offline"} {
		for _, version := range []byte{4, 5} {
			progress := w.beat.beat
			if i == 1 {
				progress = func() {}
			}
			w.subs = append(w.subs, newSubscriber(fmt.Sprintf("%s-v%d", kind, version), version, w.h, progress, node.MQTT))
		}
	}
	return w
}

func (w *world) start(ctx context.Context) {
	w.t.Helper()
	if err := w.node.Start(ctx); err != nil {
		w.t.Fatal(err)
	}
	w.h.add("the broker serves")
}

// TestKillLoop kills the broker at random moments while publishers of QoS 1
// and 2 send to persistent sessions, online ones and some that come seldom. In
// the end every acknowledged message has arrived, of QoS 2 once, each
// publisher's in its order.
func TestKillLoop(t *testing.T) {
	t.Parallel()
	s := *seed
	if s == 0 {
		s = rand.Uint64()
	}
	t.Logf("seed %d, at most %d kills", s, *kills)
	rng := rand.New(rand.NewPCG(s, 0))
	ctx, cancel := context.WithTimeout(t.Context(), patience+time.Duration(*kills)*10*time.Second)
	defer cancel()
	w := newWorld(t)
	for _, s := range w.subs {
		if err := s.subscribe(ctx); err != nil {
			t.Fatal(err)
		}
	}
	online, leave := context.WithCancel(ctx)
	defer leave()
	var receiving, sending sync.WaitGroup
	for _, s := range w.subs[:len(w.subs)/2] {
		receiving.Go(func() { w.report(s.run(online, 0)) })
	}
	for _, p := range w.pubs {
		sending.Go(func() { w.report(p.run(ctx)) })
	}
	for i := range repeat(*kills) {
		w.beat.wait(ctx, rng.IntN(600))
		w.h.add("KILL %d", i+1)
		w.node.Kill()
		w.start(ctx)
		if rng.IntN(2) == 0 {
			w.report(w.h.cluster.ChangeAccounts(ctx, w.node))
		}
		if seldom := w.subs[len(w.subs)/2+rng.IntN(len(w.subs)/2)]; rng.IntN(3) == 0 {
			w.report(seldom.run(ctx, rng.IntN(300)+1))
		}
		if t.Failed() {
			break
		}
	}
	for _, p := range w.pubs {
		p.stop.Store(true)
	}
	sending.Wait()
	for _, s := range w.subs[len(w.subs)/2:] {
		receiving.Go(func() { w.report(s.run(online, 0)) })
	}
	w.complete(ctx)
	leave()
	receiving.Wait()
	w.check()
}

// report fails the test for an error of a client.
func (w *world) report(err error) {
	if err != nil {
		w.t.Error(err)
	}
}

// complete waits until all that was acknowledged has arrived everywhere.
func (w *world) complete(ctx context.Context) {
	w.t.Helper()
	wait, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	err := poll.Await(wait, func() error {
		for _, s := range w.subs {
			for _, p := range w.pubs {
				if v := judge(p, s); v.lost > 0 && !w.t.Failed() {
					return fmt.Errorf("%s waits for %d messages of %s", s.id, v.lost, p.id)
				}
			}
		}
		return nil
	})
	w.report(err)
}

// check compares the received messages with the acknowledged ones.
func (w *world) check() {
	total := 0
	for _, p := range w.pubs {
		total += len(p.kept())
		if p.refused > 0 {
			w.t.Errorf("%d messages of %s were refused", p.refused, p.id)
		}
		for _, s := range w.subs {
			if v := judge(p, s); v.wrong != "" {
				w.t.Errorf("%s: %s\nwhat happened to it:\n%s", s.id, v.wrong, w.h.about(v.about))
			}
		}
	}
	w.t.Logf("%d messages acknowledged, each to %d persistent sessions", total, len(w.subs))
}
