package group

import (
	"slices"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

func storedJob(payload string, j msgstore.Job) msgstore.Stored {
	j.Since = ticket.Time(time.Now().UnixMicro())
	return msgstore.Stored{Message: newMessage(payload), Entry: msgstore.Entry{Group: workKey.Name, Filter: workKey.Filter, Job: j}}
}

func (n *node) restoreJobs(file uint64, jobs ...msgstore.Stored) {
	r, err := n.BeginRestore(n.t.Context(), file, false)
	n.must(err)
	done := make(chan error, 1)
	r.Restore(jobs, func(err error) { done <- err })
	n.must(<-done)
	rest()
}

// backUp returns the summary of some nodes, and the sorted payloads that a backup would have.
func backUp(nodes ...*node) (payloads []string) {
	var all Summary
	var snapshots []*msgstore.Snapshot
	for _, n := range nodes {
		n.Save()
		n.must(n.cfg.Txns.Flush(n.t.Context()))
		sn, err := n.store.Pause(n.t.Context(), time.Minute)
		n.must(err)
		defer sn.Close()
		sn.Resume()
		var own Summary
		n.must(sn.Queues(func(q msgstore.SnapshotQueue) error { return own.AddQueue(sn, q) }))
		n.must(all.Merge(own.AppendBinary(nil)))
		snapshots = append(snapshots, sn)
	}
	for i, sn := range snapshots {
		nodes[i].must(sn.Queues(func(q msgstore.SnapshotQueue) error {
			return sn.NewReader(q).Each(func(job msgstore.Stored) error {
				if all.IsLeft(q.ID, &job) {
					payloads = append(payloads, string(job.Message.Payload))
				}
				return nil
			})
		}))
	}
	slices.Sort(payloads)
	return payloads
}

func TestBackupOmitsJobsThatAnotherNodeHasFinished(t *testing.T) {
	withPair(t, func(c *testCluster, a, b *node) {
		c.declare(groupinfo.Declaration{Window: 1})
		w := b.join("w", clean1)
		a.publish("settled", "taken", "waiting 1", "waiting 2")
		w.expect("settled")
		a.crash()
		w.acknowledge("settled")
		b.adopt(a)
		w.expect("taken")
		w.acknowledge("taken")
		payloads := backUp(a, b)
		expectEqual(c.t, "the saved jobs", payloads, []string{"waiting 1", "waiting 2"})
	})
}

func TestRestoreReplacesOnlyItsOwnJobs(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		later := ticket.Time(time.Now().Add(time.Hour).UnixMicro())
		delayed := storedJob("delayed", msgstore.Job{Due: later})
		delayed.Entry.Group, delayed.Entry.Filter = groupinfo.DelayedGroup, ""
		jobs := []msgstore.Stored{
			storedJob("new", msgstore.Job{}), storedJob("due", msgstore.Job{Due: 1}), storedJob("retrying", msgstore.Job{Due: later}),
			storedJob("dead", msgstore.Job{Death: &msgstore.Death{Reason: groupinfo.ReasonOperator}}), delayed,
		}
		a.publish("own")
		a.restoreJobs(1, jobs...)
		a.restoreJobs(2, jobs[0], jobs[2])
		c.expect(figures{waiting: 4, retrying: 2, dead: 1})
		a.restoreJobs(1, jobs...)
		c.expect(figures{waiting: 4, retrying: 2, dead: 2, dropped: 3})
		a.expectDead("dead operator")
		expectEqual(c.t, "delayed messages", a.CountDelayed(), 1)

		r, err := a.BeginRestore(c.t.Context(), 3, true)
		a.must(err)
		a.join("w", durable2).complete("own")
		a.replica.Refuses.Store(true)
		a.must(a.cfg.Txns.Flush(c.t.Context()))
		if r.Restore(jobs, func(failure error) { err = failure }); err == nil {
			c.t.Error("a store that admits nothing has restored jobs")
		}
	})
}

func TestCountStoredAddsToTheCounters(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		a.publish("job")
		a.crash()
		batch := a.store.NewBatch()
		a.must(CountStored(a.store, batch, workKey, 2))
		a.store.Commit(batch, nil)
		a.restart()
		expectEqual(c.t, "accepted jobs", a.report().Accepted, 3)
	})
}

func TestRestoreSortsTheJobsOfATopicByAge(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		c.declare(groupinfo.Declaration{Policy: byTopic})
		want := numbered("t:", 40)
		var jobs []msgstore.Stored
		for _, payload := range want {
			jobs = append(jobs, storedJob(payload, msgstore.Job{}))
			time.Sleep(time.Millisecond)
		}
		slices.Reverse(jobs) // each job needs a segment of its own
		a.restoreJobs(1, jobs...)
		a.restoreJobs(1, jobs...)
		a.restart()
		a.releaseHeld()
		a.join("w", durable2).complete(want...)
	})
}
