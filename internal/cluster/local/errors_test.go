package local

import (
	"fmt"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
)

// Each reason reaches the calling node with its text.
func TestReasonsReachOtherNodes(t *testing.T) {
	for _, name := range []string{
		"BAD_NODE_NAME", "NODE_UNREACHABLE", "SELF_JOIN", "ALREADY_MEMBER", "HAS_MEMBERS", "NAME_TAKEN", "VERSION_MISMATCH", "NO_QUORUM",
		"NODE_UNKNOWN", "LAST_NODE", "SESSIONS_ONLINE", "OPERATION_RUNNING", "RISK_NOT_ACCEPTED", "DIVERGED", "NOTHING_TO_FORCE",
	} {
		reason := pb.ErrorReason(pb.ErrorReason_value["ERROR_REASON_"+name])
		sent := ToStatus(fmt.Errorf("leaving: %w", apierror.New(reason, "the text")))
		got := FromStatus("b", sent)
		if apierror.ReasonOf(got) != reason || got.Error() != "leaving: the text" {
			t.Errorf("%s arrives as %v: %v", name, apierror.ReasonOf(got), got)
		}
	}
	if got := FromStatus("b", status.Error(codes.Unimplemented, "unknown method")); apierror.ReasonOf(got) != pb.ErrorReason_ERROR_REASON_VERSION_MISMATCH {
		t.Errorf("an unknown call arrives as %v", got)
	}
	if got := FromStatus("b", ToStatus(meta.ErrNoQuorum)); apierror.ReasonOf(got) != pb.ErrorReason_ERROR_REASON_NO_QUORUM {
		t.Errorf("no quorum arrives as %v", got)
	}
}
