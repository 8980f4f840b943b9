package local

import (
	"cmp"
	"errors"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
)

// ErrNoLeader is the refusal of a change of the membership.
var ErrNoLeader = apierror.New(pb.ErrorReason_ERROR_REASON_NO_QUORUM,
	"the cluster has no leader with a majority, so its membership cannot change now; bring a majority of the members up first")

// statusCodes has the gRPC code of each reason that has one. It also gives a reason to a status without google.rpc.ErrorInfo, such as
// the answer of the previous release to a call that it lacks.
var statusCodes = map[pb.ErrorReason]codes.Code{
	pb.ErrorReason_ERROR_REASON_NAME_TAKEN:        codes.AlreadyExists,
	pb.ErrorReason_ERROR_REASON_VERSION_MISMATCH:  codes.Unimplemented,
	pb.ErrorReason_ERROR_REASON_NODE_UNREACHABLE:  codes.FailedPrecondition,
	pb.ErrorReason_ERROR_REASON_NO_QUORUM:         codes.Unavailable,
	pb.ErrorReason_ERROR_REASON_SESSIONS_ONLINE:   codes.Aborted,
	pb.ErrorReason_ERROR_REASON_LAST_NODE:         codes.OutOfRange,
	pb.ErrorReason_ERROR_REASON_OPERATION_RUNNING: codes.ResourceExhausted,
}

// ToStatus converts an error for the calling node.
func ToStatus(err error) error {
	if errors.Is(err, meta.ErrNoQuorum) {
		err = ErrNoLeader
	}
	if e, ok := errors.AsType[*apierror.Error](err); ok {
		return e.ToStatus(cmp.Or(statusCodes[e.Reason], codes.Unknown), err.Error())
	}
	return err
}

// FromStatus converts the error of a call to the node with the given name.
func FromStatus(node string, err error) error {
	st := status.Convert(err)
	if e := apierror.FromStatus(st); e != nil {
		return e
	}
	if st.Code() == codes.Unavailable { // from gRPC, not from the node
		return apierror.New(pb.ErrorReason_ERROR_REASON_NODE_UNREACHABLE, fmt.Sprintf("%s does not answer: %s", node, st.Message()))
	}
	for reason, code := range statusCodes {
		if st.Code() == code {
			return apierror.New(reason, st.Message())
		}
	}
	return err
}
