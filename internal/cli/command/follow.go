package command

import (
	"context"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/pipe"
)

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
