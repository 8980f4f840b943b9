package admin

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/search"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/apikey"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(machine.Isolate(m)) }

// fake is a broker with one func per question; a nil one has a plain answer.
type fake struct {
	// onRead is called for each session that a search has to read.
	onRead     func()
	name       string // "" is n1
	cluster    func() *pb.ShowClusterResponse
	join       func(context.Context, string, func(pb.JoinPhase, string)) ([]string, error)
	leave      func(context.Context, *pb.LeaveClusterRequest, func(*pb.LeaveProgress)) (pb.LeaveOutcome, error)
	plan       func() error
	disconnect func(context.Context, *pb.DisconnectSessionRequest) (*pb.DisconnectSessionResponse, error)
	subs       func(context.Context, message.SessionID) ([]message.Subscription, error)
	msgs       func(context.Context, message.SessionID) ([]msgstore.Stored, error)
	missing    func(message.SessionID) []string
	scope      func(search.Scope)
	locate     func(search.Scope) ([]string, bool)
	sessions   []*session.Info
	owner      func(message.SessionID) string

	retained []*message.Message
	imported func(id message.SessionID, subs []message.Subscription, try bool) (message.Import, error)
	deleted  func(ctx context.Context, mountpoint, topic string) error
	routes   []search.Route // in order
	// routesRead counts the routes that EachRoute has given out.
	routesRead int
	started    time.Time
	purged     int

	subscribe   func(context.Context, message.SessionID, message.Subscription) (bool, error)
	unsubscribe func(context.Context, message.SessionID, string, bool) (bool, error)
	reauthorize func(context.Context, message.SessionID, string) ([]string, []string, error)
}

func (f *fake) Show() *pb.ShowClusterResponse {
	if f.cluster == nil {
		return &pb.ShowClusterResponse{}
	}
	return f.cluster()
}

func (f *fake) JoinCluster(ctx context.Context, r *pb.JoinClusterRequest, p func(pb.JoinPhase, string)) (*pb.JoinResult, error) {
	dropped, err := f.join(ctx, r.GetDiscoveryNode(), p)
	return &pb.JoinResult{Dropped: dropped}, err
}

func (f *fake) DescribeMember(string) (string, int, error) { return "", 0, errors.ErrUnsupported }

func (f *fake) CheckAuthorization(context.Context, message.SessionID, string) ([]string, []string, error) {
	return nil, nil, errors.ErrUnsupported
}

func (f *fake) PlanRecovery(_ context.Context, node string) (*pb.PlanRecoveryResponse, error) {
	if f.plan != nil {
		return nil, f.plan()
	}
	return &pb.PlanRecoveryResponse{Members: []string{"n1"}, Lost: []*pb.LostMember{{Node: node, Sessions: 2}}, Complete: true}, nil
}

func (f *fake) Leave(ctx context.Context, r *pb.LeaveClusterRequest, p func(*pb.LeaveProgress)) (pb.LeaveOutcome, error) {
	return f.leave(ctx, r, p)
}

func (f *fake) Status() *pb.GetNodeStatusResponse {
	return &pb.GetNodeStatusResponse{Node: "n1", NumOnline: 3, StartedAt: timestamp(f.started)}
}
func (f *fake) Ping() *pb.PingNodeResponse { return &pb.PingNodeResponse{Node: "n1", Ready: true} }
func (f *fake) Each(_ context.Context, s search.Scope, fn func(*session.Info) bool) error {
	if f.scope != nil {
		f.scope(s)
	}
	for _, sess := range f.sessions {
		of := sess.ID.Key() >= s.From.Key() && (s.Accept == nil || s.Accept(sess.ID))
		if of && s.Count != nil && s.Count(max(1, len(sess.Connections))) {
			continue
		}
		if of && f.onRead != nil {
			f.onRead()
		}
		if !fn(sess) {
			break
		}
	}
	return nil
}

func (f *fake) Locate(s search.Scope) ([]string, bool) {
	if f.locate == nil {
		return nil, false
	}
	return f.locate(s)
}

func (f *fake) Owner(id message.SessionID) string {
	if f.owner == nil {
		return "n1"
	}
	return f.owner(id)
}

func (f *fake) Subscribe(ctx context.Context, id message.SessionID, sub message.Subscription) (bool, error) {
	return f.subscribe(ctx, id, sub)
}

func (f *fake) Unsubscribe(ctx context.Context, id message.SessionID, filter string, tell bool) (bool, error) {
	return f.unsubscribe(ctx, id, filter, tell)
}

func (f *fake) Import(_ context.Context, id message.SessionID, subs []message.Subscription, try bool) (message.Import, error) {
	return f.imported(id, subs, try)
}

