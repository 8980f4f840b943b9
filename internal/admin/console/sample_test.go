package console

import (
	"context"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// sample answers as the cluster of docs/guides/operate.md does after an hour of work. A member has
// been away for eight minutes, and a client with a wrong password tries again and again.
type sample struct{ api }

const (
	host123 = "broker@192.168.100.123"
	host124 = "broker@192.168.100.124"
	host125 = "broker@192.168.100.125"
)

func minutesAgo(n float64) *timestamppb.Timestamp {
	return timestamppb.New(time.Now().Add(-time.Duration(n * float64(time.Minute))))
}

// refusals are the minutes since clients were refused.
func refusals() []float64 { return []float64{19, 6.2, 5.1, 0.5} }

func (s *sample) ShowCluster(context.Context, *pb.ShowClusterRequest) (*pb.ShowClusterResponse, error) {
	const current = pb.CopyState_COPY_STATE_CURRENT
	member := func(name, holder string, role pb.MemberRole, sessions, queued int64) *pb.Member {
		return &pb.Member{
			Node: name, Running: true, Ready: new(true), Role: role, Version: "1.0.0",
			Sessions: &sessions, Queued: &queued, Since: minutesAgo(26 * 24 * 60), CopyHolder: holder, CopyState: current,
		}
	}
	return &pb.ShowClusterResponse{Node: host123, Leader: host123, HasQuorum: true, Members: []*pb.Member{
		member(host123, host124, pb.MemberRole_MEMBER_ROLE_LEADER, 372, 35), member(host124, host123, pb.MemberRole_MEMBER_ROLE_VOTER, 361, 8),
		{Node: host125, Role: pb.MemberRole_MEMBER_ROLE_VOTER, Since: minutesAgo(8.5), CopyHolder: host123, CopyState: current},
	}}, nil
}

func (s *sample) ShowBridges(context.Context, *pb.ShowBridgesRequest) (*pb.ShowBridgesResponse, error) {
	return &pb.ShowBridgesResponse{}, nil
}

// makeHistory makes up the hour of a node that ended some minutes ago, the same each time.
func makeHistory(node string, ended float64) *pb.MetricHistory {
	seed := uint64(slices.Index([]string{host123, host124, host125}, node) + 1) //nolint:gosec // at most 3
	share := []float64{1, 0.94, 0.97}[seed-1]
	random := rand.New(rand.NewPCG(seed, 0)) //nolint:gosec // a picture
	h, steps := &pb.MetricHistory{}, int(time.Hour/chartStep)
	for i := range steps + 1 {
		h.Times = append(h.Times, int64(i)*chartStep.Milliseconds())
	}
	add := func(name string, kind pb.MetricType, value func(minutes float64) float64) {
		series, sum := &pb.MetricSeries{Name: name, Type: kind}, 0.0
		for i := range steps + 1 {
			v := max(value(ended+float64(steps-i)/6), 0)
			if sum += v * chartStep.Seconds(); kind == pb.MetricType_METRIC_TYPE_COUNTER {
				v = sum
			}
			series.Values = append(series.Values, int64(v))
		}
		h.Series = append(h.Series, series)
	}
	after := func(minutes, former, latter float64) float64 { // the member is lost
		if minutes > 8.5 {
			return former
		}
		return latter
	}
	wave := func(m float64) float64 { return (math.Sin(m/4.1+share) + math.Sin(m/1.7) + math.Sin(m/0.6+2)) / 3 }
	const counter, gauge = pb.MetricType_METRIC_TYPE_COUNTER, pb.MetricType_METRIC_TYPE_GAUGE
	add("mqtt_publish_received", counter, func(m float64) float64 { return share * (after(m, 80, 120) + 9*wave(m) + 8*random.Float64()) })
	add("mqtt_publish_sent", counter, func(m float64) float64 { return share * (after(m, 190, 285) + 20*wave(m) + 18*random.Float64()) })
	add("total_active_connections", gauge, func(m float64) float64 { return share * (after(m, 241, 358) + 3*wave(m)) })
	add("mqtt_connect_received", counter, func(m float64) float64 { return after(m, 0.2, after(m+0.5, 3.9, 0.2)) + 0.2*random.Float64() })
	add("mqtt_connack_refused", counter, func(m float64) float64 {
		for _, at := range refusals() {
			if seed == 1 && math.Abs(m-at) < 1.0/12 {
				return 0.1 // one within a step
			}
		}
		return 0
	})
	add("queue_message_waiting", gauge, func(m float64) float64 { return share * (after(m, 9, 20) + 5*wave(m)) })
	add("queue_message_drop", counter, func(float64) float64 { return 0 })
	add("queue_message_unhandled", counter, func(m float64) float64 { return after(m, 0, after(m+1.5, 2.6, 0)) * random.Float64() })
	return h
}

func (s *sample) ShowMetrics(ctx context.Context, _ *pb.ShowMetricsRequest) (*pb.ShowMetricsResponse, error) {
	const gib = 1 << 30
	return &pb.ShowMetricsResponse{History: makeHistory(metadata.ValueFromIncomingContext(ctx, "mqadmin-node")[0], 0), Metrics: []*pb.Metric{
		{Name: "disk_size_bytes", Value: 200 * gib}, {Name: "disk_free_bytes", Value: 131 * gib}, {Name: "vm_memory_total", Value: 212 << 20},
	}}, nil
}

func (s *sample) ShowCertificates(context.Context, *pb.ShowCertificatesRequest) (*pb.ShowCertificatesResponse, error) {
	return &pb.ShowCertificatesResponse{}, nil
}

func (s *sample) ShowSettings(context.Context, *pb.ShowSettingsRequest) (*pb.ShowSettingsResponse, error) {
	return &pb.ShowSettingsResponse{Nodes: []*pb.NodeSettings{{Settings: []*pb.Setting{{Value: "1000"}, {Value: "1000"}}}}}, nil
}

// ShowSessions has one client, which is offline, and others in the list of all.
func (s *sample) ShowSessions(r *pb.ShowSessionsRequest, stream grpc.ServerStreamingServer[pb.ShowSessionsResponse]) error {
	millis := func(minutes float64) *int64 { return new(minutesAgo(minutes).AsTime().UnixMilli()) }
	rows := []*pb.SessionRow{{
		ClientId: new("oven"), Node: new(host124), IsOnline: new(false), OfflineMessages: new(int64(1)), QueueSize: new(int64(1)), OfflineSince: millis(21),
		OfflineReason:  new("keep-alive timeout: no packet received for 1.5 times 1m0s"),
		QueueStartedAt: millis(9 * 24 * 60), Topic: new("plant/7/#"), Qos: new(uint32(1)),
		SessionExpiry: new(uint32(7 * 86400)),
	}}
	if r.GetFilters() == nil {
		for i, id := range []string{"gateway-1", "press-4", "press-5", "robot-7", "scanner-11", "thermo-16"} {
			rows = append(rows, &pb.SessionRow{
				ClientId: &id, Node: new([]string{host123, host124}[i%2]), IsOnline: new(true), User: new("plant"), PeerHost: new("192.168.100." + string(rune('1'+i))),
				QueueSize: new(int64(i * i % 7)), SessionStartedAt: millis(float64(8 + i*i*40)),
			})
		}
	}
	return stream.Send(&pb.ShowSessionsResponse{Rows: rows, Summary: &pb.ShowSessionsSummary{}})
}

func (s *sample) ShowQueue(_ *pb.ShowQueueRequest, stream grpc.ServerStreamingServer[pb.ShowQueueResponse]) error {
	return stream.Send(&pb.ShowQueueResponse{Summary: &pb.ShowQueueSummary{}, Rows: []*pb.QueueRow{
		{Topic: new("plant/7/temperature"), State: new("waiting"), Qos: new(uint32(1)), Payload: []byte("182"), QueuedAt: new(minutesAgo(17).AsTime().UnixMilli())},
	}})
}

func (s *sample) ShowLosses(_ context.Context, r *pb.ShowLossesRequest) (*pb.ShowLossesResponse, error) {
	if r.GetClientId() != "" {
		return &pb.ShowLossesResponse{Total: 1, Losses: []*pb.Loss{{Reason: "offline", Messages: 1, Last: minutesAgo(4)}}}, nil
	}
	if r.GetBy() != pb.LossKey_LOSS_KEY_CLIENT || r.GetLocalOnly() { // the overview asks for these
		return &pb.ShowLossesResponse{}, nil
	}
	loss := func(id string, minutes float64, reasons ...*pb.LossReason) *pb.Loss {
		l := &pb.Loss{ClientId: id, Reasons: reasons, Last: minutesAgo(minutes)}
		for _, r := range reasons {
			l.Messages += r.GetMessages()
		}
		return l
	}
	resp := &pb.ShowLossesResponse{Losses: []*pb.Loss{
		loss("press-4", 2, &pb.LossReason{Reason: "queue_full", Messages: 1204}),
		loss("scanner-11", 9, &pb.LossReason{Reason: "expired", Messages: 310}, &pb.LossReason{Reason: "offline", Messages: 12}),
		loss("robot-7", 31, &pb.LossReason{Reason: "too_large", Messages: 3}),
		loss("oven", 4, &pb.LossReason{Reason: "offline", Messages: 1}),
	}}
	for _, l := range resp.GetLosses() {
		resp.Total += l.GetMessages()
	}
	return resp, nil
}

func (s *sample) WatchEvents(r *pb.WatchEventsRequest, stream grpc.ServerStreamingServer[pb.WatchEventsResponse]) error {
	events := []*pb.Event{
		{Time: minutesAgo(187), Type: pb.EventType_EVENT_TYPE_CLIENT_CONNECTED, Address: "192.168.100.31:49870"},
		{Time: minutesAgo(55), Type: pb.EventType_EVENT_TYPE_CLIENT_CONNECTED, Address: "192.168.100.31:50122"},
		{
			Time: minutesAgo(21), Type: pb.EventType_EVENT_TYPE_CLIENT_DISCONNECTED,
			Reason: "keep-alive timeout: no packet received for 1.5 times 1m0s", Address: "192.168.100.31:50122",
		},
	}
	for _, e := range events {
		e.ClientId, e.User, e.Node = "oven", "plant", host124
	}
	events[0].Node = host123
	if r.GetClientId() == "" {
		events = nil
		refused := func(minutes float64, id, user, address, reason string) {
			events = append(events, &pb.Event{
				Time: minutesAgo(minutes), Type: pb.EventType_EVENT_TYPE_CLIENT_REFUSED, ClientId: id, User: user, Address: address, Reason: reason, Node: host123,
			})
		}
		at := refusals()
		refused(at[0], "scanner-12", "plnt", "192.168.100.40:40112", "unknown user")
		refused(at[1], "thermo-17", "plant", "192.168.100.37:51204", "wrong password")
		refused(at[2], "thermo-17", "plant", "192.168.100.37:51210", "wrong password")
		refused(at[3], "thermo-17", "plant", "192.168.100.37:51216", "wrong password")
	}
	for _, e := range events {
		if err := stream.Send(&pb.WatchEventsResponse{Event: e}); err != nil {
			return err
		}
	}
	return nil
}
