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
var controlErrors = []struct {
	err  error
	code string
}{
	{ErrNoQuorum, "NO_QUORUM"},
	{state.ErrNoMember, "NO_MEMBER"},
	{ErrNameTaken, "NAME_TAKEN"},
	{ErrAddressTaken, "ADDRESS_TAKEN"},
	{ErrLastMember, "LAST_MEMBER"},
	{ErrClosed, "CLOSED"},
	{state.ErrOldMember, "OLD_MEMBER"},
}

func encodeError(err error) error {
	for _, e := range controlErrors {
		if errors.Is(err, e.err) {
			st, _ := status.New(codes.Aborted, e.err.Error()).WithDetails(&errdetails.ErrorInfo{Domain: controlDomain, Reason: e.code}) // fails only for OK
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
		if code == e.code {
			return e.err
		}
	}
	return err
}
