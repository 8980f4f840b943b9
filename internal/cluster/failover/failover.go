// Package failover handles the stop, the failure and the return of nodes. Package phase takes its decisions. This package
// gathers their inputs and carries them out. The rules are in ../DESIGN.md.
//
//	something happens    events.go     the links, the metadata and the replica change
//	this node returns    tracker.go    its phase, and the question that ends each phase
//	                     journals.go   the changes that the members have made without a majority
//	                     report.go     the stored jobs that wait until the holder has reported which of them it has dispatched
//	a member is down     outage.go     the takeover, the sessions that move, and the jobs that this node had dispatched to it
//	                     resent.go     the messages that their publishers may have sent to that member too
//	this node stops      stop.go       a planned stop, and the jobs that it passes on
//	an operator asks     waits.go      what waits for a member, and the end of that wait
//	other packages ask   answers.go    what this node may do now
//	                     peers.go      what to expect of another member
package failover

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/monotonic"
	"github.com/mqadmin/mqadmin/internal/cluster/failover/phase"
	"github.com/mqadmin/mqadmin/internal/cluster/local"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// Primary maintains the replica of this node's store. Implemented by replica.Primary.
type Primary interface {
	// AwaitChecked returns when the store may be used: the holder has compared it with the replica and found it up to date, or the node may
	// continue without that comparison.
	AwaitChecked(ctx context.Context) error
	// NameAwaitedHolder returns the unreachable holder without whose answer the store is not used, or "". WaiveHolder ends that wait.
	NameAwaitedHolder() string
	WaiveHolder()
	// FindExposed returns the position up to which the holder may have handed out stored work without reporting it, or 0.
	FindExposed() msgstore.Position
	// FindTaker returns the node that was the holder at that position. It can differ from the present holder.
	FindTaker() message.NodeID
	// EndExposure sets that position to 0, also for later processes, unless ctx has ended.
	EndExposure(ctx context.Context) error
}

// StandIns use the replicas that this node stores. Implemented by standin.Service.
type StandIns interface {
	// ResentKeeper is for the outboxes in the replicas that are in use.
	queue.ResentKeeper
	// TakeOver sends the outboxes and dispatches the jobs in the replica of a member that is down. It reports whether it does.
	TakeOver(node message.NodeID, how phase.Takeover) (isTakenOver bool)
	// DescribeUse returns how much of a member's replica this node hands out.
	DescribeUse(node message.NodeID) phase.Use
	// CountJobs returns the number of jobs that wait in the replica of a member, for each group.
	CountJobs(node message.NodeID) (map[group.Key]int64, error)
	// ReadTaken takes over the replica of a member, if it is recent, and returns the jobs that the member has taken from this node.
	ReadTaken(ctx context.Context, node message.NodeID) (group.Segments, error)
	// ReadSettled takes over in the same way, and returns the tickets of the jobs that the member has settled. The code NotFound means
	// that the replica is not usable.
	ReadSettled(ctx context.Context, node message.NodeID) (ticket.Set, error)
	// IsStale reports whether a member may have continued without the replica that this node stores.
	IsStale(node message.NodeID) bool
	// ListTakenOver returns the names of the members whose jobs this node dispatches from their replicas.
	ListTakenOver() []string
}

// Sessions is the registry of sessions. Implemented by package cluster.
type Sessions interface {
	// MoveOffline gives sessions of a node that is down to the running members.
	MoveOffline(ctx context.Context, sessions []*state.Session) error
	// RetryFetches asks again for the queues that are missing.
	RetryFetches()
	// ReleaseMessages sends the messages that have waited for phase.Phase.KnowsSources.
	ReleaseMessages()
	// Reconciled is closed once this start is announced, and the stored sessions have been compared with the metadata.
	Reconciled() <-chan struct{}
}

// Remnants are the records that older versions have left in the store. Implemented by upgrade.Remnants.
type Remnants interface {
	// DropRecorded deletes the messages of a session that a new owner of such a version has fetched from the replica.
	DropRecorded(ctx context.Context, s *state.Session) error
}

// Settings can change at run time.
type Settings interface {
	// RegistersAlone returns allow_register_during_netsplit.
	RegistersAlone() bool
	// ReassignAfter returns message_store.reassign_after.
	ReassignAfter() time.Duration
	// HasChosenReassignAfter reports whether an operator has set that time, and so accepts that jobs of any QoS repeat after it.
	HasChosenReassignAfter() bool
}

