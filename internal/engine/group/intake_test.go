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

// newLoan returns a job for a clean member on the node, or with an empty client id for its partition.
func (r *rig) newLoan(clientID string) msgstore.Stored {
	return msgstore.Stored{Message: newMessage("job"), Entry: msgstore.Entry{
		QoS: 2, Group: jobsKey.Name, Filter: jobsKey.Filter, Ticket: ticket.Ticket{ID: ticket.ID{Run: 9, Time: 2}, Previous: 1},
		Job: msgstore.Job{Since: 1, Loan: ticket.ID{Run: 9, Time: 1}}, To: msgstore.Address{ClientID: clientID, Stamp: uint64(r.cfg.Txns.Run())},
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
		r.t.Errorf("the loan was settled with %v, want %v", got, with)
	}
}

// The holder of the lender's replica offers the same loan if only its own link to the lender is down. Neither offers it again.
func TestLoanIsSettledWithEveryNodeThatOfferedIt(t *testing.T) {
	withRig(t, func(r *rig) {
		w := r.connect("worker", false)
		r.offer(r.newLoan("worker"), lender, lender, holder, holder)
		r.expectSettled()
		w.complete("job")
		r.expectSettled(lender, holder)
	})
}

func TestCompletedLoanIsRecognizedAfterARestart(t *testing.T) {
	withRig(t, func(r *rig) {
		w, job := r.connect("worker", false), r.newLoan("worker")
		r.offer(job, lender)
		w.complete("job")
		r.restart()
		job.Entry.InDoubt = true
		r.offer(job, lender)
		r.expectSettled(lender, lender)
		r.expectCounters(groupinfo.Counters{Completed: 1}, 0)
	})
}

func TestLoanForAPreviousProcessReturnsUnlessItMayHaveArrived(t *testing.T) {
	for _, isInDoubt := range []bool{false, true} {
		withRig(t, func(r *rig) {
			job := r.newLoan("worker")
			job.Entry.InDoubt = isInDoubt
			r.restart()
			r.offer(job, lender)
			if r.expectSettled(lender); isInDoubt {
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
		r.offer(r.newLoan(""), lender, holder)
		r.expectSettled()
		resume()
		r.join("worker").complete("job")
		r.expectSettled(lender, holder)
	})
}
