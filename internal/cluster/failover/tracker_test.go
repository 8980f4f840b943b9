package failover

import (
	"testing"
	"testing/synctest"

	"github.com/mqadmin/mqadmin/internal/base/monotonic"
	"github.com/mqadmin/mqadmin/internal/cluster/failover/phase"
)

func startServing(t *testing.T, stalls *monotonic.StallDetector) *tracker {
	t.Helper()
	tr := newTracker(t.Context(), stalls, phase.New(false))
	for _, e := range []phase.Event{phase.Compared, phase.JournalsMerged, phase.Reconciled, phase.Reported} {
		tr.answer(tr.current().Round, e)
	}
	if p := tr.current().Phase; p != phase.Serving || !tr.acceptsOffers.Load() {
		t.Fatalf("the node is %v", p)
	}
	return tr
}

func TestFirstReaderAfterAStallSeesIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var stalls monotonic.StallDetector
		tr := startServing(t, &stalls)
		before := tr.current()
		stalls.Record()
		if now := tr.current(); now.Phase != phase.Merging || !now.isWaking {
			t.Errorf("the node is %v, waking: %t", now.Phase, now.isWaking)
		}
		if before.round.Err() == nil || before.journals.ctx.Err() == nil {
			t.Error("the questions from before the stall continue")
		}
	})
}

func TestReportForAnEarlierHoldReleasesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tr := startServing(t, new(monotonic.StallDetector))
		tr.step(phase.JobsHeld)
		earlier := tr.current()
		tr.step(phase.JobsHeld)
		if tr.answer(earlier.Round, phase.Reported).Has(phase.ReleaseJobs) || earlier.round.Err() == nil {
			t.Error("the earlier round still counts")
		}
		if !tr.answer(tr.current().Round, phase.Reported).Has(phase.ReleaseJobs) {
			t.Error("the present report does not release the jobs")
		}
	})
}
