package simulation_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// The survivor may acknowledge a job only when the majority has recorded that its copy is behind.
func TestSlowWitnessDoesNotStopTheJobs(t *testing.T) {
	t.Parallel()
	for name, slowDown := range map[string]func(witnessedPair){
		"link": func(c witnessedPair) { c.Net.MoveAway(c.witness.Name, 600*time.Millisecond) },
		"disk": func(c witnessedPair) { c.witness.SlowDownMetadata(time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			runWitnessedPair(t, map[string]string{"shutdown_timeout": usualShutdownTimeout}, func(c witnessedPair) {
				jobs, worker := c.storeJobs(c.first), c.startWorker(c.first)
				pub := connect(c.Cluster, "steady", 5, true, c.first)
				slowDown(c)
				time.Sleep(10 * time.Second)
				c.second.Stop()
				for i := range 5 {
					began := time.Now()
					jobs = append(jobs, fmt.Sprint(i))
					publish(c.Cluster, pub, "jobs", fmt.Sprint(i), 2, false)
					if took := time.Since(began); took > 10*time.Second {
						c.T.Errorf("job %d has waited for %v", i, took)
					}
					time.Sleep(time.Second)
				}
				expectOnly(c.Cluster, worker, jobs...)
			})
		})
	}
}

// A node whose disk is full soon leaves its work to its partner, so it must not declare its own copy to be behind just before.
func TestFullDiskLeavesTheCopyUsableAfterABrokenLink(t *testing.T) {
	t.Parallel()
	runWitnessedPair(t, nil, func(c witnessedPair) {
		jobs := c.storeJobs(c.second)
		c.second.FillDisk()
		defer c.second.EmptyDisk()
		connect(c.Cluster, "newcomer", 5, false, c.first) // the entry in the log of the metadata finds the disk full
		time.Sleep(100 * time.Millisecond)
		c.Net.Reset(c.first.Name, c.second.Name)
		expectOnly(c.Cluster, c.startWorker(c.first), jobs...)
	})
}

// A vote takes three writes, which together outlast the time that Raft gives an election.
func TestVoterWithASlowDiskElectsALeader(t *testing.T) {
	t.Parallel()
	const write = 2 * time.Second
	for name, fail := range map[string]func(*simulation.Node){"crash": (*simulation.Node).Kill, "silence": (*simulation.Node).PowerOff} {
		t.Run(name, func(t *testing.T) {
			runWitnessedPair(t, nil, func(c witnessedPair) {
				c.witness.SlowDownMetadata(write)
				time.Sleep(10 * time.Second)
				fail(c.first)
				time.Sleep(10 * write)
				if !c.second.Parts().Meta.Status().Leads {
					c.T.Errorf("the survivor does not lead\n%s", c.History.About(60))
				}
			})
		})
	}
}

// The slow voter hears the last heartbeat later, so it refuses the first attempt of the other, and would then stand itself.
func TestVoterWithASlowDiskLetsTheOtherStand(t *testing.T) {
	t.Parallel()
	const write = 1500 * time.Millisecond
	for seed := range uint64(4) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			bubble(t, simulation.Options{Seed: seed, Nodes: 3}, func(c *simulation.Cluster) {
				leader, followers := splitRoles(c)
				followers[1].SlowDownMetadata(write)
				connect(c, "writer", 5, true, leader)
				time.Sleep(10 * time.Second)
				leader.PowerOff()
				began := time.Now()
				c.Await("the election", func() error {
					if !followers[0].Parts().Meta.Status().Leads && !followers[1].Parts().Meta.Status().Leads {
						return simulation.ErrDown
					}
					return nil
				})
				if took := time.Since(began); took > 13*time.Second {
					c.T.Errorf("the election has taken %v", took)
				}
			})
		})
	}
}

func TestDistantWitnessKeepsItsLinksAfterAStart(t *testing.T) {
	t.Parallel()
	runWitnessedPair(t, nil, func(c witnessedPair) {
		c.witness.Kill()
		c.Net.MoveAway(c.witness.Name, 1100*time.Millisecond)
		c.must(c.witness.Start())
		time.Sleep(10 * time.Second)
		for range 20 {
			for _, n := range []*simulation.Node{c.first, c.second} {
				if !n.Parts().Port.IsUp(c.witness.Parts().Node) {
					c.T.Fatalf("%s has no link to the witness\n%s", n.Name, c.History.About(40))
				}
			}
			time.Sleep(time.Second)
		}
	})
}

// Until then, the leader's majority is the witness, which answers too late for any lease.
func TestReplacedNodeBecomesAVoterBesideADistantWitness(t *testing.T) {
	t.Parallel()
	runWitnessedPair(t, nil, func(c witnessedPair) {
		c.Net.MoveAway(c.witness.Name, 600*time.Millisecond)
		c.second.Kill()
		time.Sleep(10 * time.Second)
		c.must(c.first.Remove(c.second.FullName()))
		c.second.Wipe()
		c.must(c.second.Start())
		c.must(c.second.Join(c.first))
		time.Sleep(10 * time.Second)
		if voters := c.first.Parts().Meta.Status().Voters; len(voters) != 3 {
			c.T.Errorf("the voters are %v", voters)
		}
	})
}
