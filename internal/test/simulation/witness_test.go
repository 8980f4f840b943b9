package simulation_test

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// witnessedPair is the pair with a witness. first leads at the beginning.
type witnessedPair struct {
	*simulation.Cluster
	first, second, witness *simulation.Node
}

// runWitnessedPair runs fn in virtual time. settings override pairSettings.
func runWitnessedPair(t *testing.T, settings map[string]string, fn func(witnessedPair)) {
	t.Helper()
	all := maps.Clone(pairSettings)
	maps.Copy(all, settings)
	bubble(t, simulation.Options{Seed: 1, Nodes: 3, HasWitness: true, Settings: all}, func(c *simulation.Cluster) {
		time.Sleep(3 * time.Second) // for the second copies
		fn(witnessedPair{c, c.Nodes[0], c.Nodes[1], c.Nodes[2]})
	})
}

func (c witnessedPair) must(err error) {
	c.T.Helper()
	if err != nil {
		c.T.Fatalf("%v\n%s", err, c.History.About(100))
	}
}

func (c witnessedPair) mustRefuse(err error, text string) {
	c.T.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		c.T.Fatalf("got %v, want an error with %q", err, text)
	}
}

func (c witnessedPair) cut(n *simulation.Node, from ...*simulation.Node) {
	c.Split([]*simulation.Node{n}, from)
}

// storeJobs leaves a backlog on a node, and returns its payloads.
func (c witnessedPair) storeJobs(n *simulation.Node) (jobs []string) {
	c.must(n.Parts().Meta.PutGroup(c.T.Context(), nil, new(groupinfo.NewDeclaration(groupinfo.Key{Name: "g", Filter: "jobs"}))))
	pub := connect(c.Cluster, "pub", 5, false, n)
	defer pub.Disconnect()
	for i := range 20 {
		jobs = append(jobs, fmt.Sprint("job", i))
		publish(c.Cluster, pub, "jobs", jobs[i], 2, false)
	}
	return jobs
}

func (c witnessedPair) startWorker(n *simulation.Node) *simulation.Client {
	worker := connect(c.Cluster, "worker", 5, true, n)
	subscribe(c.Cluster, worker, "$share/g/jobs", 2)
	return worker
}

func TestWitnessLetsTheSurvivorTakeOver(t *testing.T) {
	t.Parallel()
	for name, failing := range map[string]int{"leader": 0, "follower": 1} {
		t.Run(name, func(t *testing.T) {
			runWitnessedPair(t, nil, func(c witnessedPair) {
				lost, survivor := c.Nodes[failing], c.Nodes[1-failing]
				jobs := c.storeJobs(lost)
				c.cut(lost, survivor, c.witness)
				began := time.Now()
				worker := c.startWorker(survivor)
				expect(c.Cluster, worker, jobs...)
				if took := time.Since(began); took > 5*time.Second {
					c.T.Errorf("the backlog took %v\n%s", took, c.History.About(100))
				}
				c.Heal()
				time.Sleep(15 * time.Second)
				c.AwaitSettled()
				time.Sleep(5 * time.Second)
				expect(c.Cluster, worker, jobs...)
			})
		})
	}
}

func TestWitnessOverridesNetsplitSettingsUntilItsRemoval(t *testing.T) {
	t.Parallel()
	runWitnessedPair(t, nil, func(c witnessedPair) {
		servesAlone := func() bool {
			c.cut(c.second, c.first, c.witness)
			time.Sleep(8 * time.Second)
			_, err := c.Client("probe", 5, false).Connect(c.second)
			c.Heal()
			time.Sleep(15 * time.Second)
			c.AwaitSettled()
			return err == nil
		}
		c.second.Stop() // the rule also comes from the disk
		c.must(c.second.Start())
		if servesAlone() {
			c.T.Error("a node serves alone although the cluster has a witness")
		}
		c.must(c.first.Leave(c.witness.FullName()))
		time.Sleep(3 * time.Second)
		if !servesAlone() {
			c.T.Error("the pair does not serve alone after the removal of the witness")
		}
		c.must(c.witness.Start())
		c.must(c.witness.Join(c.second))
		for _, r := range c.first.Parts().Meta.Replicas() {
			if !r.IsExact() {
				c.T.Errorf("the join has returned before this copy was exact: %+v", r)
			}
		}
	})
}

