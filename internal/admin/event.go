package admin

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"
	"unsafe"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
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
