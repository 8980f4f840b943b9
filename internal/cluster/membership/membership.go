// Package membership adds members to a cluster and removes them. It also recovers a cluster that has lost its majority, and
// describes the members to operators. Each of these jobs has its own type, and Membership lists them. DESIGN.md explains the
// states of a node and the steps of each change.
package membership

import (
	"context"
	"time"

	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/steady"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/local"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/event"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
)

// useAnotherServer is the reason code for the clients of a node that goes out of service (MQTT 5.0 §2.4).
const useAnotherServer packet.Reason = 0x9C

// Membership has the parts of this package for one node. Their methods may be called from any goroutine.
type Membership struct {
	Status    *Status
	Links     *Links
	Directory *Directory
	Seeker    *Seeker
	Joiner    *Joiner
	Leaver    *Leaver
	Remover   *Remover
	Recovery  *Recovery
	NewDisk   *NewDisk
	Replacer  *Replacer
	Finalizer *Finalizer

	cfg        *Config
	admission  *admission
	departure  *departure
	separation *separation
}

// New connects the parts. Each one uses only those that are created before it.
func New(config Config) *Membership {
	cfg, node := &config, config.Node
	m := &Membership{cfg: cfg}
	m.Status = &Status{cfg: cfg, node: node}
	m.Status.isSeeking.Store(cfg.IsSeeking)
	m.NewDisk = &NewDisk{cfg: cfg, node: node}
	m.Links = &Links{
		cfg: cfg, node: node, newDisk: m.NewDisk,
		states: map[message.NodeID]LinkState{}, reconnecting: map[message.NodeID]bool{},
	}
	m.separation = &separation{cfg: cfg, node: node, status: m.Status, nodes: newSeparatedNodes()}
	m.Directory = &Directory{cfg: cfg, node: node, links: m.Links, separation: m.separation}

	m.admission = &admission{cfg: cfg, node: node, status: m.Status, turn: semaphore.NewWeighted(1)}
	m.Joiner = &Joiner{
		cfg: cfg, node: node, status: m.Status, links: m.Links, newDisk: m.NewDisk, separation: m.separation,
		stageAtStart: node.Meta.Stage(),
	}
	m.Seeker = &Seeker{cfg: cfg, node: node, status: m.Status, joiner: m.Joiner}

	m.departure = &departure{cfg: cfg, node: node, status: m.Status}
	m.Remover = &Remover{cfg: cfg, node: node, status: m.Status}
	m.Recovery = &Recovery{cfg: cfg, node: node, status: m.Status, links: m.Links, remover: m.Remover, separation: m.separation}
	m.Leaver = &Leaver{node: node, status: m.Status, departure: m.departure, remover: m.Remover, recovery: m.Recovery}
	m.Replacer = &Replacer{
		cfg: cfg, node: node, status: m.Status, newDisk: m.NewDisk, joiner: m.Joiner, remover: m.Remover, recovery: m.Recovery,
	}
	m.Finalizer = &Finalizer{node: node}
	return m
}

// Start starts the goroutines of this package. They end when the node is closed.
func (m *Membership) Start() {
	m.cfg.Node.Go(m.Links.watchFailures)
	m.cfg.Node.Go(m.separation.watchNodes)
	m.cfg.Node.Go(m.admission.watchNewcomers)
	m.cfg.Node.Go(m.Seeker.locateMembers)
}

// RegisterGRPC adds the calls of this package to the server of the cluster port.
func (m *Membership) RegisterGRPC(r grpc.ServiceRegistrar) {
	clusterpb.RegisterClusterServiceServer(r, clusterService{m: m, node: m.cfg.Node})
	clusterpb.RegisterReplacementServiceServer(r, replacementService{replacer: m.Replacer, copies: m.cfg.Copies, node: m.cfg.Node})
}

// Config holds the settings and dependencies of a Membership.
type Config struct {
	Node *local.Node
	// Seeds (cluster.seeds) are addresses of members, or of the nodes that are to form a cluster.
	Seeds []string
	// IsSeeking reports that the node has no cluster yet, and searches for one with Seeker.Seek.
	IsSeeking bool
	// JoinTimeout (max_joining_time) limits the time for which a join makes no progress.
	JoinTimeout time.Duration
	// DownAfter is how long a link must be down before its member is reported as failed.
	DownAfter time.Duration

	Process   Process
	Listeners Listeners
	Sessions  Sessions
	Groups    Groups
	Registry  Registry
	Publishes Publishes
	Mover     Mover
	Receiver  Receiver
	Wills     Wills
	Failover  Failover
	Replica   Replica
	Copies    Copies

	// Losses records the queues that are lost with a removed node; nil records none.
	Losses *loss.Ledger
	// Events receives the changes of links; nil keeps none.
	Events *event.Log
	// Clock is the steady clock; nil stands for the wall clock.
	Clock *steady.Clock
}

