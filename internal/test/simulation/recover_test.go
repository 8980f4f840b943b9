package simulation_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/membership"
	"github.com/mqadmin/mqadmin/internal/test/replay"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// netsplit lets a node that is alone go on.
var netsplit = map[string]string{
	"allow_register_during_netsplit": "on", "allow_publish_during_netsplit": "on",
	"allow_subscribe_during_netsplit": "on", "allow_unsubscribe_during_netsplit": "on",
}

// goOn lets a node go on without one that is gone.
func goOn(n, gone *simulation.Node) error { return forced(n.Parts().Members.Leaver, gone) }

func forced(l *membership.Leaver, gone *simulation.Node) error {
	return forceWithProgress(l, gone, func(*pb.LeaveProgress) {})
}

func forceWithProgress(l *membership.Leaver, gone *simulation.Node, progress func(*pb.LeaveProgress)) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	r := &pb.LeaveClusterRequest{
		Node: gone.FullName(), SummaryInterval: durationpb.New(time.Second), Timeout: durationpb.New(time.Second), AcceptRisks: []pb.Risk{pb.Risk_RISK_QUORUM_LOSS},
	}
	_, err := l.Leave(ctx, r, progress)
	return err
}

func members(n *simulation.Node, want int) func() error {
	return func() error {
		v := n.Parts().Members.Directory.Show()
		if !v.GetHasQuorum() || len(v.GetMembers()) != want {
			return fmt.Errorf("%s has %d members, quorum %v", n.Name, len(v.GetMembers()), v.GetHasQuorum())
		}
		return nil
	}
}

func parted(n *simulation.Node, name string, kind pb.PartingKind) func() error {
	return func() error {
		nodes := n.Parts().Members.Directory.Show().GetParted()
		for _, p := range nodes {
			if p.GetNode() == name && p.GetKind() == kind && p.GetDiscoveryNode() != "" {
				return nil
			}
		}
		return fmt.Errorf("%s does not know that %s has parted: %v", n.Name, name, nodes)
	}
}

// TestSurvivorOfTwo: one of two nodes continues, with its client connected. Messages that the other
// one had acknowledged arrive when it is back. It serves no client until it has joined.
func TestSurvivorOfTwo(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 5, Nodes: 2, Settings: netsplit}, func(c *simulation.Cluster) {
		alive, dead := c.Nodes[0], c.Nodes[1]
		stays := connect(c, "stays", 5, true, alive)
		subscribe(c, stays, "s", 1)
		away := connect(c, "away", 5, true, dead)
		subscribe(c, away, "a", 1)
		away.Drop()
		pub := connect(c, "pub", 5, true, dead)
		queued := numbered("queued", 5)
		publishAll(c, pub, "a", queued)
		if err := goOn(alive, dead); apierror.ReasonOf(err) != pb.ErrorReason_ERROR_REASON_NOTHING_TO_FORCE {
			t.Errorf("the other node runs: %v", err)
		}
		dead.Kill()
		time.Sleep(5 * time.Second)
		publishAll(c, stays, "s", numbered("alone", 3))
		begin := time.Now()
		if err := goOn(alive, dead); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(begin); took > 2*time.Second {
			t.Errorf("it took %v", took)
		}
		c.Await("it is alone", members(alive, 1))
		publishAll(c, stays, "s", numbered("recovered", 3))
		expectKept(c, stays, append(numbered("alone", 3), numbered("recovered", 3)...))
		if n := stays.Number(); n != 1 {
			t.Errorf("the client has had %d connections", n)
		}

		if err := dead.Start(); err != nil {
			t.Fatal(err)
		}
		c.Await("it knows that it was given up", parted(dead, dead.FullName(), pb.PartingKind_PARTING_KIND_GIVEN_UP))
		c.Await("the others know that it is back", parted(alive, dead.FullName(), pb.PartingKind_PARTING_KIND_GIVEN_UP))
		if _, err := pub.Connect(dead); err == nil {
			t.Error("it takes clients")
		}
		if err := alive.Join(dead); apierror.ReasonOf(err) != pb.ErrorReason_ERROR_REASON_DIVERGED {
			t.Errorf("the cluster joins a node that was given up: %v", err)
		}
		if _, err := away.Connect(alive); err != nil {
			t.Fatal(err)
		}
		expectKept(c, away, queued)
		dead.PowerOff() // it has noted that on its disk
		alive.Kill()
		if err := dead.Start(); err != nil {
			t.Fatal(err)
		}
		if _, err := pub.Connect(dead); err == nil {
			t.Error("it takes clients when nobody says that it was given up")
		}
		if err := alive.Start(); err != nil {
			t.Fatal(err)
		}
		c.Await("it is back", members(alive, 1))
		if err := dead.Join(alive); err != nil {
			t.Fatal(err)
		}
		c.AwaitSettled()
		if _, err := pub.Connect(dead); err != nil {
			t.Errorf("it takes no clients after its join: %v", err)
		}
		c.Await("the client is back", func() error { _, err := stays.Connect(alive); return err })
		publishAll(c, pub, "s", numbered("joined", 3))
		expectKept(c, stays, numbered("joined", 3))
	})
}

