package cli

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"os/signal"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin"
	"github.com/mqadmin/mqadmin/internal/admin/search"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // by default, garbage collection takes a third of these tests' processor time
	run := func() {
		ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
		defer stop()
		os.Exit(Run(ctx, os.Args, Process()))
	}
	testscript.Main(machine.Isolate(withBuiltProgram{m}), map[string]func(){"mqadmin": run, "vmq-admin": run})
}

// withBuiltProgram lets the scripts run the mqadmin that scripts/test.sh has built, if there is one. It starts three times as fast as the
// test program, which contains a whole broker.
type withBuiltProgram struct{ tests machine.Tests }

func (w withBuiltProgram) Run() int {
	bin := os.Getenv("MQADMIN_CLUSTERTEST_BIN")
	if bin == "" {
		return w.tests.Run()
	}
	dir, err := os.MkdirTemp("", "mqadmin-names")
	defer os.RemoveAll(dir)
	for _, name := range []string{"mqadmin", "vmq-admin"} {
		if err == nil {
			err = os.Symlink(filepath.Join(bin, "mqadmin"), filepath.Join(dir, name))
		}
	}
	if err := errors.Join(err, os.Setenv("PATH", dir+string(os.PathListSeparator)+os.Getenv("PATH"))); err != nil {
		fmt.Fprintln(os.Stderr, "linking to the built program:", err)
		return 1
	}
	return w.tests.Run()
}

// quickEnd is for GORACE: with the race detector each command would rest a
// second at its end.
const quickEnd = "atexit_sleep_ms=0"

// TestScript runs the whole program against the real admin service on a unix
// socket, with a made-up broker behind it.
func TestScript(t *testing.T) {
	t.Parallel()
	testscript.Run(t, testscript.Params{
		Dir:                 "testdata/script",
		UpdateScripts:       os.Getenv("UPDATE_GOLDEN") != "",
		RequireExplicitExec: true,
		RequireUniqueNames:  true,
		Setup: func(env *testscript.Env) error {
			dir, err := os.MkdirTemp("", "mq") // $WORK may be too long for a socket
			if err != nil {
				return err
			}
			env.Defer(func() { os.RemoveAll(dir) })
			path := filepath.Join(dir, "s")
			env.Setenv("GORACE", quickEnd)
			env.Setenv("MQADMIN_COMPLETION_TIMEOUT", "10s")
			env.Setenv("MQADMIN_SOCKET", path)
			env.Setenv("SOCKET", path)
			return serve(env, path)
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){"code": exitCode},
	})
}

// exitCode runs a command and checks its exit code: code 2 mqadmin cluster join.
// Alternatives are written 0|8.
func exitCode(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: code n command [args]")
	}
	err := ts.Exec(args[1], args[2:]...)
	got := "0"
	if e, ok := err.(interface{ ExitCode() int }); ok {
		got = itoa(e.ExitCode())
	} else if err != nil {
		ts.Fatalf("%v", err)
	}
	if !slices.Contains(strings.Split(args[0], "|"), got) {
		ts.Fatalf("exit code %s, want %s", got, args[0])
	}
}

func itoa(n int) string {
	if n < 10 {
		return string(rune('0' + n))
	}
	return itoa(n/10) + itoa(n%10)
}

func serve(env *testscript.Env, path string) error {
	b := &broker{reg: metrics.New()}
	b.reg.Counter("mqtt_pubcomp_sent", "PUBCOMP packets sent.", metrics.Label{Name: "mqtt_version", Value: "4"}).Add(12000)
	b.reg.Counter("mqtt_pubcomp_sent", "PUBCOMP packets sent.", metrics.Label{Name: "mqtt_version", Value: "5"}).Add(8000)
	b.reg.Gauge("retain_messages", "Retained messages.", func() int64 { return 3 })
	cfg := admin.Config{
		Name: nodeName, Cluster: b, Joiner: b, Leaver: b, Recovery: b, Owners: b, Node: b, Sessions: b, LocalSessions: b, Retained: retained{}, Routes: routes{},
		Peers: b, Metrics: b.reg, MetricsNamespace: "vernemq_", Logger: slog.New(slog.DiscardHandler),
	}
	if strings.HasSuffix(env.WorkDir, "nodes") { // nodes.txtar is about a member that is away
		b.away = []string{"VerneMQ@192.168.100.124"}
	}
	if strings.HasSuffix(env.WorkDir, "completion") { // completion.txtar has clients whose ids are commands
		b.clients = []string{"$(touch ran)one", "$(touch ran)two", "`touch ran`", "(touch ran)", "x;touch ran", "x|touch ran", "sensor-17", "sensor-18"}
	}
	srv, err := admin.New(cfg)
	if err != nil {
		return err
	}
	l, err := net.Listen("unix", path)
	if err != nil {
		return err
	}
	creds, err := admin.SocketTransport("")
	if err != nil {
		return err
	}
	done := make(chan error, 1)
	go func() { done <- srv.Serve(l, creds) }()
	env.Defer(func() { srv.Shutdown(context.Background()); <-done })
	return nil
}

