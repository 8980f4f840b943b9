package adapter

import (
	"context"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// Activity implements admin.Activity.
type Activity struct {
	Name     string
	Metrics  *metrics.Registry
	Sessions *session.Manager
	Queues   *queue.Manager
	// CPUTime returns the CPU time of this process, 0 if the system does not provide it.
	CPUTime func() time.Duration
}

// Measure implements admin.Activity.
func (a Activity) Measure(ctx context.Context, period time.Duration, limit int) *pb.ShowActivityResponse {
	before, usedBefore := sum(a.Metrics.Samples()), a.CPUTime()
	busy := a.Sessions.Measure(ctx, period, limit)
	after, used := sum(a.Metrics.Samples()), a.CPUTime()
	seconds := busy.Period.Seconds()
	rate := func(metric string) float64 { return max(float64(after[metric]-before[metric])/seconds, 0) } // 0 after a reset
	resp := &pb.ShowActivityResponse{Nodes: []*pb.NodeActivity{{
		Node: a.Name, Received: rate("mqtt_publish_received"), Sent: rate("mqtt_publish_sent") + rate("worker_jobs_sent"),
		Dropped: rate("queue_message_drop"), Connects: rate("mqtt_connect_received"),
		Clients: a.Sessions.CountClients(), Waiting: after[waitingMetric],
		Cpu: (used - usedBefore).Seconds() / seconds, Memory: after["vm_memory_total"],
	}}}
	for _, c := range busy.Clients {
		resp.Clients = append(resp.Clients, &pb.ClientActivity{
			ClientId: c.ID.ClientID, Mountpoint: c.ID.Mountpoint, Node: a.Name,
			Received: float64(c.Received) / seconds, Sent: float64(c.Sent) / seconds,
		})
	}
	for _, t := range busy.Topics {
		resp.Topics = append(resp.Topics, &pb.TopicActivity{Topic: t.Topic, Mountpoint: t.Mountpoint, Received: float64(t.Received) / seconds})
	}
	for _, q := range a.Queues.Longest(limit) {
		resp.Queues = append(resp.Queues, &pb.QueueLength{
			ClientId: q.ID.ClientID, Mountpoint: q.ID.Mountpoint, Node: a.Name, Waiting: int64(q.Pending), IsOnline: q.State == queue.Online,
		})
	}
	return resp
}
