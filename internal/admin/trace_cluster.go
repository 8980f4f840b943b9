package admin

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// traceRetry is how often members are looked for that do not trace yet.
const traceRetry = time.Second

// errTraceEnded: the limit of a member, or StopTraces on it, has ended the trace.
var errTraceEnded = errors.New("the trace has ended")

// traceSubject is a client or a topic, whose trace consists of values of Line. The first line of each member says that it has begun.
type traceSubject[Line any] interface {
	// runHere passes the lines of this node to send.
	runHere(ctx context.Context, send func(*Line) error) error
	// openOn starts the trace on another member.
	openOn(ctx context.Context, conn grpc.ClientConnInterface) (grpc.ServerStreamingClient[Line], error)
	setNode(line *Line, node string)
	// hasFound reports whether the first line of a member says that the subject is there.
	hasFound(first *Line) bool
	// newNotice returns a line about a member. failure is nil unless the member does not trace.
	newNotice(node, text string, failure error) *Line
}

// clusterTrace is one trace that runs on every member: a client may connect to
// another one at any time.
type clusterTrace[Line any] struct {
	s       *Server
	subject traceSubject[Line]
	end     context.CancelCauseFunc
	wg      sync.WaitGroup

	mu   sync.Mutex // guards emit and the fields below
	emit func(*Line) error
	// greeting is the first line of this node. It is sent when all members have begun and none has found the subject; nil once that
	// is decided.
	greeting *Line
	opening  map[string]bool   // members that have not begun
	running  map[string]bool   // members that are being asked
	absent   map[string]string // why a member does not trace
}

// traceCluster runs a trace here and on all other members until ctx ends, or one of
// them ends it.
func traceCluster[Line any](ctx context.Context, s *Server, subject traceSubject[Line], emit func(*Line) error) error {
	ctx, end := context.WithCancelCause(ctx)
	t := &clusterTrace[Line]{s: s, subject: subject, end: end, emit: emit, opening: map[string]bool{}, running: map[string]bool{}, absent: map[string]string{}}
	defer t.wg.Wait()
	defer end(errTraceEnded) // runs first
	hasBegun := false
	err := subject.runHere(ctx, func(e *Line) error {
		if hasBegun {
			return t.relayEvent(e)
		}
		hasBegun = true
		t.greeting = e // no other goroutine uses it yet
		for _, name := range s.cfg.Peers.DataNames() {
			t.opening[name] = true
		}
		t.wg.Go(func() { t.watch(ctx) })
		return t.onBegun("", e)
	})
	if errors.Is(context.Cause(ctx), errTraceEnded) {
		return nil
	} else if cause := context.Cause(ctx); status.Code(cause) == codes.Aborted {
		return cause
	}
	return err
}

// watch lets each member trace that does not: also those that join or start later.
func (t *clusterTrace[Line]) watch(ctx context.Context) {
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
func (t *clusterTrace[Line]) follow(ctx context.Context, name string) {
	err := t.s.recoverPanic(ctx, "Trace", func(ctx context.Context) error { return t.traceOnNode(ctx, name) })
	if ctx.Err() != nil {
		return
	}
	if err == nil || status.Code(err) == codes.Aborted {
		t.end(cmp.Or(err, errTraceEnded))
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.running[name] = false
	if why := status.Convert(toStatus(err)).Message(); t.absent[name] != why {
		t.absent[name] = why
		_ = t.send(t.subject.newNotice(name, "Cannot trace on "+name+" at the moment: "+why, err))
	}
	_ = t.decide(name) // an error has ended the trace
}

// traceOnNode returns nil when the member has ended the trace.
func (t *clusterTrace[Line]) traceOnNode(ctx context.Context, name string) error {
	first := true
	return followStream(ctx, t.s, name, t.subject.openOn, func(e *Line) error {
		t.subject.setNode(e, name)
		if first {
			first = false
			return t.onBegun(name, e)
		}
		return t.relayEvent(e)
	})
}

// onBegun takes the first line of a member, "" for this one. It is shown if the subject is
// there, or if the member was named as absent.
func (t *clusterTrace[Line]) onBegun(name string, e *Line) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	_, back := t.absent[name]
	delete(t.absent, name)
	switch {
	case t.subject.hasFound(e):
		t.greeting = nil
		return t.send(e)
	case back:
		if err := t.send(t.subject.newNotice(name, "Tracing has started on "+name, nil)); err != nil {
			return err
		}
	}
	return t.decide(name)
}

// decide sends the greeting if name was the last member that could have found the subject.
// The caller has locked t.mu.
func (t *clusterTrace[Line]) decide(name string) error {
	delete(t.opening, name)
	e := t.greeting
	if len(t.opening) > 0 || e == nil {
		return nil
	}
	t.greeting = nil
	return t.send(e)
}

func (t *clusterTrace[Line]) relayEvent(e *Line) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.send(e)
}

// send ends the trace when the caller has left. The caller has locked t.mu.
func (t *clusterTrace[Line]) send(e *Line) error {
	err := t.emit(e)
	if err != nil {
		t.end(err)
	}
	return err
}
