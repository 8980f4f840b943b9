// Package cluster combines several brokers into one cluster. It is the registry of sessions: it gives every session one
// owner, and keeps the connections and queues of this node in line with that. It also creates and runs the other parts of a
// member: package membership adds and removes members, package failover handles their stops and failures, package wills
// publishes wills, and package handover moves queues to their owners. Package meta replicates the shared state, and package
// router holds the subscriptions.
//
// The files, by subject:
//
//	register.go    a client connects, or its connection ends
//	replaced.go    a client has left a connection on one node, and continues on another
//	observer.go    a session, a member or a link changes
//	reconcile.go   this node starts, or its view of the metadata is replaced
//	ending.go      an operator or the time ends a session
//	reassign.go    sessions without a client move to other members
//	transfer.go    other members ask for queues and outboxes, and messages wait for older ones
//	waits.go       an operator asks what waits for other nodes, or ends that
//	lease.go       PUBLISHes wait while this node may lack subscriptions
//	operator.go    operators change bans and declared groups
package cluster

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/monotonic"
	"github.com/mqadmin/mqadmin/internal/base/steady"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/failover"
	"github.com/mqadmin/mqadmin/internal/cluster/gaps"
	"github.com/mqadmin/mqadmin/internal/cluster/handover"
	"github.com/mqadmin/mqadmin/internal/cluster/local"
	"github.com/mqadmin/mqadmin/internal/cluster/membership"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/cluster/wills"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/event"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// Reason codes with which the cluster closes connections (MQTT 5.0 §2.4).
const (
	takenOver      packet.Reason = 0x8E
	administrative packet.Reason = 0x98
)

// Cluster keeps the sessions of one node in line with the metadata. Its methods may be called from any goroutine.
//
// It has two directions. Package session calls Register and OnConnectionEnded, which propose changes. The metadata calls Apply with
// the changes of all nodes, and the Cluster then closes connections, and opens, hands over or deletes queues.
type Cluster struct {
	// Membership adds, removes and describes members.
	Membership *membership.Membership
	// Failover handles stops, takeovers and returns, and knows the phase of this node.
	Failover *failover.Failover
	// Wills publishes the wills of this node's clients, and those of failed nodes.
	Wills *wills.Publisher
	// Verifier checks that connections still have their sessions.
	Verifier *Verifier

	cfg  Config
	node *local.Node
	log  *slog.Logger
	ctx  context.Context // ends with Run

	// Sessions.
	receiver          *handover.Receiver // fetches the queues of sessions that move here
	sender            *handover.Sender   // hands over those of sessions that have moved
	gaps              *gaps.Tracker
	ending            handover.EndingSessions
	mover             *mover
	publishes         *publishPauser
	replaced          *replacedConnections
	unrecordedEnds    atomic.Int64        // connections whose end is being recorded in the metadata
	reconciling       *semaphore.Weighted // locked by reconcile
	willReconcile     atomic.Bool         // see reconcileLater
	hasUnreadSessions atomic.Bool         // see HasUnreadSessions
	// awaitsStore is true after a start with wiped metadata, until the holder has compared the message store with its replica. reconcile
	// registers no stored session meanwhile, because that store may still be replaced.
	awaitsStore atomic.Bool
	reconciled  chan struct{} // closed once this start is announced and reconcile has run
}

// New returns a Cluster; Run starts it.
func New(cfg Config) *Cluster {
	c := &Cluster{
		cfg: cfg, log: cfg.Logger, reconciled: make(chan struct{}), reconciling: semaphore.NewWeighted(1),
	}
	c.node = local.New(local.Config{
		Self: cfg.Self, Name: cfg.Name, Address: cfg.Address, Version: cfg.Version, Meta: cfg.Meta, Port: cfg.Port, Log: cfg.Logger,
		Offset: cfg.Offset,
	})
	c.ctx = c.node.Context()
	c.awaitsStore.Store(cfg.WasWiped)
	c.Failover = failover.New(failover.Config{
		Node: c.node, Txns: cfg.Txns, Queues: cfg.Queues, Outboxes: cfg.Outboxes, Groups: cfg.Groups, Primary: cfg.Replicas, StandIns: cfg.StandIns,
		Sessions: failoverSessions{c}, Remnants: cfg.Remnants, Releases: cfg.Releases, Settings: cfg.Settings, Stalls: cfg.Stalls,
		StoreID: cfg.StoreID, WasWiped: cfg.WasWiped, Grace: cfg.DownAfter, Metrics: cfg.Metrics,
	})
	c.Wills = wills.New(wills.Config{Node: c.node, Sessions: cfg.Sessions, Failover: c.Failover, Losses: cfg.Losses, Clock: cfg.Clock})
	c.publishes = &publishPauser{node: c.node, sessions: cfg.Sessions}
	c.replaced = &replacedConnections{node: c.node}
	c.Verifier = &Verifier{node: c.node, failover: c.Failover, grace: cfg.DownAfter}
	c.gaps = gaps.New(gaps.Config{Node: c.node, Txns: cfg.Txns, Queues: cfg.Queues, Outboxes: cfg.Outboxes, Failover: c.Failover, StandIns: cfg.StandIns})
	c.initHandover()
	c.initMembership()
	c.registerWaitMetrics()
	return c
}

