// Package cluster combines several brokers into one cluster. It gives every session one owner, adds and removes
// members, and reports unreachable nodes to the metadata store. Package handover moves the queues of sessions
// to their owners, package router holds the subscriptions, and package meta replicates the shared state.
//
// Each node has one Cluster. Its methods are grouped into files by subject:
//
//	sessions     register.go, expire.go     a client connects, disconnects, or its session expires
//	             observer.go                updates connections and queues when the metadata changes
//	                                        or this node starts
//	members      join.go, leave.go, seek.go
//	             members.go                 links, and members that are down
//	             locate.go                  members with new addresses
//	             reassign.go                sessions of a node that leaves
//	             failover.go                sessions and messages of a node that is down and has a replica
//	             takeover.go                when its sessions move
//	             jobs.go                    which node dispatches the jobs of shared groups
//	restarts     stop.go, catchup.go        a planned stop, and the return of a node
//	recovery     recover.go, separated.go   a cluster without a majority, and the return of the lost nodes
//	netsplits    lease.go                   PUBLISHes wait while this node may be missing subscriptions
//	calls        service.go, transfer.go    gRPC calls from other nodes
package cluster

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/monotonic"
	"github.com/mqadmin/mqadmin/internal/base/stall"
	"github.com/mqadmin/mqadmin/internal/base/steady"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/handover"
	"github.com/mqadmin/mqadmin/internal/cluster/local"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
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
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// Reason codes with which the cluster closes connections (MQTT 5.0 §2.4).
const (
	takenOver        packet.Reason = 0x8E
	administrative   packet.Reason = 0x98
	useAnotherServer packet.Reason = 0x9C
)

// Sessions closes and inspects the connections of this node. Implemented by session.Manager.
type Sessions interface {
	wills.Sessions
	Disconnect(id message.SessionID, o session.DisconnectOptions) bool
	// SetEpoch sets the epoch of a connected session that was registered again.
	SetEpoch(id message.SessionID, e message.Epoch)
	// HoldPublishes delays the PUBLISHes of clients while on is true; without all, only those that
	// allow_publish_during_netsplit would refuse.
	HoldPublishes(on, all bool)
	Each(fn func(session.Info) bool)
	// CloseAll closes all connections and waits for their end.
	CloseAll(ctx context.Context, reason packet.Reason, serverReference string) error
	Connections() int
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
}

// Listeners accepts MQTT connections. Implemented by listener.Manager.
type Listeners interface {
	// Suspend stops accepting; existing connections stay open.
	Suspend()
	// Resume accepts connections again.
	Resume() error
}

// Config holds the settings and dependencies of a Cluster.
type Config struct {
	Self                   message.NodeID
	Name, Address, Version string
	Meta                   *meta.Store
	Port                   *peer.Port
	Sessions               Sessions
	Queues                 *queue.Manager
	Records                Records
	Router                 Router
	Txns                   *txn.Manager
	Outboxes               *outbox.Manager
	Groups                 *group.Manager
	Remnants               handover.Remnants // may be nil
	Settings               handover.LiveSettings
	Listeners              Listeners
	Replicas               Replicas
	StandIns               StandIns
	Stalls                 *stall.Detector
	// CountCopy is standin.Service.CountCopy.
	CountCopy func(message.NodeID) (*clusterpb.CountCopyResponse, error)
	// RegistersAlone returns allow_register_during_netsplit.
	RegistersAlone func() bool
	// ReassignAfter (message_store.reassign_after) returns how long a member with a replica is down before all its sessions move.
	ReassignAfter func() time.Duration
	// TransferBytes is handover.Config.MemoryBytes.
	TransferBytes int64
	// JoinTimeout (max_joining_time) limits a join.
	JoinTimeout time.Duration
	// StoreID identifies the message store, as in state.Replica.
	StoreID uint64
	// DownAfter is how long a link must be down before the leader declares the node down.
	DownAfter time.Duration
	// Seeds (cluster.seeds) are addresses of members, or of the nodes that are to form a cluster.
	Seeds []string
	// WasSealed reports that the previous process has sealed the message store.
	WasSealed bool
	// Seeking reports that the node has no cluster yet and searches for one with Seek.
	Seeking bool
	// Losses records the queues that are lost with a removed node; nil records none.
	Losses *loss.Ledger
	// Events receives those of members and leaders; nil keeps none.
	Events *event.Log
	// RemoveExpired deletes expired bans from the metadata. The leader calls it.
	RemoveExpired func(ctx context.Context, now time.Time) error
	// OnLeft is called after this node has left the cluster: its process has to end.
	OnLeft func()
	// Stop ends the process of this node, which keeps its metadata.
	Stop    func()
	Metrics *metrics.Registry
	Logger  *slog.Logger
	// Clock measures expiry; nil stands for the wall clock.
	Clock *steady.Clock
}

