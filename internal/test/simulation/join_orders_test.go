package simulation_test

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

var joinSeeds = flag.Uint64("join-seeds", 6, "number of random orders of joins; the full test has 200")

// storeObjects stores objects of all kinds, among them the group g, and returns them.
func storeObjects(c *simulation.Cluster, n *simulation.Node) *state.View {
	group, sink := groupinfo.NewDeclaration(groupinfo.Key{Name: "g", Filter: "jobs"}), groupinfo.NewDeclaration(groupinfo.Key{Name: "archive", Filter: "orders"})
	sink.Sink, sink.Paused = groupinfo.Sink{Type: "http", URL: "http://sink.invalid/"}, true
	p := &metapb.Provision{
		PutAccounts: []*metapb.Account{{Name: "alice", Hash: "hash"}},
		Rules:       []*metapb.Rule{{Topic: "#", Access: 3}},
		PutBans:     []*metapb.Ban{{Target: &metapb.BanTarget{Kind: 1, Name: "noisy"}}},
		PutKeys:     []*metapb.Key{{Hash: make([]byte, 32), Scope: "mgmt", Role: "admin"}},
		Settings:    &metapb.ChangeSettings{Set: []*metapb.Setting{{Key: "max_client_id_size", Value: "77"}}},
		PutGroups:   []*metapb.Group{state.DeclarationToPB(&group), state.DeclarationToPB(&sink)},
	}
	if _, err := n.Parts().Meta.Provision(c.T.Context(), p); err != nil {
		c.T.Fatal(err)
	}
	return state.ViewOf(p)
}

// joinCommand is `cluster join` on the node from.
type joinCommand struct{ from, to *simulation.Node }

// run returns nil if mqadmin would exit with 0.
func (j joinCommand) run(ctx context.Context, onStep func(pb.JoinPhase)) error {
	err := j.from.JoinCluster(ctx, j.to, onStep)
	if apierror.ReasonOf(err) == pb.ErrorReason_ERROR_REASON_ALREADY_MEMBER {
		return nil
	}
	return err
}

// drawJoins returns commands that connect all nodes, in random directions, and some that are superfluous.
func drawJoins(rng *rand.Rand, nodes []*simulation.Node) (joins []joinCommand) {
	for i := 1; i < len(nodes); i++ {
		for range 1 + rng.IntN(2) {
			j := joinCommand{nodes[i], nodes[rng.IntN(i)]}
			if rng.IntN(2) == 0 {
				j.from, j.to = j.to, j.from
			}
			joins = append(joins, j)
		}
	}
	return joins
}

// runDisturbed runs all commands. Shortly after a random step, most are interrupted, or one of their nodes restarts.
func runDisturbed(c *simulation.Cluster, rng *rand.Rand, joins []joinCommand) {
	var wg sync.WaitGroup
	restarting := make(chan struct{}, 1)
	for _, j := range joins {
		delay, lag := time.Duration(rng.IntN(3)*rng.IntN(400))*time.Millisecond, time.Duration(rng.IntN(3)*rng.IntN(20))*time.Millisecond
		at, fault, victim := pb.JoinPhase(1+rng.IntN(5)), rng.IntN(5), []*simulation.Node{j.from, j.to}[rng.IntN(2)]
		ctx, interrupt := context.WithCancel(c.T.Context())
		disturb := func() {
			time.Sleep(lag)
			if fault == 3 {
				interrupt()
			}
			if fault >= 3 {
				return
			}
			restarting <- struct{}{}
			defer func() { <-restarting }()
			[]func(){victim.Kill, victim.PowerOff, victim.Stop}[fault]()
			time.Sleep(delay)
			if err := victim.Start(); err != nil {
				c.T.Errorf("restarting %s: %v", victim.Name, err)
			}
		}
		wg.Go(func() {
			defer interrupt()
			time.Sleep(delay)
			var once sync.Once
			err := j.run(ctx, func(step pb.JoinPhase) {
				if step == at {
					once.Do(func() { wg.Go(disturb) })
				}
			})
			c.History.Add(j.from.Name, "the first join to %s ended: %v", j.to.Name, err)
		})
	}
	wg.Wait()
}

