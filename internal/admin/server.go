package admin

import (
	"cmp"
	"context"
	"errors"
	"io"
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
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/reflection"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/query"
	"github.com/mqadmin/mqadmin/internal/base/budget"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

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

// limited is a listener with a maximum number of connections. Further connections wait in the
// kernel's accept queue.
type limited struct {
	net.Listener
	slots  chan struct{}
	waited *metrics.Counter
	done   chan struct{} // closed by Close
	once   sync.Once
}

func limitConnections(l net.Listener, n int, waited *metrics.Counter) net.Listener {
	return &limited{Listener: l, slots: make(chan struct{}, n), waited: waited, done: make(chan struct{})}
}

func (l *limited) Accept() (net.Conn, error) {
	select {
	case l.slots <- struct{}{}:
	default:
		l.waited.Inc()
		select {
		case l.slots <- struct{}{}:
		case <-l.done:
			return nil, net.ErrClosed
		}
	}
	c, err := l.Listener.Accept()
	if err != nil {
		<-l.slots
		return nil, err
	}
	return &limitedConn{Conn: c, release: func() { <-l.slots }}, nil
}

func (l *limited) Close() error {
	l.once.Do(func() { close(l.done) })
	return l.Listener.Close()
}

// limitedConn frees its slot when it is closed.
type limitedConn struct {
	net.Conn
	once    sync.Once
	release func()
}

func (c *limitedConn) Close() error {
	err := c.Conn.Close()
	c.once.Do(c.release)
	return err
}

// unwrapConn returns the connection that a listener of ours has wrapped.
func unwrapConn(c net.Conn) net.Conn {
	if l, ok := c.(*limitedConn); ok {
		return l.Conn
	}
	return c
}

// Connect returns this API for a caller that another listener of this process has identified, for
// example that of the HTTP API. Calls pass the same interceptors as those of gRPC's listeners,
// without a network.
func (s *Server) Connect(id Identity, remote net.Addr) grpc.ClientConnInterface {
	return connection{s.local(), &peer.Peer{Addr: remote, AuthInfo: authInfo{Identity: id}}}
}

// openLocal makes the channel of all callers within this process.
func (s *Server) openLocal() *inprocgrpc.Channel {
	c := (&inprocgrpc.Channel{}).WithCloner(rowSharer{}).
		WithServerUnaryInterceptor(func(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
			return s.interceptUnary(withCaller(ctx), req, info, next)
		}).
		WithServerStreamInterceptor(func(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
			return s.interceptStream(srv, &watchedStream{ServerStream: ss, ctx: withCaller(ss.Context())}, info, next)
		})
	s.Register(c)
	return c
}

// rowSharer passes the rows of lists on without copying them, as their payloads may be large. Neither
// side changes a row after it was sent. All other messages are copied.
type rowSharer struct{ inprocgrpc.ProtoCloner }

func hasPayloadRows(m any) bool {
	switch m.(type) {
	case *pb.ShowRetainedResponse, *pb.ShowQueueResponse, *pb.ShowSessionsResponse:
		return true
	}
	return false
}

// Clone implements inprocgrpc.Cloner.
func (r rowSharer) Clone(in any) (any, error) {
	if hasPayloadRows(in) {
		return in, nil
	}
	return r.ProtoCloner.Clone(in)
}

// Copy implements inprocgrpc.Cloner.
func (r rowSharer) Copy(out, in any) error {
	to, isMessage := out.(proto.Message)
	if !isMessage || !hasPayloadRows(in) {
		return r.ProtoCloner.Copy(out, in)
	}
	proto.Reset(to)
	in.(proto.Message).ProtoReflect().Range(func(fd protoreflect.FieldDescriptor, v protoreflect.Value) bool { //nolint:forcetypeassert // see hasPayloadRows
		to.ProtoReflect().Set(fd, v)
		return true
	})
	return nil
}

// callerKey is the key of a caller in the context of a call within this process.
type callerKey struct{}

// withCaller adds the identity of the caller to the context of the server's side.
func withCaller(ctx context.Context) context.Context {
	p, _ := inprocgrpc.ClientContext(ctx).Value(callerKey{}).(*peer.Peer)
	return peer.NewContext(ctx, p)
}

// connection is the channel as one caller uses it.
type connection struct {
	channel *inprocgrpc.Channel
	caller  *peer.Peer
}

// Invoke implements grpc.ClientConnInterface.
func (c connection) Invoke(ctx context.Context, method string, req, resp any, opts ...grpc.CallOption) error {
	return c.channel.Invoke(context.WithValue(ctx, callerKey{}, c.caller), method, req, resp, opts...)
}

// NewStream implements grpc.ClientConnInterface.
func (c connection) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	stream, err := c.channel.NewStream(context.WithValue(ctx, callerKey{}, c.caller), desc, method, opts...)
	if err != nil || desc.ClientStreams {
		return stream, err
	}
	return requestStream{stream}, nil
}

// requestStream is a stream with one request. Generated clients take the end of the stream while they
// send for their own error and lose the server's, so that a refused call would look like an empty list.
// RecvMsg returns the server's error.
type requestStream struct{ grpc.ClientStream }

// SendMsg implements grpc.ClientStream.
func (s requestStream) SendMsg(m any) error {
	if err := s.ClientStream.SendMsg(m); !errors.Is(err, io.EOF) {
		return err
	}
	return nil
}
