package simulation_test

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

func countCopies(c *simulation.Cluster) map[message.NodeID]int {
	copies := map[message.NodeID]int{}
	for _, r := range c.Nodes[0].Parts().Meta.Replicas() {
		copies[r.Holder]++
	}
	return copies
}

// Four nodes run in one zone, and three are added in another, one after the other.
func TestCopiesSpreadOverANewZone(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Spare: 7, Apart: true, SyncTime: time.Millisecond}, func(c *simulation.Cluster) {
		addInZones(c, "aaaa")
		awaitCopies(c)
		jobs, first := startSteadyJobs(c, time.Second), c.Nodes[0].Parts()
		go cadence.Await(c.T.Context(), 5*time.Millisecond, func() bool {
			return !c.Nodes[0].Running() || !checkMoves(c, first.Meta.Replicas())
		})
		for range 3 {
			addInZones(c, "b")
			time.Sleep(5 * time.Second)
		}
		time.Sleep(15 * time.Second)
		if copies := countCopies(c); slices.Max(slices.Collect(maps.Values(copies))) > 2 {
			t.Errorf("the nodes hold %v", copies)
		}
		before := first.Meta.Replicas()
		time.Sleep(20 * time.Second)
		if after := first.Meta.Replicas(); !slices.Equal(before, after) {
			t.Errorf("the copies keep moving, from %+v to %+v", before, after)
		}
		jobs.expectEachOnce()
		if n := metric(c, "message_store_copy_interruptions"); n != 0 {
			t.Errorf("%d copies have stopped being current", n)
		}
	})
}

// checkMoves reports whether at most one copy is moving, and those of the first zone are current.
func checkMoves(c *simulation.Cluster, records []state.Replica) bool {
	moving := 0
	for _, r := range records {
		if r.NextHolder != 0 {
			moving++
		}
		isInFirstZone := slices.ContainsFunc(c.Nodes[:4], func(n *simulation.Node) bool { return n.Running() && n.Parts().Node == r.Node })
		if moving > 1 || r.Behind && isInFirstZone {
			c.T.Errorf("the records are %+v", records)
			return false
		}
	}
	return true
}

// copyMove is a move that has begun.
type copyMove struct{ primary, holder, next *simulation.Node }

func awaitMove(c *simulation.Cluster) copyMove {
	find := func(id message.NodeID) *simulation.Node {
		return c.Nodes[slices.IndexFunc(c.Nodes, func(n *simulation.Node) bool { return n.Parts().Node == id })]
	}
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(time.Millisecond) {
		for _, r := range c.Leader().Parts().Meta.Replicas() {
			if r.NextHolder != 0 {
				return copyMove{find(r.Node), find(r.Holder), find(r.NextHolder)}
			}
		}
	}
	c.T.Fatalf("no copy moves\n%s", c.History.About(60))
	return copyMove{}
}

// One fault hits a move at a moment that the seed chooses. All clients are served while the node is down, and after its return.
func TestFaultDuringTheMoveOfACopy(t *testing.T) {
	t.Parallel()
	faults := []struct {
		name  string
		begin func(*steadyJobs, copyMove)
	}{
		{"primary loses power", func(j *steadyJobs, m copyMove) { j.powerOff(m.primary) }},
		{"primary is cut off", func(j *steadyJobs, m copyMove) {
			j.c.Split([]*simulation.Node{m.primary}, slices.DeleteFunc(listRunning(j.c), func(n *simulation.Node) bool { return n == m.primary }))
		}},
		{"primary is killed", func(_ *steadyJobs, m copyMove) { m.primary.Kill() }},
		{"primary stops", func(_ *steadyJobs, m copyMove) { m.primary.Stop() }},
		{"holder loses power", func(j *steadyJobs, m copyMove) { j.powerOff(m.holder) }},
		{"next holder loses power", func(j *steadyJobs, m copyMove) { j.powerOff(m.next) }},
	}
	for seed := range len(faults) * *zoneSeeds {
		fault := faults[seed%len(faults)]
		t.Run(fmt.Sprintf("%s,seed=%d", fault.name, seed), func(t *testing.T) {
			bubble(t, simulation.Options{Seed: uint64(seed), Spare: 4, Apart: true, SyncTime: 2 * time.Millisecond}, func(c *simulation.Cluster) {
				addInZones(c, "aaa")
				awaitCopies(c)
				addInZones(c, "b")
				jobs := startSteadyJobs(c, 500*time.Millisecond)
				move := awaitMove(c)
				for range c.Number(24) { // a move takes about 20 ms
					time.Sleep(time.Millisecond)
					jobs.sendRound()
				}
				fault.begin(jobs, move)
				jobs.expectEachOnce()
				c.Heal()
				for _, n := range c.Nodes {
					if hasEnded, _ := n.Ended(); !n.Running() && !hasEnded {
						startNode(c, n)
					}
				}
				c.Await("all copies are in the other zone", func() error {
					if copies := countCopies(c)[c.Nodes[3].Parts().Node]; copies != 3 {
						return fmt.Errorf("it has %d", copies)
					}
					return c.CheckSettled()
				})
				awaitCopies(c)
				jobs.expectEachOnce()
			})
		})
	}
}
