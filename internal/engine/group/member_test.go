package group

import (
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// A reset takes the packet identifier from a job, but the member may have processed it [MQTT-4.8.2-4, MQTT-4.8.2-5].
func TestSentJobStaysWithItsMemberAfterAReset(t *testing.T) {
	for _, returns := range []bool{true, false} {
		withRig(t, func(r *rig) {
			first := r.join("first")
			r.publish("job")
			if sent := first.Pull(nil, 10); len(sent) != 1 {
				r.t.Fatalf("%d packets were sent", len(sent))
			}
			first.Detach(queue.DetachOptions{Expiry: 3600})
			r.must(first.queue.BeginReset())
			second := r.join("second")
			if second.complete(); returns {
				r.connect("first", true).complete("job")
				return
			}
			r.cfg.Queues.Delete(first.queue.ID())
			second.complete()
			r.expectCounters(groupinfo.Counters{Accepted: 1, Dead: 1}, 0)
			_, err := r.ReplayDeadLetters(r.t.Context(), jobsKey, groupinfo.Selection{})
			r.must(err)
			second.complete("job")
		})
	}
}

// After a wipe of the metadata, a node knows no member until it has joined the others.
func TestJobFromBeforeAWipeWaitsForItsGroup(t *testing.T) {
	withRig(t, func(r *rig) {
		job := r.newDispatchedJob("worker")
		job.Entry.To.Cluster = r.cluster.ClusterID() + 1
		r.cfg.Txns.Do(func(tx *txn.Tx) {
			r.cluster.hasEnded = true
			r.recoverJob(tx, &job, false)
		})
		time.Sleep(time.Hour)
		r.cfg.Txns.Do(func(*txn.Tx) { r.cluster.hasEnded = false })
		r.join("other").complete("job")
	})
}

// A node of an old release did not settle its jobs when it stopped, so a dead letter could be a job that no member has seen.
func TestJobForANodeOfAnOldReleaseIsDispatchedAgain(t *testing.T) {
	withRig(t, func(r *rig) {
		worker, job := r.join("other"), r.newDispatchedJob("ended")
		job.Entry.To.Selector, job.Entry.InDoubt = msgstore.SelectByRun(legacyRun), true
		r.offer(job, 2)
		worker.complete("job")
	})
}
