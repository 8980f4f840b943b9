package doctor

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/display"
	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
	"github.com/mqadmin/mqadmin/internal/base/budget"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
)

// state is what a survey learns from one node.
type state struct {
	// History has the latest values of the node's metrics.
	History *pb.MetricHistory
	gauges  map[string]int64
	bridges []*pb.Bridge
	// losses are those of recentPeriod, by client.
	losses       []*pb.Loss
	certificates []Certificate
	// refusesMessages: the node has no current second copy, and message_store.without_copy is refuse.
	refusesMessages bool
	waits           []*pb.Wait
	troubles        []*pb.ClientTrouble
}

// The metrics of the disk.
const (
	diskSizeMetric = "disk_size_bytes"
	diskFreeMetric = "disk_free_bytes"
)

// readState makes its calls at the same time, so that a distant node costs one round trip.
func (s *Survey) readState(ctx context.Context, conn grpc.ClientConnInterface, node string) (st state, err error) {
	var asking errgroup.Group
	asking.Go(func() error { return st.readMetrics(ctx, conn) })
	asking.Go(func() error {
		resp, err := pb.NewBridgeServiceClient(conn).ShowBridges(ctx, &pb.ShowBridgesRequest{})
		st.bridges = resp.GetBridges()
		return err
	})
	asking.Go(func() error {
		req := &pb.ShowLossesRequest{By: pb.LossKey_LOSS_KEY_CLIENT, Since: durationpb.New(recentPeriod), LocalOnly: true}
		resp, err := pb.NewLossServiceClient(conn).ShowLosses(ctx, req)
		st.losses = resp.GetLosses()
		return err
	})
	asking.Go(func() error {
		resp, _ := pb.NewNodeServiceClient(conn).GetNodeStatus(ctx, &pb.GetNodeStatusRequest{ClientTroubles: true})
		st.troubles = resp.GetClientTroubles()
		return nil // the other calls report a node that does not answer
	})
	asking.Go(func() (err error) {
		st.certificates, err = s.ListCertificates(ctx, conn, node)
		return err
	})
	err = asking.Wait()
	return st, err
}

func (s *state) readMetrics(ctx context.Context, conn grpc.ClientConnInterface) error {
	names := []string{diskSizeMetric, diskFreeMetric, copyMissingMetric, memoryPressureMetric, memoryUsedMetric, memoryBudgetMetric, waitsMetric}
	for _, a := range alarms() {
		names = append(names, a.metric)
	}
	resp, err := pb.NewMetricsServiceClient(conn).ShowMetrics(ctx, &pb.ShowMetricsRequest{Names: names, History: true})
	s.History, s.gauges = resp.GetHistory(), map[string]int64{}
	for _, m := range resp.GetMetrics() {
		s.gauges[m.GetName()] += m.GetValue()
	}
	if s.gauges[copyMissingMetric] > 0 {
		s.refusesMessages, err = refusesWithoutCopy(ctx, conn)
	}
	if err == nil && s.gauges[waitsMetric] > 0 {
		s.waits, err = readWaits(ctx, conn)
	}
	return err
}

// countRecent returns by how much a counter has grown within recentPeriod. It may have been set to zero meanwhile.
func countRecent(h *pb.MetricHistory, metric string) (n int64) {
	times := h.GetTimes()
	for _, s := range h.GetSeries() {
		values := s.GetValues()
		if s.GetName() != metric || len(values) != len(times) {
			continue
		}
		for i := len(times) - 1; i > 0 && times[len(times)-1]-times[i] < recentPeriod.Milliseconds(); i-- {
			if n += values[i]; values[i] >= values[i-1] {
				n -= values[i-1]
			}
		}
	}
	return n
}

// alarm is a gauge that is above 0 when something is wrong.
type alarm struct {
	kind                       finding.Kind
	metric, text, help, manual string
}

func alarms() []alarm {
	return []alarm{
		{
			finding.StoreUnwritable, "message_store_unavailable", "cannot write messages to its disk",
			"Messages that must be stored are refused. Free up disk space, or check the disk for errors.", remedy.DiskFull,
		},
		{
			finding.CertificateNotLoaded, "listener_tls_error", "cannot load its new certificates and still uses the previous ones",
			"Correct the files; the broker reloads them automatically. To see the error:", remedy.Certificates,
		},
		{
			finding.AuthFileInvalid, "auth_file_error", "cannot read its password or ACL file",
			"The previous version stays in effect until you correct the file. To see the error:", remedy.AuthFiles,
		},
	}
}

// Parts of a disk, in percent, that are little, and very little.
const (
	littleDisk     = 10
	veryLittleDisk = 3
)

// recentPeriod is how long a refused connection or a dropped message stays a problem.
const recentPeriod = 10 * time.Minute

// The metrics of refused connections, and of those among them with the reason "server unavailable".
const (
	refusedMetric     = "mqtt_connack_refused"
	unavailableMetric = "mqtt_connack_unavailable"
)

