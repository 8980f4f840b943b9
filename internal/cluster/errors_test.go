package cluster

import (
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/reflect/protoreflect"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/local"
)

// A broken connection is no lack of quorum.
func TestBrokenConnection(t *testing.T) {
	a, b := startTwo(t)
	calls := a.node.ClientOf(b.cfg.Self)
	b.stop()
	_, err := calls.Resume(t.Context(), &clusterpb.ResumeRequest{})
	if got := local.FromStatus(b.name, err); status.Code(err) != codes.Unavailable || apierror.ReasonOf(got) != pb.ErrorReason_ERROR_REASON_NODE_UNREACHABLE {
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
