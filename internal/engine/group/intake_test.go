package group

import (
	"slices"
	"testing"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// newDispatchedJob returns a job for a clean member on the node, or with an empty client id for its partition.
func (r *rig) newDispatchedJob(clientID string) msgstore.Stored {
	return msgstore.Stored{Message: newMessage("job"), Entry: msgstore.Entry{
		QoS: 2, Group: jobsKey.Name, Filter: jobsKey.Filter, Ticket: ticket.Ticket{ID: ticket.ID{Run: 9, Time: 2}, Previous: 1},
		Job: msgstore.Job{Since: 1, DispatchID: ticket.ID{Run: 9, Time: 1}},
		To:  msgstore.Address{ClientID: clientID, Selector: msgstore.SelectByRun(r.cfg.Txns.Run())},
	}}
}

func (r *rig) offer(job msgstore.Stored, from ...message.NodeID) {
	for _, node := range from {
		r.cfg.Txns.Do(func(tx *txn.Tx) { r.must(r.Receive(tx, node, new(job))) })
	}
	rest()
}

func (r *rig) expectSettled(with ...message.NodeID) {
	r.t.Helper()
	if got := slices.Sorted(slices.Values(r.cluster.settledWith)); !slices.Equal(got, with) {
		r.t.Errorf("the job was settled with %v, want %v", got, with)
	}
}

// The holder of the dispatcher's replica offers the same job if only its own link to the dispatcher is down. Neither offers it again.
func TestDispatchedJobIsSettledWithEveryNodeThatOfferedIt(t *testing.T) {
	withRig(t, func(r *rig) {
		w := r.connect("worker", false)
		r.offer(r.newDispatchedJob("worker"), dispatcher, dispatcher, holder, holder)
		r.expectSettled()
		w.complete("job")
		r.expectSettled(dispatcher, holder)
	})
}

func TestCompletedDispatchedJobIsRecognizedAfterARestart(t *testing.T) {
	withRig(t, func(r *rig) {
		w, job := r.connect("worker", false), r.newDispatchedJob("worker")
		r.offer(job, dispatcher)
		w.complete("job")
		r.restart()
		job.Entry.InDoubt = true
		r.offer(job, dispatcher)
		r.expectSettled(dispatcher, dispatcher)
		r.expectCounters(groupinfo.Counters{Completed: 1}, 0)
	})
}

func TestDispatchedJobForAPreviousProcessReturnsUnlessItMayHaveArrived(t *testing.T) {
	for _, isInDoubt := range []bool{false, true} {
		withRig(t, func(r *rig) {
			job := r.newDispatchedJob("worker")
			job.Entry.InDoubt = isInDoubt
			r.restart()
			r.offer(job, dispatcher)
			if r.expectSettled(dispatcher); isInDoubt {
				r.expectCounters(groupinfo.Counters{Dead: 1}, 0)
			} else {
				r.join("other").complete("job")
			}
		})
	}
}

func TestJobForThePartitionIsSettledOnlyWhenItIsDurable(t *testing.T) {
	withRig(t, func(r *rig) {
		resume := r.replica.Delay()
		r.offer(r.newDispatchedJob(""), dispatcher, holder)
		r.expectSettled()
		resume()
		r.join("worker").complete("job")
		r.expectSettled(dispatcher, holder)
	})
}
