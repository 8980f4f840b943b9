package cluster

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/local"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// replacedConnections are the connections that a registration on another node has replaced, and that their nodes may not
// have closed yet. That registration waits for them only if its client still does. It may have been committed after its
// CONNECT was refused, and then the next registration has to wait instead.
type replacedConnections struct {
	node *local.Node

	mu sync.Mutex // guards the fields below
	// at has the index of the replacement. It is nil unless forgetClosed runs.
	at     map[message.SessionID]uint64
	latest uint64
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