// Cluster is the part of one node in the cluster. Its methods may be called from any goroutine.
type Cluster struct {
	// Wills publishes the wills of this node's clients, and those of failed nodes.
	Wills *wills.Publisher

	cfg  Config
	node *local.Node
	log  *slog.Logger
	ctx  context.Context // ends with Run

	// Sessions.
	receiver       *handover.Receiver // fetches the queues of sessions that move here
	sender         *handover.Sender   // hands over those of sessions that have moved
	ending         handover.EndingSessions
	replaced       replacedConnections
	unrecordedEnds atomic.Int64        // connections whose end is being recorded in the metadata
	reconciling    *semaphore.Weighted // held by reconcile
	willReconcile  atomic.Bool         // see reconcileLater
	// hasUnreadSessions: the last reconcile could not read or register all sessions on the disk.
	hasUnreadSessions atomic.Bool
	reconciled        chan struct{} // closed once this start is announced and reconcile has run

	// Members.
	membershipMu sync.Mutex  // held during a join or leave
	seeking      atomic.Bool // this node searches for a cluster
	cordoned     atomic.Bool // see IsCordoned
	newDisk      newDisk
	links        links
	lease        lease
	quorumSince  monotonic.Atomic // 0 without a quorum
	separated    separatedState   // nodes that a recovery has separated from the cluster

	// Restarts.
	catchUp         catchUp
	isSealUnchecked atomic.Bool      // see holdsOldMessages
	stopping        sync.Map         // nodes that have announced their stop, until their link is up again
	isInJoin        atomic.Bool      // Join is running
	jobsHeld        chan struct{}    // see HoldJobs
	membersLostAt   monotonic.Atomic // see KnowsAllMembers
	generation      atomic.Uint32    // as of the last Reset

	counters struct{ downs *metrics.Counter }
}

// New returns a Cluster; Run starts it.
func New(cfg Config) *Cluster {
	c := &Cluster{
		cfg: cfg, log: cfg.Logger, reconciled: make(chan struct{}), reconciling: semaphore.NewWeighted(1),
		links:     links{states: map[message.NodeID]linkState{}, settling: map[message.NodeID]bool{}},
		separated: separatedState{nodes: map[message.NodeID]separatedNode{}, dueAt: map[message.NodeID]time.Time{}, answeredAt: map[message.NodeID]time.Time{}},
	}
	c.seeking.Store(cfg.Seeking)
	c.isSealUnchecked.Store(cfg.WasSealed && len(cfg.Meta.Members()) > 1)
	c.catchUp.merged, c.catchUp.woken = map[message.NodeID]bool{}, make(chan struct{}, 1)
	c.catchUp.fallBehind()
	c.node = local.New(local.Config{
		Self: cfg.Self, Name: cfg.Name, Address: cfg.Address, Version: cfg.Version, Meta: cfg.Meta, Port: cfg.Port, Log: cfg.Logger,
	})
	c.ctx = c.node.Context()
	c.Wills = wills.New(wills.Config{Node: c.node, Sessions: cfg.Sessions, Failover: failoverParts{c}, Losses: cfg.Losses, Clock: cfg.Clock})
	c.initHandover()
	c.counters.downs = cfg.Metrics.Counter("cluster_nodes_down", "Number of times that this node, as the cluster leader, declared another node down.")
	c.jobsHeld = make(chan struct{}, 1)
	if cfg.Groups.CountWaiting()+cfg.Outboxes.CountDispatched() > 0 || c.hasGroupMembers() { // other nodes may still offer jobs for them
		c.keepJobs()
	}
	return c
}

// Run runs the cluster until ctx ends.
func (c *Cluster) Run(ctx context.Context) error {
	c.refreshMembers()
	for _, m := range c.cfg.Meta.Members() {
		if m.ID != c.cfg.Self && !c.cfg.Port.IsUp(m.ID) {
			c.cfg.Meta.OnLinkChange(m.ID, false) // until OnLink reports the link
		}
	}
	c.node.Start()
	c.node.Go(c.announceStart)
	c.node.Go(c.watchMembers)
	c.node.Go(c.watchLease)
	c.node.Go(c.watchJournals)
	c.node.Go(c.removeExpired)
	c.node.Go(c.Wills.PublishOrphans)
	c.node.Go(c.watchSeparated)
	c.node.Go(c.locateMembers)
	c.node.Go(c.releaseJobs)
	c.node.Go(c.adoptSessions)
	if c.cfg.WasSealed {
		c.node.Go(c.releaseOldMessages)
	}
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
	c.reconcile()
	close(c.reconciled)
	c.node.Go(c.takeOverUnowned)
	c.finishJoin(false)
}

// Reconciled returns a channel that is closed once the cluster has recorded this start and the
// sessions on this node's disk have been compared with the registry.
func (c *Cluster) Reconciled() <-chan struct{} { return c.reconciled }
