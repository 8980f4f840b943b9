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
	"google.golang.org/protobuf/reflect/protoreflect"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/groupstats"
	"github.com/mqadmin/mqadmin/internal/admin/provision"
	"github.com/mqadmin/mqadmin/internal/admin/query"
	"github.com/mqadmin/mqadmin/internal/admin/readiness"
	"github.com/mqadmin/mqadmin/internal/admin/sso"
	"github.com/mqadmin/mqadmin/internal/base/budget"
	"github.com/mqadmin/mqadmin/internal/base/steady"
	"github.com/mqadmin/mqadmin/internal/cluster"
	"github.com/mqadmin/mqadmin/internal/cluster/apikey"
	"github.com/mqadmin/mqadmin/internal/cluster/backup"
	"github.com/mqadmin/mqadmin/internal/cluster/cookie"
	"github.com/mqadmin/mqadmin/internal/cluster/membership"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/router"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/event"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/observe/unmatched"
	"github.com/mqadmin/mqadmin/internal/plugin/sink"
	"github.com/mqadmin/mqadmin/internal/plugin/webhooks"
	"github.com/mqadmin/mqadmin/internal/plugin/worker"
)

// Config has the parts of the node that a Server works with, and its limits. The broker sets every part. A test sets those that New
// checks and those that its calls use.
type Config struct {
	// Name is the name of this node. IsWitness is set if it has no clients, bridges or sinks.
	Name      string
	IsWitness bool

	// This process.
	Node    Node
	Started time.Time
	// OpenFiles is the number of files that the process may open.
	OpenFiles int
	Log       *logging.Logger
	// Budget is the memory budget of the node; nil means no limit.
	Budget *budget.Budget
	// Clock measures expiry; nil stands for the wall clock.
	Clock  *steady.Clock
	Cordon Cordon
	// Stop makes the process end, and returns before it does.
	Stop func()
	// CheckRestart returns why this node could not start again with its present files, or could not rejoin its cluster.
	CheckRestart func(context.Context) readiness.Restart
	// Verify checks the files of this node, until report returns an error.
	Verify func(req *pb.VerifyNodeRequest, report func(*pb.VerifyProgress) error) (*pb.VerifyResult, error)

	// The cluster.
	Peers         Peers
	PeerProcesses PeerProcesses
	Meta          *meta.Store
	Cluster       Cluster
	Joiner        Joiner
	Leaver        Leaver
	Recovery      Recovery
	Remover       *membership.Leaver
	Replacer      *membership.Replacer
	Finalizer     *membership.Finalizer
	Reserver      *readiness.Reserver
	Cookie        *cookie.Rotator
	Backups       *backup.Service
	// Held has the work on this node that waits for other nodes.
	Held *cluster.Cluster
	// ListTakenOver returns the nodes that are down, and whose jobs this node delivers.
	ListTakenOver func() []string

	// Sessions and their messages.
	Sessions      query.Sessions
	Queues        query.Queues
	Routes        query.Routes
	Owners        Owners
	LocalSessions LocalSessions
	Closer        SessionCloser
	Retained      Retained
	Messages      Messages
	QueueMarks    *queue.Manager
	QueueImports  *router.Router
	// HandOver reserves a session for a user, and reports whether that is a change.
	HandOver func(ctx context.Context, id message.SessionID, user string, dryRun bool) (isChange bool, err error)
	// BeginFinish, CheckPayloadSize, ResolveTopic and ListTroubles are methods of session.Manager.
	BeginFinish      func(reason packet.Reason, serverReference string) *session.Finisher
	CheckPayloadSize func(size int64) error
	ResolveTopic     func(name string) (string, error)
	ListTroubles     func() []session.Trouble

	// Shared groups. If Groups is nil, the calls about sessions count no lost jobs.
	Groups       groupinfo.Engine
	Delayed      *group.Wheel
	Declarations *cluster.Declarations
	GroupMonitor *groupstats.Monitor
	Sinks        *sink.Set
	Workers      *worker.Host

	// Settings, ports and plugins.
	Settings   *config.Live
	ConfigFile ConfigFile
	// ApplySharedSettings makes the settings in Meta take effect on this node.
	ApplySharedSettings func()
	Listeners           ListenerService
	Certificates        TLSService
	Bridges             BridgeService
	Plugins             Plugins
	Scripts             Scripts
	// FindWebhooks returns nil while the plugin is off.
	FindWebhooks func() *webhooks.Plugin

	// The rights of MQTT clients. If Provision is nil, no entry has an owner, and if Access is nil, an import checks no rules.
	Provision *provision.Service
	Access    AccessChecker
	Bans      Bans

	// Reports.
	Metrics *metrics.Registry
	History *metrics.History
	// MetricsNamespace goes before names in Prometheus' format.
	MetricsNamespace string
	Events           *event.Log
	Losses           *loss.Ledger
	Unmatched        *unmatched.Tally
	Traces           Traces
	// MeasureActivity counts for a period, and returns the busiest clients and topics and the longest queues, at most limit of each.
	MeasureActivity func(ctx context.Context, period time.Duration, limit int) *pb.ShowActivityResponse
	ListFullLimits  func() []*pb.FullLimit
	// CheckCluster runs the checks of package doctor, which is itself a client of this API.
	CheckCluster func(context.Context) (*pb.CheckClusterResponse, error)

	// The callers of this API.
	Keys    *apikey.Keyring
	Console Console
	// SignOn verifies the tokens of the identity provider. It is nil if there is none.
	SignOn *sso.Provider
	// Identify recognises callers on servers that were not started with Serve; see ServerOptions. It may be nil.
	Identify func(context.Context) (Identity, bool)
	// Audit gets an entry for each call that changes something or is refused, and with AuditReads for all calls. It is nil if the
	// audit log is off. Logger gets the same entries as lines.
	Audit      Audit
	AuditReads bool
	Logger     *slog.Logger
	// Registry counts calls, refusals and failures. It may be nil.
	Registry *metrics.Registry

	// LeaderTimeout is how long a leader continues without answers from a majority.
	LeaderTimeout time.Duration
	// MaxTopicDepth returns the most levels of a topic that a client may use; nil: any number.
	MaxTopicDepth func() int
	// MaxUploadBytes limits the files of one call; 0 is no limit.
	MaxUploadBytes int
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
	cfg   Config
	lists *query.Engine
	roles map[string]pb.Role
	// methods has the full name of the method for each type of request. The linter lets no two methods share a type.
	methods map[protoreflect.FullName]string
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
	if cfg.Node == nil || cfg.Cluster == nil || cfg.Peers == nil || cfg.Logger == nil {
		return nil, errors.New("admin: Node, Cluster, Peers and Logger are required")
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
	if cfg.Provision != nil {
		cfg.Provision.SetSessions(s.lists)
		cfg.Provision.SetGroups(groupService{s: s})
	}
	s.methods = map[protoreflect.FullName]string{}
	for name, md := range listMethods() {
		s.methods[md.Input().FullName()] = name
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
	pb.RegisterActivityServiceServer(r, activityService{s: s})
	pb.RegisterApiKeyServiceServer(r, keyService{s: s})
	pb.RegisterAuditServiceServer(r, auditService{s: s})
	pb.RegisterBackupServiceServer(r, backupService{s: s})
	pb.RegisterBanServiceServer(r, banService{s: s})
	pb.RegisterBridgeServiceServer(r, s.cfg.Bridges)
	pb.RegisterBulkSessionServiceServer(r, bulkService{s: s})
	pb.RegisterClusterServiceServer(r, clusterService{s: s})
	pb.RegisterConfigServiceServer(r, configService{s: s})
	pb.RegisterConsoleServiceServer(r, consoleService{s: s})
	pb.RegisterCookieServiceServer(r, cookieService{s: s})
	pb.RegisterDelayedServiceServer(r, delayedService{s: s})
	pb.RegisterDiagnosisServiceServer(r, diagnosisService{s: s})
	pb.RegisterDoctorServiceServer(r, doctorService{s: s})
	pb.RegisterEventServiceServer(r, eventService{s: s})
	pb.RegisterGroupServiceServer(r, groupService{s: s})
	pb.RegisterIdentityServiceServer(r, identityService{s: s})
	pb.RegisterJobServiceServer(r, jobService{groups: groupService{s: s}})
	pb.RegisterListenerServiceServer(r, s.cfg.Listeners)
	pb.RegisterLogServiceServer(r, logService{s: s})
	pb.RegisterLossServiceServer(r, lossService{s: s})
	pb.RegisterMaintenanceServiceServer(r, maintenanceService{s: s})
	pb.RegisterManifestServiceServer(r, manifestService{s: s})
	pb.RegisterMessageServiceServer(r, messageService{s: s})
	pb.RegisterMetricsServiceServer(r, metricsService{s: s})
	pb.RegisterNodeServiceServer(r, nodeService{s: s})
	pb.RegisterPluginServiceServer(r, pluginService{s: s})
	pb.RegisterQueueServiceServer(r, queueService{s: s})
	pb.RegisterReadinessServiceServer(r, readinessService{s: s})
	pb.RegisterRetainServiceServer(r, retainService{s: s})
	pb.RegisterRouteServiceServer(r, routeService{s: s})
	pb.RegisterScriptServiceServer(r, scriptService{s: s})
	pb.RegisterSessionServiceServer(r, sessionService{s: s})
	pb.RegisterSettingServiceServer(r, settingService{s: s})
	pb.RegisterSinkServiceServer(r, sinkService{s: s})
	pb.RegisterStorageServiceServer(r, storageService{s: s})
	pb.RegisterTLSServiceServer(r, s.cfg.Certificates)
	pb.RegisterTraceServiceServer(r, traceService{s: s})
	pb.RegisterUnmatchedServiceServer(r, unmatchedService{s: s})
	pb.RegisterUserServiceServer(r, userService{s: s})
	pb.RegisterWebhookServiceServer(r, webhookService{s: s})
	pb.RegisterWorkServiceServer(r, workService{s: s})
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