// broker is one made-up member of a cluster of two.
type broker struct {
	reg *metrics.Registry
	// clients are the ids of its sessions; nil for two that the scripts know.
	clients []string
	// away has the names of the other members that calls are sent to.
	away []string
}

// nodeName is the name of the made-up broker.
const nodeName = "VerneMQ@192.168.100.123"

func (b *broker) Show() *pb.ShowClusterResponse {
	return &pb.ShowClusterResponse{
		Node: nodeName, Leader: nodeName, HasQuorum: true, ClusterId: message.ClusterID(7).String(),
		Members: []*pb.Member{
			{
				Node: nodeName, NodeId: message.NodeID(1).String(), Address: "192.168.100.123:44053",
				Version: "1.0.0", Role: pb.MemberRole_MEMBER_ROLE_LEADER, Running: true,
			},
			{
				Node: "VerneMQ@192.168.100.124", NodeId: message.NodeID(2).String(),
				Address: "192.168.100.124:44053", Version: "1.0.0", Role: pb.MemberRole_MEMBER_ROLE_VOTER,
			},
		},
	}
}

// Names and Conn: the other member is away.
func (b *broker) Names() []string { return slices.Clone(b.away) }

func (b *broker) DataNames() []string { return b.Names() }

func (b *broker) Conn(context.Context, string) (grpc.ClientConnInterface, error) {
	return nil, errors.New("no link to the node")
}

func (b *broker) JoinCluster(ctx context.Context, r *pb.JoinClusterRequest, progress func(pb.JoinPhase, string)) (*pb.JoinResult, error) {
	switch discovery := r.GetDiscoveryNode(); discovery {
	case "VerneMQ@127.0.0.1":
		return nil, apierror.New(pb.ErrorReason_ERROR_REASON_NODE_UNREACHABLE,
			"nothing answers at 127.0.0.1:44053", "node", discovery, "address", "127.0.0.1:44053")
	case "leaderless@h":
		return nil, apierror.New(pb.ErrorReason_ERROR_REASON_NO_LEADER, "the cluster has no leader")
	case "forever@h":
		<-ctx.Done()
		return nil, ctx.Err()
	}
	progress(pb.JoinPhase_JOIN_PHASE_CONNECT, "")
	progress(pb.JoinPhase_JOIN_PHASE_CATCH_UP, "")
	return &pb.JoinResult{Dropped: []string{"set max_client_id_size"}}, nil
}

func (b *broker) Leave(_ context.Context, r *pb.LeaveClusterRequest, progress func(*pb.LeaveProgress)) (pb.LeaveOutcome, error) {
	switch {
	case r.GetNode() == "dead@h" && len(r.GetAcceptRisks()) == 0:
		return 0, apierror.New(pb.ErrorReason_ERROR_REASON_RISK_NOT_ACCEPTED,
			"removing dead@h needs a majority, and there is none", "node", r.GetNode(),
			"command", "mqadmin cluster leave node=dead@h --accept-risk=quorum-loss")
	case r.GetNode() == "nobody@h":
		return 0, apierror.New(pb.ErrorReason_ERROR_REASON_NODE_UNKNOWN, "the cluster has no node named nobody@h", "node", r.GetNode())
	case r.GetCancel():
		return pb.LeaveOutcome_LEAVE_OUTCOME_RETURNED, nil
	case !r.GetKillSessions():
		return pb.LeaveOutcome_LEAVE_OUTCOME_CORDONED, nil
	}
	progress(&pb.LeaveProgress{Phase: pb.LeavePhase_LEAVE_PHASE_DRAIN, SessionsOnline: 2})
	progress(&pb.LeaveProgress{Phase: pb.LeavePhase_LEAVE_PHASE_MIGRATE, QueuesDone: 3, QueuesTotal: 10, MessagesDone: 90, MessagesTotal: 400})
	return pb.LeaveOutcome_LEAVE_OUTCOME_LEFT, nil
}

func (b *broker) PlanRecovery(_ context.Context, node string) (*pb.PlanRecoveryResponse, error) {
	if node == "alive@h" {
		return nil, apierror.New(pb.ErrorReason_ERROR_REASON_NOTHING_TO_FORCE, node+" is running and reachable", "node", node)
	}
	return &pb.PlanRecoveryResponse{
		Lost: []*pb.LostMember{
			{Node: node, LastContact: timestamppb.New(time.Unix(1700000000, 0)), Sessions: 1}, {Node: "late@h", Sessions: 3},
		},
		Members: []string{"left@h"},
	}, nil
}

func (b *broker) Status() *pb.GetNodeStatusResponse {
	return &pb.GetNodeStatusResponse{
		Node: nodeName, Version: "1.0.0", Ready: true, NumOnline: 2, Applied: 42, StartedAt: timestamppb.New(time.Unix(1700000000, 0)),
	}
}

