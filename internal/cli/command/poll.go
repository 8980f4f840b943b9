package command

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/internal/admin/readiness"
)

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
