package adapter

import (
	"context"
	"math"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/readiness"
	"github.com/mqadmin/mqadmin/internal/admin/waitreport"
	"github.com/mqadmin/mqadmin/internal/base/budget"
	"github.com/mqadmin/mqadmin/internal/base/steady"
	"github.com/mqadmin/mqadmin/internal/base/version"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/router"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/engine/waits"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// waitingMetric is the source of every figure of a node's waiting messages. It includes the jobs of groups.
const waitingMetric = "queue_message_waiting"

// Node implements admin.Node and admin.Stopper.
type Node struct {
	Readiness

	Name     string
	Started  time.Time
	Metrics  *metrics.Registry
	Queues   *queue.Manager
	Sessions *session.Manager
	Budget   *budget.Budget
	Meta     *meta.Store
	Router   *router.Router
	// Autonomy returns whether this node could serve clients alone.
	Autonomy func() *pb.Autonomy
	// NameAwaitedHolder is that of failover.Failover, and ListWaits that of admin.HeldWork.
	NameAwaitedHolder func() string
	ListWaits         func() waits.List
	// SpooledBytes returns how much waits on this node's disk for another one.
	SpooledBytes func(message.NodeID) int64
	// SizeWitness returns NodeMemory.witness_budget.
	SizeWitness func() int64
	// End ends the process.
	End   func()
	Clock *steady.Clock
}

// Status implements admin.Node.
func (n Node) Status() *pb.GetNodeStatusResponse {
	v := sum(n.Metrics.Samples())
	online := int64(n.Sessions.Connections())
	reasons := slices.DeleteFunc(n.Checks.FindReasons(), func(r *pb.NotReadyReason) bool { return r.GetCode() == readiness.Cordoned })
	st := &pb.GetNodeStatusResponse{
		Node: n.Name, Version: version.String(), Ready: len(reasons) == 0, StartedAt: timestamppb.New(n.Started),
		NotReadyReasons: reasons, Autonomy: n.Autonomy(), CopyMissing: v["message_store_copy_missing"] > 0,
		WorkHeldFor: n.NameAwaitedHolder(), Waits: waitreport.DescribeAll(n.Name, n.ListWaits()),
		NumOnline: online, NumOffline: max(v["queue_processes"]-online, 0), NumQueued: v[waitingMetric],
		MsgIn: v["mqtt_publish_received"], MsgOut: v["mqtt_publish_sent"],
		QueueIn: v["queue_message_in"], QueueOut: v["queue_message_out"],
		QueueDrop: v["queue_message_drop"], QueueUnhandled: v["queue_message_unhandled"],
		NumSubscriptions: v["router_subscriptions"], NumRetained: v["retain_messages"],
		MatchesLocal: v["router_matches_local"], MatchesRemote: v["router_matches_remote"],
		Applied: n.Meta.Applied(), Cordoned: n.Members.Status.IsCordoned(), Members: map[string]bool{}, SpooledBytes: map[string]int64{},
	}
	st.Memory, st.FollowerLags = n.describeMemory(v), n.describeLags()
	st.IndirectMembers = n.Members.Directory.ListIndirect()
	for _, m := range n.Meta.Members() {
		if bytes := n.SpooledBytes(m.ID); bytes > 0 {
			st.SpooledBytes[m.Name] = bytes
		}
	}
	for _, m := range n.Members.Directory.Show().GetMembers() {
		st.Members[m.GetNode()] = m.GetRunning()
	}
	for _, l := range n.Listeners() {
		st.Listeners = append(st.Listeners, &pb.NodeListener{
			Type: l.Type, State: l.Status, Address: l.Address, Port: int32(l.Port),
			Mountpoint: l.Mountpoint, MaxConnections: int32(min(l.MaxConnections, math.MaxInt32)),
		})
	}
	return st
}

func (n Node) describeLags() map[string]*durationpb.Duration {
	lags := map[string]*durationpb.Duration{}
	for id, lag := range n.Meta.MeasureLags() {
		lags[n.Meta.NameOf(id)] = durationpb.New(lag)
	}
	return lags
}

// describeMemory divides the used memory into its parts. v has the metrics.
func (n Node) describeMemory(v map[string]int64) *pb.NodeMemory {
	m := &pb.NodeMemory{
		Budget: n.Budget.Bytes(), Used: n.Budget.Used(), Queues: n.Queues.MemoryBytes(), Incoming: n.Budget.Incoming.Used(),
		Links: v["cluster_link_buffered_bytes"], Store: v["message_store_cache_bytes"] + v["message_store_pending_bytes"], Routes: v["router_memory"],
		Groups: n.Budget.Segments.Used() + n.Budget.TopicIndexes.Used(), Spool: n.Budget.Outboxes.Used(),
		Retained: v["memory_retained_bytes"], Sessions: v["memory_sessions_bytes"],
		WitnessBudget: n.SizeWitness(),
	}
	metadata := m.GetRetained() + max(m.GetRoutes(), m.GetSessions()) // the last two overlap
	m.Other = max(m.GetUsed()-m.GetQueues()-m.GetGroups()-m.GetSpool()-m.GetIncoming()-m.GetLinks()-m.GetStore()-metadata, 0)
	return m
}

// Ping implements admin.Node.
func (n Node) Ping() *pb.PingNodeResponse {
	pong := &pb.PingNodeResponse{Node: n.Name, Version: version.String(), Ready: n.Router.IsReady(), Time: timestamppb.New(n.Clock.Wall())}
	if step := n.Clock.LastStep(); step.By != 0 {
		pong.ClockStep, pong.ClockStepAge = durationpb.New(step.By), durationpb.New(time.Since(step.At))
	}
	return pong
}

// answerTime is how long Stop waits after its call for the answer to be sent, which gRPC does not report.
const answerTime = 100 * time.Millisecond

// Stop implements admin.Stopper. It begins when the call that asks for it is
// over and has been answered.
func (n Node) Stop(ctx context.Context) error {
	if ctx.Done() == nil {
		n.End()
		return nil
	}
	context.AfterFunc(ctx, func() { time.AfterFunc(answerTime, n.End) })
	return nil
}

// sum adds up samples by name.
func sum(samples []metrics.Sample) map[string]int64 {
	out := map[string]int64{}
	for _, s := range samples {
		out[s.Name] += s.Value
	}
	return out
}