// Only the witness has the last entry, so it has to win the election.
func TestWitnessPassesOnEntriesAndLeadership(t *testing.T) {
	t.Parallel()
	runWitnessedPair(t, nil, func(c witnessedPair) {
		device := connect(c.Cluster, "device", 5, false, c.first)
		c.second.Stop()
		publish(c.Cluster, device, "state", "new", 1, true)
		c.first.Kill()
		c.must(c.second.Start())
		c.Await("the data node leads", func() error {
			if c.Leader() != c.second || readRetained(c.second, "state") != "new" {
				return errors.New("it does not lead, or lacks the retained message")
			}
			return nil
		})
	})
}

func TestWitnessInheritsNothing(t *testing.T) {
	t.Parallel()
	for _, copies := range []string{"1", "2"} {
		t.Run("copies "+copies, func(t *testing.T) {
			settings := map[string]string{"message_store.copies": copies, "message_store.new_copy_after": "1s", "message_store.reassign_after": "1s"}
			runWitnessedPair(t, settings, func(c witnessedPair) {
				for i := range 4 {
					connect(c.Cluster, fmt.Sprint("device", i), 5, true, c.first).Disconnect()
				}
				jobs := c.storeJobs(c.first)
				c.first.Stop()
				time.Sleep(10 * time.Second)
				c.must(checkWitnessUnused(c.witness))
				c.must(c.first.Start())
				c.AwaitSettled()
				time.Sleep(3 * time.Second)
				c.must(c.witness.Leave(c.first.FullName()))
				time.Sleep(3 * time.Second)
				c.must(checkWitnessUnused(c.witness))
				c.mustRefuse(c.second.Leave(c.second.FullName()), "is the only data node")
				expect(c.Cluster, c.startWorker(c.second), jobs...)
			})
		})
	}
}

// The clients change nodes, subscribe and retain. No step may take as long as a round trip to a distant witness.
func TestNoClientWaitsForTheWitness(t *testing.T) {
	t.Parallel()
	const roundTrip = 100 * time.Millisecond
	for name, fault := range map[string]func(witnessedPair){
		"distant":               func(c witnessedPair) { c.Net.MoveAway(c.witness.Name, roundTrip) },
		"silent":                func(c witnessedPair) { c.cut(c.witness, c.first, c.second) },
		"cut from the leader":   func(c witnessedPair) { c.cut(c.witness, c.first) },
		"cut from the follower": func(c witnessedPair) { c.cut(c.witness, c.second) },
	} {
		t.Run(name, func(t *testing.T) {
			runWitnessedPair(t, nil, func(c witnessedPair) {
				measure := func(what string, step func()) {
					began := time.Now()
					step()
					if took := time.Since(began); took >= roundTrip {
						c.T.Fatalf("%s took %v\n%s", what, took, c.History.About(60))
					}
				}
				jobs, worker := c.storeJobs(c.first), c.startWorker(c.second)
				fault(c)
				for i := range 30 {
					if i == 20 {
						c.Heal()
					}
					var cl *simulation.Client
					jobs = append(jobs, fmt.Sprint(i))
					measure("CONNECT", func() { cl = connect(c.Cluster, "mover", 5, true, c.Nodes[i%2]) })
					worker.Publish("busy", "on", 1, true) // the subscription has to ask the other nodes for it
					measure("SUBSCRIBE", func() { subscribe(c.Cluster, cl, fmt.Sprint("t/", i), 1) })
					measure("a retained PUBLISH", func() { publish(c.Cluster, cl, "state", "on", 1, true) })
					measure("a job", func() {
						publish(c.Cluster, cl, "jobs", fmt.Sprint(i), 2, false)
						expect(c.Cluster, worker, jobs...)
					})
					time.Sleep(700 * time.Millisecond)
				}
			})
		})
	}
}

