package admin

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/query"
	"github.com/mqadmin/mqadmin/internal/base/callheader"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/apikey"
)

// class is a group of callers that share their limits: those with one role, or those on the unix socket.
// So no caller can use up the capacity of a caller with more rights.
type class string

const (
	workers   class = apikey.Worker
	viewers   class = "viewer"
	operators class = "operator"
	admins    class = "admin"
	onSocket  class = "socket"
)

func allClasses() []class { return []class{workers, viewers, operators, admins, onSocket} }

// classKey carries the class of the first caller when one member asks another.
const classKey = "mqadmin-class"

// classOf returns the class of an authorized caller. A member names the class of the caller that it acts for.
func classOf(ctx context.Context, id Identity) class {
	if named := class(incoming(ctx, classKey)); id.isNode() && slices.Contains(allClasses(), named) {
		return named
	}
	if id.IsOnSocket {
		return onSocket
	}
	return class(id.nameRole())
}

// pool has one element for each running call.
type pool chan struct{}

// capacity has the limits of one class.
type capacity struct{ calls, streams pool }

// slot is the place of one call in a pool.
type slot struct {
	mu   sync.Mutex // guards pool
	pool pool       // nil after release
}

// release frees the slot. Further calls do nothing.
func (s *slot) release() { s.moveTo(nil) }

// moveTo frees the slot and takes over a place that the caller has acquired in another pool.
func (s *slot) moveTo(other pool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pool != nil {
		<-s.pool
	}
	s.pool = other
}

// acquireSlot waits until fewer than MaxCalls calls of a class are running.
func (s *Server) acquireSlot(ctx context.Context, of class) (*slot, error) {
	calls := s.capacity[of].calls
	select {
	case calls <- struct{}{}:
	default:
		s.waited.Inc()
		select {
		case calls <- struct{}{}:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return &slot{pool: calls}, nil
}

// admitRequest applies the rights and limits that depend on the request of a call.
func (s *Server) admitRequest(ctx context.Context, c *call, req proto.Message) error {
	if err := s.guardWorkerKey(c, req); err != nil {
		return err
	}
	if err := s.guardSinks(ctx, c, req); err != nil {
		return err
	}
	if s.roles[c.method] == pb.Role_ROLE_VIEWER {
		if err := s.checkLists(req); err != nil {
			return err
		}
	}
	if !isEndless(req) {
		return nil
	}
	if c.id.isNode() { // the member that has identified the caller counts the stream
		c.slot.release()
		return nil
	}
	streams := s.capacity[c.class].streams
	select {
	case streams <- struct{}{}:
		c.slot.moveTo(streams)
		return nil
	default: // waiting is of no use, as the other streams may never end
		s.overLimit.Inc()
		return apierror.New(pb.ErrorReason_ERROR_REASON_LIMIT_REACHED,
			fmt.Sprintf("callers with your role already have %d streams or waiting calls open; close one, or raise admin.max_streams", cap(streams)),
			"setting", "admin.max_streams")
	}
}

// isEndless reports whether a request opens a stream that lasts until its caller ends it, or waits for a condition.
func isEndless(req proto.Message) bool {
	switch r := req.(type) {
	case *pb.WatchEventsRequest:
		return r.GetFollow()
	case *pb.TraceClientRequest, *pb.TraceTopicRequest, *pb.WatchMessagesRequest, *pb.TakeJobsRequest, *pb.ProduceJobsRequest, *pb.ImportQueueRequest:
		return true
	case interface{ GetMaxWait() *durationpb.Duration }: // waiting calls must not use up the slots of short ones
		return r.GetMaxWait().AsDuration() > 0
	}
	return false
}

// maxNameLength bounds each text in the lists of a request that only reads. These texts are names of fields,
// settings or metrics, and no valid name is that long.
const maxNameLength = 1024

// checkLists refuses a request with too long a list. Each entry causes work for each row, or adds to the response.
func (s *Server) checkLists(req proto.Message) (err error) {
	req.ProtoReflect().Range(func(fd protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		if !fd.IsList() {
			return true
		}
		refuse := func(format string, limit int) {
			err = apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, fmt.Sprintf(format, fd.Name(), limit), "argument", string(fd.Name()))
		}
		if v.List().Len() > s.cfg.MaxListEntries {
			s.overLimit.Inc()
			refuse("the list %s has more than %d entries; send fewer, or raise admin.max_list_entries", s.cfg.MaxListEntries)
		}
		for i := 0; err == nil && fd.Kind() == protoreflect.StringKind && i < v.List().Len(); i++ {
			if len(v.List().Get(i).String()) > maxNameLength {
				refuse("an entry in the list %s is longer than %d bytes", maxNameLength)
			}
		}
		return err == nil
	})
	return err
}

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
