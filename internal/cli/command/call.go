package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/readiness"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/base/pipe"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

// Ask makes one unary call of the admin API, limited by --timeout, and returns its response.
func Ask[C, Req any, Resp proto.Message](ctx context.Context, f *Factory, newClient func(grpc.ClientConnInterface) C,
	call func(C, context.Context, Req, ...grpc.CallOption) (Resp, error), req Req,
) (resp Resp, err error) {
	ctx, cancel := f.Context(ctx)
	defer cancel()
	conn, err := f.Conn(ctx)
	if err != nil {
		return resp, err
	}
	return call(newClient(conn), ctx, req)
}

// Do makes one call that changes something, and prints the message done and the changes.
func Do[C, Req any, Resp effectResponse](ctx context.Context, f *Factory, done string, newClient func(grpc.ClientConnInterface) C,
	call func(C, context.Context, Req, ...grpc.CallOption) (Resp, error), req Req,
) error {
	resp, err := Ask(ctx, f, newClient, call, req)
	return f.PrintEffect(done, resp.GetEffect(), err)
}

// effectResponse is a response that reports its changes as an Effect.
type effectResponse interface {
	proto.Message
	GetEffect() *pb.Effect
}

// Peek makes one call for shell completion, limited by CompletionContext. It returns a nil response on any error.
func Peek[C, Req any, Resp proto.Message](ctx context.Context, f *Factory, newClient func(grpc.ClientConnInterface) C,
	call func(C, context.Context, Req, ...grpc.CallOption) (Resp, error), req Req,
) Resp {
	ctx, cancel := f.CompletionContext(ctx)
	defer cancel()
	resp, _ := Ask(ctx, f, newClient, call, req)
	return resp
}

// RunJob makes a streaming call that reports progress, and returns its last response, which has the result.
// It has no deadline unless --timeout is given.
func RunJob[C, Req, Resp any](ctx context.Context, f *Factory, newClient func(grpc.ClientConnInterface) C,
	call func(C, context.Context, Req, ...grpc.CallOption) (grpc.ServerStreamingClient[Resp], error), req Req, show func(*Progress, *Resp),
) (last *Resp, err error) {
	ctx, cancel := f.LongContext(ctx)
	defer cancel()
	conn, err := f.Conn(ctx)
	if err != nil {
		return nil, err
	}
	stream, err := call(newClient(conn), ctx, req)
	report := f.Progress()
	defer report.Close()
	for err == nil {
		var resp *Resp
		if resp, err = stream.Recv(); err == nil {
			show(report, resp)
			last = resp
		}
	}
	if errors.Is(err, io.EOF) {
		return last, nil
	}
	return nil, err
}

// ShowSessions is the progress report of RunJob for operations that count sessions.
func ShowSessions[Resp interface{ GetProgress() *pb.JobProgress }](report *Progress, resp Resp) {
	if p := resp.GetProgress(); p.GetTotal() > 0 {
		report.Report(fmt.Sprintf("Processed %d/%d sessions", p.GetDone(), p.GetTotal()),
			Bar{Name: "sessions", Done: int64(p.GetDone()), Total: int64(p.GetTotal())})
	}
}

// Figure is a column of a summary. Its value is a cell of output.Table.
type Figure struct {
	Name  string
	Value any
}

// Summary prints the result of a change: a sentence for people, and one row of figures in the other formats.
func (f *Factory) Summary(sentence string, figures ...Figure) error {
	if f.OutputFormat() == output.Human {
		return f.Done(sentence)
	}
	columns, cells := make([]string, len(figures)), make([]any, len(figures))
	for i, p := range figures {
		columns[i], cells[i] = p.Name, p.Value
	}
	t := f.Table(columns...)
	if err := t.Row(cells...); err != nil {
		return err
	}
	return t.Close()
}

// Tense returns the words for what was done, or in a dry run for what would be done.
func Tense(dryRun bool, did, would string) string {
	if dryRun {
		return would
	}
	return did
}

// DescribeAge returns a duration in the largest unit that divides it, such as "90 minutes".
func DescribeAge(age time.Duration) string {
	for _, unit := range []struct {
		length time.Duration
		name   string
	}{{24 * time.Hour, "day"}, {time.Hour, "hour"}, {time.Minute, "minute"}, {time.Second, "second"}} {
		if age%unit.length == 0 {
			return human.Count(uint64(age/unit.length), unit.name)
		}
	}
	return age.String()
}

