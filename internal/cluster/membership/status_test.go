package membership_test

import (
	"testing"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/membership/stage"
	"github.com/mqadmin/mqadmin/internal/test/nodetest"
)

// A cordon outlasts a join, and a node that was given up stays so when it is cordoned.
func TestStates(t *testing.T) {
	a, b := nodetest.Start(t, "a@127.0.0.1", nodetest.Cookie), nodetest.Start(t, "b@127.0.0.1", nodetest.Cookie)
	own := b.Membership.Status
	expect := func(when string, err error, want stage.Stage, isCordoned bool) {
		t.Helper()
		if got := b.Meta.Stage(); err != nil || got != want || own.IsCordoned() != isCordoned {
			t.Fatalf("%s: stage %d, want %d; cordoned: %v; error: %v", when, got, want, own.IsCordoned(), err)
		}
	}
	expect("at the start", nil, stage.Settled, false)
	expect("after a cordon", own.Cordon(func() error { return nil }), stage.Settled, true)
	_, err := b.Membership.Joiner.Join(t.Context(), a.Discovery(), func(step pb.JoinPhase, _ string) {
		if step != pb.JoinPhase_JOIN_PHASE_MERGE {
			return
		}
		expect("during the join", nil, stage.Merging, true)
		if err := own.Uncordon(); apierror.ReasonOf(err) != pb.ErrorReason_ERROR_REASON_OPERATION_RUNNING {
			t.Errorf("an uncordon during the join: %v", err)
		}
	})
	expect("after the join", err, stage.Settled, true)
	expect("after an uncordon", own.Uncordon(), stage.Settled, false)
	expect("after a recovery without the node", b.Meta.GiveUp(), stage.GivenUp, false)
	expect("after another cordon", own.Cordon(func() error { return nil }), stage.GivenUp, true)
}
