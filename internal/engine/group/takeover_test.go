package group

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
)

// askHolder does what a node does after its return.
func (n *node) askHolder(holder *node) {
	segments, edition, _ := n.ListSegments()
	taken, err := holder.ReportTaken(n.t.Context(), n.id, segments)
	n.must(err)
	taken, err = DecodeSegments(taken.AppendBinary(nil))
	n.must(err)
	n.DeleteTaken(taken)
	n.Release(edition)
	rest()
}

func TestEachJobIsDoneOnceAcrossATakeover(t *testing.T) {
	for _, policy := range []string{"", byTopic} {
		withPair(t, func(c *testCluster, a, b *node) {
			const taken = (maxPages + 1) * disklist.PageSize
			jobs := numbered("t:", taken+3)
			a.addDead("dead")
			a.publish(jobs...)
			a.crash()
			c.declare(groupinfo.Declaration{Policy: policy, Window: taken})
			w := b.join("w", durable2)
			b.must(b.AdoptReplica(a.id, a.store, isTrusted(true), func() bool { return false }))
			w.expect()
			b.adopt(a)
			b.adopt(a)
			w.expect(jobs[:taken]...)
			c.expect(figures{waiting: 3, inFlight: taken, dead: 1})
			left, dead, err := b.CountInReplica(a.store)
			b.must(err)
			expectEqual(c.t, "jobs and dead letters in the replica", []int{sumJobs(left), dead}, []int{3, 1})

			a.restart()
			_, _, isHeld := a.ListSegments()
			expectEqual(c.t, "held after the restart", isHeld, true)
			a.askHolder(b)
			w.acknowledge(jobs[:taken]...)
			w.complete(jobs[taken:]...)
			c.expect(figures{completed: len(jobs), dead: 1})
			awaitTicks(2)
			a.askHolder(b)
			b.restart()
			expectEqual(c.t, "records of taken jobs", len(b.taken), 0)
		})
	}
}

func TestReplicasOfTwoNodesAreIndependent(t *testing.T) {
	withPair(t, func(c *testCluster, a, b *node) {
		holder := c.addNode()
		for n, jobs := range map[*node][]string{a: {"a"}, b: {"b1", "b2"}} {
			n.publish(jobs...)
			n.crash()
			holder.adopt(n)
		}
		holder.publish("own")
		holder.must(holder.EmptyReplica(c.t.Context(), a.id, 77))
		c.expect(figures{waiting: 4})
		holder.DropReplica(a.id)
		c.expect(figures{waiting: 4})
		holder.DropReplica(b.id)
		holder.restart()
		c.expect(figures{waiting: 2})
		holder.ReturnCounters([]uint64{uint64(b.id)})
		c.expect(figures{waiting: 2})
		holder.ReturnCounters([]uint64{uint64(a.id), 77})
		expectEqual(c.t, "accepted jobs after the store has returned", holder.report().Accepted, 1)
	})
}

func TestCountersThatHavePassedTwoNodesReturnWithTheirStore(t *testing.T) {
	const firstStore, secondStore = 0x51f3a7, 0x2c09e4d1
	inherit := func(c *testCluster, heir, removed *node, store uint64) {
		awaitTicks(2)
		removed.crash()
		heir.adopt(removed)
		heir.must(heir.EmptyReplica(c.t.Context(), removed.id, store))
		heir.DropReplica(removed.id)
	}
	for name, tc := range map[string]struct {
		hasLeft        bool
		returned, want uint64
	}{
		"the first store returns":                     {false, firstStore, 2},
		"the second returns with the counts of both":  {false, secondStore, 0},
		"the first returns after the second has left": {true, firstStore, 2},
	} {
		withPair(t, func(c *testCluster, first, second *node) {
			last := c.addNode()
			first.publish("a")
			second.publish("b", "c")
			inherit(c, second, first, firstStore)
			if tc.hasLeft {
				second.must(second.PassOn(c.t.Context(), last.id, false))
			} else {
				inherit(c, last, second, secondStore)
			}
			awaitTicks(2)
			last.restart()
			expectEqual(c.t, "accepted jobs before "+name, last.report().Accepted, 3)
			last.ReturnCounters([]uint64{tc.returned})
			expectEqual(c.t, "accepted jobs when "+name, last.report().Accepted, tc.want)
		})
	}
}

