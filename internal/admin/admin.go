// Package admin implements the admin API: the gRPC services of api/mqadmin/v1. One chain of interceptors
// authenticates the caller, checks its role, writes the audit log and measures the call. The package contains
// no cluster or session logic; it reaches that through the small interfaces below, which the lower layers
// implement.
package admin

import (
	"context"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/audit"
	"github.com/mqadmin/mqadmin/internal/admin/query"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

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
