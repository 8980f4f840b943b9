package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/callheader"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/plugin/worker"
)

// payloadPartBytes keeps each response far below the limits of gRPC clients, and of a node that forwards the call.
const payloadPartBytes = 256 << 10

// maxPrefetch is the largest window that the broker gives an MQTT worker.
const maxPrefetch = 1024

type workService struct {
	pb.UnsafeWorkServiceServer // a new method must not compile until written
	s                          *Server
}

type workStream = grpc.BidiStreamingServer[pb.TakeJobsRequest, pb.TakeJobsResponse]

func (w workService) TakeJobs(stream workStream) error {
	req, err := stream.Recv()
	if errors.Is(err, io.EOF) {
		return missing("name", "the name of the group is missing")
	} else if err != nil {
		return err
	}
	d, err := w.findGroup(stream.Context(), req)
	if err != nil {
		return err
	}
	member, err := w.join(stream.Context(), d.Key, req)
	if err != nil {
		return err
	}
	defer member.Abort()
	if err := stream.Send(&pb.TakeJobsResponse{ClientId: member.ClientID()}); err != nil {
		return err
	}
	c := newWorkCall(w.s, stream, member, d.Key, req)
	w.s.workCalls.Store(c, nil)
	defer w.s.workCalls.Delete(c)
	if req.GetTopic() == "" { // the caller means the group of this name, whichever topic it has
		go func() { // ends with the call
			if w.awaitNewTopic(stream.Context(), d.Key) {
				c.askToMove("the group has got another topic")
			}
		}()
	}
	switch err := c.run(); {
	case err == nil:
		return nil
	case errors.Is(err, worker.ErrTakenBack):
		return status.Error(codes.Aborted, err.Error())
	case errors.Is(err, member.Err()):
		return apierror.New(pb.ErrorReason_ERROR_REASON_NOT_READY, err.Error())
	default:
		return err
	}
}

func (w workService) findGroup(ctx context.Context, req *pb.TakeJobsRequest) (*groupinfo.Declaration, error) {
	if req.GetWindow() > worker.MaxWindow {
		return nil, invalidArgument("window", fmt.Sprintf("a worker can hold at most %d jobs", worker.MaxWindow))
	}
	ctx, cancel := context.WithTimeout(ctx, w.s.cfg.CallTimeout)
	defer cancel()
	d, err := groupService{s: w.s}.findDeclaration(ctx, req)
	switch {
	case err != nil:
		return nil, err
	case d.IsHistory():
		return nil, invalidArgument("name",
			fmt.Sprintf(`the group %.200q is a history, which has no workers; use "group copy" to give its messages to a group`, d.Name))
	case d.IsSink():
		return nil, invalidArgument("name",
			fmt.Sprintf("the group %.200q belongs to a sink, which must get all of its jobs; declare another group for the topic", d.Name))
	}
	return d, nil
}

// awaitNewTopic reports whether the group gets another topic before ctx ends.
func (w workService) awaitNewTopic(ctx context.Context, k groupinfo.Key) bool {
	return cadence.Await(ctx, retiredInterval, func() bool {
		successor, ok := w.s.cfg.Declarations.Find(k).Successor()
		return ok && w.s.cfg.Declarations.Find(successor).IsActive()
	})
}

func (w workService) join(ctx context.Context, k groupinfo.Key, req *pb.TakeJobsRequest) (*worker.Member, error) {
	ctx, cancel := context.WithTimeout(ctx, w.s.cfg.CallTimeout)
	defer cancel()
	o := worker.Options{Group: k, Name: "command", Window: int(cmp.Or(req.GetWindow(), 1))}
	if req.GetPrefetch() {
		o.Prefetch = maxPrefetch
	}
	member, err := w.s.cfg.Workers.Join(ctx, o)
	if err != nil {
		return nil, apierror.New(pb.ErrorReason_ERROR_REASON_NOT_READY, err.Error())
	}
	return member, nil
}

// listWorkCalls returns the calls of TakeJobs that this node serves.
func (s *Server) listWorkCalls() (calls []*workCall) {
	for c := range s.workCalls.Range {
		calls = append(calls, c.(*workCall))
	}
	return calls
}

// silence notices a caller whose heartbeats have stopped, also if a proxy answers the pings for it. It counts ticks, so that a pause of
// this process ends no call.
type silence struct {
	// limit is 0 for a caller that has not announced heartbeats.
	limit time.Duration
	ticks atomic.Int64
}

func newSilence(ctx context.Context) *silence {
	interval, _ := time.ParseDuration(incoming(ctx, callheader.Heartbeat))
	return &silence{limit: 4 * min(max(interval, 0), time.Hour)}
}

func (s *silence) reset() { s.ticks.Store(0) }

// tick has to be called every overdueInterval.
func (s *silence) tick() error {
	if length := time.Duration(s.ticks.Add(1)) * overdueInterval; s.limit == 0 || length <= s.limit {
		return nil
	}
	return apierror.New(pb.ErrorReason_ERROR_REASON_NOT_READY, fmt.Sprintf("the caller has sent no heartbeat for %v", s.limit))
}
