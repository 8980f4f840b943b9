package admin

import (
	"context"
	"errors"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/trace"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/apikey"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
)

// reasons maps the errors of lower layers to API reasons. The first match applies.
var reasons = []struct {
	err    error
	reason pb.ErrorReason
}{
	{apikey.ErrUnknown, pb.ErrorReason_ERROR_REASON_API_KEY_UNKNOWN},
	{apikey.ErrExists, pb.ErrorReason_ERROR_REASON_API_KEY_EXISTS},
	{apikey.ErrInvalid, pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT},
	{apikey.ErrFull, pb.ErrorReason_ERROR_REASON_LIMIT_REACHED},
	{trace.ErrRunning, pb.ErrorReason_ERROR_REASON_TRACE_RUNNING},
	{meta.ErrNoQuorum, pb.ErrorReason_ERROR_REASON_NO_QUORUM},
	{meta.ErrNameTaken, pb.ErrorReason_ERROR_REASON_NAME_TAKEN},
	{session.ErrFull, pb.ErrorReason_ERROR_REASON_LIMIT_REACHED},
	{session.ErrRetainTooLarge, pb.ErrorReason_ERROR_REASON_LIMIT_REACHED},
	{session.ErrQuota, pb.ErrorReason_ERROR_REASON_LIMIT_REACHED},
	{session.ErrRetainFull, pb.ErrorReason_ERROR_REASON_LIMIT_REACHED},
	{state.ErrOldMember, pb.ErrorReason_ERROR_REASON_VERSION_MISMATCH},
	{groupinfo.ErrNotFinalized, pb.ErrorReason_ERROR_REASON_VERSION_MISMATCH},
	{session.ErrNotReady, pb.ErrorReason_ERROR_REASON_NO_QUORUM},
	{session.ErrStopping, pb.ErrorReason_ERROR_REASON_SHUTTING_DOWN},
	{queue.ErrNoSession, pb.ErrorReason_ERROR_REASON_SESSION_UNKNOWN},
	{queue.ErrImportEnded, pb.ErrorReason_ERROR_REASON_OPERATION_RUNNING},
	{queue.ErrMoving, pb.ErrorReason_ERROR_REASON_NOT_READY},
	{session.ErrTakenOver, pb.ErrorReason_ERROR_REASON_SESSION_UNKNOWN},
	{peer.ErrCookie, pb.ErrorReason_ERROR_REASON_COOKIE_MISMATCH},
	{peer.ErrVersion, pb.ErrorReason_ERROR_REASON_VERSION_MISMATCH},
	{peer.ErrCertificate, pb.ErrorReason_ERROR_REASON_NODE_UNREACHABLE},
}

