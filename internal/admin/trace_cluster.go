package admin

import (
	"context"
	"errors"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/trace"
)

// traceRetry is how often members are looked for that do not trace yet.
const traceRetry = time.Second

// errTraceEnded: the limit of a member, or StopTraces on it, has ended the trace.
var errTraceEnded = errors.New("the trace has ended")

// clusterTrace is one trace that runs on every member: a client may connect to
// another one at any time.
type clusterTrace struct {
	s       *Server
	request *pb.TraceClientRequest // for the other members
	end     context.CancelCauseFunc
	wg      sync.WaitGroup

	mu   sync.Mutex // guards emit and the fields below
	emit func(*pb.TraceClientResponse) error
	// nobody is the line for a client without a connection. It is sent when all members have begun
	// and none has a connection; nil once that is decided.
	nobody  *pb.TraceClientResponse
	opening map[string]bool   // members that have not begun
	running map[string]bool   // members that are being asked
	absent  map[string]string // why a member does not trace
}

// traceCluster runs a trace here and on all other members until ctx ends, or one of
// them ends it.
func (s *Server) traceCluster(ctx context.Context, o trace.Options, req *pb.TraceClientRequest, emit func(*pb.TraceClientResponse) error) error {
	ctx, end := context.WithCancelCause(ctx)
	t := &clusterTrace{s: s, request: proto.CloneOf(req), end: end, emit: emit, opening: map[string]bool{}, running: map[string]bool{}, absent: map[string]string{}}
	t.request.LocalOnly = true
	defer t.wg.Wait()
	defer end(errTraceEnded) // runs first
	err := s.trace(ctx, o, func(e *pb.TraceClientResponse) error {
		if e.Existing == nil {
			return t.relayEvent(e)
		}
		t.nobody = e // no other goroutine uses it yet
		for _, name := range s.cfg.Peers.DataNames() {
			t.opening[name] = true
		}
		t.wg.Go(func() { t.watch(ctx) })
		return t.onBegun("", e)
	})
	if errors.Is(context.Cause(ctx), errTraceEnded) {
		return nil
	}
	return err
}

// watch lets each member trace that does not: also those that join or start later.
func (t *clusterTrace) watch(ctx context.Context) {
	tick := time.NewTicker(traceRetry)
	defer tick.Stop()
	for {
		for _, name := range t.s.cfg.Peers.DataNames() {
			t.mu.Lock()
			start := !t.running[name]
			t.running[name] = true
			t.mu.Unlock()
			if start {
				t.wg.Go(func() { t.follow(ctx, name) })
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// follow emits the events of another member until its trace ends.
func (t *clusterTrace) follow(ctx context.Context, name string) {
	err := t.s.recoverPanic(ctx, "TraceClient", func(ctx context.Context) error { return t.traceOnNode(ctx, name) })
	if ctx.Err() != nil {
		return
	}
	if err == nil {
		t.end(errTraceEnded)
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.running[name] = false
	if why := status.Convert(toStatus(err)).Message(); t.absent[name] != why {
		t.absent[name] = why
		_ = t.send(&pb.TraceClientResponse{Time: timestamppb.Now(), Node: name, Text: "Cannot trace on " + name + " at the moment: " + why})
	}
	_ = t.decide(name) // an error has ended the trace
}

// traceOnNode returns nil when the member has ended the trace.
func (t *clusterTrace) traceOnNode(ctx context.Context, name string) error {
	first := true // that of an older version is not counted
	return followStream(ctx, t.s, name, func(ctx context.Context, conn grpc.ClientConnInterface) (grpc.ServerStreamingClient[pb.TraceClientResponse], error) {
		return pb.NewTraceServiceClient(conn).TraceClient(ctx, t.request)
	}, func(e *pb.TraceClientResponse) error {
		e.Node = name
		if first {
			first = false
			return t.onBegun(name, e)
		}
		return t.relayEvent(e)
	})
}

// onBegun takes the first line of a member, "" for this one. It is shown if the client is
// connected there, or if the member was named as absent.
func (t *clusterTrace) onBegun(name string, e *pb.TraceClientResponse) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	_, back := t.absent[name]
	delete(t.absent, name)
	switch {
	case e.GetExisting() > 0:
		t.nobody = nil
		return t.send(e)
	case back:
		e.Text = "Tracing has started on " + name
		if err := t.send(e); err != nil {
			return err
		}
	}
	return t.decide(name)
}

// decide says that the client has no connection, when name was the last member that
// could have known one. t.mu is held.
func (t *clusterTrace) decide(name string) error {
	delete(t.opening, name)
	e := t.nobody
	if len(t.opening) > 0 || e == nil {
		return nil
	}
	t.nobody = nil
	return t.send(e)
}

func (t *clusterTrace) relayEvent(e *pb.TraceClientResponse) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.send(e)
}

// send ends the trace when the caller has left. t.mu is held.
func (t *clusterTrace) send(e *pb.TraceClientResponse) error {
	err := t.emit(e)
	if err != nil {
		t.end(err)
	}
	return err
}
