package broker

import (
	"context"
	"io"
	"io/fs"
	"log/slog"
	"math"
	"net"
	"os"
	"time"

	"google.golang.org/grpc"

	"github.com/mqadmin/mqadmin/internal/admin"
	"github.com/mqadmin/mqadmin/internal/admin/readiness"
	"github.com/mqadmin/mqadmin/internal/base/budget"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/platform"
	"github.com/mqadmin/mqadmin/internal/base/tuning"
	"github.com/mqadmin/mqadmin/internal/broker/daemon"
	"github.com/mqadmin/mqadmin/internal/cluster"
	"github.com/mqadmin/mqadmin/internal/cluster/backup"
	"github.com/mqadmin/mqadmin/internal/cluster/membership"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/cluster/replica"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/plugin/bridge"
	"github.com/mqadmin/mqadmin/internal/plugin/worker"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// System is the environment of a Broker: disk, sockets, and resources of the whole process. Tests
// replace it to run several brokers in one process, on disks and networks with faults.
type System struct {
	// Disk holds data_dir and message_store.directory.
	Disk meta.Disk
	// LockDir makes the data directory and keeps other brokers out of it.
	LockDir func(dir string) (io.Closer, error)
	// Listen opens a socket for clients, nodes or machines.
	Listen func(network, address string) (net.Listener, error)
	// AcceptDelay is how long Listen's sockets hold a silent connection back.
	AcceptDelay time.Duration
	// ListenAdmin opens mqadmin's socket for the owner and a group.
	ListenAdmin func(path, group string) (net.Listener, error)
	// MarkStopped records next to that socket whether the broker was told to stop. It may be nil.
	MarkStopped func(socket string, isStopped bool) error
	// Dial reaches the cluster port of another node, and Graphite.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// DialBridge reaches the remote broker of a bridge, without the time limit of Dial; nil to use Dial.
	DialBridge func(ctx context.Context, network, address string) (net.Conn, error)
	// DialProvider reaches the identity provider; nil to use the operating system.
	DialProvider func(ctx context.Context, network, address string) (net.Conn, error)
	// Addresses lists those of this machine; nil if it has none for other machines.
	Addresses func() ([]net.Addr, error)
	// Secret stretches the cookie, which is slow on purpose.
	Secret func(cookie string) peer.Secret
	// WallClock is the system clock, from which the steady clock begins. It also stamps the changes of the metadata. Nil stands for time.Now.
	WallClock func() time.Time
	// Offset shifts the periodic tasks of the node.
	Offset cadence.Offset
	// DrawID returns a random number for the id of a new node. Nil stands for the operating system's generator.
	DrawID func() uint64
	// OpenFiles is the number of files, sockets included, that the process may have open; 0 if it
	// is unknown.
	OpenFiles int
	// Tend manages the memory of the process while it serves, until ctx ends. messages returns the
	// number of messages so far. It is nil if the process is not the broker's own.
	Tend func(ctx context.Context, messages func() uint64)
	// Heap is measured for the memory budget. It is nil if nothing is measured.
	Heap budget.Heap
	// Root has proc and sys, in which the broker follows its memory limit. If it is nil, the machine's limit is read once.
	Root fs.FS
	// Watch is set if files outside Disk are read again when they change.
	Watch bool
	// Observers see each change of the metadata after the parts of the broker. Tests record the moves of sessions with them.
	Observers []meta.Observer
	// Tracer lets tests record the path of each message. It may be nil.
	Tracer Tracer
	// OnLink is as in peer.Config; it may be nil.
	OnLink func(node message.NodeID, up bool)
	// MaxProtocol is as in peer.Config.
	MaxProtocol uint16
	// MaxLevel is as in meta.Config.
	MaxLevel uint32
	// MaxWindowBytes replaces msgstore.DefaultWindowBytes, so that a test with few messages has promotions and reused files too.
	MaxWindowBytes int64
}

// Tracer follows messages through the queues and the shared groups.
type Tracer interface {
	queue.Tracer
	group.Tracer
}

// operatingSystem returns the System of a real process.
func operatingSystem() *System {
	s := GuestSystem()
	s.Tend, s.Heap = tuning.StartCollector(), ownHeap{}
	return s
}

// GuestSystem returns the System of a broker in another program, whose garbage collector keeps its settings.
func GuestSystem() *System {
	dialer := &net.Dialer{Timeout: 5 * time.Second, KeepAlive: 15 * time.Second}
	limit, err := daemon.RaiseFileLimit(0) // as it is
	if err != nil {
		limit = 0
	}
	return &System{
		OpenFiles: int(min(limit, math.MaxInt32)),
		Disk:      systemDisk(),
		LockDir: func(dir string) (io.Closer, error) {
			l, err := daemon.LockDir(dir)
			if err != nil {
				return nil, err
			}
			return closerFunc(l.Release), nil
		},
		Listen: listen, AcceptDelay: acceptDelay * time.Second, ListenAdmin: listenAdmin, Dial: dialer.DialContext, Addresses: net.InterfaceAddrs,
		MarkStopped: platform.SetStopMark,
		Secret:      peer.NewSecret,
		DialBridge:  (&net.Dialer{}).DialContext,
		Heap:        budget.GuestHeap{},
		Root:        os.DirFS("/"),
		Watch:       true,
	}
}

// closerFunc is an io.Closer made of a function.
type closerFunc func() error

// Close calls f.
func (f closerFunc) Close() error { return f() }

// ConnectAdmin returns the admin API for a caller within this process. It may be called once Run has reported to its caller.
func (b *Broker) ConnectAdmin(id admin.Identity) grpc.ClientConnInterface {
	return b.adminServers.http.Connect(id, nil)
}

// Parts are the working parts of a Broker, for tests that look inside a
// running one.
type Parts struct {
	Node     message.NodeID
	Cluster  *cluster.Cluster
	Members  *membership.Membership
	Backups  *backup.Service
	Replica  *replica.Primary
	Holder   *replica.Holder
	Meta     *meta.Store
	Store    *msgstore.Store
	Queues   *queue.Manager
	Sessions *session.Manager
	Port     *peer.Port
	Outboxes *outbox.Manager
	Groups   *group.Manager
	Txns     *txn.Manager
	Metrics  *metrics.Registry
	Losses   *loss.Ledger
	Bans     *cluster.Bans
	Settings *config.Live
	Bridges  func() *bridge.Set
	Workers  *worker.Host
	// ReadinessChecks returns the checks behind /health.
	ReadinessChecks func() readiness.Checks
}

// Parts returns them; they are there from New until Run returns.
func (b *Broker) Parts() Parts {
	return Parts{
		Node: b.id.node, Cluster: b.cluster, Meta: b.meta, Queues: b.queues, Sessions: b.sessions, Port: b.port, Metrics: b.metrics, Store: b.store,
		Losses: b.losses, Bans: b.bans, Settings: b.live, Bridges: b.plugins.bridgeSet, Backups: b.backups, Replica: b.replica,
		Outboxes: b.outboxes, Groups: b.groups, Txns: b.txns, Holder: b.holder, Members: b.members, Workers: b.workers,
		ReadinessChecks: b.health.checks,
	}
}

// openFiles is how the files that the process may have open are shared out, so
// that clients cannot take those that message store, cluster and mqadmin need. 0
// is no bound.
type openFiles struct {
	limit int
	// clients is for connections of MQTT clients, requests for those of http and https listeners,
	// refusals for connections that are closed with a reason because there is no room.
	clients, requests, refusals int
	// admin is for the connections of each admin listener, store for tables of
	// the message store.
	admin, store int
}

// Files that are reserved from clients: keptFiles, and one in keptPart of all up to mostKept.
const (
	keptFiles = 128
	keptPart  = 16
	mostKept  = 4096
)

// shareFiles shares out limit files; 0 bounds nothing.
func shareFiles(limit int) openFiles {
	if limit <= 0 {
		return openFiles{}
	}
	kept := min(keptFiles+min(limit/keptPart, mostKept), limit/2)
	// The rest of the reserved files is for the metadata, the links of the cluster, logs and
	// plugins. They hardly ever need all of their shares at the same time.
	return openFiles{
		limit: limit, clients: limit - kept, requests: max(kept/8, 1), refusals: max(kept/8, 1), admin: max(kept/4, 1), store: max(kept/4, 1),
	}
}

// boundAdmin returns admin.max_connections, or less if the process has less.
func (f openFiles) boundAdmin(configured int) int {
	if f.admin == 0 {
		return configured
	}
	return min(configured, f.admin)
}

// warnIfTooLow logs a warning if the listeners' max_connections exceed what the open file limit allows.
func (f openFiles) warnIfTooLow(cfg *config.Config, log *logging.Logger) {
	configured, endless := 0, false
	for _, l := range cfg.Listeners() {
		if l.Cluster() || !l.MQTT() {
			continue
		}
		n := limit(l.MaxConnections)
		configured, endless = configured+min(n, 1<<30), endless || n == 0
	}
	switch {
	case f.limit == 0:
	case configured > f.clients:
		log.Warn("max_connections exceeds what the open file limit allows, so clients will be refused before max_connections "+
			"is reached; raise the limit (ulimit -n, LimitNOFILE=)",
			slog.Int("max_connections", configured), slog.Int("clients", f.clients), slog.Int("open_files", f.limit))
	case endless:
		log.Info("the open file limit determines the maximum number of clients", slog.Int("clients", f.clients), slog.Int("open_files", f.limit))
	}
}
