package group

import (
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
)

func TestJobsWaitLongerInMemoryForCleanMembers(t *testing.T) {
	for isDurable, want := range map[bool]time.Duration{true: memoryTime, false: cleanMemoryTime} {
		withRig(t, func(r *rig) {
			r.cfg.Txns.Do(func(*txn.Tx) { // the member never reports any room
				r.cluster.isUndeclared = true
				r.cluster.members = []dispatch.Member{{ClientID: "busy", Node: holder, IsOnline: true, IsDurable: isDurable, QoS: 2}}
			})
			timePublish := func() time.Duration {
				began, done := time.Now(), make(chan error, 1)
				a := &Arrival{Key: jobsKey, Roster: r.cluster, Message: newMessage("job"), Done: func(err error, _ wake.Waker) { done <- err }}
				r.cfg.Txns.Do(func(tx *txn.Tx) {
					if err := r.Check(tx, a); err != nil || r.Accept(tx, a) == Unmatched {
						r.t.Errorf("the group has not accepted the job: %v", err)
					}
				})
				r.must(<-done)
				return time.Since(began)
			}
			if got := timePublish(); got < want || got >= want+memoryTime {
				r.t.Errorf("durable member: %t; the first publisher has waited for %v, want %v", isDurable, got, want)
			}
			if got := timePublish(); got >= memoryTime {
				r.t.Errorf("durable member: %t; a publisher behind the backlog has waited for %v", isDurable, got)
			}
		})
	}
}

func TestOverflow(t *testing.T) {
	for overflow, want := range map[groupinfo.Overflow]struct {
		kept     []string
		counters groupinfo.Counters
	}{
		groupinfo.Refuse:  {[]string{"1", "2"}, groupinfo.Counters{Accepted: 2, Refused: 1}},
		groupinfo.DropNew: {[]string{"1", "2"}, groupinfo.Counters{Accepted: 3, Dropped: 1}},
		groupinfo.DropOld: {[]string{"2", "3"}, groupinfo.Counters{Accepted: 3, Dropped: 1}},
	} {
		withRig(t, func(r *rig) {
			r.cluster.declaration.MaxMessages, r.cluster.declaration.Overflow = 2, overflow
			if refused := r.publish("1", "2", "3"); uint64(refused) != want.counters.Refused {
				r.t.Errorf("%s has refused %d jobs", overflow, refused)
			}
			r.expectCounters(want.counters, 2)
			r.join("worker").complete(want.kept...)
		})
	}
}

func TestReturningNodeDispatchesOnlyTheJobsThatItsHolderHasLeft(t *testing.T) {
	withRig(t, func(owner *rig) {
		owner.publish("1", "2", "3")
		standIn := newRig(owner.t)
		standIn.cluster.declaration.Window = 2
		standIn.must(standIn.AdoptReplica(dispatcher, owner.store, isTrusted(true), func() bool { return true }))
		standIn.join("first")
		standIn.restart()

		owner.restart()
		second := owner.join("second")
		second.complete()
		segments, edition, _ := owner.ListSegments()
		taken, err := standIn.ReportTaken(owner.t.Context(), dispatcher, segments)
		owner.must(err)
		owner.DeleteTaken(taken)
		owner.Release(edition)
		second.complete("3")
		standIn.join("first").complete("1", "2")
	})
}

func TestAnswerFromBeforeAHoldDoesNotEndIt(t *testing.T) {
	withRig(t, func(r *rig) {
		r.publish("old")
		_, edition, _ := r.ListSegments()
		r.Hold()
		r.Release(edition)
		w := r.join("worker")
		r.publish("new")
		w.complete()
		r.BypassHeld()
		w.complete("new")
		_, edition, _ = r.ListSegments()
		r.Release(edition)
		w.complete("old")
	})
}