// repeatJoins runs all commands at once. Each must reach its goal, or refuse to merge two clusters.
func repeatJoins(c *simulation.Cluster, joins []joinCommand) (refusals int) {
	var wg sync.WaitGroup
	errs := make([]error, len(joins))
	for i, j := range joins {
		wg.Go(func() { errs[i] = j.run(c.T.Context(), func(pb.JoinPhase) {}) })
	}
	wg.Wait()
	for i, j := range joins {
		from, to := j.from.Parts().Meta, j.to.Parts().Meta
		isTogether, areEstablished := from.Cluster() == to.Cluster(), len(from.Members()) > 1 && len(to.Members()) > 1
		switch {
		case errs[i] == nil && isTogether:
		case apierror.ReasonOf(errs[i]) == pb.ErrorReason_ERROR_REASON_HAS_MEMBERS && !isTogether && areEstablished:
			refusals++
		default:
			c.T.Fatalf("the repeated join of %s to %s: %v; in one cluster: %v\n%s", j.from.Name, j.to.Name, errs[i], isTogether, c.History.About(300))
		}
	}
	return refusals
}

func TestJoinsInRandomOrder(t *testing.T) {
	t.Parallel()
	for seed := *firstSeed; seed < *firstSeed+*joinSeeds; seed++ {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			o := simulation.Options{Seed: seed, Nodes: 2 + int(seed%4), Apart: true, Settings: pairSettings}
			bubble(t, o, func(c *simulation.Cluster) { joinInRandomOrder(c, rand.New(rand.NewPCG(seed, 0))) })
		})
	}
}

func joinInRandomOrder(c *simulation.Cluster, rng *rand.Rand) {
	live := c.Nodes[rng.IntN(len(c.Nodes))]
	objects, jobs := storeObjects(c, live), []string{"1", "2", "3", "4", "5"}
	pub := connect(c, "pub", 5, false, live)
	for _, job := range jobs {
		publish(c, pub, "jobs", job, 2, false)
		publish(c, pub, "orders", job, 2, false)
	}
	publish(c, pub, "state", "retained", 1, true)

	joins := drawJoins(rng, c.Nodes)
	runDisturbed(c, rng, joins)
	if refusals := repeatJoins(c, joins); refusals > 0 {
		c.T.Logf("%d joins refused to merge two clusters", refusals)
	} else {
		c.AwaitSettled()
	}

	cluster := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *simulation.Node) bool { return n.Parts().Meta.Cluster() != live.Parts().Meta.Cluster() })
	worker := connect(c, "worker", 5, true, cluster[rng.IntN(len(cluster))])
	subscribe(c, worker, "$share/g/jobs", 2)
	c.Await("the data on all members", func() error {
		var waiting int64
		for _, n := range cluster {
			v := n.Parts().Meta.View()
			_, hasRetained := v.Retained("", "state")
			if missing := objects.FindMissingIn(v).NameObjects(); missing != nil || !hasRetained {
				return fmt.Errorf("%s lacks %v; retained message: %v", n.Name, missing, hasRetained)
			}
			waiting += n.Parts().Groups.CountWaiting()
		}
		if waiting != int64(len(jobs)) {
			return fmt.Errorf("%d jobs wait, want the %d of the sink", waiting, len(jobs))
		}
		return nil
	})
	expect(c, worker, jobs...)
}

