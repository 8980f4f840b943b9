package chaos

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// loss is a way in which one of two nodes is given up.
type loss struct {
	name string
	run  func(ctx context.Context, p *pair) outcome
}

func losses() []loss {
	return []loss{
		{"the removed node's disk is lost, and a new node replaces it", replaced},
		{"the removed node returns", returned},
		{"each node is recovered without the other", diverged},
	}
}

// pair is a cluster of two of which one is given up again and again.
type pair struct {
	*ring
	alive, dead *clustertest.Node
}

// TestLostMajority gives up one of two nodes under load, in each way so many times: nothing
// that the other one has acknowledged is lost, and its clients stay connected.
func TestLostMajority(t *testing.T) {
	t.Parallel()
	skipRace(t)
	s := chooseSeed(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Duration(*runs*len(losses())+1)*patience)
	defer cancel()
	r := newRing(ctx, t, s, 2)
	results := map[string]outcome{}
	for _, l := range losses() {
		var sum outcome
		for i := range repeat(*runs) {
			p := &pair{ring: r, alive: r.anyNode()}
			p.dead = r.others(p.alive)[0]
			o := l.run(ctx, p)
			sum.add(o)
			if o.Lost > 0 {
				t.Errorf("%s, run %d: %+v\n%s", l.name, i+1, o, o.Wrong)
			}
			r.whole(ctx)
			if t.Failed() {
				t.FailNow()
			}
		}
		t.Logf("%s: %+v", l.name, sum)
		results[l.name] = sum
	}
	lossTable(results).write(t)
}

// giveUp goes on without the other node and returns how long that took.
func (p *pair) giveUp(ctx context.Context, alive, dead *clustertest.Node) time.Duration {
	p.t.Helper()
	begin := time.Now()
	r := alive.Admin(ctx, "cluster", "leave", "node="+dead.Name, "--accept-risk=quorum-loss")
	if r.Code != 0 {
		p.t.Fatalf("%s cannot go on without %s: %+v", alive.Name, dead.Name, r)
	}
	p.h.add("%s goes on without %s", alive.Name, dead.Name)
	return time.Since(begin)
}

// clients connects two subscribers and four publishers to the node that survives; they know no
// other.
func (p *pair) clients(ctx context.Context) *traffic {
	f := p.traffic(false)
	for range 2 {
		f.subscriber(ctx, p.alive).addrs = addresses{p.alive.MQTT}
	}
	f.publishers(p.alive)
	f.publishers(p.alive)
	for _, s := range f.pubs {
		s.addrs = addresses{p.alive.MQTT}
		if *budget == 0 { // only make chaos has the time for a flood that lasts through all commands
			s.interval = paceInterval / 2
		}
	}
	f.begin(ctx)
	f.beat.wait(ctx, 200+f.rng.IntN(600))
	return f
}

// undisturbed ends the traffic and counts; every client must have had one connection.
func (f *traffic) undisturbed(ctx context.Context) outcome {
	f.t.Helper()
	o := f.end(ctx)
	for _, s := range f.subs {
		if n := s.dials.Load(); n != 1 {
			f.t.Errorf("%s had %d connections\n%s", s.id, n, f.h.about(s.id, "connected"))
		}
	}
	for _, s := range f.pubs {
		if n := s.dials.Load(); n != 1 {
			f.t.Errorf("%s had %d connections", s.id, n)
		}
	}
	o.Faults = 1
	return o
}

// replaced: the dead node's disk is gone, and a fresh node joins under its name and address.
func replaced(ctx context.Context, p *pair) outcome {
	f := p.clients(ctx)
	p.kill(p.dead)
	if err := os.RemoveAll(p.dead.DataDir()); err != nil {
		p.t.Fatal(err)
	}
	f.beat.wait(ctx, f.rng.IntN(600))
	took := p.giveUp(ctx, p.alive, p.dead)
	f.beat.wait(ctx, f.rng.IntN(600))
	p.start(ctx, p.dead)
	p.join(ctx, p.dead, p.alive)
	f.beat.wait(ctx, 500)
	o := f.undisturbed(ctx)
	o.Slowest = took
	return o
}

func (p *pair) join(ctx context.Context, n, other *clustertest.Node) {
	p.t.Helper()
	if err := n.Join(ctx, other); err != nil {
		p.t.Fatal(err)
	}
	p.h.add("%s has joined", n.Name)
}