func (f *fake) Reauthorize(ctx context.Context, id message.SessionID, username string) ([]string, []string, error) {
	return f.reauthorize(ctx, id, username)
}

func (f *fake) Subscriptions(ctx context.Context, id message.SessionID) ([]message.Subscription, error) {
	if f.subs == nil {
		return nil, nil
	}
	return f.subs(ctx, id)
}

func (f *fake) Messages(ctx context.Context, id message.SessionID, _ msgstore.Inspection, _ int) ([]msgstore.Stored, error) {
	if f.msgs == nil {
		return nil, nil
	}
	return f.msgs(ctx, id)
}

func (f *fake) Missing(id message.SessionID) []string {
	if f.missing == nil {
		return nil
	}
	return f.missing(id)
}

func (f *fake) Disconnect(ctx context.Context, r *pb.DisconnectSessionRequest) (*pb.DisconnectSessionResponse, error) {
	return f.disconnect(ctx, r)
}

func (f *fake) PurgeMarked(context.Context, message.SessionID, *queue.Mark) (int, error) {
	return f.purged, nil
}

// as identifies every caller on a listener as id.
func as(id Identity) credentials.TransportCredentials {
	return handshake{proto: "test", server: func(c net.Conn) (net.Conn, Identity, error) { return c, id, nil }}
}

var adminID = Identity{Name: "tester", Role: pb.Role_ROLE_ADMIN}

// start serves f and returns a connection to it.
func start(t testing.TB, f *fake, change func(*Config), creds credentials.TransportCredentials) *grpc.ClientConn {
	t.Helper()
	cfg := Config{
		Name: cmp.Or(f.name, "n1"), Cluster: f, Joiner: f, Leaver: f, Recovery: f, Owners: f, Node: f, Sessions: f, LocalSessions: f,
		Retained: fakeRetained{f}, Routes: fakeRoutes{f}, Peers: fakePeers{}, Metrics: metrics.New(), Logger: slog.New(slog.DiscardHandler),
	}
	if change != nil {
		change(&cfg)
	}
	s, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	l := bufconn.Listen(1 << 16)
	done := make(chan error, 1)
	go func() { done <- s.Serve(l, creds) }()
	conn, err := grpc.NewClient("passthrough:///test", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return l.DialContext(ctx) }))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		conn.Close()
		s.Shutdown(t.Context())
		if err := <-done; err != nil && !errors.Is(err, ErrClosed) { // a short test can end before Serve begins
			t.Errorf("Serve returned %v", err)
		}
	})
	return conn
}

// startOlder returns a connection to a member whose version has none of the services.
func startOlder(t *testing.T) *grpc.ClientConn {
	t.Helper()
	l, older := bufconn.Listen(1<<16), grpc.NewServer()
	go older.Serve(l)
	conn, err := grpc.NewClient("passthrough:///test", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return l.DialContext(ctx) }))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		conn.Close()
		older.Stop()
	})
	return conn
}

func discard() *slog.Logger { return slog.New(slog.DiscardHandler) }

