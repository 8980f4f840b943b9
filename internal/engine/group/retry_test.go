package group

import (
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/fate"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

type countingStore struct {
	Store
	reads atomic.Int64
}

func (s *countingStore) ReadQueue(name message.SessionID, from uint64, limit int) ([]msgstore.Stored, error) {
	s.reads.Add(1)
	return s.Store.ReadQueue(name, from, limit)
}

func (s *countingStore) ListQueue(name message.SessionID, from uint64, limit int) ([]msgstore.Stored, error) {
	s.reads.Add(1)
	return s.Store.ListQueue(name, from, limit)
}

// fail adds a job that members have refused a number of times.
func (r *rig) fail(tx *txn.Tx, payload string, failures int) {
	job := &msgstore.Stored{Message: newMessage(payload), Entry: msgstore.Entry{Group: jobsKey.Name, Filter: jobsKey.Filter}}
	job.Entry.Job = msgstore.Job{Since: tx.Time(), Failures: uint16(failures - 1)}
	r.findPartition(jobsKey).applyFate(tx, fate.Fate{Action: fate.Retry, IsFailure: true}, "worker", job, queue.JobEnd{})
}

func TestRetryingJobsStayOnDiskUntilTheyAreDue(t *testing.T) {
	withRig(t, func(r *rig) {
		const steps, rounds, perRound = 4, 20, 1000
		store := &countingStore{Store: r.store}
		r.cfg.Txns.Do(func(*txn.Tx) { r.cfg.Store, r.cluster.declaration.RetryDelay = store, time.Minute })
		for range rounds {
			r.cfg.Txns.Do(func(tx *txn.Tx) {
				for i := range perRound {
					r.fail(tx, "job", 1+i%steps)
				}
			})
			rest()
		}
		before := store.reads.Load()
		time.Sleep(50 * time.Second)
		r.cfg.Txns.Do(func(*txn.Tx) {
			segments, loaded := r.findPartition(jobsKey).segments, 0
			for _, s := range segments {
				loaded += len(s.Front())
			}
			if reads := store.reads.Load() - before; len(segments) > steps || loaded > steps*256 || reads > 0 {
				r.t.Errorf("%d segments have %d jobs in memory, and were read %d times", len(segments), loaded, reads)
			}
		})
		time.Sleep(20 * time.Second)
		for step := range int64(steps) {
			if got := r.Reports()[0]; got.Waiting != (step+1)*rounds*perRound/steps || got.Waiting+got.Retrying != rounds*perRound {
				r.t.Fatalf("after step %d, %d jobs are waiting and %d are retrying", step, got.Waiting, got.Retrying)
			}
			time.Sleep(time.Minute << step)
		}
	})
}

func TestShortPauseOvertakesALongOne(t *testing.T) {
	withRig(t, func(r *rig) {
		r.cfg.Txns.Do(func(tx *txn.Tx) {
			r.cluster.declaration.RetryDelay = time.Second
			r.fail(tx, "third", 3)
			r.fail(tx, "first", 1)
			r.fail(tx, "second", 2)
		})
		r.restart()
		_, edition, _ := r.ListSegments()
		r.Release(edition)
		time.Sleep(5 * time.Second)
		r.join("worker").complete("first", "second", "third")
	})
}

func TestJobThatIsTooLargeGoesToAnotherMember(t *testing.T) {
	withRig(t, func(r *rig) {
		small, large := r.join("small"), r.join("large")
		discardAll := func(w *worker) {
			for range 4 {
				for _, out := range w.Pull(nil, 10) {
					w.Discard(&out)
				}
				rest()
			}
		}
		r.publish("fits one")
		discardAll(small)
		large.complete("fits one")
		r.publish("fits none")
		for _, w := range []*worker{small, large, small} {
			discardAll(w)
		}
		r.expectCounters(groupinfo.Counters{Accepted: 2, Completed: 1, Dead: 1}, 0)
		r.must(r.DeadLetters(jobsKey, groupinfo.Selection{}, "", func(d groupinfo.DeadLetter) bool {
			if d.Reason != groupinfo.ReasonTooLarge || !slices.Contains([]string{"small", "large"}, d.Member) {
				r.t.Errorf("the dead letter is %+v", d)
			}
			return true
		}))
	})
}

// Steady failures with different pauses keep moving the next wake-up forward.
func TestRetriesShareOneTimer(t *testing.T) {
	withRig(t, func(r *rig) {
		const jobs, transactionsPerJob = 200, 10
		r.cfg.Txns.Do(func(*txn.Tx) { r.cluster.declaration.RetryDelay = 110 * time.Millisecond })
		for i := range jobs {
			r.cfg.Txns.Do(func(tx *txn.Tx) { r.fail(tx, "job", 4-i%4) })
			time.Sleep(50 * time.Millisecond)
			if n := r.cfg.Txns.CountBegun(); n > jobs*transactionsPerJob {
				r.t.Fatalf("%d retries took %d transactions", i+1, n)
			}
		}
		time.Sleep(time.Second)
		if got := r.Reports()[0]; got.Waiting != jobs {
			r.t.Errorf("%d jobs are waiting and %d are retrying", got.Waiting, got.Retrying)
		}
	})
}