// The other survivor has to follow before the sessions are distributed, because that can wait for it.
func TestSecondSurvivorFollowsARecovery(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Nodes: 4}, func(c *simulation.Cluster) {
		c.Nodes[2].Kill()
		c.Nodes[3].Kill()
		time.Sleep(5 * time.Second)
		first := slices.MaxFunc(c.Nodes[:2], compareForRecovery)
		err := forceWithProgress(first.Parts().Members.Leaver, c.Nodes[3], func(p *pb.LeaveProgress) {
			if p.GetPhase() == pb.LeavePhase_LEAVE_PHASE_MIGRATE {
				time.Sleep(2 * time.Second)
				if err := errors.Join(members(c.Nodes[0], 2)(), members(c.Nodes[1], 2)()); err != nil {
					t.Error(err)
				}
			}
		})
		if err != nil {
			t.Fatal(err)
		}
	})
}

// The call to the node that runs the recovery ends with their link. The command has to report the result all the same.
func TestRelayedRecoveryReportsSuccess(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Nodes: 4}, func(c *simulation.Cluster) {
		for i := range 300 {
			leaveSession(c, fmt.Sprint("c", i), c.Nodes[3])
		}
		c.Nodes[2].Kill()
		c.Nodes[3].Kill()
		time.Sleep(5 * time.Second)
		c.Net.SetDelay(20 * time.Millisecond)
		relay := slices.MinFunc(c.Nodes[:2], compareForRecovery)
		if err := errors.Join(goOn(relay, c.Nodes[3]), members(relay, 2)()); err != nil {
			t.Fatal(err)
		}
	})
}

// compareForRecovery returns a positive number if a recovery runs on a rather than on b.
func compareForRecovery(a, b *simulation.Node) int {
	p, q := a.Parts(), b.Parts()
	return cmp.Or(p.Meta.LastEntry().Compare(q.Meta.LastEntry()), cmp.Compare(q.Node, p.Node))
}

// A forced recovery ends the clean sessions of the lost nodes. Their group has to keep its jobs on every survivor.
func TestRecoveryKeepsTheJobsOfCleanWorkers(t *testing.T) {
	t.Parallel()
	settings := map[string]string{"allow_register_during_netsplit": "on", "allow_publish_during_netsplit": "on", "netsplit_grace": "1h"}
	bubble(t, simulation.Options{Nodes: 4, Settings: settings}, func(c *simulation.Cluster) {
		lost, left := c.Nodes[:2], c.Nodes[2:]
		subscribe(c, connect(c, "lost", 5, false, lost[1]), groupFilter, 1)
		pubs := []*simulation.Client{connect(c, "p1", 5, false, left[0]), connect(c, "p2", 5, false, left[1])}
		for _, n := range lost {
			n.PowerOff()
		}
		for _, p := range pubs {
			p.Publish("work", p.ID, 1, false)
		}
		time.Sleep(5 * time.Second)
		if err := goOn(left[0], lost[1]); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		worker := connect(c, "next", 5, false, left[0])
		subscribe(c, worker, groupFilter, 1)
		expect(c, worker, "p1", "p2")
	})
}

