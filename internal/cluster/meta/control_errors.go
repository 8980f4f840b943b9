package meta

import (
	"errors"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
)

// controlDomain is the domain of the google.rpc.ErrorInfo that carries the code of an error.
const controlDomain = "meta.mqadmin"

// controlErrors are the errors of Control that the calling member recognizes. A code must not change after a release.
//
// Release 0.8 sends and reads only the message of the status. That message is therefore given here, and does not follow the error's text.
var controlErrors = []struct {
	err           error
	code, message string
}{
	{ErrNoQuorum, "NO_QUORUM", "no quorum"},
	{state.ErrNoMember, "NO_MEMBER", "no such member"},
	{ErrNameTaken, "NAME_TAKEN", "another member has this name"},
	{ErrAddressTaken, "ADDRESS_TAKEN", "another member has this address"},
	{ErrLastMember, "LAST_MEMBER", "the only member cannot be removed"},
	{ErrClosed, "CLOSED", "metadata store is closed"},
	{state.ErrOldMember, "OLD_MEMBER", "a node runs a version that is too old for this; upgrade it first"},
}

func encodeError(err error) error {
	for _, e := range controlErrors {
		if errors.Is(err, e.err) {
			st, _ := status.New(codes.Aborted, e.message).WithDetails(&errdetails.ErrorInfo{Domain: controlDomain, Reason: e.code}) // fails only for OK
			return st.Err()
		}
	}
	return status.Error(codes.Unavailable, err.Error())
}

func decodeError(err error) error {
	st, code := status.Convert(err), ""
	for _, detail := range st.Details() {
		if info, ok := detail.(*errdetails.ErrorInfo); ok && info.GetDomain() == controlDomain {
			code = info.GetReason()
		}
	}
	for _, e := range controlErrors {
		isFromPreviousRelease := code == "" && st.Message() == e.message
		if code == e.code || isFromPreviousRelease {
			return e.err
		}
	}
	return err
}