func (c *Cluster) initMembership() {
	cfg := &c.cfg
	c.mover = &mover{cfg: cfg, node: c.node, receiver: c.receiver, failover: c.Failover}
	c.Membership = membership.New(membership.Config{
		Node: c.node, Seeds: cfg.Seeds, IsSeeking: cfg.IsSeeking, JoinTimeout: cfg.JoinTimeout, DownAfter: cfg.DownAfter,
		Process: cfg.Process, Listeners: cfg.Listeners, Sessions: cfg.Sessions, Groups: cfg.Groups,
		Registry: c, Publishes: c.publishes, Mover: c.mover, Receiver: c.receiver, Wills: c.Wills,
		Failover: c.Failover, Replica: cfg.Replicas, Copies: cfg.Copies,
		Losses: cfg.Losses, Events: cfg.Events, Clock: cfg.Clock,
	})
	c.mover.status = c.Membership.Status
}

// RegisterGRPC adds the cluster's calls to the server of the cluster port.
func (c *Cluster) RegisterGRPC(r grpc.ServiceRegistrar) {
	c.Membership.RegisterGRPC(r)
	c.Failover.RegisterGRPC(r)
	clusterpb.RegisterTransferServiceServer(r, transferService{c: c})
}

// Run runs the cluster until ctx ends.
func (c *Cluster) Run(ctx context.Context) error {
	c.Membership.Links.Refresh()
	for _, m := range c.cfg.Meta.Members() {
		if m.ID != c.cfg.Self && !c.cfg.Port.IsUp(m.ID) {
			c.cfg.Meta.OnLinkChange(m.ID, false) // until OnLink reports the link
		}
	}
	c.node.Start()
	c.Membership.Start()
	c.Failover.Start()
	c.gaps.OpenAll()
	c.node.Go(c.announceStart)
	c.node.Go(c.publishes.watchLease)
	c.node.Go(c.Verifier.watchKnowledge)
	c.node.Go(c.removeExpired)
	c.node.Go(c.Wills.PublishOrphans)
	<-ctx.Done()
	c.node.Close()
	return nil
}

// announceStart records the new incarnation of this node, so that all nodes drop the clean
// sessions of the previous one, and completes an interrupted join.
func (c *Cluster) announceStart() {
	for c.ctx.Err() == nil {
		_, err := c.cfg.Meta.NodeUp(c.ctx, c.cfg.Self, c.cfg.Meta.Incarnation())
		if err == nil {
			break
		}
		c.log.Warn("could not tell the cluster that this node has started; retrying", "error", err)
		cadence.Sleep(c.ctx, time.Second)
	}
	c.cfg.Router.AnnounceAgain()
	if c.awaitsStore.Load() && c.cfg.Replicas.AwaitChecked(c.ctx) == nil {
		c.awaitsStore.Store(false)
	}
	c.reconcile()
	close(c.reconciled)
	c.node.Go(c.Membership.Remover.ReassignUnowned)
	c.Membership.Joiner.FinishInterrupted()
}

// Reconciled returns a channel that is closed once the cluster has recorded this start and the
// sessions on this node's disk have been compared with the registry.
func (c *Cluster) Reconciled() <-chan struct{} { return c.reconciled }

// Config holds the settings and dependencies of a Cluster.
type Config struct {
	Settings

	Self                   message.NodeID
	Name, Address, Version string
	// Offset shifts the periodic tasks.
	Offset cadence.Offset
	// Seeds (cluster.seeds) are addresses of members, or of the nodes that are to form a cluster.
	Seeds []string
	// IsSeeking reports that the node has no cluster yet, and searches for one through Seeds.
	IsSeeking bool
	// StoreID identifies the message store, as in state.Replica.
	StoreID uint64
	// WasWiped is that of failover.Config.
	WasWiped bool
	// TransferBytes is handover.Config.MemoryBytes.
	TransferBytes int64
	// JoinTimeout (max_joining_time) limits the time for which a join makes no progress.
	JoinTimeout time.Duration
	// DownAfter is how long a link must be down before the leader declares the node down.
	DownAfter time.Duration

	Meta      *meta.Store
	Port      *peer.Port
	Sessions  Sessions
	Queues    *queue.Manager
	Records   Records
	Router    Router
	Txns      *txn.Manager
	Outboxes  *outbox.Manager
	Groups    *group.Manager
	Bans      ExpiringBans
	Process   membership.Process
	Listeners membership.Listeners
	Replicas  Replicas
	StandIns  StandIns
	Copies    membership.Copies
	Stalls    *monotonic.StallDetector
	Remnants  handover.Remnants // may be nil
	Releases  failover.Releases

	// Losses records the wills and queues that are lost; nil records none.
	Losses *loss.Ledger
	// Events receives those of members and leaders; nil keeps none.
	Events  *event.Log
	Metrics *metrics.Registry
	Logger  *slog.Logger
	// Clock measures expiry; nil stands for the wall clock.
	Clock *steady.Clock
}