// TestBothRecovered: two nodes that went on without each other stay two clusters until one
// joins the other. It brings the sessions along that it has had alone.
func TestBothRecovered(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 6, Nodes: 2, Settings: netsplit}, func(c *simulation.Cluster) {
		a, b := c.Nodes[0], c.Nodes[1]
		ended := connect(c, "ended", 5, true, b)
		subscribe(c, ended, "e", 1)
		ended.Drop()
		c.Split(c.Nodes[:1], c.Nodes[1:])
		time.Sleep(5 * time.Second)
		for _, pair := range [][2]*simulation.Node{{a, b}, {b, a}} {
			if err := goOn(pair[0], pair[1]); err != nil {
				t.Fatal(err)
			}
		}
		made := connect(c, "made", 5, true, b)
		subscribe(c, made, "m", 1)
		made.Drop()
		pub := connect(c, "pub", 5, true, b)
		publishAll(c, pub, "m", numbered("made", 4))
		pub.Drop()
		if _, err := ended.Connect(a); err != nil {
			t.Fatal(err)
		}
		ended.End()
		c.Heal()
		c.Await("a knows", parted(a, b.FullName(), pb.PartingKind_PARTING_KIND_DIVERGED))
		c.Await("b knows", parted(b, a.FullName(), pb.PartingKind_PARTING_KIND_DIVERGED))
		for _, n := range c.Nodes {
			if err := members(n, 1)(); err != nil {
				t.Error(err)
			}
		}
		if err := b.Join(a); err != nil {
			t.Fatal(err)
		}
		c.AwaitSettled()
		if _, err := made.Connect(a); err != nil {
			t.Fatal(err)
		}
		expectKept(c, made, numbered("made", 4))
	})
}

// TestMinorityGoesOn: two remaining nodes of five become one cluster, though both get the command.
func TestMinorityGoesOn(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 7, Nodes: 5, Settings: netsplit}, func(c *simulation.Cluster) {
		left, gone := c.Nodes[:2], c.Nodes[2:]
		var clients []*simulation.Client
		for i, n := range left {
			cl := connect(c, fmt.Sprint("c", i), 5, true, n)
			subscribe(c, cl, "t", 1)
			clients = append(clients, cl)
		}
		for _, n := range gone {
			n.Kill()
		}
		time.Sleep(5 * time.Second)
		var wg sync.WaitGroup
		errs := make([]error, len(left))
		for i, n := range left {
			wg.Go(func() { errs[i] = goOn(n, gone[0]) })
		}
		wg.Wait()
		if errs[0] != nil && errs[1] != nil {
			t.Fatal(errs)
		}
		for _, n := range left {
			c.Await("they are one cluster", members(n, 2))
		}
		c.AwaitSettled()
		publishAll(c, clients[0], "t", numbered("m", 3))
		for _, cl := range clients {
			expectKept(c, cl, numbered("m", 3))
			if n := cl.Number(); n != 1 {
				t.Errorf("%s has had %d connections", cl.ID, n)
			}
		}
	})
}

// TestPowerCutWhileGoingOn: a node that loses its power at any moment of a recovery
// starts, before it or after it.
func TestPowerCutWhileGoingOn(t *testing.T) {
	t.Parallel()
	for seed := range uint64(8) {
		bubble(t, simulation.Options{Seed: seed, Nodes: 2, Settings: netsplit}, func(c *simulation.Cluster) {
			alive, dead := c.Nodes[0], c.Nodes[1]
			kept := connect(c, "kept", 5, true, alive)
			subscribe(c, kept, "t", 1)
			dead.Kill()
			time.Sleep(4 * time.Second)
			done := make(chan struct{})
			first := alive.Parts().Members.Leaver
			go func() {
				defer close(done)
				_ = forced(first, dead) // its end is not awaited when the power fails
			}()
			time.Sleep(time.Duration(c.Number(60)) * time.Millisecond)
			alive.PowerOff()
			<-done
			if err := alive.Start(); err != nil {
				t.Fatal(err)
			}
			if n := len(alive.Parts().Members.Directory.Show().GetMembers()); n == 2 {
				if err := goOn(alive, dead); err != nil {
					t.Fatal(err)
				}
			}
			c.Await("it is alone", members(alive, 1))
			if _, err := kept.Connect(alive); err != nil {
				t.Fatal(err)
			}
			publishAll(c, kept, "t", numbered("m", 2))
			expectKept(c, kept, numbered("m", 2))
		})
	}
}

