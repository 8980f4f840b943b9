package cluster

import (
	"fmt"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/reflect/protoreflect"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
)

// Each reason reaches the calling node with its text. Nodes without google.rpc.ErrorInfo get and send
// the codes that they know.
func TestReasonsReachOtherNodes(t *testing.T) {
	former := map[string]codes.Code{ // with which such nodes were released
		"NAME_TAKEN": codes.AlreadyExists, "VERSION_MISMATCH": codes.Unimplemented, "NODE_UNREACHABLE": codes.FailedPrecondition,
		"NO_QUORUM": codes.Unavailable, "SESSIONS_ONLINE": codes.Aborted, "LAST_NODE": codes.OutOfRange, "OPERATION_RUNNING": codes.ResourceExhausted,
	}
	for _, name := range []string{
		"BAD_NODE_NAME", "NODE_UNREACHABLE", "SELF_JOIN", "ALREADY_MEMBER", "HAS_MEMBERS", "NAME_TAKEN", "VERSION_MISMATCH", "NO_QUORUM",
		"NODE_UNKNOWN", "LAST_NODE", "SESSIONS_ONLINE", "OPERATION_RUNNING", "RISK_NOT_ACCEPTED", "DIVERGED", "NOTHING_TO_FORCE",
	} {
		reason := pb.ErrorReason(pb.ErrorReason_value["ERROR_REASON_"+name])
		sent := toStatus(fmt.Errorf("leaving: %w", apierror.New(reason, "the text")))
		got := fromStatus("b", sent)
		if apierror.ReasonOf(got) != reason || got.Error() != "leaving: the text" {
			t.Errorf("%s arrives as %v: %v", name, apierror.ReasonOf(got), got)
		}
		code, known := former[name]
		if !known {
			continue
		}
		if status.Code(sent) != code {
			t.Errorf("%s is sent with %v, want %v", name, status.Code(sent), code)
		}
		if got := fromStatus("b", status.Error(code, errNoLeader.Message)); apierror.ReasonOf(got) != reason {
			t.Errorf("%v of an older node is %v, want %s", code, apierror.ReasonOf(got), name)
		}
	}
	if got := fromStatus("b", toStatus(meta.ErrNoQuorum)); apierror.ReasonOf(got) != pb.ErrorReason_ERROR_REASON_NO_QUORUM {
		t.Errorf("no quorum arrives as %v", got)
	}
}

// A broken connection is no lack of quorum.
func TestBrokenConnection(t *testing.T) {
	a, b := startTwo(t)
	calls := a.clientOf(b.cfg.Self)
	b.stop()
	_, err := calls.Resume(t.Context(), &clusterpb.ResumeRequest{})
	if got := fromStatus(b.name, err); status.Code(err) != codes.Unavailable || apierror.ReasonOf(got) != pb.ErrorReason_ERROR_REASON_NODE_UNREACHABLE {
		t.Errorf("%v is reported as %v", err, got)
	}
}

// The refusal of a node that was given up has a reason.
func TestGivenUpNodeStaysOutOfService(t *testing.T) {
	a := start(t, "a@127.0.0.1", cookie)
	if err := a.meta.GiveUp(); err != nil {
		t.Fatal(err)
	}
	r := leaveRequest(a, false, 1)
	r.Cancel = true
	if _, err := a.Leave(t.Context(), r, func(*pb.LeaveProgress) {}); apierror.ReasonOf(err) != pb.ErrorReason_ERROR_REASON_DIVERGED {
		t.Error(err)
	}
}

// Nodes report a leave to each other as a LeaveResponse, which is read as a LeaveProgress of the API.
func TestLeaveResponseIsLeaveProgress(t *testing.T) {
	node, api := (&clusterpb.LeaveResponse{}).ProtoReflect().Descriptor().Fields(), (&pb.LeaveProgress{}).ProtoReflect().Descriptor().Fields()
	if node.Len() != api.Len() {
		t.Errorf("%d and %d fields", node.Len(), api.Len())
	}
	for i := range node.Len() {
		f, g := node.Get(i), api.ByNumber(node.Get(i).Number())
		if g == nil || f.Name() != g.Name() || f.Kind() != g.Kind() {
			t.Errorf("%v is %v", f, g)
			continue
		}
		if f.Kind() == protoreflect.EnumKind {
			for j := range f.Enum().Values().Len() {
				v := f.Enum().Values().Get(j)
				if w := g.Enum().Values().ByNumber(v.Number()); w == nil || w.Name() != v.Name() {
					t.Errorf("%v is %v", v, w)
				}
			}
		}
	}
}