// manyRefusals is the number of refused connections within recentPeriod that is a problem. A person who mistypes a password stays
// below it. A device that keeps trying reaches it, even with the pause of two minutes that Paho grows to.
const manyRefusals = 4

// problems are those of one node.
func (s state) problems(node string) []Problem {
	out := slices.Concat(bridgeProblems(node, s.bridges), waitProblems(node, s.waits), clientProblems(node, s.troubles))
	for _, a := range alarms() {
		if s.gauges[a.metric] > 0 {
			p := Problem{kind: a.kind, Manual: a.manual, severity: faulty, Text: node + " " + a.text, Help: a.help}
			if a.kind != finding.StoreUnwritable {
				p.Steps = steps(remedy.ReloadConfig.With("--node", node))
			}
			out = append(out, p)
		}
	}
	if s.refusesMessages {
		out = append(out, Problem{
			kind: finding.CopyRequired, Manual: remedy.CopyMissing,
			severity: faulty, Text: node + " refuses messages for durable sessions, because it has no current second copy",
			Help:  "Wait until the copy is current, or accept messages that are on one disk only:",
			Steps: steps(remedy.ChangeSettings.With("message_store.without_copy", "continue", "--node", node)), // --all would need a quorum
		})
	}
	if free, total := s.gauges[diskFreeMetric], s.gauges[diskSizeMetric]; total > 0 && free*100 < total*littleDisk {
		rank := upcoming
		if free*100 < total*veryLittleDisk {
			rank = faulty
		}
		out = append(out, Problem{
			kind: finding.DiskNearlyFull, Manual: remedy.DiskFull,
			severity: rank, Text: fmt.Sprintf("The disk of %s is nearly full: %s free of %s", node, display.Size(free), display.Size(total)),
			Help: "Free up space, or enlarge the disk. Publishes are refused when the free space falls below message_store.min_free_space.",
		})
	}
	if n := s.countDropped(); n > 0 {
		out = append(out, Problem{
			kind: finding.MessagesDropped, Manual: remedy.Losses,
			severity: losing, amount: n, Text: node + " dropped " + display.CountOf(n, "message") + " in the last ten minutes because queues were full",
			Help: "Some clients read too slowly or have been offline for too long. Make them read their messages, or raise max_online_messages " +
				"and max_offline_messages; connected clients have the new limit from their next connection. " +
				"With auto, only QoS 0 messages are dropped. To list the clients:",
			Steps: steps(remedy.ShowLosses.With("by", "client", "since", "10m")),
		})
	}
	if n := countRecent(s.History, refusedMetric); n >= manyRefusals {
		advice := "Correct the clients or their accounts, or raise the limit that refuses them."
		if n-countRecent(s.History, unavailableMetric) < manyRefusals {
			advice = "The node answered that it was unavailable. If an outage was the cause and is over, no action is needed."
		}
		out = append(out, Problem{
			kind: finding.ConnectionsRefused, Manual: remedy.Refusals,
			severity: minor, amount: n, Text: node + " refused " + display.CountOf(n, "connection") + " in the last ten minutes",
			Help:  advice + " To see the reason for each refusal:",
			Steps: steps(remedy.ShowEvents.With("type", "client_refused", "--since", "10m")),
		})
	}
	return out
}

// countDropped reads the losses, which unlike the metrics outlast a restart. The queues of bridges have problems of their own.
func (s state) countDropped() (n int64) {
	for _, l := range s.losses {
		for _, why := range l.GetReasons() {
			if why.GetReason() == loss.QueueFull.String() && !strings.HasPrefix(l.GetClientId(), message.BridgePrefix) {
				n += int64(why.GetMessages())
			}
		}
	}
	return n
}

// The metrics of the memory budget.
const (
	memoryPressureMetric = "memory_pressure"
	memoryUsedMetric     = "memory_used_bytes"
	memoryBudgetMetric   = "memory_budget_bytes"
)

// findMemoryProblems reports a node that is close to its memory budget.
func (s state) findMemoryProblems(node string, isWitness bool) []Problem {
	p := Problem{kind: finding.MemoryShort, Manual: remedy.Memory}
	switch budget.Pressure(s.gauges[memoryPressureMetric]) {
	case budget.High:
		p.severity, p.Help = upcoming, "If the use grows further, the largest queues refuse their publishers, and drop QoS 0 messages."
	case budget.Shedding:
		p.severity, p.Help = losing, "The largest queues refuse their publishers, and drop QoS 0 messages."
	case budget.Exhausted:
		p.severity, p.Help = faulty, "It refuses new sessions, and large or retained messages."
	default:
		return nil
	}
	p.Text = fmt.Sprintf("%s is short of memory: it uses %s of %s", node, display.Size(s.gauges[memoryUsedMetric]), display.Size(s.gauges[memoryBudgetMetric]))
	p.Help += " Disconnect stalled clients, or raise memory_budget and restart that node. To see what uses the memory:"
	if isWitness {
		p.Help = "A witness stores all sessions and retained messages. Raise its memory_budget and restart it. To see what uses the memory:"
	}
	p.Steps = steps(remedy.ShowNode.With("--node", node))
	return []Problem{p}
}