// reasonCodes is the one table from domain error to status code. A reason that
// is missing here is a programming error, found by a test.
var reasonCodes = map[pb.ErrorReason]codes.Code{
	pb.ErrorReason_ERROR_REASON_INTERNAL:          codes.Internal,
	pb.ErrorReason_ERROR_REASON_MISSING_ARGUMENT:  codes.InvalidArgument,
	pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT:  codes.InvalidArgument,
	pb.ErrorReason_ERROR_REASON_UNKNOWN_FIELD:     codes.InvalidArgument,
	pb.ErrorReason_ERROR_REASON_LIMIT_REACHED:     codes.ResourceExhausted,
	pb.ErrorReason_ERROR_REASON_TIMEOUT:           codes.DeadlineExceeded,
	pb.ErrorReason_ERROR_REASON_NOT_AUTHENTICATED: codes.Unauthenticated,
	pb.ErrorReason_ERROR_REASON_ROLE_TOO_LOW:      codes.PermissionDenied,
	pb.ErrorReason_ERROR_REASON_LOGIN_LIMITED:     codes.Unauthenticated,
	pb.ErrorReason_ERROR_REASON_API_KEY_UNKNOWN:   codes.NotFound,
	pb.ErrorReason_ERROR_REASON_API_KEY_EXISTS:    codes.AlreadyExists,
	pb.ErrorReason_ERROR_REASON_CONSOLE_OFF:       codes.FailedPrecondition,
	pb.ErrorReason_ERROR_REASON_AUDIT_OFF:         codes.FailedPrecondition,
	pb.ErrorReason_ERROR_REASON_NO_QUORUM:         codes.Unavailable,
	pb.ErrorReason_ERROR_REASON_NO_LEADER:         codes.Unavailable,
	pb.ErrorReason_ERROR_REASON_NOT_READY:         codes.Unavailable,
	pb.ErrorReason_ERROR_REASON_SHUTTING_DOWN:     codes.Unavailable,
	pb.ErrorReason_ERROR_REASON_NODE_UNKNOWN:      codes.NotFound,
	pb.ErrorReason_ERROR_REASON_NODE_UNREACHABLE:  codes.FailedPrecondition,
	pb.ErrorReason_ERROR_REASON_SELF_JOIN:         codes.FailedPrecondition,
	pb.ErrorReason_ERROR_REASON_ALREADY_MEMBER:    codes.AlreadyExists,
	pb.ErrorReason_ERROR_REASON_HAS_MEMBERS:       codes.FailedPrecondition,
	pb.ErrorReason_ERROR_REASON_COOKIE_MISMATCH:   codes.FailedPrecondition,
	pb.ErrorReason_ERROR_REASON_VERSION_MISMATCH:  codes.FailedPrecondition,
	pb.ErrorReason_ERROR_REASON_NAME_TAKEN:        codes.AlreadyExists,
	pb.ErrorReason_ERROR_REASON_RISK_NOT_ACCEPTED: codes.FailedPrecondition,
	pb.ErrorReason_ERROR_REASON_LAST_NODE:         codes.FailedPrecondition,
	pb.ErrorReason_ERROR_REASON_OPERATION_RUNNING: codes.Aborted,
	pb.ErrorReason_ERROR_REASON_SESSIONS_ONLINE:   codes.FailedPrecondition,
	pb.ErrorReason_ERROR_REASON_DIVERGED:          codes.FailedPrecondition,
	pb.ErrorReason_ERROR_REASON_BAD_NODE_NAME:     codes.InvalidArgument,
	pb.ErrorReason_ERROR_REASON_NODE_DOWN:         codes.Unavailable,
	pb.ErrorReason_ERROR_REASON_NOTHING_TO_FORCE:  codes.FailedPrecondition,
	pb.ErrorReason_ERROR_REASON_SESSION_UNKNOWN:   codes.NotFound,

	pb.ErrorReason_ERROR_REASON_SETTING_UNKNOWN:       codes.InvalidArgument,
	pb.ErrorReason_ERROR_REASON_SETTING_NEEDS_RESTART: codes.FailedPrecondition,
	pb.ErrorReason_ERROR_REASON_LISTENER_UNKNOWN:      codes.NotFound,
	pb.ErrorReason_ERROR_REASON_LISTENER_EXISTS:       codes.AlreadyExists,
	pb.ErrorReason_ERROR_REASON_LISTENER_FAILED:       codes.FailedPrecondition,
	pb.ErrorReason_ERROR_REASON_PLUGIN_UNKNOWN:        codes.NotFound,
	pb.ErrorReason_ERROR_REASON_BRIDGE_UNKNOWN:        codes.NotFound,
	pb.ErrorReason_ERROR_REASON_BAN_UNKNOWN:           codes.NotFound,
	pb.ErrorReason_ERROR_REASON_TRACE_RUNNING:         codes.Aborted,
	pb.ErrorReason_ERROR_REASON_LOGGER_UNKNOWN:        codes.NotFound,
	pb.ErrorReason_ERROR_REASON_PLUGIN_OFF:            codes.FailedPrecondition,
	pb.ErrorReason_ERROR_REASON_WEBHOOK_EXISTS:        codes.AlreadyExists,
	pb.ErrorReason_ERROR_REASON_WEBHOOK_UNKNOWN:       codes.NotFound,
	pb.ErrorReason_ERROR_REASON_SCRIPT_LOADED:         codes.AlreadyExists,
	pb.ErrorReason_ERROR_REASON_SCRIPT_UNKNOWN:        codes.NotFound,
	pb.ErrorReason_ERROR_REASON_SCRIPT_FAILED:         codes.FailedPrecondition,

	pb.ErrorReason_ERROR_REASON_PROVIDER_UNAVAILABLE: codes.Unavailable,

	pb.ErrorReason_ERROR_REASON_SUBSCRIPTION_UNKNOWN: codes.NotFound,
	pb.ErrorReason_ERROR_REASON_USER_EXISTS:          codes.AlreadyExists,
	pb.ErrorReason_ERROR_REASON_USER_UNKNOWN:         codes.NotFound,
	pb.ErrorReason_ERROR_REASON_GROUP_UNKNOWN:        codes.NotFound,
	pb.ErrorReason_ERROR_REASON_GROUP_EXISTS:         codes.AlreadyExists,
	pb.ErrorReason_ERROR_REASON_INVALID_FILE:         codes.InvalidArgument,

	pb.ErrorReason_ERROR_REASON_SINK_UNKNOWN:  codes.NotFound,
	pb.ErrorReason_ERROR_REASON_SINK_EXISTS:   codes.AlreadyExists,
	pb.ErrorReason_ERROR_REASON_SINK_HAS_JOBS: codes.FailedPrecondition,
	pb.ErrorReason_ERROR_REASON_GROUP_IS_SINK: codes.FailedPrecondition,

	pb.ErrorReason_ERROR_REASON_BACKUP_INCOMPLETE:  codes.Unavailable,
	pb.ErrorReason_ERROR_REASON_HAS_SESSIONS:       codes.FailedPrecondition,
	pb.ErrorReason_ERROR_REASON_RESTORE_UNFINISHED: codes.FailedPrecondition,
}

