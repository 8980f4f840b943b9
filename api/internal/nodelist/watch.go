package nodelist

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/callheader"
)

const (
	// HeartbeatInterval is well below the minute after which proxies usually end a silent call.
	HeartbeatInterval = 15 * time.Second
	// A call ends after three heartbeats without an answer. Counting checks instead of time spares a process that was suspended.
	checkInterval, silentChecks = HeartbeatInterval / 3, 10
)

var errSilent = status.Error(codes.Unavailable, "the node has not answered three heartbeats")

// Watch ends a call whose node is silent. The pings of gRPC do not notice that behind a proxy, which answers them itself.
type Watch struct {
	ctx     context.Context
	silence atomic.Int32
}

// StartWatch returns the context for a call. It also asks the broker to end the call if the heartbeats stop. The caller must call cancel.
func StartWatch(ctx context.Context) (_ context.Context, _ *Watch, cancel context.CancelFunc) {
	ctx, end := context.WithCancelCause(metadata.AppendToOutgoingContext(ctx, callheader.Heartbeat, HeartbeatInterval.String()))
	w := &Watch{ctx: ctx}
	go func() {
		for cadence.Pause(ctx, checkInterval) {
			if w.silence.Add(1) >= silentChecks {
				end(errSilent)
			}
		}
	}()
	return ctx, w, func() { end(nil) }
}

// RecordProgress says that the node has sent something, or has taken a part of a large job.
func (w *Watch) RecordProgress() { w.silence.Store(0) }

// Explain replaces the error of a call that the Watch has ended.
func (w *Watch) Explain(err error) error {
	if errors.Is(context.Cause(w.ctx), errSilent) {
		return errSilent
	}
	return err
}

// IsCutByProxy reports whether a call was ended by something that speaks HTTP/2, but is not a broker.
func IsCutByProxy(err error) bool {
	code := status.Code(err)
	return findInfo(err) == nil && (code == codes.Internal || code == codes.Unknown)
}