// After a crash of the leader, the survivor needs the witness for its election and for each CONNECT. The log has the figures of
// docs/guides/clustering.md.
func TestSurvivorServesBesideADistantWitness(t *testing.T) {
	t.Parallel()
	for _, roundTrip := range []time.Duration{100 * time.Millisecond, 600 * time.Millisecond, 950 * time.Millisecond} {
		t.Run(roundTrip.String(), func(t *testing.T) {
			runWitnessedPair(t, nil, func(c witnessedPair) {
				c.Net.MoveAway(c.witness.Name, roundTrip)
				jobs, worker := c.storeJobs(c.first), c.startWorker(c.second)
				pub := connect(c.Cluster, "shop", 5, true, c.second)
				time.Sleep(10 * time.Second)

				c.first.Kill()
				crashedAt := time.Now()
				publish(c.Cluster, pub, "jobs", "last", 2, false)
				pause := time.Since(crashedAt)
				expect(c.Cluster, worker, append(jobs, "last")...)

				time.Sleep(10 * time.Second)
				var connects []time.Duration
				for i := range 10 {
					began := time.Now()
					connect(c.Cluster, fmt.Sprint("device", i%5), 5, i%5 < 3, c.second)
					connects = append(connects, time.Since(began))
				}
				c.T.Logf("the publisher waited %v, and a CONNECT took %v to %v", pause, slices.Min(connects), slices.Max(connects))
				if pause > 2*time.Second+16*roundTrip || slices.Max(connects) > 4*roundTrip {
					c.T.Errorf("the survivor needs too many round trips to the witness\n%s", c.History.About(100))
				}
			})
		})
	}
}

// A distant witness never has the latest entry of a busy cluster, and must get its vote nevertheless.
func TestDistantWitnessRejoinsBusyPairWithEmptyDisk(t *testing.T) {
	t.Parallel()
	runWitnessedPair(t, nil, func(c witnessedPair) {
		votes := func() bool { return slices.Contains(c.first.Parts().Meta.Status().Voters, c.witness.Parts().Node) }
		c.witness.Kill()
		c.witness.Wipe()
		c.Net.MoveAway(c.witness.Name, 200*time.Millisecond)
		c.must(c.witness.Start())
		time.Sleep(5 * time.Second)
		if votes() {
			c.T.Fatal("a witness votes without its log")
		}
		device, replaced := connect(c.Cluster, "device", 5, false, c.first), make(chan error, 1)
		go func() {
			_, err := c.first.Parts().Members.Replacer.Replace(c.T.Context(), c.witness.FullName(), false, func(string) {})
			replaced <- err
		}()
		for len(replaced) == 0 {
			publish(c.Cluster, device, "state", "on", 1, true)
		}
		c.must(<-replaced)
		if !votes() {
			c.T.Errorf("the witness has no vote\n%s", c.History.About(60))
		}
	})
}

func TestOnlyAnEmptyNodeBecomesAWitness(t *testing.T) {
	t.Parallel()
	for contents, fill := range map[string]func(witnessedPair){
		"1 durable session": func(c witnessedPair) { connect(c.Cluster, "device", 5, true, c.witness).Disconnect() },
		"jobs":              func(c witnessedPair) { c.storeJobs(c.witness) },
	} {
		t.Run(contents, func(t *testing.T) {
			bubble(t, simulation.Options{Seed: 1, Nodes: 2, Spare: 1}, func(cluster *simulation.Cluster) {
				c := witnessedPair{cluster, cluster.Nodes[0], cluster.Nodes[1], cluster.Nodes[2]}
				restart := func(isWitness bool) error {
					c.witness.Stop()
					c.witness.IsWitness = isWitness
					return c.witness.Start()
				}
				c.must(restart(false))
				fill(c)
				c.mustRefuse(restart(true), "because it has "+contents)
				// The remaining steps follow the advice in the errors.
				c.must(restart(false))
				c.must(c.witness.Join(c.first))
				c.mustRefuse(restart(true), "a member cannot change its role")
				c.must(restart(false))
				c.AwaitSettled()
				c.must(c.first.Leave(c.witness.FullName()))
				c.must(restart(true))
				c.must(c.witness.Join(c.first))
				c.must(checkWitnessUnused(c.witness))
				c.mustRefuse(restart(false), "with cluster.role = witness")
			})
		})
	}
}

