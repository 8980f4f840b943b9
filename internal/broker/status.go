package broker

import (
	"context"
	"math"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
	"github.com/mqadmin/mqadmin/internal/admin/readiness"
	"github.com/mqadmin/mqadmin/internal/admin/waitreport"
	"github.com/mqadmin/mqadmin/internal/admin/web"
	"github.com/mqadmin/mqadmin/internal/base/budget"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/steady"
	"github.com/mqadmin/mqadmin/internal/base/version"
	"github.com/mqadmin/mqadmin/internal/cluster"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/replica"
	"github.com/mqadmin/mqadmin/internal/cluster/router"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/engine/waits"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// waitingMetric is the source of every figure of a node's waiting messages. It includes the jobs of groups.
const waitingMetric = "queue_message_waiting"

// nodeReport implements admin.Node.
type nodeReport struct {
	readinessReport
	name     string
	started  time.Time
	metrics  *metrics.Registry
	queues   *queue.Manager
	outboxes *outbox.Manager
	sessions *session.Manager
	budget   *budget.Budget
	meta     *meta.Store
	router   *router.Router
	cluster  *cluster.Cluster
	settings *liveSettings
	clock    *steady.Clock
}

func (b *Broker) node() nodeReport {
	return nodeReport{
		readinessReport: b.health.readiness(), name: b.name, started: b.started, metrics: b.metrics, queues: b.queues, outboxes: b.outboxes,
		sessions: b.sessions, budget: b.budget, meta: b.meta, router: b.router, cluster: b.cluster, settings: b.settings, clock: b.clock,
	}
}

// Status implements admin.Node.
func (n nodeReport) Status() *pb.GetNodeStatusResponse {
	v := sumSamples(n.metrics.Samples())
	online := int64(n.sessions.Connections())
	reasons := slices.DeleteFunc(n.checks.FindReasons(), func(r *pb.NotReadyReason) bool { return r.GetCode() == readiness.Cordoned })
	st := &pb.GetNodeStatusResponse{
		Node: n.name, Version: version.String(), Ready: len(reasons) == 0, StartedAt: timestamppb.New(n.started),
		NotReadyReasons: reasons, Autonomy: n.health.describeAutonomy(), CopyMissing: v["message_store_copy_missing"] > 0,
		WorkHeldFor: n.cluster.Failover.NameAwaitedHolder(), Waits: waitreport.DescribeAll(n.name, n.cluster.ListWaits()),
		NumOnline: online, NumOffline: max(v["queue_processes"]-online, 0), NumQueued: v[waitingMetric],
		MsgIn: v["mqtt_publish_received"], MsgOut: v["mqtt_publish_sent"],
		QueueIn: v["queue_message_in"], QueueOut: v["queue_message_out"],
		QueueDrop: v["queue_message_drop"], QueueUnhandled: v["queue_message_unhandled"],
		NumSubscriptions: v["router_subscriptions"], NumRetained: v["retain_messages"],
		MatchesLocal: v["router_matches_local"], MatchesRemote: v["router_matches_remote"],
		Applied: n.meta.Applied(), Cordoned: n.health.members.Status.IsCordoned(), Members: map[string]bool{}, SpooledBytes: map[string]int64{},
	}
	st.Memory, st.FollowerLags = n.describeMemory(v), n.describeLags()
	st.IndirectMembers = n.health.members.Directory.ListIndirect()
	for _, m := range n.meta.Members() {
		if bytes := n.outboxes.Size(m.ID); bytes > 0 {
			st.SpooledBytes[m.Name] = bytes
		}
	}
	for _, m := range n.health.members.Directory.Show().GetMembers() {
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

func (n nodeReport) describeLags() map[string]*durationpb.Duration {
	lags := map[string]*durationpb.Duration{}
	for id, lag := range n.meta.MeasureLags() {
		lags[n.meta.NameOf(id)] = durationpb.New(lag)
	}
	return lags
}

// describeMemory divides the used memory into its parts. v has the metrics.
func (n nodeReport) describeMemory(v map[string]int64) *pb.NodeMemory {
	m := &pb.NodeMemory{
		Budget: n.budget.Bytes(), Used: n.budget.Used(), Queues: n.queues.MemoryBytes(), Incoming: n.budget.Incoming.Used(),
		Links: v["cluster_link_buffered_bytes"], Store: v["message_store_cache_bytes"] + v["message_store_pending_bytes"], Routes: v["router_memory"],
		Groups: n.budget.Segments.Used() + n.budget.TopicIndexes.Used(), Spool: n.budget.Outboxes.Used(),
		Retained: v["memory_retained_bytes"], Sessions: v["memory_sessions_bytes"],
		WitnessBudget: n.settings.sizeWitness(),
	}
	metadata := m.GetRetained() + max(m.GetRoutes(), m.GetSessions()) // the last two overlap
	m.Other = max(m.GetUsed()-m.GetQueues()-m.GetGroups()-m.GetSpool()-m.GetIncoming()-m.GetLinks()-m.GetStore()-metadata, 0)
	return m
}

// Ping implements admin.Node.
func (n nodeReport) Ping() *pb.PingNodeResponse {
	pong := &pb.PingNodeResponse{Node: n.name, Version: version.String(), Ready: n.router.IsReady(), Time: timestamppb.New(n.clock.Wall())}
	if step := n.clock.LastStep(); step.By != 0 {
		pong.ClockStep, pong.ClockStepAge = durationpb.New(step.By), durationpb.New(time.Since(step.At))
	}
	return pong
}

// sumSamples adds up samples by name.
func sumSamples(samples []metrics.Sample) map[string]int64 {
	out := map[string]int64{}
	for _, s := range samples {
		out[s.Name] += s.Value
	}
	return out
}

// measureActivity is admin.Config.MeasureActivity.
func (n nodeReport) measureActivity(ctx context.Context, period time.Duration, limit int) *pb.ShowActivityResponse {
	before, usedBefore := sumSamples(n.metrics.Samples()), cpuTime()
	busy := n.sessions.Measure(ctx, period, limit)
	after, used := sumSamples(n.metrics.Samples()), cpuTime()
	seconds := busy.Period.Seconds()
	rate := func(metric string) float64 { return max(float64(after[metric]-before[metric])/seconds, 0) } // 0 after a reset
	resp := &pb.ShowActivityResponse{Nodes: []*pb.NodeActivity{{
		Node: n.name, Received: rate("mqtt_publish_received"), Sent: rate("mqtt_publish_sent") + rate("worker_jobs_sent"),
		Dropped: rate("queue_message_drop"), Connects: rate("mqtt_connect_received"),
		Clients: n.sessions.CountClients(), Waiting: after[waitingMetric],
		Cpu: (used - usedBefore).Seconds() / seconds, Memory: after["vm_memory_total"],
	}}}
	for _, c := range busy.Clients {
		resp.Clients = append(resp.Clients, &pb.ClientActivity{
			ClientId: c.ID.ClientID, Mountpoint: c.ID.Mountpoint, Node: n.name,
			Received: float64(c.Received) / seconds, Sent: float64(c.Sent) / seconds,
		})
	}
	for _, t := range busy.Topics {
		resp.Topics = append(resp.Topics, &pb.TopicActivity{Topic: t.Topic, Mountpoint: t.Mountpoint, Received: float64(t.Received) / seconds})
	}
	for _, q := range n.queues.Longest(limit) {
		resp.Queues = append(resp.Queues, &pb.QueueLength{
			ClientId: q.ID.ClientID, Mountpoint: q.ID.Mountpoint, Node: n.name, Waiting: int64(q.Pending), IsOnline: q.State == queue.Online,
		})
	}
	return resp
}

// readinessReport says whether a load balancer should send clients here. It implements web.Readiness.
type readinessReport struct {
	health *nodeHealth
	checks readiness.Checks
}

// Node implements web.Readiness. It leaves out the listeners, which package web describes in the words of VerneMQ.
func (r readinessReport) Node() (why []string) {
	for _, reason := range r.checks.FindReasons() {
		if code := reason.GetCode(); code != readiness.Cordoned && code != readiness.ListenerStopped {
			why = append(why, reason.GetText())
		}
	}
	return why
}

// Listeners implements web.Readiness.
func (r readinessReport) Listeners() []web.Listener {
	var out []web.Listener
	for _, st := range r.health.listeners.List() {
		out = append(out, web.Listener{
			Type: st.Config.Type.Shown(), Status: string(st.State), Address: st.Address, Port: st.Port,
			Mountpoint: st.Config.Mountpoint, MaxConnections: st.Config.MaxConnections,
		})
	}
	return out
}

// Offline implements web.Readiness.
func (r readinessReport) Offline() []string {
	var out []string
	for _, m := range r.health.members.Directory.Show().GetMembers() {
		if !m.GetRunning() {
			out = append(out, m.GetNode())
		}
	}
	return out
}

// statusPage is /status.json. It implements web.Status.
type statusPage struct {
	node  nodeReport
	peers clusterPeers
}

// Nodes implements web.Status: this node, and those that answer.
func (s statusPage) Nodes(ctx context.Context) []web.NodeStatus {
	names := s.peers.Names()
	slices.Sort(names)
	answers, _ := fanout.Split(fanout.Ask(names, func(name string) (*pb.GetNodeStatusResponse, error) {
		conn, err := s.peers.Conn(ctx, name)
		if err != nil {
			return nil, err
		}
		return pb.NewNodeServiceClient(conn).GetNodeStatus(ctx, &pb.GetNodeStatusRequest{})
	}))
	out := []web.NodeStatus{webStatus(s.node.Status())}
	for _, r := range answers {
		out = append(out, webStatus(r))
	}
	return out
}

// webStatus is a node's answer as /status.json has it.
func webStatus(r *pb.GetNodeStatusResponse) web.NodeStatus {
	n := web.NodeStatus{
		Name: r.GetNode(), Online: r.GetNumOnline(), Offline: r.GetNumOffline(), MessagesIn: r.GetMsgIn(), MessagesOut: r.GetMsgOut(),
		QueueIn: r.GetQueueIn(), QueueOut: r.GetQueueOut(), QueueDrop: r.GetQueueDrop(), QueueUnhandled: r.GetQueueUnhandled(),
		Queued: r.GetNumQueued(), Subscriptions: r.GetNumSubscriptions(), Retained: r.GetNumRetained(),
		MatchesLocal: r.GetMatchesLocal(), MatchesRemote: r.GetMatchesRemote(), Version: r.GetVersion(), Members: r.GetMembers(),
	}
	for _, l := range r.GetListeners() {
		n.Listeners = append(n.Listeners, web.Listener{
			Type: l.GetType(), Status: l.GetState(), Address: l.GetAddress(), Port: int(l.GetPort()),
			Mountpoint: l.GetMountpoint(), MaxConnections: int(l.GetMaxConnections()),
		})
	}
	return n
}

const (
	waitPoll = 5 * time.Second
	// waitReminder is the time after which a wait that needs an operator is logged again.
	waitReminder = 10 * time.Minute
)

// logWaits warns of each wait that may last until an operator ends it.
func logWaits(ctx context.Context, node string, list func() waits.List, log *logging.Logger) {
	var logged waits.List
	for since := time.Now(); cadence.Sleep(ctx, waitPoll); {
		if time.Since(since) >= waitReminder {
			logged, since = nil, time.Now()
		}
		present := slices.DeleteFunc(list(), func(w waits.Wait) bool { return !w.NeedsProof && w.Kind != waits.HeldWork || !w.CanBeReleased() })
		for i, w := range waitreport.DescribeAll(node, present) {
			if !slices.ContainsFunc(logged, present[i].IsSameAs) {
				log.Warn("work waits for an unreachable node", "reason", w.GetText(), "help", w.GetHelp(), "command", w.GetCommand())
			}
		}
		logged = present
	}
}

// holderWait is the part of a start during which replica.Primary.AwaitsHolder is true.
type holderWait struct {
	replica *replica.Primary
}

// describe returns the text and the help of a readiness.Check.
func (w holderWait) describe() (text, help string) {
	holder := w.replica.NameAwaitedHolder()
	return "After a crash, the node waits for " + holder + ", which may have continued its work",
		"Start " + holder + `. If it will stay off, "mqadmin node release-held" continues without it.`
}
