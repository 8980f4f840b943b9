package admin

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/fullstorydev/grpchan/inprocgrpc"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/reflection"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/groupstats"
	"github.com/mqadmin/mqadmin/internal/admin/query"
	"github.com/mqadmin/mqadmin/internal/admin/sso"
	"github.com/mqadmin/mqadmin/internal/base/budget"
	"github.com/mqadmin/mqadmin/internal/base/steady"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// Config has the settings and collaborators of a Server.
type Config struct {
	// IsWitness is set if this node has no clients, bridges or sinks.
	IsWitness bool
	// LeaderTimeout is how long a leader continues without answers from a majority.
	LeaderTimeout time.Duration
	// Name is this node's.
	Name     string
	Cluster  Cluster
	Joiner   Joiner
	Leaver   Leaver
	Recovery Recovery
	Owners   Owners
	Node     Node
	Sessions query.Sessions
	// LocalSessions change at the request of an operator.
	LocalSessions LocalSessions
	Retained      Retained
	QueueImports  QueueImports
	Routes        query.Routes
	Queues        query.Queues
	QueueMarks    QueueMarks
	Activity      Activity
	Metrics       Metrics
	Finalizer     Finalizer
	// History is shown with the metrics; nil: there is none.
	History History
	Peers   Peers // nil: a node alone
	// PeerProcesses may be nil. Then an unreachable node never counts as stopped.
	PeerProcesses PeerProcesses
	// Settings are shown and changed; nil: the calls about them are not served.
	Settings Settings
	// Keys are checked when callers send one; nil: there are none.
	Keys APIKeys
	// SignOn verifies the tokens of the identity provider; nil: there is none.
	SignOn *sso.Provider
	// Audit gets an entry for each call that changes something or is refused, and with AuditReads
	// for all calls; may be nil.
	Audit      Audit
	AuditReads bool
	// The fields below describe the broker itself. All may be nil.
	Listeners    Listeners
	Plugins      Plugins
	Bridges      Bridges
	Logs         Logs
	Certificates Certificates
	Console      Console
	Traces       Traces
	Webhooks     Webhooks
	Diagnosis    Diagnosis
	Scripts      Scripts
	Losses       Losses
	Unmatched    Unmatched
	Events       Events
	Bans         Bans
	Backups      Backups
	// Groups, Delayed, GroupMonitor and Declarations are all set or all nil.
	Groups       groupinfo.Engine
	Delayed      Delayed
	GroupMonitor *groupstats.Monitor
	Declarations Declarations
	// Sinks may be nil. Otherwise it needs Groups.
	Sinks Sinks
	// Workers may be nil, and needs Groups.
	Workers Workers
	// ListTakenOver returns the nodes that are down, and whose jobs this node delivers. It may be nil.
	ListTakenOver func() []string
	// ListFullLimits and ListTroubles may be nil.
	ListFullLimits func() []*pb.FullLimit
	ListTroubles   func() []session.Trouble
	// CheckPayloadSize returns the limit that a job would exceed. It is needed with Workers.
	CheckPayloadSize func(size int64) error
	// HandOver reserves a session for a user, and reports whether that is a change.
	HandOver func(ctx context.Context, id message.SessionID, user string, dryRun bool) (isChange bool, err error)
	// ResolveTopic is session.Manager.ResolveTopic. It may be nil.
	ResolveTopic func(name string) (string, error)
	// Users, Access and Manifests are all set or all nil.
	Users     Users
	Access    AccessChecker
	Manifests Manifests
	// Jobs may be nil; then the calls for routine jobs are not served.
	Jobs *Jobs
	// MaxUploadBytes limits the files of one call; 0 is no limit.
	MaxUploadBytes int
	// Budget is the memory budget of the node; nil means no limit.
	Budget *budget.Budget
	// Identify recognises callers on servers that were not started with Serve,
	// see ServerOptions; optional.
	Identify func(context.Context) (Identity, bool)
	// Logger gets the audit lines; required.
	Logger *slog.Logger
	// Registry counts calls, refusals and failures; optional.
	Registry *metrics.Registry
	// MaxTopicDepth returns the most levels of a topic that a client may use; nil: any number.
	MaxTopicDepth func() int
	// MetricsNamespace goes before names in Prometheus' format.
	MetricsNamespace string
	// CallTimeout ends unary calls that came without a deadline; 60 s when 0.
	CallTimeout time.Duration
	// PeerTimeout is how long another member may be silent before the answer
	// goes out without it; 5 s when nil.
	PeerTimeout func() time.Duration
	// MaxCalls bounds the calls of one role, or on the unix socket, that run at once; further ones wait. 100 when 0.
	MaxCalls int
	// MaxStreams bounds their streams of events and traces; further ones are refused. 100 when 0.
	MaxStreams int
	// MaxRegexpSize bounds the regular expressions of one request, see package query. 100,000 when 0.
	MaxRegexpSize int
	// MaxViewerBytes bounds the payloads that a call of a viewer holds at once; 0 is no limit.
	MaxViewerBytes int
	// MaxViewerMessage bounds a message that a call of a viewer reads from disk; 0 is no limit.
	MaxViewerMessage int
	// MaxListEntries bounds each list in a request that only reads. 2000 when 0.
	MaxListEntries int
	// MaxConnections bounds the connections of one listener; 1000 when 0.
	MaxConnections int
	// Clock measures expiry; nil stands for the wall clock.
	Clock *steady.Clock
}