// With cluster.seeds, a witness may be the node that creates the cluster.
func TestDataNodesJoinAWitness(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 1, Nodes: 3, HasWitness: true, Apart: true}, func(cluster *simulation.Cluster) {
		c := witnessedPair{cluster, cluster.Nodes[0], cluster.Nodes[1], cluster.Nodes[2]}
		jobs := c.storeJobs(c.first)
		c.must(c.first.Join(c.witness))
		c.must(c.second.Join(c.witness))
		expect(c.Cluster, c.startWorker(c.second), jobs...)
		c.Await("a data node leads", func() error { return checkWitnessUnused(c.witness) })
	})
}

// The first node lacks the last write of its copy, and waits until the holder returns or is removed. No other node can take the
// holder's sessions.
func TestRemovalOfTheHolderEndsTheWaitOfTheLastDataNode(t *testing.T) {
	t.Parallel()
	runWitnessedPair(t, nil, func(c witnessedPair) {
		c.storeJobs(c.first)
		sleeper := connect(c.Cluster, "sleeper", 5, true, c.second)
		subscribe(c.Cluster, sleeper, "news", 2)
		disconnect(c.Cluster, sleeper)
		pub := connect(c.Cluster, "pub", 5, false, c.first)
		publish(c.Cluster, pub, "news", "kept", 2, false)
		time.Sleep(5 * time.Second)

		release := c.first.HangDisk("messages")
		pub.Publish("jobs", "only in the copy", 2, false)
		time.Sleep(10 * time.Millisecond)
		time.AfterFunc(time.Second, release)
		c.first.PowerOff()
		c.startWorker(c.second)
		time.Sleep(10 * time.Second)
		c.second.Kill()

		var starting sync.WaitGroup
		defer starting.Wait()
		starting.Go(func() { _ = c.first.Start() }) // the process may end, in order to open its store again
		time.Sleep(10 * time.Second)
		c.Await("the removal", func() error { return c.witness.Remove(c.second.FullName()) })
		starting.Wait()
		reconnectAll(c.Cluster, c.first, sleeper)
		expect(c.Cluster, sleeper, "kept")
	})
}

// The witness gives its leader up last, and refuses the first pre-vote of the survivor. Another election would take seconds.
func TestSurvivorIsElectedAsSoonAsTheWitnessHasNoLeader(t *testing.T) {
	t.Parallel()
	runWitnessedPair(t, nil, func(c witnessedPair) {
		c.cut(c.first, c.second, c.witness)
		c.first.PowerOff()
		time.Sleep(2500 * time.Millisecond)
		if c.Leader() != c.second {
			c.T.Errorf("the survivor does not lead\n%s", c.History.About(40))
		}
	})
}

// A leader to which nobody can connect keeps its votes for a moment. If it used them to go on without its copy, the next majority
// would have neither its jobs nor its publishers' open exchanges.
func TestUnreachableLeaderLeavesItsCopyCurrent(t *testing.T) {
	t.Parallel()
	runWitnessedPair(t, nil, func(c witnessedPair) {
		jobs := c.storeJobs(c.first)
		c.Net.AddFirewall(c.witness.Name, c.first.Name, simulation.Reject)
		c.Net.AddFirewall(c.second.Name, c.first.Name, simulation.Reject)
		time.Sleep(500 * time.Millisecond)
		c.cut(c.first, c.second) // interrupts the copy, as a takeover by the holder does
		time.Sleep(10 * time.Second)
		expectOnly(c.Cluster, c.startWorker(c.second), jobs...)
	})
}

// The leader would commit the record, but the node would never learn that, and its copy would be useless.
func TestNodeThatCannotHearTheLeaderKeepsItsCopyCurrent(t *testing.T) {
	t.Parallel()
	runWitnessedPair(t, nil, func(c witnessedPair) {
		jobs := c.storeJobs(c.second)
		time.Sleep(2 * time.Second)
		c.Net.Partition(c.first.Name, c.second.Name)
		time.Sleep(10 * time.Second)
		expectOnly(c.Cluster, c.startWorker(c.first), jobs...)
	})
}