// TestRecoveryHasMissedAMove: the survivor does not know the node that has the queue, and that node has forgotten the move too,
// because it cannot learn which of its log entries were committed.
func TestRecoveryHasMissedAMove(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 5, Nodes: 3, Settings: oneCopy}, func(c *simulation.Cluster) {
		first := c.Leader()
		followers := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *simulation.Node) bool { return n == first })
		second, survivor := followers[0], followers[1]
		sub := connect(c, "sub", 5, true, first)
		subscribe(c, sub, "t", 2)
		sub.Disconnect()
		publish(c, connect(c, "pub", 5, false, first), "t", "queued", 2, false)
		time.Sleep(time.Second)
		c.Split([]*simulation.Node{survivor}, []*simulation.Node{first, second})
		time.Sleep(5 * time.Second)
		if err := sub.Abort(second); err != nil {
			t.Fatal(err)
		}
		awaitStored(c, second, 1, 1)
		awaitStored(c, first, 0, 0)
		first.Kill()
		second.Kill()
		c.Heal()
		if err := goOn(survivor, first); err != nil {
			t.Fatal(err)
		}
		for _, n := range []*simulation.Node{second, first} {
			startNode(c, n)
			c.Await("the node joins", func() error { return n.Join(survivor) })
		}
		c.Await("the subscriber connects", func() error { _, err := sub.Connect(survivor); return err })
		expect(c, sub, "queued")
	})
}

// The node that runs the recovery has the admission of a lost member in its log, but has not learned that it is committed.
func TestRecoveryOnANodeThatHasNotAppliedAJoin(t *testing.T) {
	t.Parallel()
	if replay.Delegate(t) {
		return
	}
	hasRecovered := false
	for seed := uint64(0); seed < 20 && !hasRecovered; seed++ {
		bubble(t, simulation.Options{Seed: seed, Nodes: 4, Spare: 1}, func(c *simulation.Cluster) { hasRecovered = recoverDuringAJoin(c) })
	}
	if !hasRecovered {
		t.Fatal("the cut has always come too early or too late")
	}
}

// recoverDuringAJoin returns false if its cut has missed the moment, which depends on the order in which the followers answer.
func recoverDuringAJoin(c *simulation.Cluster) bool {
	leader, joiner := c.Leader(), c.Nodes[4]
	followers := slices.DeleteFunc(slices.Clone(c.Nodes[:4]), func(n *simulation.Node) bool { return n == leader })
	mustStart(c, joiner)
	time.Sleep(5 * time.Second)
	slices.SortFunc(followers, compareForRecovery)
	lost, relay, runner := followers[0], followers[1], followers[2]
	c.Net.SetRoundTrip(20 * time.Millisecond)
	ended := make(chan error)
	go func() { ended <- joiner.Join(leader) }()
	for len(leader.Parts().Meta.Members()) < 5 {
		time.Sleep(time.Millisecond)
	}
	c.Net.Partition(leader.Name, runner.Name)
	for len(relay.Parts().Meta.Members()) < 5 {
		time.Sleep(time.Millisecond)
	}
	for _, n := range []*simulation.Node{leader, lost, joiner} {
		n.PowerOff()
	}
	<-ended
	time.Sleep(5 * time.Second)
	if compareForRecovery(runner, relay) < 0 || len(runner.Parts().Meta.Members()) != 4 {
		return false
	}
	if err := goOn(relay, joiner); err != nil {
		c.T.Fatal(err)
	}
	c.Await("the recovered cluster", members(relay, 2))
	return true
}

// A recovery stops Raft, which waits for its open requests.
func TestRecoveryDoesNotWaitForASilentNode(t *testing.T) {
	t.Parallel()
	for survivor := range 2 {
		t.Run(fmt.Sprint(survivor), func(t *testing.T) {
			bubble(t, pairWith(), func(c *simulation.Cluster) {
				n, gone := c.Nodes[survivor], c.Nodes[1-survivor]
				awaitCopies(c)
				gone.PowerOff()
				time.Sleep(4 * time.Second)
				recovered := make(chan error, 1)
				go func() { recovered <- goOn(n, gone) }()
				for ; len(recovered) == 0; time.Sleep(100 * time.Millisecond) {
					began := time.Now()
					connect(c, "device", 5, true, n).Disconnect()
					if took := time.Since(began); took > time.Second {
						c.T.Errorf("a client has waited for %v", took)
					}
				}
				if err := <-recovered; err != nil {
					c.T.Error(err)
				}
			})
		})
	}
}