// maxRequest is the longest request in bytes: a client id and a mountpoint of
// 64 KiB each, and filters, fit.
const maxRequest = 1 << 20

// maxLocalRequest lets a large retained message be imported through the unix socket. A request is read before its caller is
// authorized, so the limit for the network stays low.
const maxLocalRequest = 64 << 20

func chooseMaxRequest(l net.Listener) int {
	if l.Addr().Network() == "unix" {
		return maxLocalRequest
	}
	return maxRequest
}

// Server answers mqadmin, on as many listeners as it is given.
type Server struct {
	cfg     Config
	lists   *query.Engine
	roles   map[string]pb.Role
	calls   *metrics.Counter
	failed  *metrics.Counter
	refused *metrics.Counter
	unary   *metrics.Histogram
	streams *metrics.Histogram
	waited  *metrics.Counter
	crowded *metrics.Counter
	unkept  *metrics.Counter
	// refusals limits the entries for refused callers; summed counts the others.
	refusals refusals
	summed   *metrics.Counter
	// capacity bounds the calls that run; overLimit counts those that a limit has refused.
	capacity  map[class]capacity
	overLimit *metrics.Counter
	// local is the channel for callers within this process, see Connect.
	local func() *inprocgrpc.Channel
	// stoppedPeers maps the name of a node to the incarnation in which it accepted a StopNode call from this server.
	stoppedPeers sync.Map
	// workCalls has each running *workCall as a key.
	workCalls sync.Map
	// stopping ends when Shutdown begins, and with it the streams that have no end of their own.
	stopping   context.Context //nolint:containedctx // it lasts as long as the server
	endStreams context.CancelFunc

	mu      sync.Mutex // guards servers, closed
	servers []*grpc.Server
	closed  bool
}

// ErrClosed is returned by Serve after Shutdown.
var ErrClosed = errors.New("admin server is closed")

// errStopping has the status of a lost connection, so that the caller continues on another node.
var errStopping = status.Error(codes.Unavailable, "the node is stopping")

