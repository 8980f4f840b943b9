package admin

import (
	"context"
	"strconv"

	"google.golang.org/protobuf/proto"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/query"
	"github.com/mqadmin/mqadmin/internal/base/callheader"
)

type limitsKey struct{}

// withLimits adds the limits for a class of callers to the context of a call.
func (s *Server) withLimits(ctx context.Context, of class) context.Context {
	l := query.Limits{MaxRegexpSize: s.cfg.MaxRegexpSize, Exceeded: s.overLimit}
	l.Preview, _ = strconv.Atoi(incoming(ctx, callheader.Preview)) // 0 unless it is a number
	if of == viewers {
		l.MaxBytes, l.MaxMessage, l.Garbage = s.cfg.MaxViewerBytes, s.cfg.MaxViewerMessage, &query.GarbageLimiter{}
	}
	return context.WithValue(ctx, limitsKey{}, l)
}

// limitsOf returns the limits of the current call.
func limitsOf(ctx context.Context) query.Limits {
	l, _ := ctx.Value(limitsKey{}).(query.Limits)
	return l
}

// limitGarbage accounts for the memory that producing and encoding a response takes. Live events are exempt:
// they arrive at the pace of the broker's own work, and a stream of them would force collections indefinitely.
func (w *watchedStream) limitGarbage(response any) error {
	if r, ok := response.(*pb.WatchEventsResponse); ok && r.GetLive() {
		w.garbage = nil
	}
	if m, ok := response.(proto.Message); ok && w.garbage != nil {
		return w.garbage.Add(w.ctx, proto.Size(m))
	}
	return nil
}
