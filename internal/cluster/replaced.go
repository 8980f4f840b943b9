package cluster

import (
	"cmp"
	"context"
	"maps"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/handover"
	"github.com/mqadmin/mqadmin/internal/cluster/local"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// replacedConnections has the connections that a registration on another node has replaced, and that their nodes may not have closed
// yet.
//
// A registration normally waits for that itself. But suppose that a client is connected to node A, and that its CONNECT to node B
// times out after the registration was committed. When the client tries B again, the metadata shows B as the previous owner, although
// A may still have the first connection. The second registration finds that connection here, and waits for it.
type replacedConnections struct {
	node *local.Node

	mu sync.Mutex // guards the fields below
	// at has, for each session, the index of the registration that has replaced its connection. It is nil unless forgetClosed is running.
	at     map[message.SessionID]uint64
	latest uint64 // the highest index in at
}

// record records a change of a session if it replaces a connection on another node.
func (r *replacedConnections) record(index uint64, e state.SessionChanged) {
	if e.Old == nil || e.New == nil || !e.Old.IsConnected() || e.Old.Owner == e.New.Owner || e.New.WithoutQuorum {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.at == nil {
		r.at = map[message.SessionID]uint64{}
		r.node.AddTask(func() { r.node.Go(r.forgetClosed) })
	}
	r.at[e.New.ID], r.latest = index, max(r.latest, index)
}

// maxReplacedTime is far longer than a lease. It ends the wait for an index of a cluster that this node has left.
const maxReplacedTime = 10 * time.Second

// forgetClosed removes the connections that have been closed, until none is left.
func (r *replacedConnections) forgetClosed() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for len(r.at) > 0 {
		upTo := r.latest
		r.mu.Unlock()
		ctx, cancel := context.WithTimeout(r.node.Context(), maxReplacedTime)
		_ = r.node.Meta.WaitVisible(ctx, upTo) // after an error, too, no member with a lease has the connections
		cancel()
		r.mu.Lock()
		maps.DeleteFunc(r.at, func(_ message.SessionID, index uint64) bool { return index <= upTo })
	}
	r.at, r.latest = nil, 0
}

// awaitClosed waits until other nodes have closed the connections of a session that was just registered.
func (r *replacedConnections) awaitClosed(ctx context.Context, reg state.Registration) error {
	r.mu.Lock()
	index, ok := r.at[reg.ID]
	r.mu.Unlock()
	if !ok {
		return nil
	}
	return r.node.Meta.WaitVisible(ctx, min(index, reg.Index))
}

// silencePoll is the time between two looks at the link to a node that a client waits for.
const silencePoll = 50 * time.Millisecond

// awaitPredecessor waits until another node has delivered the last messages and the will of a session's former connection, so that
// they precede everything from the new one. Only that order depends on it, so it shares remote_enqueue_timeout with the handover.
func (c *Cluster) awaitPredecessor(ctx context.Context, node message.NodeID, id message.SessionID, since time.Time) {
	if !c.cfg.Port.StateOf(node).IsAnswering() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, c.cfg.EnqueueTimeout()-time.Since(since))
	defer cancel()
	go func() {
		defer cancel()
		cadence.Await(ctx, silencePoll, func() bool { return !c.cfg.Port.StateOf(node).IsAnswering() })
	}()
	req := &clusterpb.AwaitClosedRequest{Claim: &clusterpb.Claim{Mountpoint: id.Mountpoint, ClientId: id.ClientID}}
	if resp, err := c.transferClientOf(node).AwaitClosed(ctx, req); err == nil {
		c.cfg.Txns.Observe(ticket.Time(resp.GetClock()))
	}
}

// AwaitClosed answers awaitPredecessor. The caller has waited until its registration was visible, so the connection is being closed
// already. If it is not, this node has no lease, and will neither read the connection nor publish its will.
func (s transferService) AwaitClosed(ctx context.Context, req *clusterpb.AwaitClosedRequest) (*clusterpb.AwaitClosedResponse, error) {
	c, id := s.c, handover.SessionOf(req.GetClaim())
	if _, err := c.node.CheckCaller(ctx); err != nil {
		return nil, err
	}
	if err := cmp.Or(c.cfg.Sessions.AwaitClosed(ctx, id), c.Wills.AwaitRouted(ctx, id)); err != nil {
		return nil, local.ToStatus(err)
	}
	return &clusterpb.AwaitClosedResponse{Clock: uint64(c.cfg.Txns.Observe(0))}, nil
}
