package admin

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/groupstats"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// onOwner acts on a session where it is: here with own, or with remote on the
// member that owns it.
func onOwner[T any](ctx context.Context, s *Server, id message.SessionID, local bool,
	own func() (T, error), remote func(grpc.ClientConnInterface) (T, error),
) (resp T, err error) {
	owner := s.cfg.Owners.Owner(id)
	switch {
	case owner == s.cfg.Name || local:
		return own()
	case owner == "":
		return resp, unknownSession(id)
	}
	conn, err := s.cfg.Peers.Conn(ctx, owner)
	if err != nil {
		return resp, ownerDown(id, owner)
	}
	return remote(conn)
}

func unknownSession(id message.SessionID) *apierror.Error {
	return apierror.New(pb.ErrorReason_ERROR_REASON_SESSION_UNKNOWN, fmt.Sprintf("there is no session for %s", id),
		"client_id", id.ClientID, "mountpoint", id.Mountpoint)
}

func ownerDown(id message.SessionID, owner string) *apierror.Error {
	return apierror.New(pb.ErrorReason_ERROR_REASON_NODE_DOWN,
		fmt.Sprintf("cannot reach %s, which has the session of %s", owner, id), "client_id", id.ClientID, "node", owner)
}

// sessionID reads the names of a session, of which the client id is required.
func sessionID(req interface {
	GetClientId() string
	GetMountpoint() string
},
) (message.SessionID, error) {
	if req.GetClientId() == "" {
		return message.SessionID{}, missing("client-id", "no client id was given")
	}
	return message.SessionID{Mountpoint: req.GetMountpoint(), ClientID: req.GetClientId()}, nil
}

func (ss sessionService) SubscribeSession(ctx context.Context, req *pb.SubscribeSessionRequest) (*pb.SubscribeSessionResponse, error) {
	id, err := sessionID(req)
	if err != nil {
		return nil, err
	}
	if req.GetTopic() == "" {
		return nil, missing("topic", "no topic was given")
	}
	if req.GetQos() > 2 {
		return nil, badQoS(req.GetQos())
	}
	return onOwner(ctx, ss.s, id, req.GetLocalOnly(), func() (*pb.SubscribeSessionResponse, error) {
		if err := ss.s.checkSubscribed(req.GetTopic()); err != nil {
			return nil, err
		}
		sub := message.Subscription{Filter: topic.ExpandQueue(req.GetTopic()), QoS: byte(req.GetQos())}
		old, existed, err := ss.findSubscription(ctx, id, sub.Filter)
		isSame := existed && old == sub // subscribing again would repeat the retained messages
		if err == nil && !isSame && !req.GetDryRun() {
			existed, err = ss.s.cfg.LocalSessions.Subscribe(ctx, id, sub)
		}
		effect := newEffect(req, counts{"subscriptions_added": oneIf(!existed), "subscriptions_replaced": oneIf(existed && !isSame)})
		warnOfFilters(effect, sub.Filter)
		return &pb.SubscribeSessionResponse{Existed: existed, Effect: effect}, err
	}, func(conn grpc.ClientConnInterface) (*pb.SubscribeSessionResponse, error) {
		return pb.NewSessionServiceClient(conn).SubscribeSession(ctx, &pb.SubscribeSessionRequest{
			ClientId: id.ClientID, Mountpoint: id.Mountpoint, Topic: req.GetTopic(), Qos: req.GetQos(), LocalOnly: true, DryRun: req.GetDryRun(),
		})
	})
}

// findSubscription returns the subscription of a session of this node that has exactly this filter.
func (ss sessionService) findSubscription(ctx context.Context, id message.SessionID, filter string) (message.Subscription, bool, error) {
	subs, err := ss.s.cfg.Sessions.Subscriptions(ctx, id)
	for _, sub := range subs {
		if sub.Filter == filter {
			return sub, true, err
		}
	}
	return message.Subscription{}, false, err
}

// checkSubscribed refuses a topic filter that a client could not subscribe to.
func (s *Server) checkSubscribed(filter string) error {
	expanded := topic.ExpandQueue(filter)
	err := topic.ValidateFilter(expanded, s.cfg.MaxTopicDepth())
	if err == nil && topic.HasQueuePrefix(expanded) {
		err = topic.ErrShare
	}
	if err != nil {
		return apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, s.describeInvalidTopic(filter, err), "argument", "topic")
	}
	return nil
}

func (ss sessionService) UnsubscribeSession(ctx context.Context, req *pb.UnsubscribeSessionRequest) (*pb.UnsubscribeSessionResponse, error) {
	id, err := sessionID(req)
	if err != nil {
		return nil, err
	}
	if req.GetTopic() == "" {
		return nil, missing("topic", "no topic was given")
	}
	leaving := departures{}
	if !req.GetLocalOnly() {
		leaving.addSubscription(id.Mountpoint, req.GetTopic())
	}
	lostJobs := ss.s.previewDepartures(ctx, leaving)
	resp, err := ss.unsubscribe(ctx, id, req)
	if lostJobs > 0 && resp.GetEffect().GetChanged() {
		resp.Effect.Counts[jobsDeleted] = lostJobs
		resp.Effect.Warnings = append(resp.Effect.Warnings, groupstats.DescribeLastMember(lostJobs))
	}
	return resp, err
}

