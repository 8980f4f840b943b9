package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/groupstats"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

type sessionService struct {
	pb.UnsafeSessionServiceServer // a new method must not compile until written
	s                             *Server
}

func (ss sessionService) ShowSessions(req *pb.ShowSessionsRequest, stream grpc.ServerStreamingServer[pb.ShowSessionsResponse]) error {
	return ss.s.lists.ShowSessions(stream.Context(), limitsOf(stream.Context()), req, stream.Send)
}

func (ss sessionService) DisconnectSession(ctx context.Context, req *pb.DisconnectSessionRequest) (*pb.DisconnectSessionResponse, error) {
	id, err := sessionID(req)
	if err != nil {
		return nil, err
	}
	if req.Mark != nil {
		if err := ss.refuseLaterMessages(ctx, id, req); err != nil {
			return nil, err
		}
		req = proto.CloneOf(req)
		req.Mark = nil
	}
	var lostJobs, lostMessages uint64
	if !req.GetLocalOnly() {
		lostJobs = ss.s.previewDisconnects(ctx, []message.SessionID{id}, req.GetCleanup())
	}
	if !req.GetLocalOnly() && req.GetCleanup() {
		lostMessages = ss.s.countWaiting(ctx, id)
	}
	var resp *pb.DisconnectSessionResponse
	if req.GetDryRun() {
		resp, err = ss.s.planDisconnect(ctx, id, req.GetCleanup())
	} else {
		resp, err = ss.s.cfg.Owners.Disconnect(ctx, req)
	}
	if resp.GetDisconnected() || resp.GetCleaned() {
		resp.DeletedJobs, resp.DeletedMessages = lostJobs, lostMessages
	}
	return resp, err
}

// refuseLaterMessages checks the mark of a request. A message that arrives between the check and the deletion is lost like one that
// arrives just after it.
func (ss sessionService) refuseLaterMessages(ctx context.Context, id message.SessionID, req *pb.DisconnectSessionRequest) error {
	mark, err := parseMark(req.Mark)
	if err != nil || ss.s.cfg.Owners.Owner(id) == "" {
		return err
	}
	_, err = onOwner(ctx, ss.s, id, req.GetLocalOnly(), func() (*pb.DisconnectSessionResponse, error) {
		waiting, inFlight, err := ss.s.cfg.QueueMarks.CountLater(id, *mark)
		if later := waiting + inFlight; later > 0 {
			return nil, status.Errorf(AboveCeiling, "the session of %s has got %s meanwhile", id, human.Count(later, "message"))
		}
		return nil, err
	}, func(conn grpc.ClientConnInterface) (*pb.DisconnectSessionResponse, error) {
		return pb.NewSessionServiceClient(conn).DisconnectSession(ctx, &pb.DisconnectSessionRequest{
			ClientId: id.ClientID, Mountpoint: id.Mountpoint, Mark: req.Mark, LocalOnly: true, DryRun: true,
		})
	})
	return err
}

// planDisconnect returns the result that disconnecting a session would have. It changes nothing.
func (s *Server) planDisconnect(ctx context.Context, id message.SessionID, cleanup bool) (*pb.DisconnectSessionResponse, error) {
	plan := &pb.DisconnectSessionResponse{Node: s.cfg.Owners.Owner(id)}
	if plan.GetNode() == "" {
		return plan, nil
	}
	row, err := s.readSession(ctx, id)
	plan.Cleaned, plan.Disconnected = cleanup, row.GetIsOnline()
	return plan, err
}

// countWaiting returns 0 for a session whose node does not answer. That is no reason to refuse its deletion.
func (s *Server) countWaiting(ctx context.Context, id message.SessionID) uint64 {
	row, _ := s.readSession(ctx, id)
	return uint64(row.GetQueueSize())
}

// readSession returns the state and the queue size of a session, or nil if no node that answers has it.
func (s *Server) readSession(ctx context.Context, id message.SessionID) (row *pb.SessionRow, err error) {
	req := &pb.ShowSessionsRequest{Fields: []string{"is_online", "queue_size"}, Limit: 1, Filters: []*pb.Filter{
		{Field: "client_id", Operator: pb.Filter_OPERATOR_EQUAL, Value: id.ClientID},
		{Field: "mountpoint", Operator: pb.Filter_OPERATOR_EQUAL, Value: id.Mountpoint},
	}}
	err = s.lists.ShowSessions(ctx, limitsOf(ctx), req, func(resp *pb.ShowSessionsResponse) error {
		row = cmp.Or(row, cmp.Or(resp.GetRows()...))
		return nil
	})
	return row, err
}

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
