package router

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// A message for clean sessions can wait in a link while its publisher continues on another node. These sessions have no tickets by
// which they could sort it, so it is refused once the next connection has passed it. Its publisher has had no acknowledgement.

// formerConnections has the connections that have ended without the help of their nodes, whose frames may still arrive.
type formerConnections struct {
	isUsed atomic.Bool // byClient is not nil, and forgetFormer runs

	mu       sync.Mutex
	byClient map[message.SessionID]formerConnection
}

type formerConnection struct {
	node message.NodeID
	// endedAt is the index of the metadata that has ended it. Its messages were matched before.
	endedAt uint64
	// isPassed: a clean session of this node has a message from a later connection.
	isPassed bool
	// linkedChecks counts the consecutive checks at which its node had a link.
	linkedChecks uint8
}

// A connection is forgotten when its node has had a link at so many checks. A link sends its oldest frames first.
const (
	formerCheckInterval = 5 * time.Second
	formerChecks        = 6
)

// recordFormer records a connection that was replaced, or whose node was declared down.
func (r *Router) recordFormer(index uint64, e state.SessionChanged) {
	if e.Old == nil || !e.Old.IsConnected() || e.Old.Owner == r.cfg.Self {
		return
	}
	isReplaced := e.New != nil && e.New.Owner != e.Old.Owner && !e.New.WithoutQuorum // otherwise both connections may be served
	hasEnded := e.New == nil || !e.New.IsConnected()
	isCutOff := hasEnded && !r.cfg.Links.IsUp(e.Old.Owner) && r.quorum.Load()
	if !isReplaced && !isCutOff {
		return
	}
	f := &r.former
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.isUsed.Swap(true) {
		f.byClient = map[message.SessionID]formerConnection{}
		r.startTask(r.forgetFormer)
	}
	if earlier, ok := f.byClient[e.Old.ID]; !ok || r.cfg.Links.IsUp(earlier.node) {
		f.byClient[e.Old.ID] = formerConnection{node: e.Old.Owner, endedAt: index}
	}
}

// forgetFormer runs until no connection is left.
func (r *Router) forgetFormer() {
	for cadence.Sleep(r.ctx, formerCheckInterval) && r.checkFormer() {
	}
}

func (r *Router) checkFormer() (hasMore bool) {
	linked := r.cfg.Links.Linked()
	f := &r.former
	f.mu.Lock()
	defer f.mu.Unlock()
	for id, c := range f.byClient {
		c.linkedChecks++
		if !slices.Contains(linked, c.node) {
			c.linkedChecks = 0
		}
		f.byClient[id] = c
	}
	maps.DeleteFunc(f.byClient, func(_ message.SessionID, c formerConnection) bool { return c.linkedChecks >= formerChecks })
	if len(f.byClient) == 0 {
		f.byClient = nil
		f.isUsed.Store(false)
	}
	return f.byClient != nil
}

// forgetNode forgets the connections of a node that was removed.
func (f *formerConnections) forgetNode(node message.NodeID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	maps.DeleteFunc(f.byClient, func(_ message.SessionID, c formerConnection) bool { return c.node == node })
}

// recordMessage precedes the delivery of a message to clean sessions. index is the one at which its node has matched it.
// isLate reports that a later connection of its publisher has passed it. QoS 0 has no order across connections.
func (f *formerConnections) recordMessage(m *message.Message, index uint64) (isLate bool) {
	if m.QoS == 0 || !f.isUsed.Load() {
		return false
	}
	id := message.SessionID{Mountpoint: m.Mountpoint, ClientID: m.Publisher}
	f.mu.Lock()
	defer f.mu.Unlock()
	c, ok := f.byClient[id]
	if ok && index >= c.endedAt && m.ID.Origin != c.node {
		c.isPassed = true
		f.byClient[id] = c
	}
	return c.isPassed && index < c.endedAt && m.ID.Origin == c.node
}