// New checks cfg and returns a Server that does not listen yet.
func New(cfg Config) (*Server, error) {
	if cfg.Cluster == nil || cfg.Joiner == nil || cfg.Leaver == nil || cfg.Recovery == nil || cfg.Owners == nil {
		return nil, errors.New("admin: Cluster, Joiner, Leaver, Recovery and Owners are required")
	}
	if cfg.Node == nil || cfg.Sessions == nil || cfg.LocalSessions == nil || cfg.Retained == nil || cfg.Routes == nil || cfg.Metrics == nil || cfg.Logger == nil {
		return nil, errors.New("admin: Node, Sessions, LocalSessions, Retained, Routes, Metrics and Logger are required")
	}
	if cfg.CallTimeout == 0 {
		cfg.CallTimeout = time.Minute
	}
	if cfg.PeerTimeout == nil {
		cfg.PeerTimeout = func() time.Duration { return 5 * time.Second }
	}
	if cfg.MaxTopicDepth == nil {
		cfg.MaxTopicDepth = func() int { return 0 }
	}
	cfg.MaxCalls, cfg.MaxStreams, cfg.MaxRegexpSize = cmp.Or(cfg.MaxCalls, 100), cmp.Or(cfg.MaxStreams, 100), cmp.Or(cfg.MaxRegexpSize, 100_000)
	cfg.MaxConnections, cfg.MaxListEntries = cmp.Or(cfg.MaxConnections, 1000), cmp.Or(cfg.MaxListEntries, 2000)
	cfg.Budget = cmp.Or(cfg.Budget, budget.New(budget.Unlimited))
	s := &Server{
		cfg:     cfg,
		roles:   methodRoles(),
		waited:  cfg.Registry.Counter("admin_calls_waited", "Admin API calls that had to wait because admin.max_concurrent_calls was reached."),
		crowded: cfg.Registry.Counter("admin_connections_waited", "Admin API connections that had to wait because admin.max_connections was reached."),
		unkept:  cfg.Registry.Counter("audit_failed", "Admin API calls that could not be written to the audit log."),
		summed: cfg.Registry.Counter("audit_refusals_summed",
			"Refused admin API calls that were not logged individually in the audit log. "+
				"If a caller is refused too often within a minute, the broker writes one summary entry for the remaining refusals."),
		calls:  cfg.Registry.Counter("admin_calls", "Admin API calls."),
		failed: cfg.Registry.Counter("admin_calls_failed", "Admin API calls that failed."),
		refused: cfg.Registry.Counter("admin_calls_refused",
			"Admin API calls that were refused because the caller was not authenticated or lacked the required role."),
	}
	s.overLimit = cfg.Registry.Counter("admin_calls_over_limit",
		"Admin API calls that were refused because they exceeded one of these limits: admin.max_streams, admin.max_regexp_size, admin.max_list_entries, "+
			"admin.max_viewer_bytes or admin.max_viewer_message_size.")
	s.lists = &query.Engine{
		Clock: cfg.Clock,
		Node:  cfg.Name, Sessions: cfg.Sessions, Queues: cfg.Queues, Retained: cfg.Retained, Routes: cfg.Routes,
		Peers: cfg.Peers, PeerTimeout: cfg.PeerTimeout, Recover: s.recoverPanic,
	}
	if cfg.Users != nil {
		cfg.Users.SetSessions(s.lists)
	}
	if cfg.Manifests != nil && cfg.Groups != nil {
		cfg.Manifests.SetGroups(groupService{s: s})
	}
	s.capacity = map[class]capacity{}
	for _, c := range allClasses() {
		s.capacity[c] = capacity{calls: make(pool, cfg.MaxCalls), streams: make(pool, cfg.MaxStreams)}
	}
	s.stopping, s.endStreams = context.WithCancel(context.Background())
	s.refusals.write = s.writeRefusals
	s.local = sync.OnceValue(s.openLocal)
	took := func(kind string) *metrics.Histogram {
		return cfg.Registry.Histogram("admin_call_microseconds", "Duration of admin API calls. A streaming call is measured until its stream ends.",
			metrics.Latencies(), metrics.Label{Name: "kind", Value: kind})
	}
	s.unary, s.streams = took("unary"), took("stream")
	return s, nil
}

// Serve answers calls on l until Shutdown, when it returns nil, or until l fails. The transport,
// SocketTransport or TLSTransport, identifies the callers.
func (s *Server) Serve(l net.Listener, transport credentials.TransportCredentials) error {
	opts := append(s.ServerOptions(),
		grpc.Creds(transport),
		grpc.MaxRecvMsgSize(chooseMaxRequest(l)),
		grpc.MaxConcurrentStreams(uint32(s.cfg.MaxCalls+s.cfg.MaxStreams+1)), // one more, which gets the refusal
		grpc.ConnectionTimeout(10*time.Second),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: time.Minute, Timeout: 20 * time.Second}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: 10 * time.Second, PermitWithoutStream: true}),
	)
	g := grpc.NewServer(opts...)
	s.Register(g)
	reflection.Register(describedServices{g})
	alive := health.NewServer()
	healthpb.RegisterHealthServer(g, alive)
	defer alive.Shutdown()
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		l.Close()
		return ErrClosed
	}
	s.servers = append(s.servers, g)
	s.mu.Unlock()
	if err := g.Serve(limitConnections(l, s.cfg.MaxConnections, s.crowded)); err != nil && !errors.Is(err, grpc.ErrServerStopped) {
		return err
	}
	return nil
}