// Process is the process of this node.
type Process interface {
	// OnLeft is called after this node has left the cluster: its process has to end.
	OnLeft()
	// Stop ends the process of this node, which keeps its metadata.
	Stop()
	// SaveReplaced writes the objects that a join has replaced to a private file, and returns its path. name identifies the join.
	SaveReplaced(name string, objects *state.View) (path string, err error)
}

// Listeners accepts MQTT connections.
type Listeners interface {
	// Suspend stops accepting; existing connections stay open.
	Suspend()
	// Resume accepts connections again.
	Resume() error
}

// Sessions closes the connections of this node. Implemented by session.Manager.
type Sessions interface {
	// Finish closes each connection when it has finished its open exchanges.
	Finish(ctx context.Context, scope session.Scope, reason packet.Reason, serverReference string)
	// CloseAll closes all connections at once, and waits for their end.
	CloseAll(ctx context.Context, reason packet.Reason, serverReference string) error
	Connections() int
}

// Groups has the jobs of shared groups on this node. Implemented by group.Manager.
type Groups interface {
	CountWaiting() int64
	CountDelayed() int64
	HasHistory() bool
	// RefuseCopies lets no copy of a history begin on this node until resume is called. It fails while one is running.
	RefuseCopies() (resume func(), ok bool)
}

// Registry keeps the connections and queues of this node in line with the metadata. Implemented by cluster.Cluster.
type Registry interface {
	// HasUnreadSessions reports whether sessions on this node's disk may be missing from the metadata.
	HasUnreadSessions() bool
	// OnMerged is called with the new epochs of this node's sessions after a join.
	OnMerged(registered map[message.SessionID]message.Epoch)
	// DisconnectAll closes the connections of all sessions that are online.
	DisconnectAll(o session.DisconnectOptions)
	// AwaitRecordedEnds waits until the metadata has the end of all connections that have ended.
	AwaitRecordedEnds(ctx context.Context)
	// FinishWills is AwaitRecordedEnds, after which the node publishes no will until Wills.Resume.
	FinishWills(ctx context.Context)
}

// Publishes delays the PUBLISH packets of this node's clients.
type Publishes interface {
	// PauseForMerge delays them all for as long as isMerging is true.
	PauseForMerge(isMerging bool)
}

// Mover gives sessions without a connection to other members.
type Mover interface {
	// ListUnowned returns the durable sessions whose owner is no longer a member, or is one of gone.
	ListUnowned(gone ...message.NodeID) []*state.Session
	// Reassign distributes the sessions of a node that is not running to the members that are.
	Reassign(ctx context.Context, sessions []*state.Session, interval time.Duration, progress func(*pb.LeaveProgress)) error
	// RefuseSessions makes Adopt fail until resume is called.
	RefuseSessions() (resume func())
	// ReassignOwn distributes the durable sessions of this node, with their queues.
	ReassignOwn(ctx context.Context, interval time.Duration, progress func(*pb.LeaveProgress)) error
	// AwaitFetched waits until the owners of all sessions that have left this node have fetched their queues.
	AwaitFetched(ctx context.Context) error
	// Adopt makes this node the owner of a session, fetches its queue, and returns the number of its messages.
	Adopt(ctx context.Context, id message.SessionID) (int64, error)
}

// Receiver fetches queues from other nodes. Implemented by handover.Receiver.
type Receiver interface {
	AddMember(name string)
	// FetchFrom fetches the messages that a node still has for the sessions of this one.
	FetchFrom(node message.NodeID)
}

// Wills publishes wills. Implemented by wills.Publisher.
type Wills interface {
	// Resume undoes Registry.FinishWills.
	Resume()
}

// Failover keeps jobs and queues safe while nodes stop, fail and return.
type Failover interface {
	// OnJoinBegun stops dispatching the stored jobs until the join has ended, and the members have reported which of them they have dispatched.
	OnJoinBegun()
	// DeleteFinishedJobs deletes the jobs from the queues of this node that the members have finished from its replica.
	DeleteFinishedJobs(ctx context.Context) error
	// RefuseMessages makes this node store no new message until resume is called.
	RefuseMessages() (resume func())
	// PassOnEverything waits until other members have the jobs and the outboxes of this node.
	PassOnEverything(ctx context.Context) error
	// IsStopping reports whether this node has announced its stop.
	IsStopping() bool
	// CountAtRisk returns the number of durable sessions that may have messages on no other disk than that of a node.
	CountAtRisk(node message.NodeID) int
	// DescribeCopy adds the state of a member's replica to its description.
	DescribeCopy(node message.NodeID, to *pb.Member)
}

// Replica maintains the second copy of this node's message store.
type Replica interface {
	// MayLackLastWrite reports whether the holder can be reached, and has not answered whether it has a write that the store lacks.
	MayLackLastWrite() bool
	// Release gives up the copy before this node leaves. resume undoes that.
	Release(ctx context.Context) (resume func(), err error)
}

// Copies are the replicas that this node stores for other nodes. Implemented by standin.Service.
type Copies interface {
	CountCopy(node message.NodeID) (*clusterpb.CountCopyResponse, error)
}
