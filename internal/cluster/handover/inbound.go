package handover

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// ExpectsInbound reports whether a source of a session has not handed over its inbound packet identifiers, and is likely to do so. That is
// a source with a link, even if it has just failed to answer, or one whose replica is being read. With trustsMajority it is also
// one that the cluster considers up, or whose exact replica is on such a node.
func (r *Receiver) ExpectsInbound(id message.SessionID, trustsMajority bool) bool {
	s, ok := r.cfg.Metadata.Session(id)
	if !ok || s.Owner != r.cfg.Self {
		return false
	}
	isUp := func(node message.NodeID) bool {
		m, ok := r.cfg.Metadata.Member(node)
		return ok && m.Up && trustsMajority
	}
	t := r.findTransfer(s)
	return t != nil && slices.ContainsFunc(listSources(s, r.cfg.Self), func(node message.NodeID) bool {
		r.mu.Lock()
		hasInbound, isAnswering := t.hasInbound[node], !t.hasAsked && t.answeredAt[node].IsZero()
		r.mu.Unlock()
		replica, hasReplica := FindReplica(r.cfg.Metadata, node)
		if hasInbound || lastStay(s, node).Copied {
			return false
		}
		isBeingRead := isAnswering && hasReplica
		hasExactReplica := hasReplica && replica.IsExact() && isUp(replica.Holder)
		return r.cfg.Nodes.IsUp(node) || isBeingRead || isUp(node) || hasExactReplica
	})
}

// recordInbound follows the first page of a source. The rest of a long queue may take much longer.
func (r *Receiver) recordInbound(s *state.Session, source message.NodeID) {
	if t := r.findTransfer(s); t != nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		t.hasInbound[source] = true
	}
}