// Config holds the settings and dependencies of a Failover.
type Config struct {
	*local.Node
	Txns     *txn.Manager
	Queues   *queue.Manager
	Outboxes *outbox.Manager
	Groups   *group.Manager
	Primary  Primary
	StandIns StandIns
	Sessions Sessions
	Remnants Remnants // may be nil
	Releases Releases
	Settings Settings
	Stalls   *monotonic.StallDetector
	// StoreID identifies the message store, as in state.Replica.
	StoreID uint64
	// WasWiped reports that the metadata is new, although the message store has had a replica.
	WasWiped bool
	// Grace is netsplit_grace.
	Grace   time.Duration
	Metrics *metrics.Registry
}

// Failover is the part that one node plays in all stops, takeovers and returns. It has two main tasks:
//
//   - It finds out what this node has missed while it was stopped, stalled or cut off. Until then, the node's phase keeps it from using
//     data that may be outdated. answerQuestions drives this task.
//   - It follows the outage of each other member, and decides when that member's work moves to other nodes. One goroutine for each member
//     runs followOutages.
//
// Its methods may be called from any goroutine.
type Failover struct {
	cfg      Config
	tracker  *tracker
	report   collector
	contacts contacts

	// workersLostAt is the time of the last call of ExpectWorkers, or 0.
	workersLostAt monotonic.Atomic
	// generation is that of the cluster at the last call of OnReset. A higher one shows a forced recovery.
	generation atomic.Uint32
	// apartAt is when isApart was last seen to be true, or 0.
	apartAt monotonic.Atomic
	// hasAcceptedAlone: this process has resumed a session without a majority, so even a sealed replica may be outdated.
	hasAcceptedAlone atomic.Bool
	// isStopping: this node has announced its stop.
	isStopping atomic.Bool
	// expectsJoin says that this node has lost its metadata but still has jobs, which stay held until it has joined its cluster again; see
	// awaitJoin. Only New sets it.
	expectsJoin atomic.Bool
	downs       *metrics.Counter
	yields      metrics.DisorderCounters
}

// New returns a Failover in the first phase. Start lets it proceed.
func New(cfg Config) *Failover {
	_, hasReplica := cfg.Meta.Replica(cfg.Self)
	// Work can be exposed only if another member has a replica from which it could have handed the work out.
	isExposed := hasReplica && len(cfg.Meta.Members()) > 1 && cfg.Primary.FindExposed() != 0
	cfg.Outboxes.HoldJobs()
	f := &Failover{cfg: cfg, tracker: newTracker(cfg.Context(), cfg.Stalls, phase.New(isExposed))}
	f.downs = cfg.Metrics.Counter("cluster_nodes_down", "Number of times that this node, as the cluster leader, declared another node down.")
	f.yields = metrics.NewDisorderCounters(cfg.Metrics)
	f.loadWaivers()
	hasJobs := cfg.Groups.CountWaiting()+cfg.Groups.CountDelayed()+cfg.Outboxes.CountDispatched() > 0
	f.expectsJoin.Store(cfg.WasWiped && (hasJobs || cfg.Groups.HasQueuedJobs()))
	if hasJobs || f.hasWorkers() { // other nodes may still offer jobs for those workers
		f.ExpectWorkers()
	}
	return f
}

// Start starts the goroutines, which end with the node.
func (f *Failover) Start() {
	f.cfg.Go(f.tracker.watchStalls)
	f.cfg.Go(f.answerQuestions)
	f.cfg.Go(f.followMembers)
	f.cfg.Go(f.followResent)
}

// Phase returns the phase of this node. The caller may hold any lock, because the tracker takes no other lock under its own.
func (f *Failover) Phase() phase.Phase { return f.tracker.current().Phase }

// Await returns when the phase permits something, such as phase.Phase.ServesClients.
func (f *Failover) Await(ctx context.Context, permits func(phase.Phase) bool) error {
	if f.tracker.changes.Await(ctx, func() bool { return permits(f.Phase()) }) {
		return nil
	}
	return fmt.Errorf("this node is still receiving the changes that other nodes have made without it: %w", ctx.Err())
}

// followMembers starts two goroutines for each other member, and stops them when that member is removed. One follows the member's overlay
// journal, and the other its outages.
func (f *Failover) followMembers() {
	following := map[message.NodeID]context.CancelFunc{}
	for {
		changed := f.tracker.changes.Next()
		for _, m := range f.cfg.Meta.Members() {
			if m.ID != f.cfg.Self && following[m.ID] == nil {
				ctx, cancel := context.WithCancel(f.cfg.Context())
				following[m.ID] = cancel
				f.cfg.Go(func() { f.followJournal(ctx, m.ID) })
				f.cfg.Go(func() { f.followOutages(ctx, m.ID) })
			}
		}
		for node, cancel := range following {
			if !f.cfg.Meta.IsMember(node) {
				cancel()
				delete(following, node)
			}
		}
		select {
		case <-changed:
		case <-f.cfg.Context().Done():
			return
		}
	}
}