// Register adds the services to an existing gRPC server, made with ServerOptions.
func (s *Server) Register(r grpc.ServiceRegistrar) {
	r = guardedNames{r}
	pb.RegisterClusterServiceServer(r, clusterService{s: s})
	pb.RegisterNodeServiceServer(r, nodeService{s: s})
	pb.RegisterSessionServiceServer(r, sessionService{s: s})
	pb.RegisterRetainServiceServer(r, retainService{s: s})
	pb.RegisterRouteServiceServer(r, routeService{s: s})
	pb.RegisterMetricsServiceServer(r, metricsService{s: s})
	if s.cfg.Activity != nil {
		pb.RegisterActivityServiceServer(r, activityService{s: s})
	}
	if s.cfg.Queues != nil {
		pb.RegisterQueueServiceServer(r, queueService{s: s})
	}
	if s.cfg.Settings != nil {
		pb.RegisterSettingServiceServer(r, settingService{s: s})
	}
	pb.RegisterApiKeyServiceServer(r, keyService{s: s})
	pb.RegisterIdentityServiceServer(r, identityService{s: s})
	pb.RegisterReadinessServiceServer(r, readinessService{s: s})
	pb.RegisterAuditServiceServer(r, auditService{s: s})
	if s.cfg.Listeners != nil {
		pb.RegisterListenerServiceServer(r, listenerService{s: s})
	}
	if s.cfg.Plugins != nil {
		pb.RegisterPluginServiceServer(r, pluginService{s: s})
	}
	if s.cfg.Sinks != nil {
		pb.RegisterSinkServiceServer(r, sinkService{s: s})
	}
	if s.cfg.Bridges != nil {
		pb.RegisterBridgeServiceServer(r, bridgeService{s: s})
	}
	if s.cfg.Logs != nil {
		pb.RegisterLogServiceServer(r, logService{s: s})
	}
	if s.cfg.Certificates != nil {
		pb.RegisterTLSServiceServer(r, tlsService{s: s})
	}
	if s.cfg.Console != nil {
		pb.RegisterConsoleServiceServer(r, consoleService{s: s})
	}
	if s.cfg.Traces != nil {
		pb.RegisterTraceServiceServer(r, traceService{s: s})
	}
	if s.cfg.Webhooks != nil {
		pb.RegisterWebhookServiceServer(r, webhookService{s: s})
	}
	if s.cfg.Diagnosis != nil {
		pb.RegisterDiagnosisServiceServer(r, diagnosisService{s: s})
	}
	if s.cfg.Events != nil {
		pb.RegisterEventServiceServer(r, eventService{s: s})
	}
	if s.cfg.Bans != nil {
		pb.RegisterBanServiceServer(r, banService{s: s})
	}
	if s.cfg.Groups != nil {
		pb.RegisterGroupServiceServer(r, groupService{s: s})
		pb.RegisterJobServiceServer(r, jobService{groups: groupService{s: s}})
		pb.RegisterDelayedServiceServer(r, delayedService{s: s})
	}
	if s.cfg.Workers != nil {
		pb.RegisterWorkServiceServer(r, workService{s: s})
	}
	if s.cfg.Backups != nil {
		pb.RegisterBackupServiceServer(r, backupService{s: s})
	}
	if s.cfg.Users != nil {
		pb.RegisterUserServiceServer(r, userService{s: s})
		pb.RegisterManifestServiceServer(r, manifestService{s: s})
	}
	if s.cfg.Jobs != nil {
		s.registerJobs(r)
	}
	if s.cfg.Losses != nil {
		pb.RegisterLossServiceServer(r, lossService{s: s})
	}
	if s.cfg.Unmatched != nil {
		pb.RegisterUnmatchedServiceServer(r, unmatchedService{s: s})
	}
	if s.cfg.Scripts != nil {
		pb.RegisterScriptServiceServer(r, scriptService{s: s})
	}
}

// ServerOptions returns the interceptors. They let calls of other services
// pass untouched.
func (s *Server) ServerOptions() []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.ChainUnaryInterceptor(s.interceptUnary),
		grpc.ChainStreamInterceptor(s.interceptStream),
	}
}

// Shutdown stops accepting, waits for running calls until ctx ends, and then
// cuts them off. It ends endless streams at once.
func (s *Server) Shutdown(ctx context.Context) {
	s.endStreams()
	s.mu.Lock()
	servers := s.servers
	s.servers, s.closed = nil, true
	s.mu.Unlock()
	var wg sync.WaitGroup
	for _, g := range servers {
		wg.Go(func() {
			stop := context.AfterFunc(ctx, g.Stop)
			defer stop()
			g.GracefulStop()
		})
	}
	wg.Wait()
	s.refusals.flush()
}
