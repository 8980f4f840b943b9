package console

import (
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// services are those that the pages call.
type services interface {
	pb.ClusterServiceServer
	pb.SessionServiceServer
	pb.MetricsServiceServer
	pb.ListenerServiceServer
	pb.TLSServiceServer
	pb.SettingServiceServer
	pb.RouteServiceServer
	pb.RetainServiceServer
	pb.AuditServiceServer
	pb.QueueServiceServer
	pb.LossServiceServer
	pb.EventServiceServer
	pb.BanServiceServer
	pb.GroupServiceServer
	pb.UserServiceServer
	pb.ApiKeyServiceServer
	pb.BridgeServiceServer
	pb.ActivityServiceServer
	pb.MessageServiceServer
	pb.TraceServiceServer
	pb.SinkServiceServer
	pb.UnmatchedServiceServer
	pb.JobServiceServer
}

// api answers the calls of the pages.
type api struct {
	bans      []*pb.Ban // replaces the one of the client
	released  []*pb.ReleaseJobsRequest
	replayed  []*pb.ReplayDeadLettersRequest
	cancelled []*pb.CancelJobsRequest
	pb.UnimplementedClusterServiceServer
	pb.UnimplementedSessionServiceServer
	pb.UnimplementedMetricsServiceServer
	pb.UnimplementedListenerServiceServer
	pb.UnimplementedTLSServiceServer
	pb.UnimplementedSettingServiceServer
	pb.UnimplementedRouteServiceServer
	pb.UnimplementedRetainServiceServer
	pb.UnimplementedAuditServiceServer
	pb.UnimplementedQueueServiceServer
	pb.UnimplementedLossServiceServer
	pb.UnimplementedEventServiceServer
	pb.UnimplementedBanServiceServer
	pb.UnimplementedGroupServiceServer
	pb.UnimplementedUserServiceServer
	pb.UnimplementedApiKeyServiceServer
	pb.UnimplementedBridgeServiceServer
	pb.UnimplementedActivityServiceServer
	pb.UnimplementedMessageServiceServer
	pb.UnimplementedTraceServiceServer
	pb.UnimplementedSinkServiceServer
	pb.UnimplementedUnmatchedServiceServer
	pb.UnimplementedJobServiceServer

	id       string // of a client
	err      error
	sessions []*pb.ShowSessionsRequest
	ended    []*pb.DisconnectSessionRequest
	purged   []string
	banned   []*pb.AddBanRequest
	unbanned []*pb.DeleteBanRequest
	changed  proto.Message // the last request of any other change

	isCountSlow bool
}

func (a *api) ShowCluster(context.Context, *pb.ShowClusterRequest) (*pb.ShowClusterResponse, error) {
	return &pb.ShowClusterResponse{Node: "n1", Leader: "n1", HasQuorum: true, Members: []*pb.Member{
		{
			Node: "n1", Running: true, Role: pb.MemberRole_MEMBER_ROLE_LEADER, Version: "1.0",
			Sessions: new(int64(3)), Queued: new(int64(4)), Ready: new(true), Since: timestamppb.Now(),
		},
		{Node: "n2", Since: timestamppb.New(time.Now().Add(-time.Hour))},
	}}, a.err
}

func (a *api) row() *pb.SessionRow {
	return &pb.SessionRow{
		ClientId: &a.id, User: &a.id, Node: new("n1"), IsOnline: new(true), PeerHost: new("192.0.2.1"), PeerPort: new(uint32(5)), Protocol: new(uint32(5)),
		Topic: &a.id, Qos: new(uint32(1)), RoutingKey: &a.id, Payload: []byte(a.id),
		MsgQos: new(uint32(1)), WaitingAcks: new(int64(2)), OnlineMessages: new(int64(5)),
		KeepAlive: new(uint32(90)), SessionExpiry: new(uint32(7200)),
	}
}

func (a *api) ShowSessions(r *pb.ShowSessionsRequest, s grpc.ServerStreamingServer[pb.ShowSessionsResponse]) error {
	if a.err != nil {
		return a.err
	}
	if !r.GetPageOnly() && r.GetOrderBy() == nil { // a count
		if a.isCountSlow {
			return context.DeadlineExceeded
		}
		return s.Send(&pb.ShowSessionsResponse{Summary: &pb.ShowSessionsSummary{Total: 1234}})
	}
	a.sessions = append(a.sessions, r)
	var rows []*pb.SessionRow
	if a.id != "" {
		rows = append(rows, a.row())
	}
	return s.Send(&pb.ShowSessionsResponse{Rows: rows, Summary: &pb.ShowSessionsSummary{Shown: uint64(len(rows)), NextPageToken: a.id}})
}

func (a *api) DisconnectSession(_ context.Context, r *pb.DisconnectSessionRequest) (*pb.DisconnectSessionResponse, error) {
	a.ended = append(a.ended, r)
	return &pb.DisconnectSessionResponse{Disconnected: true, Cleaned: r.GetCleanup()}, a.err
}

func (a *api) ShowMetrics(context.Context, *pb.ShowMetricsRequest) (*pb.ShowMetricsResponse, error) {
	return &pb.ShowMetricsResponse{Metrics: []*pb.Metric{
		{Name: "disk_size_bytes", Value: 1000},
		{Name: "disk_free_bytes", Value: 20},
		{Name: "vm_memory_total", Value: 1 << 20},
		{Name: "cluster_link_delay_microseconds", Value: 1500, Labels: []*pb.Label{{Name: "peer", Value: "n2"}}},
	}, History: &pb.MetricHistory{
		Times:  []int64{0, 10_000},
		Series: []*pb.MetricSeries{{Name: "queue_message_drop", Type: pb.MetricType_METRIC_TYPE_COUNTER, Values: []int64{5, 25}}},
	}}, nil
}

func (a *api) ShowListeners(context.Context, *pb.ShowListenersRequest) (*pb.ShowListenersResponse, error) {
	return &pb.ShowListenersResponse{Listeners: []*pb.Listener{
		{Name: "listener.tcp.default", Type: "mqtt", Status: "running", Address: "127.0.0.1", Port: 1883},
	}}, nil
}

func (a *api) ShowCertificates(context.Context, *pb.ShowCertificatesRequest) (*pb.ShowCertificatesResponse, error) {
	return &pb.ShowCertificatesResponse{
		Certificates: []*pb.Certificate{{Cn: a.id, File: "cert.pem", NotAfter: timestamppb.New(time.Now().AddDate(0, 0, 7).Add(time.Hour))}},
		Failures:     []*pb.FileFailure{{File: "bad.pem", Message: a.id}},
	}, nil
}

func (a *api) ShowSettings(context.Context, *pb.ShowSettingsRequest) (*pb.ShowSettingsResponse, error) {
	return &pb.ShowSettingsResponse{Nodes: []*pb.NodeSettings{{Node: "n1", Settings: []*pb.Setting{
		{Key: "a", Value: "5", Place: a.id, Runtime: true, Origin: pb.SettingOrigin_SETTING_ORIGIN_SET}, {Key: a.id, Value: a.id},
	}}}}, nil
}

func (a *api) ShowRoutes(_ *pb.ShowRoutesRequest, s grpc.ServerStreamingServer[pb.ShowRoutesResponse]) error {
	return s.Send(&pb.ShowRoutesResponse{Rows: []*pb.RouteRow{{Topic: &a.id, Group: &a.id, Node: new("n1")}}, Summary: &pb.ShowRoutesSummary{}})
}

func (a *api) ShowRetained(_ *pb.ShowRetainedRequest, s grpc.ServerStreamingServer[pb.ShowRetainedResponse]) error {
	rows := []*pb.RetainedRow{{Topic: &a.id, Payload: []byte{1, 2, 0xff}, Publisher: &a.id}}
	return s.Send(&pb.ShowRetainedResponse{Rows: rows, Summary: &pb.ShowRetainedSummary{}})
}

func (a *api) ShowAudit(_ *pb.ShowAuditRequest, s grpc.ServerStreamingServer[pb.ShowAuditResponse]) error {
	return s.Send(&pb.ShowAuditResponse{Entries: []*pb.AuditEntry{
		{Time: timestamppb.Now(), Caller: a.id, Method: "SessionService/DisconnectSession", Arguments: a.id, Code: "OK"},
	}})
}

func (a *api) ShowQueue(_ *pb.ShowQueueRequest, s grpc.ServerStreamingServer[pb.ShowQueueResponse]) error {
	row := &pb.QueueRow{Topic: &a.id, State: new("waiting"), Payload: []byte(a.id), QueuedAt: new(time.Now().Add(-3 * time.Minute).UnixMilli())}
	return s.Send(&pb.ShowQueueResponse{Rows: []*pb.QueueRow{row}, Summary: &pb.ShowQueueSummary{NextPageToken: "x"}})
}

func (a *api) PurgeQueue(_ context.Context, r *pb.PurgeQueueRequest) (*pb.PurgeQueueResponse, error) {
	a.purged = append(a.purged, r.GetClientId())
	return &pb.PurgeQueueResponse{}, nil
}

func (a *api) ShowLosses(_ context.Context, r *pb.ShowLossesRequest) (*pb.ShowLossesResponse, error) {
	reasons := []*pb.LossReason{{Reason: "queue_full", Messages: 5}}
	return &pb.ShowLossesResponse{
		Total:        7,
		Losses:       []*pb.Loss{{Reason: "queue_full", ClientId: a.id, Topic: a.id, Node: "n1", Messages: 5, Last: timestamppb.Now(), Reasons: reasons}},
		Others:       &pb.Loss{Messages: 2},
		MissingNodes: []string{"n2"},
	}, nil
}

func (a *api) WatchEvents(_ *pb.WatchEventsRequest, s grpc.ServerStreamingServer[pb.WatchEventsResponse]) error {
	return s.Send(&pb.WatchEventsResponse{Event: &pb.Event{
		Time: timestamppb.Now(), Type: pb.EventType_EVENT_TYPE_CLIENT_REFUSED, ClientId: a.id, User: a.id, Reason: a.id, Topic: a.id,
	}})
}

func (a *api) ShowUnmatched(context.Context, *pb.ShowUnmatchedRequest) (*pb.ShowUnmatchedResponse, error) {
	return &pb.ShowUnmatchedResponse{Total: 7, Since: timestamppb.Now(), Topics: []*pb.UnmatchedTopic{
		{Topic: a.id, Mountpoint: a.id, ClientId: a.id, Messages: 7, Similar: &pb.SimilarSubscription{Filter: a.id, Group: a.id}},
	}}, nil
}

func (a *api) ShowBans(context.Context, *pb.ShowBansRequest) (*pb.ShowBansResponse, error) {
	if a.bans != nil {
		return &pb.ShowBansResponse{Bans: a.bans}, nil
	}
	return &pb.ShowBansResponse{Bans: []*pb.Ban{{User: a.id, Reason: a.id, CreatedBy: a.id}}}, nil
}

func (a *api) AddBan(_ context.Context, r *pb.AddBanRequest) (*pb.AddBanResponse, error) {
	if !r.GetDryRun() {
		a.banned = append(a.banned, r)
	}
	return &pb.AddBanResponse{}, nil
}

func (a *api) DeleteBan(_ context.Context, r *pb.DeleteBanRequest) (*pb.DeleteBanResponse, error) {
	a.unbanned = append(a.unbanned, r)
	return &pb.DeleteBanResponse{}, nil
}