func (b *broker) Ping() *pb.PingNodeResponse {
	return &pb.PingNodeResponse{Node: nodeName, Ready: true}
}

func (b *broker) Each(_ context.Context, _ search.Scope, fn func(*session.Info) bool) error {
	slices.Sort(b.clients)
	for _, id := range b.clients {
		if !fn(&session.Info{Info: queue.Info{ID: message.SessionID{ClientID: id}, State: queue.Drain}}) {
			break
		}
	}
	if b.clients != nil {
		return nil
	}
	for _, s := range []*session.Info{
		{
			Info:        queue.Info{ID: message.SessionID{ClientID: "alpha"}, State: queue.Online, StartedAt: time.UnixMilli(1700000000250)},
			Connections: []session.Connection{{User: "ann", Peer: netip.MustParseAddrPort("10.0.0.1:50123"), Protocol: 4, StartedAt: time.Unix(1700000001, 0)}},
		},
		{Info: queue.Info{ID: message.SessionID{ClientID: "evil\x1b[31m"}, State: queue.Offline, Durable: true, Pending: 2}},
	} {
		if !fn(s) {
			break
		}
	}
	return nil
}

func (b *broker) Locate(search.Scope) ([]string, bool) { return nil, false }

func (b *broker) Owner(id message.SessionID) string {
	if id.ClientID == "nobody" {
		return ""
	}
	return nodeName
}

func (b *broker) PurgeMarked(context.Context, message.SessionID, *queue.Mark) (int, error) {
	return 0, nil
}

func (b *broker) Subscribe(_ context.Context, _ message.SessionID, sub message.Subscription) (bool, error) {
	return sub.Filter == "sensors/#", nil
}

func (b *broker) Unsubscribe(_ context.Context, _ message.SessionID, filter string, _ bool) (bool, error) {
	return filter == "sensors/#", nil
}

func (b *broker) Import(context.Context, message.SessionID, []message.Subscription, bool) (message.Import, error) {
	return message.ImportCreated, nil
}

func (b *broker) Reauthorize(_ context.Context, _ message.SessionID, username string) ([]string, []string, error) {
	if username == "mallory" {
		return []string{"sensors/#"}, nil, nil
	}
	return nil, nil, nil
}

func (b *broker) Subscriptions(context.Context, message.SessionID) ([]message.Subscription, error) {
	return []message.Subscription{{Filter: "sensors/#", QoS: 2}}, nil
}

func (b *broker) Messages(context.Context, message.SessionID, msgstore.Inspection, int) ([]msgstore.Stored, error) {
	return nil, nil
}

func (b *broker) Missing(id message.SessionID) []string {
	if id.ClientID == "alpha" {
		return []string{"VerneMQ@192.168.100.124"}
	}
	return nil
}

func (b *broker) Disconnect(_ context.Context, r *pb.DisconnectSessionRequest) (*pb.DisconnectSessionResponse, error) {
	if r.GetClientId() == "nobody" {
		return &pb.DisconnectSessionResponse{}, nil
	}
	return &pb.DisconnectSessionResponse{Disconnected: true, Cleaned: r.GetCleanup(), Node: nodeName}, nil
}

// retained are three made-up messages, of which one has expired.
type retained struct{}

func (retained) Each(_ context.Context, _, from string, fn func(*message.Packed, int64) bool) error {
	for _, m := range []*message.Message{
		{Topic: "gone", Payload: []byte("x"), Expires: 1},
		{Topic: "sensors/17", Payload: []byte("21.5"), QoS: 1, Publisher: "sensor-17"},
		{Topic: "sensors/\x1b[31m", Payload: []byte{0xff, '\n'}},
	} {
		if m.Topic >= from && !fn(new(message.Pack(m, nil)), 1) {
			break
		}
	}
	return nil
}

func (retained) Delete(context.Context, string, string) error { return nil }

func (retained) Import(context.Context, *message.Message, bool) (message.Import, error) {
	return message.ImportCreated, nil
}

func (retained) DeleteExpired(context.Context, string, string, time.Time) (bool, error) {
	return true, nil
}

// routes are made-up subscribers.
type routes struct{}

func (routes) EachRoute(_ context.Context, _, _ string, fn func(search.Route) bool) error {
	for _, r := range []search.Route{
		{Filter: "jobs", Group: "g", Node: nodeName},
		{Filter: "sensors/#", Node: nodeName},
		{Filter: "sensors/#", Node: "VerneMQ@192.168.100.124"},
	} {
		if !fn(r) {
			break
		}
	}
	return nil
}

// TestContract tests the dry runs against real brokers.

func (b *broker) DescribeMember(string) (string, int, error) { return "", 0, errors.ErrUnsupported }

func (b *broker) CheckAuthorization(context.Context, message.SessionID, string) ([]string, []string, error) {
	return nil, nil, errors.ErrUnsupported
}