// Settings returns the settings that can change while the node runs.
type Settings interface {
	handover.LiveSettings
	failover.Settings
}

// Replicas maintains the replica of this node's message store. Implemented by replica.Primary.
type Replicas interface {
	failover.Primary
	membership.Replica
	// IsRecovering reports whether the store is about to be replaced, and answers no batch until then.
	IsRecovering() bool
}

// StandIns serve the queues of nodes that are down. Implemented by standin.Service.
type StandIns interface {
	handover.StandIns
	failover.StandIns
	gaps.StandIns
	// ReportTaken answers a node that asks which of its jobs this node has taken.
	ReportTaken(ctx context.Context, node message.NodeID, segments group.Segments) (group.Segments, error)
}

// Sessions closes and inspects the connections of this node. Implemented by session.Manager.
type Sessions interface {
	wills.Sessions
	membership.Sessions
	Disconnect(id message.SessionID, o session.DisconnectOptions) bool
	// AwaitClosed waits for the connections of a session that are being closed.
	AwaitClosed(ctx context.Context, id message.SessionID) error
	// SetEpoch sets the epoch of a connected session that was registered again.
	SetEpoch(id message.SessionID, e message.Epoch)
	// PausePublishes pauses the PUBLISHes of clients while on is true; without all, only those that
	// allow_publish_during_netsplit would refuse.
	PausePublishes(on, all bool)
	Each(fn func(session.Info) bool)
}

// Records reads the durable sessions on this node's disk. Implemented by msgstore.Store.
type Records interface {
	// Session returns nil without a record.
	Session(id message.SessionID) (*message.SessionRecord, error)
}

// Router removes and announces routes. Implemented by router.Router.
type Router interface {
	// RemoveClean removes the routes of a clean session that has ended.
	RemoveClean(id message.SessionID)
	// AwaitRetained waits until the retained messages that any reachable member has routed are committed.
	AwaitRetained(ctx context.Context)
	// AnnounceAgain announces the routes of this node again.
	AnnounceAgain()
	// RejoinGroups returns when the metadata has the clean members of shared groups on this node.
	RejoinGroups(registered map[message.SessionID]message.Epoch)
}

// ExpiringBans deletes expired bans from the metadata. Implemented by Bans.
type ExpiringBans interface {
	RemoveExpired(ctx context.Context, now time.Time) error
}

func (c *Cluster) initHandover() {
	cfg := handover.Config{
		Self: c.cfg.Self, Queues: c.cfg.Queues, Txns: c.cfg.Txns, Outboxes: c.cfg.Outboxes, Metadata: c.cfg.Meta, Ending: &c.ending,
		Groups: c.cfg.Groups, Remnants: c.cfg.Remnants, StandIns: c.cfg.StandIns, Settings: c.cfg.Settings,
		Nodes: handoverNodes{c}, Tasks: c.node, Failover: c.Failover, Gaps: c.gaps, PageEntries: queue.PageEntries, MemoryBytes: c.cfg.TransferBytes,
		Metrics: c.cfg.Metrics, Logger: slog.New(logging.LimitRepeated(c.log.Handler())), // a failed node concerns all its sessions
	}
	c.receiver, c.sender = handover.NewReceiver(c.ctx, cfg), handover.NewSender(cfg)
}

// handoverNodes implements handover.Nodes.
type handoverNodes struct{ c *Cluster }

func (h handoverNodes) IsUp(node message.NodeID) bool { return h.c.cfg.Port.IsUp(node) }

func (h handoverNodes) HasAddress(node message.NodeID) bool {
	_, ok := h.c.cfg.Port.Address(node)
	return ok
}

func (h handoverNodes) TransferClient(node message.NodeID) clusterpb.TransferServiceClient {
	return h.c.transferClientOf(node)
}

// failoverSessions implements failover.Sessions.
type failoverSessions struct{ c *Cluster }

func (s failoverSessions) RetryFetches()               { s.c.receiver.Retry() }
func (s failoverSessions) ReleaseMessages()            { s.c.receiver.EndDoubts() }
func (s failoverSessions) Reconciled() <-chan struct{} { return s.c.reconciled }

func (s failoverSessions) MoveOffline(ctx context.Context, sessions []*state.Session) error {
	return s.c.mover.MoveOffline(ctx, sessions)
}