func newServer(t *testing.T, f *fake) *Server {
	t.Helper()
	s, err := New(Config{
		Name: "n1", Cluster: f, Joiner: f, Leaver: f, Recovery: f, Owners: f, Node: f, Sessions: f, LocalSessions: f,
		Retained: fakeRetained{f}, Routes: fakeRoutes{f}, Peers: fakePeers{}, Metrics: metrics.New(), Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func reasonOf(err error) string {
	for _, d := range status.Convert(err).Details() {
		if info, ok := d.(*errdetails.ErrorInfo); ok {
			return info.GetReason()
		}
	}
	return ""
}

func TestEveryMethodHasARole(t *testing.T) {
	roles := methodRoles()
	if len(roles) < 9 {
		t.Errorf("only %d methods were found", len(roles))
	}
	for method, role := range roles {
		if role == pb.Role_ROLE_UNSPECIFIED {
			t.Errorf("%s has no role", method)
		}
		if strings.HasSuffix(method, "/ShowApiKeys") || strings.HasSuffix(method, "/ShowAudit") {
			continue // these show roles and past actions
		}
		if strings.Contains(method, "Show") && role != pb.Role_ROLE_VIEWER {
			t.Errorf("%s only reads and needs %s", method, role)
		}
	}
}

func TestEveryReasonHasACode(t *testing.T) {
	for n := range pb.ErrorReason_name {
		if _, ok := reasonCodes[pb.ErrorReason(n)]; !ok && n != 0 {
			t.Errorf("%s has no status code", pb.ErrorReason(n))
		}
	}
}

func TestRolesAreChecked(t *testing.T) {
	f := &fake{
		disconnect: func(context.Context, *pb.DisconnectSessionRequest) (*pb.DisconnectSessionResponse, error) {
			return &pb.DisconnectSessionResponse{}, nil
		},
		join: func(context.Context, string, func(pb.JoinPhase, string)) ([]string, error) {
			return nil, nil
		},
	}
	type allowed struct{ show, disconnect, join bool }
	for id, want := range map[Identity]allowed{
		{Name: "x"}: {},
		KeyIdentity(apikey.Key{Scope: apikey.Management, Role: apikey.Worker, Groups: []string{"g"}}): {},
		{Name: "x", Role: pb.Role_ROLE_VIEWER}:                                                        {show: true},
		{Name: "x", Role: pb.Role_ROLE_OPERATOR}:                                                      {show: true, disconnect: true},
		{Name: "x", Role: pb.Role_ROLE_ADMIN}:                                                         {true, true, true},
	} {
		conn, role := start(t, f, nil, as(id)), id.nameRole()
		check := func(what string, err error, want bool) {
			t.Helper()
			if (err == nil) != want {
				t.Errorf("%s as %s: %v", what, role, err)
			}
			if err != nil && (status.Code(err) != codes.PermissionDenied || reasonOf(err) != "ROLE_TOO_LOW") {
				t.Errorf("%s as %s: code %s, reason %s", what, role, status.Code(err), reasonOf(err))
			}
		}
		_, err := pb.NewClusterServiceClient(conn).ShowCluster(t.Context(), &pb.ShowClusterRequest{})
		check("show", err, want.show)
		_, err = pb.NewSessionServiceClient(conn).DisconnectSession(t.Context(), &pb.DisconnectSessionRequest{ClientId: "c"})
		check("disconnect", err, want.disconnect)
		stream, err := pb.NewClusterServiceClient(conn).JoinCluster(t.Context(), &pb.JoinClusterRequest{DiscoveryNode: "n"})
		if err == nil {
			_, err = stream.Recv()
		}
		check("join", err, want.join)
	}
}

func TestUnidentifiedCallersAreRefused(t *testing.T) {
	conn := start(t, &fake{}, nil, insecure.NewCredentials())
	_, err := pb.NewNodeServiceClient(conn).PingNode(t.Context(), &pb.PingNodeRequest{})
	if status.Code(err) != codes.Unauthenticated {
		t.Errorf("got %v", err)
	}
}

func TestErrorsGetTheirStatus(t *testing.T) {
	for _, tc := range []struct {
		err    error
		code   codes.Code
		reason string
	}{
		{apierror.New(pb.ErrorReason_ERROR_REASON_NODE_UNKNOWN, "no member x", "node", "x"), codes.NotFound, "NODE_UNKNOWN"},
		{fmt.Errorf("from below: %w", meta.ErrNoQuorum), codes.Unavailable, "NO_QUORUM"},
		{context.DeadlineExceeded, codes.DeadlineExceeded, "TIMEOUT"},
		{errors.New("odd"), codes.Internal, "INTERNAL"},
		{status.Error(codes.Aborted, "of a peer"), codes.Aborted, ""},
	} {
		conn := start(t, &fake{plan: func() error { return tc.err }}, nil, as(adminID))
		_, err := pb.NewClusterServiceClient(conn).PlanRecovery(t.Context(), &pb.PlanRecoveryRequest{Node: "n2"})
		if status.Code(err) != tc.code || reasonOf(err) != tc.reason {
			t.Errorf("%v: code %s, reason %q", tc.err, status.Code(err), reasonOf(err))
		}
	}
}

func TestPanicEndsOneCallOnly(t *testing.T) {
	var log bytes.Buffer
	f := &fake{cluster: func() *pb.ShowClusterResponse { panic("boom") }}
	conn := start(t, f, func(c *Config) { c.Logger = slog.New(slog.NewTextHandler(&log, nil)) }, as(adminID))
	_, err := pb.NewClusterServiceClient(conn).ShowCluster(t.Context(), &pb.ShowClusterRequest{})
	if status.Code(err) != codes.Internal || strings.Contains(err.Error(), "boom") {
		t.Errorf("got %v", err)
	}
	if _, err := pb.NewNodeServiceClient(conn).PingNode(t.Context(), &pb.PingNodeRequest{}); err != nil {
		t.Error(err)
	}
	if !strings.Contains(log.String(), "boom") {
		t.Errorf("the log does not tell: %s", &log)
	}
}

func TestMutatingCallsAreAudited(t *testing.T) {
	var log bytes.Buffer
	f := &fake{disconnect: func(context.Context, *pb.DisconnectSessionRequest) (*pb.DisconnectSessionResponse, error) {
		return nil, apierror.New(pb.ErrorReason_ERROR_REASON_NO_QUORUM, "no majority")
	}}
	conn := start(t, f, func(c *Config) { c.Logger = slog.New(slog.NewTextHandler(&log, nil)) }, as(adminID))
	_, _ = pb.NewSessionServiceClient(conn).DisconnectSession(t.Context(), &pb.DisconnectSessionRequest{ClientId: "c1", Cleanup: true})
	_, _ = pb.NewNodeServiceClient(conn).PingNode(t.Context(), &pb.PingNodeRequest{})
	line := log.String()
	for _, want := range []string{"SessionService/DisconnectSession", "caller=tester", "c1", "code=Unavailable", `error="no majority"`} {
		if !strings.Contains(line, want) {
			t.Errorf("no %s in %s", want, line)
		}
	}
	if strings.Contains(line, "PingNode") {
		t.Errorf("a call that only reads is in the audit log: %s", line)
	}
}

func TestLeaveDefaultsAndProgress(t *testing.T) {
	f := &fake{leave: func(_ context.Context, r *pb.LeaveClusterRequest, p func(*pb.LeaveProgress)) (pb.LeaveOutcome, error) {
		if r.GetSummaryInterval().AsDuration() != defaultSummaryInterval || r.GetTimeout().AsDuration() != defaultLeaveTimeout || len(r.GetAcceptRisks()) != 1 {
			t.Errorf("got %+v", r)
		}
		p(&pb.LeaveProgress{Phase: pb.LeavePhase_LEAVE_PHASE_MIGRATE, QueuesDone: 3, QueuesTotal: 10})
		return pb.LeaveOutcome_LEAVE_OUTCOME_LEFT, nil
	}}
	conn := start(t, f, nil, as(adminID))
	stream, err := pb.NewClusterServiceClient(conn).LeaveCluster(t.Context(),
		&pb.LeaveClusterRequest{Node: "n1", AcceptRisks: []pb.Risk{pb.Risk_RISK_QUORUM_LOSS}})
	if err != nil {
		t.Fatal(err)
	}
	first, err := stream.Recv()
	if err != nil || first.GetProgress().GetPhase() != pb.LeavePhase_LEAVE_PHASE_MIGRATE || first.GetProgress().GetQueuesTotal() != 10 {
		t.Errorf("progress: %v, %v", first, err)
	}
	last, err := stream.Recv()
	if err != nil || last.GetResult().GetOutcome() != pb.LeaveOutcome_LEAVE_OUTCOME_LEFT {
		t.Errorf("result: %v, %v", last, err)
	}
}

func TestMissingArguments(t *testing.T) {
	conn := start(t, &fake{}, nil, as(adminID))
	_, err := pb.NewSessionServiceClient(conn).DisconnectSession(t.Context(), &pb.DisconnectSessionRequest{})
	if reasonOf(err) != "MISSING_ARGUMENT" {
		t.Error(err)
	}
	stream, err := pb.NewClusterServiceClient(conn).LeaveCluster(t.Context(), &pb.LeaveClusterRequest{})
	if err == nil {
		_, err = stream.Recv()
	}
	if reasonOf(err) != "MISSING_ARGUMENT" {
		t.Error(err)
	}
	if _, err := New(Config{}); err == nil {
		t.Error("an empty configuration was accepted")
	}
}

// fakeRetained and fakeRoutes have the data of a fake.
type (
	fakeRetained struct{ f *fake }
	fakeRoutes   struct{ f *fake }
)

func (r fakeRetained) Each(_ context.Context, mountpoint, topic string, fn func(*message.Packed, int64) bool) error {
	for _, m := range r.f.retained {
		if m.Mountpoint+"\x00"+m.Topic >= mountpoint+"\x00"+topic && !fn(new(message.Pack(m, nil)), 1) {
			break
		}
	}
	return nil
}

func (r fakeRetained) Delete(ctx context.Context, mountpoint, topic string) error {
	return r.f.deleted(ctx, mountpoint, topic)
}

func (r fakeRetained) Import(_ context.Context, m *message.Message, try bool) (message.Import, error) {
	if !try {
		r.f.retained = append(r.f.retained, m)
	}
	return message.ImportUpdated, nil
}

func (r fakeRetained) DeleteExpired(ctx context.Context, mountpoint, topic string, _ time.Time) (bool, error) {
	return topic != "replaced", r.f.deleted(ctx, mountpoint, topic)
}

func (r fakeRoutes) EachRoute(_ context.Context, mountpoint, filter string, fn func(search.Route) bool) error {
	for _, rt := range r.f.routes {
		if rt.Mountpoint < mountpoint || rt.Mountpoint == mountpoint && rt.Filter < filter {
			continue
		}
		if r.f.routesRead++; !fn(rt) {
			break
		}
	}
	return nil
}
