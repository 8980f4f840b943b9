package admin

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/observe/event"
)

// Events are those of this node; *event.Log is one.
type Events interface {
	// Read returns the events that are kept from a number on, and where to go on.
	Read(from uint64) (events []event.Event, next, lost uint64)
	// Await is Read, but waits for an event. A slow caller does not delay others: lost is the
	// number of events that it has missed.
	Await(ctx context.Context, from uint64) (events []event.Event, next, lost uint64)
}

type eventService struct {
	pb.UnsafeEventServiceServer // a new method must not compile until written
	s                           *Server
}

func (v eventService) WatchEvents(req *pb.WatchEventsRequest, stream grpc.ServerStreamingServer[pb.WatchEventsResponse]) error {
	for _, t := range req.GetTypes() {
		if t == pb.EventType_EVENT_TYPE_UNSPECIFIED || pb.EventType_name[int32(t)] == "" {
			return apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, "there is no such type of events", "argument", "type")
		}
	}
	if req.GetLocalOnly() || v.s.cfg.Peers == nil {
		return v.s.watchEvents(stream.Context(), req, stream.Send)
	}
	return v.s.watchCluster(stream.Context(), req, stream.Send)
}

// watchEvents sends those of this node.
func (s *Server) watchEvents(ctx context.Context, req *pb.WatchEventsRequest, send func(*pb.WatchEventsResponse) error) error {
	events, next, _ := s.cfg.Events.Read(0)
	list := passing(req, s.cfg.Name, events)
	if req.Limit != nil {
		list = list[max(len(list)-int(req.GetLimit()), 0):]
	}
	for _, e := range list {
		if err := send(&pb.WatchEventsResponse{Event: e}); err != nil {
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
		for _, e := range passing(req, s.cfg.Name, events) {
			if err := send(&pb.WatchEventsResponse{Event: e}); err != nil {
				return err
			}
		}
	}
	return ctx.Err()
}

// eventTypes has the API's word for each type of event.
var eventTypes = map[event.Type]pb.EventType{
	event.ClientConnected:    pb.EventType_EVENT_TYPE_CLIENT_CONNECTED,
	event.ClientDisconnected: pb.EventType_EVENT_TYPE_CLIENT_DISCONNECTED,
	event.ClientRefused:      pb.EventType_EVENT_TYPE_CLIENT_REFUSED,
	event.SessionTakenOver:   pb.EventType_EVENT_TYPE_SESSION_TAKEN_OVER,
	event.ClientSlowed:       pb.EventType_EVENT_TYPE_CLIENT_SLOWED,
	event.MessagesDropped:    pb.EventType_EVENT_TYPE_MESSAGES_DROPPED,
	event.PublishDenied:      pb.EventType_EVENT_TYPE_PUBLISH_DENIED,
	event.SubscribeDenied:    pb.EventType_EVENT_TYPE_SUBSCRIBE_DENIED,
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

// passing returns the events of a node that pass the filters.
func passing(req *pb.WatchEventsRequest, node string, events []event.Event) (list []*pb.Event) {
	since := time.Time{}
	if req.GetSince() != nil {
		since = req.GetSince().AsTime()
	}
	for _, e := range events {
		switch {
		case len(req.GetTypes()) > 0 && !slices.Contains(req.GetTypes(), eventTypes[e.Type]),
			req.GetClientId() != "" && e.Client.ClientID != req.GetClientId(),
			req.Mountpoint != nil && e.Client.Mountpoint != req.GetMountpoint(),
			req.GetUser() != "" && e.User != req.GetUser(),
			req.GetNode() != "" && node != req.GetNode() && e.Member != req.GetNode(),
			e.Time.Before(since):
			continue
		}
		list = append(list, &pb.Event{
			Time: timestamppb.New(e.Time), Type: eventTypes[e.Type], Node: node, ClientId: e.Client.ClientID, Mountpoint: e.Client.Mountpoint,
			User: e.User, Address: e.Place(), Reason: e.Reason, Topic: e.Topic, Member: e.Member,
		})
	}
	return list
}
