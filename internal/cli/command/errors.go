package command

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

// Exit codes. ExitCodes describes them for the help.
const (
	ExitOK          = 0
	ExitFailed      = 1
	ExitUsage       = 2
	ExitPartial     = 3
	ExitNotAllowed  = 4
	ExitUnreachable = 5
	ExitTimeout     = 6
	ExitRefused     = 7
	ExitCheck       = 8
	ExitInterrupted = 130
	ExitTerminated  = 143
)

// ExitCodes is the text of mqadmin help exit-codes.
const ExitCodes = `  0    success, or there was nothing to do
  1    the operation failed
  2    usage error: unknown command, key, flag or value
  3    partial success: some nodes or items failed
  4    authentication failed, or permission denied
  5    the broker is unreachable, or the cluster has no leader
  6    timed out; the operation may still be running
  7    canceled at the confirmation prompt
  8    a check failed
  130  interrupted (SIGINT)
  143  terminated (SIGTERM)`

// codeExits maps status codes to exit codes. All others are ExitFailed.
var codeExits = map[codes.Code]int{
	codes.OK:               ExitOK,
	codes.InvalidArgument:  ExitUsage,
	codes.Unauthenticated:  ExitNotAllowed,
	codes.PermissionDenied: ExitNotAllowed,
	codes.Unavailable:      ExitUnreachable,
	codes.DeadlineExceeded: ExitTimeout,
	codes.Canceled:         ExitInterrupted,
}

// Failure is an error of mqadmin itself, with its exit code.
type Failure struct {
	Code    int
	Reason  string // for --format json, such as UNREACHABLE
	Message string
	Hint    string
	// isStopped is set if a broker on this host is unreachable because it was told to stop.
	isStopped bool
}

// Error returns the message.
func (f *Failure) Error() string { return f.Message }

// Usage returns a usage error.
func Usage(format string, args ...any) error {
	return &Failure{Code: ExitUsage, Reason: "USAGE", Message: fmt.Sprintf(format, args...)}
}

// Partial returns the error of a command that has printed its result, but failed for some nodes or items.
func Partial(format string, args ...any) error {
	return &Failure{Code: ExitPartial, Reason: "PARTIAL", Message: fmt.Sprintf(format, args...)}
}

// ReasonCheckFailed is the reason of a check that came out false.
const ReasonCheckFailed = "CHECK_FAILED"

// CheckFailed returns the error of a check that came out false.
func CheckFailed(reason string) error {
	return &Failure{Code: ExitCheck, Reason: ReasonCheckFailed, Message: reason}
}

// Explain converts an error into the message, hint and exit code for the user. path is the command without the
// program's name. If a signal has canceled ctx, Explain reports the signal instead of the error that it caused.
func Explain(ctx context.Context, err error, program, path string) *Failure {
	if cause := context.Cause(ctx); cause != nil {
		return interrupted(cause)
	}
	f := explain(err, program)
	if path != "" {
		f.Message = path + ": " + f.Message
	}
	if f.Code == ExitUsage && f.Hint == "" {
		f.Hint = fmt.Sprintf("run %q", strings.TrimSpace(program+" "+path)+" --help")
	}
	return f
}

// ExitCode returns the exit code for an error, which may be nil.
func ExitCode(err error) int {
	if err == nil {
		return ExitOK
	}
	return explain(err, "").Code
}

// Reason returns the code of an error in machine-readable output, such as ALREADY_MEMBER.
func Reason(err error) string { return explain(err, "").Reason }

// IsBrokerStopped reports whether err means that the broker on this host has no socket because it was told to stop.
func IsBrokerStopped(err error) bool { return explain(err, "").isStopped }

func interrupted(cause error) *Failure {
	if strings.HasPrefix(cause.Error(), "terminated") { // signal.NotifyContext names the signal
		return &Failure{Code: ExitTerminated, Reason: "TERMINATED", Message: "terminated"}
	}
	return &Failure{Code: ExitInterrupted, Reason: "INTERRUPTED", Message: "interrupted"}
}

func explain(err error, program string) *Failure {
	if f, ok := errors.AsType[*Failure](err); ok {
		return new(*f)
	}
	if e, ok := errors.AsType[*kv.Error](err); ok {
		return &Failure{Code: ExitUsage, Reason: "USAGE", Message: e.Message, Hint: e.Hint}
	}
	if errors.Is(err, ErrRefused) {
		return &Failure{Code: ExitRefused, Reason: "REFUSED", Message: err.Error()}
	}
	if errors.Is(err, context.DeadlineExceeded) {
		err = status.FromContextError(context.DeadlineExceeded).Err()
	}
	st, ok := status.FromError(err)
	if !ok {
		return &Failure{Code: ExitFailed, Reason: "FAILED", Message: err.Error()}
	}
	return fromStatus(st, program)
}

func fromStatus(st *status.Status, program string) *Failure {
	f := &Failure{Code: ExitFailed, Message: st.Message()}
	if c, ok := codeExits[st.Code()]; ok {
		f.Code = c
	}
	f.Reason = reasonOfCode(st.Code())
	for _, d := range st.Details() {
		if info, ok := d.(*errdetails.ErrorInfo); ok {
			f.Reason = info.GetReason()
			f.Hint = hint(info, program)
		}
	}
	if f.Message == context.DeadlineExceeded.Error() { // the broker has the same deadline, and may see its end first
		f.Reason = reasonOfCode(codes.DeadlineExceeded)
	}
	switch f.Reason {
	case "DEADLINE_EXCEEDED":
		f.Message, f.Hint = "timed out waiting for the broker; the operation may still be running", "allow more time, for example with --timeout 60s"
	case "UNIMPLEMENTED":
		if strings.HasPrefix(f.Message, "unknown service ") || strings.HasPrefix(f.Message, "unknown method ") { // the texts of gRPC
			f.Message, f.Hint = "the broker's version is too old for this command", "upgrade the broker; to see its version, run: "+program+" node status"
		}
	case "UNAVAILABLE":
		f.Message = "lost the connection to the broker: " + f.Message
	}
	return f
}

// reasonOfCode is the upper-case name of a status that came without a reason,
// such as DEADLINE_EXCEEDED.
func reasonOfCode(c codes.Code) string {
	var b strings.Builder
	for i, r := range c.String() {
		if r >= 'A' && r <= 'Z' && i > 0 {
			b.WriteByte('_')
		}
		b.WriteRune(r)
	}
	return strings.ToUpper(b.String())
}

// Report writes a failure to stderr: as "error:" and "hint:" lines, or as one object in machine-readable formats.
func (f *Factory) Report(e *Failure) {
	w := f.IO.Err
	if format := f.OutputFormat(); format.Structured() {
		pairs := []output.Pair{{Name: "code", Value: e.Reason}, {Name: "message", Value: e.Message}}
		if e.Hint != "" {
			pairs = append(pairs, output.Pair{Name: "hint", Value: e.Hint})
		}
		_ = output.Object(w, format, "error", pairs...) // there is no other place for the error
		return
	}
	on, hint, off := "", "", ""
	if f.colour(f.IO.ErrTTY) {
		on, hint, off = red, cyan, plain
	}
	write := func(colour, label, text string) {
		fmt.Fprintln(w, colour+label+off+strings.TrimPrefix(f.wrapRemark(label+" "+output.Escape(text)), label))
	}
	write(on, "error:", e.Message)
	if e.Hint != "" {
		write(hint, "hint:", e.Hint)
	}
}