// queued lets messages that a node has acknowledged wait there for a session that
// is offline. Its client will come to another node.
func (p *pair) queued(ctx context.Context, at, next *clustertest.Node) *traffic {
	p.t.Helper()
	f := p.traffic(false)
	s := f.subscriber(ctx, at)
	s.addrs = addresses{next.MQTT}
	f.publishers(at)
	for _, s := range f.pubs {
		s.addrs, s.most = addresses{at.MQTT}, 100
	}
	f.send(ctx)
	f.sending.Wait()
	for _, s := range f.pubs {
		if s.refused > 0 {
			p.t.Errorf("%s refused %d messages\n%s", at.Name, s.refused, p.h.about(s.id, "gets"))
		}
	}
	return f
}

// receive connects the subscribers of queued.
func (f *traffic) receive(ctx context.Context) {
	online, leave := context.WithCancel(ctx)
	f.leave = leave
	for _, s := range f.subs {
		f.receiving.Go(func() { f.report(s.run(online, 0)) })
	}
}

// returned: the dead node returns with its disk. It serves no client, and its acknowledged messages
// reach their sessions, which are elsewhere now, before it joins.
func returned(ctx context.Context, p *pair) outcome {
	f := p.clients(ctx)
	waiting := p.queued(ctx, p.dead, p.alive)
	p.kill(p.dead)
	took := p.giveUp(ctx, p.alive, p.dead)
	waiting.receive(ctx)
	p.start(ctx, p.dead)
	p.refuses(ctx, p.dead)
	o := waiting.end(ctx)
	p.join(ctx, p.dead, p.alive)
	if c, _, err := p.h.dial(ctx, addresses{p.dead.MQTT}, "back", 5); err != nil {
		p.t.Errorf("%s takes no clients after its join: %v", p.dead.Name, err)
	} else {
		c.nc.Close()
	}
	f.beat.wait(ctx, 500)
	o.add(f.undisturbed(ctx))
	o.Runs, o.Slowest = 1, took
	return o
}

// refuses expects that a node that was given up refuses clients and names the remedy.
func (p *pair) refuses(ctx context.Context, n *clustertest.Node) {
	p.t.Helper()
	p.warns(ctx, n, "refuses clients")
	if c, _, err := p.h.tryDial(ctx, n.MQTT, "stranger", 5); err == nil {
		c.nc.Close()
		p.t.Errorf("%s was given up and takes clients", n.Name)
	}
}

// warns waits until `cluster show` says something.
func (p *pair) warns(ctx context.Context, n *clustertest.Node, text string) {
	p.t.Helper()
	wait, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	err := poll.Await(wait, func() error {
		if r := n.Admin(wait, "cluster", "show"); !strings.Contains(r.Stderr, text) || !strings.Contains(r.Stderr, "cluster join discovery-node=") {
			return fmt.Errorf("%s does not say %q and what to do: %s", n.Name, text, r.Stderr)
		}
		return nil
	})
	if err != nil {
		p.t.Fatal(err)
	}
}

// diverged: each of the two has gone on while the other was down. They stay apart until one
// joins the other, and brings its sessions along.
func diverged(ctx context.Context, p *pair) outcome {
	p.kill(p.dead)
	p.giveUp(ctx, p.alive, p.dead)
	p.kill(p.alive)
	p.start(ctx, p.dead)
	took := p.giveUp(ctx, p.dead, p.alive)
	p.start(ctx, p.alive)
	f := p.clients(ctx)
	waiting := p.queued(ctx, p.dead, p.alive)
	p.warns(ctx, p.dead, "have diverged")
	p.warns(ctx, p.alive, "have diverged")
	for _, n := range p.nodes {
		if members, err := n.Members(ctx); err != nil || len(members) != 1 {
			p.t.Errorf("%s has the members %+v (%v)", n.Name, members, err)
		}
	}
	p.join(ctx, p.dead, p.alive)
	waiting.receive(ctx)
	o := waiting.end(ctx)
	f.beat.wait(ctx, 500)
	o.add(f.undisturbed(ctx))
	o.Runs, o.Faults, o.Slowest = 1, 2, took
	return o
}

// lossTable has a row for each way to lose a node.
func lossTable(results map[string]outcome) table {
	b := table{name: "losses", columns: []string{"situation", "runs", "nodes killed", "sent", "acked", "lost", "slowest recovery"}}
	for _, l := range losses() {
		o := results[l.name]
		b.rows = append(b.rows, []string{
			l.name, fmt.Sprint(o.Runs), fmt.Sprint(o.Faults), fmt.Sprint(o.Sent), fmt.Sprint(o.Acked), fmt.Sprint(o.Lost), o.Slowest.Round(time.Millisecond).String(),
		})
	}
	return b
}