// defaultWait replaces the default of --timeout, which is shorter than the start of a large node.
const defaultWait = time.Minute

// WaitContext returns the context for a command that waits for a condition.
func (f *Factory) WaitContext(ctx context.Context) (context.Context, context.CancelFunc) {
	if f.TimeoutSet {
		return f.Context(ctx)
	}
	return context.WithTimeout(ctx, defaultWait)
}

// Poll calls ask until isDone accepts its response or ctx ends, and returns the last outcome.
// It keeps trying after errors, except those that waiting cannot fix. Just before the deadline, the broker
// cannot wait for the other nodes and may report them as down. Such a response replaces an earlier one only if isDone accepts it.
func Poll[Resp any](ctx context.Context, ask func(context.Context) (Resp, error), isDone func(Resp) bool) (resp Resp, err error) {
	tick := time.NewTicker(readiness.PollInterval)
	defer tick.Stop()
	began, timeForChecks := time.Now(), readiness.TimeForChecks(ctx)
	for isFirst := true; ; isFirst = false {
		isHurried := !isFirst && time.Since(began) > timeForChecks
		next, nextErr := ask(ctx)
		if nextErr != nil && !isFirst && isExpired(ctx) { // the previous outcome says more than "timed out"
			return resp, err
		}
		if code := ExitCode(nextErr); nextErr == nil && isDone(next) || code == ExitUsage || code == ExitNotAllowed || isFinal(nextErr) {
			return next, nextErr
		}
		if !isHurried || err != nil || nextErr != nil {
			resp, err = next, nextErr
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return resp, err
		}
	}
}

// isExpired reports whether the deadline of ctx has passed. A dial can notice that a moment before ctx does.
func isExpired(ctx context.Context) bool {
	end, ok := ctx.Deadline()
	return ctx.Err() != nil || ok && !time.Now().Before(end)
}

// isFinal reports an unknown group or an older broker. Neither must take the whole time limit.
func isFinal(err error) bool {
	return err != nil && (Reason(err) == "GROUP_UNKNOWN" || Reason(err) == "VERSION_MISMATCH" || status.Code(err) == codes.Unimplemented)
}

// reopenPause is the time between two attempts to continue a stream.
const reopenPause = 500 * time.Millisecond

// reopenedKey marks the context of a call that continues an earlier stream.
type reopenedKey struct{}

// UntilOutputCloses returns the context for a command without an end of its own. If the reader of its output exits, the command
// ends as after Ctrl-C.
func (f *Factory) UntilOutputCloses(ctx context.Context) (context.Context, context.CancelFunc) {
	return pipe.UntilClosed(ctx, f.IO.Pipe)
}

// Follow returns the Recv function of a stream that has no end of its own. With several addresses, it calls open again when the
// node fails after its first response. It returns the error if no node continues the stream within a minute.
func Follow[Resp any](ctx context.Context, f *Factory, open func(context.Context) (grpc.ServerStreamingClient[Resp], error)) func() (*Resp, error) {
	var stream grpc.ServerStreamingClient[Resp]
	begin := func(ctx context.Context) (_ *Resp, err error) {
		if stream, err = open(ctx); err != nil {
			return nil, err
		}
		return stream.Recv()
	}
	return func() (*Resp, error) {
		if stream == nil {
			return begin(ctx)
		}
		resp, err := stream.Recv()
		if !isNodeLost(err) || !strings.Contains(f.address(), ",") {
			return resp, err
		}
		f.Note("warning: %s; connecting again, so the output may have a gap", explain(err, f.Name).Message)
		// The other nodes continue the trace of a lost node until they notice the loss.
		for end := time.Now().Add(defaultWait); time.Now().Before(end) && (isNodeLost(err) || status.Code(err) == codes.Aborted); {
			if !cadence.Pause(ctx, reopenPause) {
				return nil, ctx.Err()
			}
			resp, err = begin(context.WithValue(ctx, reopenedKey{}, true))
		}
		return resp, err
	}
}

func isNodeLost(err error) bool {
	return err != nil && (status.Code(err) == codes.Unavailable || Reason(err) == "NOT_READY")
}