func (ss sessionService) unsubscribe(ctx context.Context, id message.SessionID, req *pb.UnsubscribeSessionRequest) (*pb.UnsubscribeSessionResponse, error) {
	return onOwner(ctx, ss.s, id, req.GetLocalOnly(), func() (*pb.UnsubscribeSessionResponse, error) {
		filter := req.GetTopic()
		_, existed, err := ss.findSubscription(ctx, id, filter)
		if !existed && topic.HasQueuePrefix(filter) { // only older versions stored the short form
			filter = topic.ExpandQueue(filter)
			_, existed, err = ss.findSubscription(ctx, id, filter)
		}
		if err == nil && !req.GetDryRun() {
			existed, err = ss.s.cfg.LocalSessions.Unsubscribe(ctx, id, filter, req.GetPlugin())
		}
		if err == nil && !existed {
			err = apierror.New(pb.ErrorReason_ERROR_REASON_SUBSCRIPTION_UNKNOWN,
				fmt.Sprintf("%s has no subscription to %q", id, req.GetTopic()), "client_id", id.ClientID, "topic", req.GetTopic()).MarkGoalReached()
		}
		return &pb.UnsubscribeSessionResponse{Effect: newEffect(req, counts{"subscriptions_removed": 1})}, err
	}, func(conn grpc.ClientConnInterface) (*pb.UnsubscribeSessionResponse, error) {
		return pb.NewSessionServiceClient(conn).UnsubscribeSession(ctx, &pb.UnsubscribeSessionRequest{
			ClientId: id.ClientID, Mountpoint: id.Mountpoint, Topic: req.GetTopic(), Plugin: req.GetPlugin(), LocalOnly: true, DryRun: req.GetDryRun(),
		})
	})
}

func (ss sessionService) ReauthorizeSession(ctx context.Context, req *pb.ReauthorizeSessionRequest) (*pb.ReauthorizeSessionResponse, error) {
	id, err := sessionID(req)
	if err != nil {
		return nil, err
	}
	if req.GetUsername() == "" {
		return nil, missing("username", "no user name was given")
	}
	if req.GetLocalOnly() {
		return ss.reauthorize(ctx, id, req)
	}
	groups, leaving := ss.s.readUndeclaredGroups(ctx), departures{}
	resp, err := ss.reauthorize(ctx, id, req)
	if err != nil {
		return nil, err
	}
	for _, filter := range resp.GetRemoved() {
		leaving.addSubscription(id.Mountpoint, filter)
	}
	resp.DeletedJobs = leaving.countLostJobs(groups)
	return resp, nil
}

func (ss sessionService) HandOverSession(ctx context.Context, req *pb.HandOverSessionRequest) (*pb.HandOverSessionResponse, error) {
	id, err := sessionID(req)
	if err != nil {
		return nil, err
	}
	if req.GetUser() == "" {
		return nil, missing("user", "no user name was given")
	}
	isChange, err := ss.s.cfg.HandOver(ctx, id, req.GetUser(), req.GetDryRun())
	if errors.Is(err, queue.ErrNoSession) {
		return nil, apierror.New(pb.ErrorReason_ERROR_REASON_SESSION_UNKNOWN, fmt.Sprintf("there is no durable session for %s", id),
			"client_id", id.ClientID, "mountpoint", id.Mountpoint)
	} else if err != nil {
		return nil, err
	}
	if !isChange {
		return &pb.HandOverSessionResponse{Effect: newEffect(req, nil)}, nil
	}
	// The former user cannot return now.
	ended, err := ss.DisconnectSession(ctx, &pb.DisconnectSessionRequest{ClientId: id.ClientID, Mountpoint: id.Mountpoint, DryRun: req.GetDryRun()})
	effect := newEffect(req, counts{"sessions_transferred": 1, "clients_disconnected": oneIf(ended.GetDisconnected())})
	if err != nil {
		effect.Warnings = append(effect.Warnings, "the former client may still be connected: "+err.Error())
	}
	return &pb.HandOverSessionResponse{Effect: effect}, nil
}

func (ss sessionService) reauthorize(ctx context.Context, id message.SessionID, req *pb.ReauthorizeSessionRequest) (*pb.ReauthorizeSessionResponse, error) {
	return onOwner(ctx, ss.s, id, req.GetLocalOnly(), func() (*pb.ReauthorizeSessionResponse, error) {
		reauthorize := ss.s.cfg.LocalSessions.Reauthorize
		if req.GetDryRun() {
			reauthorize = ss.s.cfg.LocalSessions.CheckAuthorization
		}
		removed, replaced, err := reauthorize(ctx, id, req.GetUsername())
		return &pb.ReauthorizeSessionResponse{Removed: removed, Replaced: replaced}, err
	}, func(conn grpc.ClientConnInterface) (*pb.ReauthorizeSessionResponse, error) {
		return pb.NewSessionServiceClient(conn).ReauthorizeSession(ctx, &pb.ReauthorizeSessionRequest{
			Username: req.GetUsername(), ClientId: id.ClientID, Mountpoint: id.Mountpoint, LocalOnly: true, DryRun: req.GetDryRun(),
		})
	})
}
