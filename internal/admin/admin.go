// Package admin implements the admin API: the gRPC services of api/mqadmin/v1. One chain of interceptors authenticates the caller, checks its
// role, writes the audit log and measures the call. The services then use the parts of the node that Config lists. They check the
// arguments, ask the other nodes and add up the answers; the rules of sessions and of the cluster are in the lower layers.
package admin

import (
	"context"
	"log/slog"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/audit"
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

// A part has an interface only if a test replaces it, or if package broker implements it.

// Cluster describes the members of the cluster. It is implemented by membership.Directory.
type Cluster interface {
	// Show returns the cluster as this node sees it, members ordered by
	// name, without the figures that only the members have. It also answers
	// without quorum.
	Show() *pb.ShowClusterResponse
	// DescribeMember returns the id of a node, which may be given in any form that Leave accepts, and
	// the number of durable sessions that may have messages on it. The id is empty if the node has left the cluster.
	// A node that was never a member is an error.
	DescribeMember(node string) (id string, durable int, err error)
}

// Joiner adds this node to a cluster. It is implemented by membership.Joiner.
type Joiner interface {
	// JoinCluster brings this node and the discovery node into one cluster. progress may be called at any time until it returns.
	// The result has the members only in a dry run, and of its effect only the warnings.
	JoinCluster(ctx context.Context, req *pb.JoinClusterRequest, progress func(step pb.JoinPhase, text string)) (*pb.JoinResult, error)
}

// Leaver takes members out of service. It is implemented by membership.Leaver.
type Leaver interface {
	// Leave takes a member out of service. progress may be called at any time
	// until Leave returns; with kill_sessions about once per summary_interval.
	Leave(ctx context.Context, r *pb.LeaveClusterRequest, progress func(*pb.LeaveProgress)) (pb.LeaveOutcome, error)
}

// Recovery plans the recovery of a cluster without a majority. It is implemented by membership.Recovery.
type Recovery interface {
	// PlanRecovery returns the members that a recovery without node, and without a
	// majority, would give up and keep. It changes nothing.
	PlanRecovery(ctx context.Context, node string) (*pb.PlanRecoveryResponse, error)
}

// Owners finds the node that owns a session, and closes the session there. It is implemented by cluster.Cluster.
type Owners interface {
	// Disconnect closes a session wherever in the cluster it is, or only on
	// this node when r.LocalOnly. A session that does not exist is no error.
	Disconnect(ctx context.Context, r *pb.DisconnectSessionRequest) (*pb.DisconnectSessionResponse, error)
	// Owner returns the name of the node that has a session, "" if none has.
	Owner(id message.SessionID) string
}

// Node describes this node.
type Node interface {
	// Status returns the main statistics.
	Status() *pb.GetNodeStatusResponse
	// Ping must not wait for anything: it answers while the node is not ready.
	Ping() *pb.PingNodeResponse
}

// LocalSessions changes sessions whose queue is on this node. Implemented by session.Manager.
type LocalSessions interface {
	// Subscribe adds a subscription as if the client had sent SUBSCRIBE, but without authorization.
	// existed: it replaced another one.
	Subscribe(ctx context.Context, id message.SessionID, sub message.Subscription) (existed bool, err error)
	// Unsubscribe removes a subscription. existed: there was one. With tell the plugins are
	// notified.
	Unsubscribe(ctx context.Context, id message.SessionID, filter string, tell bool) (existed bool, err error)
	// Import makes a durable session for a client that has not connected yet, or gives a
	// session that was made so these subscriptions. With try it changes nothing.
	Import(ctx context.Context, id message.SessionID, subs []message.Subscription, try bool) (message.Import, error)
	// Reauthorize asks the plugins about all subscriptions again, in the name
	// of username, and returns the filters that it removed and replaced.
	Reauthorize(ctx context.Context, id message.SessionID, username string) (removed, replaced []string, err error)
	// CheckAuthorization returns what Reauthorize would return, without changing anything.
	CheckAuthorization(ctx context.Context, id message.SessionID, username string) (removed, replaced []string, err error)
	// PurgeMarked deletes the waiting messages that a mark covers, or all if it is nil, and returns their number.
	PurgeMarked(ctx context.Context, id message.SessionID, mark *queue.Mark) (int, error)
}

// Peers connects to the other nodes of the cluster.
type Peers = query.Peers

// Audit stores the administrative actions. Implemented by audit.Log.
type Audit interface {
	Add(e audit.Entry) error
	Read(q audit.Query) ([]audit.Entry, error)
}