// The node in production joins an empty one while jobs flow. Its worker stays connected, and gets each job once.
func TestLiveNodeJoinsUnderLoad(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"declared", "durable", "clean"} {
		t.Run(kind, func(t *testing.T) {
			bubble(t, simulation.Options{Seed: 1, Nodes: 2, Apart: true, Settings: pairSettings}, func(c *simulation.Cluster) {
				live := c.Nodes[0]
				if kind == "declared" {
					storeObjects(c, live)
				}
				pub, worker := connect(c, "pub", 5, false, live), connect(c, "worker", 5, kind == "durable", live)
				subscribe(c, worker, "$share/g/jobs", 2)
				joined := make(chan error, 1)
				go func() { joined <- live.Join(c.Nodes[1]) }()
				var jobs []string
				for len(joined) == 0 {
					jobs = append(jobs, strconv.Itoa(len(jobs)))
					publish(c, pub, "jobs", jobs[len(jobs)-1], 2, false)
				}
				if err := <-joined; err != nil {
					c.T.Fatal(err)
				}
				expect(c, worker, jobs...)
			})
		})
	}
}

func TestJoinWaitsForItsPartner(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 1, Nodes: 1, Spare: 1, Settings: pairSettings}, func(c *simulation.Cluster) {
		j, began := joinCommand{c.Nodes[0], c.Nodes[1]}, time.Now()
		ctx, cancel := context.WithTimeout(c.T.Context(), 10*time.Second)
		defer cancel()
		err := j.run(ctx, func(pb.JoinPhase) {})
		if apierror.ReasonOf(err) != pb.ErrorReason_ERROR_REASON_NODE_UNREACHABLE || time.Since(began) != 9*time.Second {
			c.T.Errorf("without a partner, the join ended after %v: %v", time.Since(began), err)
		}
		joined := make(chan error)
		go func() { joined <- j.run(c.T.Context(), func(pb.JoinPhase) {}) }()
		time.Sleep(5 * time.Second) // several attempts fail
		mustStart(c, j.to)
		if err := <-joined; err != nil {
			c.T.Fatal(err)
		}
		c.AwaitSettled()
		j.to.Stop()
		if err := j.run(c.T.Context(), func(pb.JoinPhase) {}); err != nil {
			c.T.Errorf("a repeated join while the partner is down: %v", err)
		}
	})
}

// The crash leaves the other node with a member that never comes, which must not keep it from joining in the other direction.
func TestJoinAfterTheCrashOfANewcomer(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 1, Nodes: 2, Apart: true, Settings: pairSettings}, func(c *simulation.Cluster) {
		a, b := c.Nodes[0], c.Nodes[1]
		_ = joinCommand{a, b}.run(c.T.Context(), func(step pb.JoinPhase) {
			if step == pb.JoinPhase_JOIN_PHASE_CATCH_UP {
				a.Kill()
			}
		})
		mustStart(c, a)
		ctx, cancel := context.WithTimeout(c.T.Context(), 5*time.Second)
		defer cancel()
		if err := (joinCommand{b, a}).run(ctx, func(pb.JoinPhase) {}); err != nil {
			c.T.Fatal(err)
		}
	})
}

func TestNodeThatIsGivenUpBeforeItsMergeJoinsAgain(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 1, Nodes: 2, Apart: true, Settings: pairSettings}, func(c *simulation.Cluster) {
		live, other := c.Nodes[0], c.Nodes[1]
		storeObjects(c, live)
		publish(c, connect(c, "pub", 5, false, live), "jobs", "kept", 2, true)
		_ = joinCommand{live, other}.run(c.T.Context(), func(step pb.JoinPhase) {
			if step == pb.JoinPhase_JOIN_PHASE_MERGE {
				time.Sleep(2 * time.Second) // the node becomes a voter
				live.Kill()
			}
		})
		c.Await("the forced recovery", func() error { return other.GiveUp(live.FullName()) })
		mustStart(c, live)
		if err := (joinCommand{live, other}).run(c.T.Context(), func(pb.JoinPhase) {}); err != nil {
			c.T.Fatalf("%v\n%s", err, c.History.About(100))
		}
		c.AwaitSettled()
		for i, filter := range []string{"jobs", "$share/g/jobs"} {
			client := connect(c, strconv.Itoa(i), 5, true, other)
			subscribe(c, client, filter, 2)
			expect(c, client, "kept")
		}
	})
}
