package admin

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"time"
	"unsafe"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/audit"
	"github.com/mqadmin/mqadmin/internal/admin/query"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/observe/event"
)

type eventService struct {
	pb.UnsafeEventServiceServer // a new method must not compile until written
	s                           *Server
}

func (v eventService) WatchEvents(req *pb.WatchEventsRequest, stream grpc.ServerStreamingServer[pb.WatchEventsResponse]) error {
	for _, t := range req.GetTypes() {
		if t == pb.EventType_EVENT_TYPE_UNSPECIFIED || pb.EventType_name[int32(t)] == "" {
			return apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, "unknown event type", "argument", "type")
		}
	}
	if req.GetLocalOnly() {
		return v.s.watchEvents(stream.Context(), req, stream.Send)
	}
	return v.s.watchCluster(stream.Context(), req, stream.Send)
}

// watchEvents sends the past events of this node, and then the new ones if the request follows them.
func (s *Server) watchEvents(ctx context.Context, req *pb.WatchEventsRequest, send func(*pb.WatchEventsResponse) error) error {
	match := eventFilter(req, s.cfg.Name)
	matchPast := func(e *event.Event) bool { return e.IsListed(req.GetClientId() != "") && match(e) }
	sendMatching := func(events []event.Event, match func(*event.Event) bool) error {
		for i := range events {
			if e := &events[i]; match(e) {
				if err := send(&pb.WatchEventsResponse{Event: eventToProto(e, s.cfg.Name)}); err != nil {
					return err
				}
			}
		}
		return ctx.Err()
	}
	limit := uint32(math.MaxUint32)
	if req.Limit != nil {
		limit = req.GetLimit()
	}
	var events []event.Event
	next, end := s.cfg.Events.FindLatest(limit, matchPast)
	for next < end {
		events, next, _ = s.cfg.Events.Read(next, end) // past events are only those that are still kept
		if err := cmp.Or(limitsOf(ctx).Garbage.Add(ctx, len(events)*int(unsafe.Sizeof(event.Event{}))), sendMatching(events, matchPast)); err != nil {
			return err
		}
	}
	if !req.GetFollow() {
		return nil
	}
	if err := send(&pb.WatchEventsResponse{Live: true}); err != nil {
		return err
	}
	for ctx.Err() == nil {
		var lost uint64
		events, next, lost = s.cfg.Events.Await(ctx, next)
		if lost > 0 {
			if err := send(&pb.WatchEventsResponse{Lost: lost}); err != nil {
				return err
			}
		}
		if err := sendMatching(events, match); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// eventTypes maps event types to those of the API.
var eventTypes = map[event.Type]pb.EventType{
	event.ClientConnected:    pb.EventType_EVENT_TYPE_CLIENT_CONNECTED,
	event.ClientDisconnected: pb.EventType_EVENT_TYPE_CLIENT_DISCONNECTED,
	event.ClientRefused:      pb.EventType_EVENT_TYPE_CLIENT_REFUSED,
	event.SessionTakenOver:   pb.EventType_EVENT_TYPE_SESSION_TAKEN_OVER,
	event.ClientSlowed:       pb.EventType_EVENT_TYPE_CLIENT_SLOWED,
	event.MessagesDropped:    pb.EventType_EVENT_TYPE_MESSAGES_DROPPED,
	event.PublishDenied:      pb.EventType_EVENT_TYPE_PUBLISH_DENIED,
	event.SubscribeDenied:    pb.EventType_EVENT_TYPE_SUBSCRIBE_DENIED,
	event.ConnectionFailed:   pb.EventType_EVENT_TYPE_CONNECTION_FAILED,
	event.MemberJoined:       pb.EventType_EVENT_TYPE_MEMBER_JOINED,
	event.MemberLeft:         pb.EventType_EVENT_TYPE_MEMBER_LEFT,
	event.MemberReached:      pb.EventType_EVENT_TYPE_MEMBER_REACHED,
	event.MemberLost:         pb.EventType_EVENT_TYPE_MEMBER_LOST,
	event.LeaderChanged:      pb.EventType_EVENT_TYPE_LEADER_CHANGED,
	event.ListenerStarted:    pb.EventType_EVENT_TYPE_LISTENER_STARTED,
	event.ListenerStopped:    pb.EventType_EVENT_TYPE_LISTENER_STOPPED,
	event.BanAdded:           pb.EventType_EVENT_TYPE_BAN_ADDED,
	event.BanEnded:           pb.EventType_EVENT_TYPE_BAN_ENDED,
}

// eventFilter returns a function that reports whether an event of a node matches the filters of a request.
func eventFilter(req *pb.WatchEventsRequest, node string) func(*event.Event) bool {
	var since time.Time
	if req.GetSince() != nil {
		since = req.GetSince().AsTime()
	}
	types := slices.Compact(slices.Sorted(slices.Values(req.GetTypes())))
	return func(e *event.Event) bool {
		return (len(types) == 0 || slices.Contains(types, eventTypes[e.Type])) &&
			(req.GetClientId() == "" || e.Client.ClientID == req.GetClientId()) &&
			(req.Mountpoint == nil || e.Client.Mountpoint == req.GetMountpoint()) &&
			(req.GetUser() == "" || e.User == req.GetUser()) &&
			(req.GetNode() == "" || node == req.GetNode() || e.Member == req.GetNode()) &&
			(!e.Time.Before(since) || e.LastRepeat.After(since))
	}
}

func eventToProto(e *event.Event, node string) *pb.Event {
	return &pb.Event{
		Time: timestamppb.New(e.Time), Type: eventTypes[e.Type], Node: node, ClientId: e.Client.ClientID, Mountpoint: e.Client.Mountpoint,
		User: e.User, Address: e.Place(), Reason: e.Reason, Topic: e.Topic, Member: e.Member, Repeats: e.Repeats, LastRepeatTime: timestamp(e.LastRepeat),
		OtherClients: e.HasOtherClients,
	}
}

const (
	// eventRetry is the interval between attempts to open a stream to a node that has none.
	eventRetry = time.Second
	// New events are buffered for eventPause so that they can be sorted by time, or until they exceed maxBufferedEventBytes bytes.
	eventPause            = 100 * time.Millisecond
	maxBufferedEventBytes = 4 << 20
)

// memberReport is a response of one node, or the end of its stream.
type memberReport struct {
	node  string
	resp  *pb.WatchEventsResponse
	ended bool
	err   error
}

// endsHistory reports whether the node has sent all its past events.
func (r memberReport) endsHistory() bool { return r.ended || r.resp.GetLive() }

// eventWatch merges the events of all nodes into one stream. A slow caller delays no node: the node
// discards events and counts them.
type eventWatch struct {
	s       *Server
	request *pb.WatchEventsRequest // for one node
	limits  query.Limits
	live    chan memberReport
	wg      sync.WaitGroup
	send    func(*pb.WatchEventsResponse) error

	// The fields below belong to the goroutine of the call.
	running       map[string]bool      // nodes with an open stream
	missing       map[string]bool      // nodes that were reported to the caller as missing
	seen          map[string]time.Time // time of each node's last event
	buffered      []*pb.Event
	bufferedBytes int
}

// watchCluster sends the past events of all nodes in order, and then the new ones if the request follows them.
func (s *Server) watchCluster(ctx context.Context, req *pb.WatchEventsRequest, send func(*pb.WatchEventsResponse) error) error {
	ctx, cancel := context.WithCancel(ctx)
	w := &eventWatch{
		s: s, request: proto.CloneOf(req), limits: limitsOf(ctx), live: make(chan memberReport), send: send,
		running: map[string]bool{}, missing: map[string]bool{}, seen: map[string]time.Time{},
	}
	w.request.LocalOnly = true
	defer w.wg.Wait()
	defer cancel() // runs first
	if err := w.sendHistory(ctx); err != nil || !req.GetFollow() {
		return err
	}
	if err := send(&pb.WatchEventsResponse{Live: true}); err != nil {
		return err
	}
	return w.sendLive(ctx)
}

func (w *eventWatch) nodes() []string { return append(w.s.cfg.Peers.Names(), w.s.cfg.Name) }

// historyFeed has the past events of one node, oldest first.
type historyFeed struct {
	reports chan memberReport
	next    *pb.Event // nil at the end
}

// sendHistory merges the past events of all nodes by time. Without a limit it holds one event per node.
// With a limit it also holds the latest events, because only the end of the merge shows which they are.
func (w *eventWatch) sendHistory(ctx context.Context) error {
	var feeds []*historyFeed
	for _, name := range w.nodes() {
		f := &historyFeed{reports: make(chan memberReport)}
		w.openStream(ctx, name, f.reports)
		feeds = append(feeds, f)
	}
	for _, f := range feeds {
		if err := w.advanceFeed(ctx, f); err != nil {
			return err
		}
	}
	for {
		if feeds = slices.DeleteFunc(feeds, func(f *historyFeed) bool { return f.next == nil }); len(feeds) == 0 {
			return w.sendBuffered()
		}
		oldest := slices.MinFunc(feeds, func(a, b *historyFeed) int { return compareEvents(a.next, b.next) })
		if err := w.addPastEvent(oldest.next); err != nil {
			return err
		}
		if err := w.advanceFeed(ctx, oldest); err != nil {
			return err
		}
	}
}

// advanceFeed waits for the next past event of a node.
func (w *eventWatch) advanceFeed(ctx context.Context, f *historyFeed) error {
	for {
		select {
		case r := <-f.reports:
			if f.next = r.resp.GetEvent(); f.next != nil {
				if err := w.limits.Garbage.Add(ctx, proto.Size(f.next)); err != nil {
					return err
				}
			}
			if err := w.applyReport(r); err != nil || f.next != nil || r.endsHistory() {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (w *eventWatch) addPastEvent(e *pb.Event) error {
	if w.request.Limit == nil {
		return w.send(&pb.WatchEventsResponse{Event: e})
	}
	if w.bufferEvent(e); len(w.buffered) > int(w.request.GetLimit()) {
		w.bufferedBytes -= proto.Size(w.buffered[0])
		w.buffered[0], w.buffered = nil, w.buffered[1:]
	}
	if w.limits.MaxBytes > 0 && w.bufferedBytes > w.limits.MaxBytes {
		return w.limits.Refuse("the latest events", "request fewer events, or omit the limit to get all events")
	}
	return nil
}

// sendLive sends new events in the order of their time, until the caller ends the call.
func (w *eventWatch) sendLive(ctx context.Context) (err error) {
	retry := time.NewTicker(eventRetry)
	defer retry.Stop()
	var pause <-chan time.Time
	for err == nil {
		select {
		case r := <-w.live:
			if err = w.applyReport(r); err == nil && r.resp.GetEvent() != nil {
				if w.bufferEvent(r.resp.GetEvent()); w.bufferedBytes > maxBufferedEventBytes {
					err = w.sendBuffered()
				} else if pause == nil {
					pause = time.After(eventPause)
				}
			}
		case <-pause:
			pause, err = nil, w.sendBuffered()
		case <-retry.C: // also finds nodes that have joined since
			for _, name := range w.nodes() {
				if !w.running[name] {
					w.openStream(ctx, name, w.live)
				}
			}
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	return err
}

// openStream starts to read the events of a node. Its past events go to history, and later ones to w.live.
func (w *eventWatch) openStream(ctx context.Context, name string, history chan<- memberReport) {
	w.running[name] = true
	req := w.request
	if last, again := w.seen[name]; again {
		req = proto.CloneOf(req)
		req.Since = timestamppb.New(last.Add(1))
	}
	out := history
	deliver := func(r memberReport) error {
		select {
		case out <- r:
		case <-ctx.Done():
			return ctx.Err()
		}
		if r.endsHistory() {
			out = w.live
		}
		return nil
	}
	w.wg.Go(func() {
		send := func(r *pb.WatchEventsResponse) error { return deliver(memberReport{node: name, resp: r}) }
		err := w.s.recoverPanic(ctx, "WatchEvents", func(ctx context.Context) error {
			if name == w.s.cfg.Name {
				return w.s.watchEvents(ctx, req, send)
			}
			return followStream(ctx, w.s, name, func(ctx context.Context, conn grpc.ClientConnInterface) (grpc.ServerStreamingClient[pb.WatchEventsResponse], error) {
				return pb.NewEventServiceClient(conn).WatchEvents(ctx, req)
			}, send)
		})
		_ = deliver(memberReport{node: name, ended: true, err: err}) // fails when the caller has left
	})
}

// applyReport updates the state of a node, and passes on everything but events.
func (w *eventWatch) applyReport(r memberReport) error {
	switch e := r.resp.GetEvent(); {
	case r.ended:
		delete(w.running, r.node)
		if (r.err != nil || w.request.GetFollow()) && !w.missing[r.node] {
			w.missing[r.node] = true
			failure := newNodeFailure(r.node, cmp.Or(r.err, errors.New("the node has ended its stream")))
			return w.send(&pb.WatchEventsResponse{MissingNode: r.node, Outdated: isOutdated(r.err), Failures: []*pb.NodeFailure{failure}})
		}
	case r.resp.GetLive():
		delete(w.missing, r.node)
	case e != nil:
		w.seen[r.node] = e.GetTime().AsTime()
		if n := w.limits.Preview; n > 0 {
			for _, text := range []*string{&e.ClientId, &e.User, &e.Reason, &e.Topic} {
				*text = audit.Shorten(*text, n)
			}
		}
	default:
		return w.send(r.resp)
	}
	return nil
}

func (w *eventWatch) bufferEvent(e *pb.Event) {
	w.buffered, w.bufferedBytes = append(w.buffered, e), w.bufferedBytes+proto.Size(e)
}

// sendBuffered sends the buffered events in the order of their time.
func (w *eventWatch) sendBuffered() error {
	slices.SortStableFunc(w.buffered, compareEvents)
	for _, e := range w.buffered {
		if err := w.send(&pb.WatchEventsResponse{Event: e}); err != nil {
			return err
		}
	}
	w.buffered, w.bufferedBytes = nil, 0
	return nil
}

func compareEvents(a, b *pb.Event) int { return a.GetTime().AsTime().Compare(b.GetTime().AsTime()) }
