// Package apierror defines the admin API's error type, which carries a machine-readable reason. The reason is
// sent as google.rpc.ErrorInfo, so it reaches the caller even when other nodes forward the call.
package apierror

import (
	"errors"
	"strings"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// Domain is the domain of every google.rpc.ErrorInfo sent from here.
const Domain = "mqadmin"

// prefix precedes the name of a reason in the API, and is left out in an ErrorInfo.
const prefix = "ERROR_REASON_"

// Error is a failure that a caller can act on.
type Error struct {
	// Reason is the cause for programs. The comments in error_reason.proto name its metadata.
	Reason pb.ErrorReason
	// Message is one sentence without full stop that names the thing; when
	// empty, Err's text is used.
	Message string
	// Metadata fills in the hint that mqadmin prints.
	Metadata map[string]string
	// Err is the cause; it is not shown unless Message is empty.
	Err error
}

// New returns an Error with metadata given as name, value, name, value.
func New(reason pb.ErrorReason, msg string, metadata ...string) *Error {
	e := &Error{Reason: reason, Message: msg}
	for i := 0; i+1 < len(metadata); i += 2 {
		if e.Metadata == nil {
			e.Metadata = map[string]string{}
		}
		e.Metadata[metadata[i]] = metadata[i+1]
	}
	return e
}

// Error returns the message.
func (e *Error) Error() string {
	if e.Message == "" && e.Err != nil {
		return e.Err.Error()
	}
	return e.Message
}

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

// ReasonOf returns the reason of an error, or ERROR_REASON_UNSPECIFIED.
func ReasonOf(err error) pb.ErrorReason {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Reason
	}
	return pb.ErrorReason_ERROR_REASON_UNSPECIFIED
}

// ToStatus returns a gRPC status with the reason of e. text is that of the error which contains e.
func (e *Error) ToStatus(code codes.Code, text string) error {
	st := status.New(code, text)
	info := &errdetails.ErrorInfo{Reason: strings.TrimPrefix(e.Reason.String(), prefix), Domain: Domain, Metadata: e.Metadata}
	if detailed, err := st.WithDetails(info); err == nil {
		st = detailed
	}
	return st.Err()
}

// FromStatus returns the Error that another node has sent, or nil if the status has no known reason.
func FromStatus(st *status.Status) *Error {
	for _, d := range st.Details() {
		info, _ := d.(*errdetails.ErrorInfo)
		if r, known := pb.ErrorReason_value[prefix+info.GetReason()]; known && info.GetDomain() == Domain {
			return &Error{Reason: pb.ErrorReason(r), Message: st.Message(), Metadata: info.GetMetadata()}
		}
	}
	return nil
}

// GoalReached is the metadata key of an error which only says that the requested state already exists. mqadmin then exits with 0.
const GoalReached = "goal_reached"

// MarkGoalReached sets the metadata GoalReached and returns e.
func (e *Error) MarkGoalReached() *Error {
	if e.Metadata == nil {
		e.Metadata = map[string]string{}
	}
	e.Metadata[GoalReached] = "true"
	return e
}
