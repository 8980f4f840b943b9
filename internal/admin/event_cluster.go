package admin

import (
	"context"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

const (
	// eventRetry is the interval of connection attempts to members without a stream of events.
	eventRetry = time.Second
	// eventPause is how long events of members are gathered, so that they can be put in
	// order.
	eventPause = 100 * time.Millisecond
)

// memberReport is an answer of one member, or the end of its stream.
type memberReport struct {
	node  string
	resp  *pb.WatchEventsResponse
	ended bool
	err   error
}

// eventWatch merges the events of all members into one stream. A caller that reads slowly delays
// no member: the member drops events and counts them.
type eventWatch struct {
	s       *Server
	request *pb.WatchEventsRequest // for one member
	reports chan memberReport
	wg      sync.WaitGroup
	send    func(*pb.WatchEventsResponse) error

	// The fields below belong to the goroutine of the call.
	running map[string]bool      // members that send
	opening map[string]bool      // members that have not sent all their former events yet
	missing map[string]bool      // members of which the caller knows that they are missing
	seen    map[string]time.Time // when the last event of a member was
	waiting []*pb.Event
}

// watchCluster sends the former events of all members, in order, and with follow then those
// that happen.
func (s *Server) watchCluster(ctx context.Context, req *pb.WatchEventsRequest, send func(*pb.WatchEventsResponse) error) error {
	ctx, cancel := context.WithCancel(ctx)
	w := &eventWatch{
		s: s, request: proto.CloneOf(req), reports: make(chan memberReport), send: send,
		running: map[string]bool{}, opening: map[string]bool{}, missing: map[string]bool{}, seen: map[string]time.Time{},
	}
	w.request.LocalOnly = true
	defer w.wg.Wait()
	defer cancel() // runs first
	w.start(ctx, s.cfg.Name)
	for len(w.opening) > 0 {
		if err := w.take(ctx); err != nil {
			return err
		}
	}
	if err := w.flush(req.Limit); err != nil || !req.GetFollow() {
		return err
	}
	if err := send(&pb.WatchEventsResponse{Live: true}); err != nil {
		return err
	}
	return w.follow(ctx, s.cfg.Name)
}

// follow sends new events in the order of their time, until the caller ends the call.
func (w *eventWatch) follow(ctx context.Context, self string) error {
	look := time.NewTicker(eventRetry)
	defer look.Stop()
	var pause <-chan time.Time
	for {
		select {
		case t := <-w.reports:
			if err := w.note(t); err != nil {
				return err
			}
			if pause == nil && len(w.waiting) > 0 {
				pause = time.After(eventPause)
			}
		case <-pause:
			pause = nil
			if err := w.flush(nil); err != nil {
				return err
			}
		case <-look.C: // also those that have joined, or started, since
			w.start(ctx, self)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// start opens a stream to each member that has none.
func (w *eventWatch) start(ctx context.Context, self string) {
	for _, name := range append(w.s.cfg.Peers.Names(), self) {
		if w.running[name] {
			continue
		}
		w.running[name], w.opening[name] = true, true
		req := w.request
		if last, again := w.seen[name]; again {
			req = proto.CloneOf(req)
			req.Since = timestamppb.New(last.Add(1))
		}
		w.wg.Go(func() {
			send := func(r *pb.WatchEventsResponse) error { return w.deliver(ctx, memberReport{node: name, resp: r}) }
			err := w.s.guard(ctx, "WatchEvents", func(ctx context.Context) error {
				if name == self {
					return w.s.watchEvents(ctx, req, send)
				}
				return follow(ctx, w.s, name, func(ctx context.Context, conn grpc.ClientConnInterface) (grpc.ServerStreamingClient[pb.WatchEventsResponse], error) {
					return pb.NewEventServiceClient(conn).WatchEvents(ctx, req)
				}, send)
			})
			_ = w.deliver(ctx, memberReport{node: name, ended: true, err: err}) // fails when the caller has left
		})
	}
}

func (w *eventWatch) deliver(ctx context.Context, t memberReport) error {
	select {
	case w.reports <- t:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (w *eventWatch) take(ctx context.Context) error {
	select {
	case t := <-w.reports:
		return w.note(t)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// note applies the report of a member to the state of the watch.
func (w *eventWatch) note(t memberReport) error {
	switch {
	case t.ended:
		delete(w.opening, t.node)
		delete(w.running, t.node)
		if (t.err != nil || w.request.GetFollow()) && !w.missing[t.node] {
			w.missing[t.node] = true
			return w.send(&pb.WatchEventsResponse{MissingNode: t.node, Outdated: isOutdated(t.err)})
		}
	case t.resp.GetLive():
		delete(w.opening, t.node)
		delete(w.missing, t.node)
	case t.resp.GetEvent() != nil:
		w.seen[t.node] = t.resp.GetEvent().GetTime().AsTime()
		w.waiting = append(w.waiting, t.resp.GetEvent())
	default:
		return w.send(t.resp)
	}
	return nil
}

// flush sends the waiting events in the order of their time; with a limit only the newest ones.
func (w *eventWatch) flush(limit *uint32) error {
	slices.SortStableFunc(w.waiting, func(a, b *pb.Event) int { return a.GetTime().AsTime().Compare(b.GetTime().AsTime()) })
	if limit != nil {
		w.waiting = w.waiting[max(len(w.waiting)-int(*limit), 0):]
	}
	for _, e := range w.waiting {
		if err := w.send(&pb.WatchEventsResponse{Event: e}); err != nil {
			return err
		}
	}
	w.waiting = nil
	return nil
}