func TestOnlyJobsOfQoS1LeaveTheReplicaOfANodeThatMayBeServing(t *testing.T) {
	for _, c := range []struct {
		policy    string
		isTrusted bool
		want      []string
	}{
		{"", true, []string{"t:1", "t:0", "t:2", "t:3"}},
		{"", false, []string{"t:1", "t:3"}},
		{byTopic, true, []string{"t:1", "t:0", "t:2", "t:3"}},
		{byTopic, false, nil}, // t:3 must not overtake t:2
	} {
		withPair(t, func(cluster *testCluster, a, b *node) {
			cluster.declare(groupinfo.Declaration{Policy: c.policy, Window: 5})
			for i, qos := range []byte{1, 0, 2, 1} {
				a.publishWith(func(a *Arrival) { a.Message.QoS = qos }, []string{"t:1", "t:0", "t:2", "t:3"}[i])
			}
			a.crash()
			b.must(b.AdoptReplica(a.id, a.store, isTrusted(c.isTrusted), func() bool { return true }))
			b.join("w", clean1).expect(c.want...)
		})
	}
}

func TestHeirKnowsWhichJobsARemovedHolderHasTaken(t *testing.T) {
	withPair(t, func(c *testCluster, a, b *node) {
		heir := c.addNode()
		c.declare(groupinfo.Declaration{Window: 1})
		a.publish("1", "2")
		segments, _, _ := a.ListSegments()
		a.crash()
		b.adopt(a)
		b.join("first", durable2).expect("1")
		b.crash()
		heir.must(heir.InheritNotes(b.id, b.store))
		for name := range segments {
			jobs, err := a.store.ReadQueue(name, 0, 10)
			a.must(err)
			for _, job := range jobs {
				heir.cfg.Txns.Do(func(tx *txn.Tx) { heir.RescueJob(tx, a.id, name, &job) })
			}
		}
		heir.join("second", durable2).complete("2")
	})
}

func TestJobThatARemovedNodeHasSettledDoesNotReturn(t *testing.T) {
	withPair(t, func(c *testCluster, a, b *node) {
		w := b.join("w", clean1)
		a.publish("job")
		b.set(func(c *conditions) { c.losesNotes = true })
		w.complete("job")
		b.crash()
		a.must(a.InheritNotes(b.id, b.store))
		b.set(func(c *conditions) { c.isRemoved = true })
		expectEqual(c.t, "jobs that are left", a.CountWaiting()+a.cfg.Outboxes.CountDispatched(), 0)
	})
}

func TestRecordOfTakenJobsStaysSmallBehindABlockedTopic(t *testing.T) {
	withPair(t, func(c *testCluster, a, b *node) {
		c.declare(groupinfo.Declaration{Policy: byTopic, RetriesRejected: true, Window: 1000})
		const rounds = maxGaps + 20
		var jobs []string
		for i := range rounds {
			jobs = append(jobs, fmt.Sprint("blocked:", i), fmt.Sprint("free", i))
		}
		a.publish(jobs...)
		a.crash()
		b.adopt(a)
		w := b.join("w", durable1)
		w.read()
		c.expect(figures{waiting: rounds - 1, inFlight: rounds + 1})
		b.cfg.Txns.Do(func(*txn.Tx) {
			for _, taken := range b.taken {
				expectEqual(c.t, "spans in the record", len(taken.seqs), maxGaps)
			}
		})
		blocked := slices.DeleteFunc(w.answerAll(w.acknowledge), func(job string) bool { return strings.HasPrefix(job, "free") })
		expectEqual(c.t, "the jobs of the blocked topic", blocked, numbered("blocked:", rounds))
	})
}

func TestCommandStopsWhenANodeTakesItsJobsBack(t *testing.T) {
	withPair(t, func(c *testCluster, a, b *node) {
		a.publish(numbered("job", disklist.PageSize+1)...)
		a.crash()
		b.adopt(a)
		if b.EachJob(workKey, func(groupinfo.Job) bool { b.DropReplica(a.id); return true }) == nil {
			c.t.Error("the listing has continued")
		}
	})
}

// The returning node deletes the reported jobs, so the holder's versions have to be durable by then.
func TestTakenJobsAreReportedOnlyWhenTheyAreDurable(t *testing.T) {
	withPair(t, func(c *testCluster, a, b *node) {
		a.publish("job")
		segments, _, _ := a.ListSegments()
		a.crash()
		b.join("w", durable2)
		defer b.replica.Stall()()
		b.adopt(a)
		ctx, cancel := context.WithTimeout(c.t.Context(), time.Second)
		defer cancel()
		_, err := b.ReportTaken(ctx, a.id, segments)
		expectEqual(c.t, "the error", err, context.DeadlineExceeded)
	})
}