// toStatus turns an error of a service into the one that goes on the wire.
func toStatus(err error) error {
	if err == nil {
		return nil
	}
	e, ok := errors.AsType[*apierror.Error](err)
	if !ok {
		e = findReason(err)
	}
	if e == nil { // a status from elsewhere, of a peer for instance
		if isOutdated(err) && strings.HasPrefix(status.Convert(err).Message(), "unknown ") { // gRPC's text names only a service
			return status.Error(codes.Unimplemented, "the node that must handle this command runs a version that is too old; upgrade it first")
		}
		return err
	}
	code, ok := reasonCodes[e.Reason]
	if !ok {
		code = codes.Unknown
	}
	return e.ToStatus(code, err.Error())
}

// findReason finds the reason of an error that is not an *apierror.Error. It returns nil if
// err is already a status.
func findReason(err error) *apierror.Error {
	for _, r := range reasons {
		if errors.Is(err, r.err) {
			return &apierror.Error{Reason: r.reason, Err: err}
		}
	}
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return &apierror.Error{Reason: pb.ErrorReason_ERROR_REASON_TIMEOUT, Err: err}
	case errors.Is(err, context.Canceled):
		return nil
	}
	if _, ok := status.FromError(err); ok {
		return nil
	}
	return &apierror.Error{Reason: pb.ErrorReason_ERROR_REASON_INTERNAL, Err: err}
}

func missing(argument, message string) *apierror.Error {
	return apierror.New(pb.ErrorReason_ERROR_REASON_MISSING_ARGUMENT, message, "argument", argument)
}

func invalidArgument(argument, message string) *apierror.Error {
	return apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, message, "argument", argument)
}

func newNodeFailure(node string, err error) *pb.NodeFailure {
	return &pb.NodeFailure{Node: node, Message: status.Convert(toStatus(err)).Message()}
}
