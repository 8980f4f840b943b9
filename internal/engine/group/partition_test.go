package group

import (
	"testing"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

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
		standIn.must(standIn.AdoptReplica(dispatcher, owner.store, false, func() bool { return true }))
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
