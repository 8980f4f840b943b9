package handover

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// ExpectsInbound reports whether a resent QoS 2 packet should wait for a source, because that has not handed over its inbound packet
// identifiers and is likely to do so.
//
// That is the case if the source has a link or has only just lost it, even if it has failed to answer, and if its replica can be
// asked. With trustsMajority, it is also enough that the cluster considers the source up, or the holder of its exact replica.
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
		isRefused := t.lacksReplica[node]
		r.mu.Unlock()
		replica, hasReplica := FindReplica(r.cfg.Metadata, node)
		if hasInbound || lastTenure(s, node).Copied {
			return false
		}
		canAskHolder := !isRefused && r.cfg.isReachable(replica.Holder)
		canBeRead := hasReplica && (isAnswering || canAskHolder)
		hasExactReplica := hasReplica && replica.IsExact() && isUp(replica.Holder)
		return t.hasRecentLink(node) || canBeRead || isUp(node) || hasExactReplica
	})
}

// relinkTime is how long a client keeps waiting for a source whose link has ended during the wait. Links are set up again after
// a broken connection or a recovery of the cluster, although both nodes run.
const relinkTime = 2 * time.Second

func (t *transfer) hasRecentLink(node message.NodeID) bool {
	isUp := t.r.cfg.Nodes.IsUp(node)
	t.r.mu.Lock()
	defer t.r.mu.Unlock()
	if isUp {
		t.linkedAt[node] = time.Now()
	}
	return time.Since(t.linkedAt[node]) < relinkTime
}

// askReplica is Receiver.askReplica, and remembers whether the holder has a usable replica.
func (t *transfer) askReplica(ctx context.Context, node message.NodeID) error {
	err := t.r.askReplica(ctx, t.id, node)
	t.r.mu.Lock()
	defer t.r.mu.Unlock()
	t.lacksReplica[node] = errors.Is(err, errNoReplica)
	return err
}

// recordInbound follows the first page of a source. The rest of a long queue may take much longer.
func (t *transfer) recordInbound(source message.NodeID) {
	t.r.mu.Lock()
	defer t.r.mu.Unlock()
	t.hasInbound[source] = true
}

// IsFetchingInbound reports whether the first request for the inbound packet identifiers of a session is still running, or this node has
// links to all its sources. A new registration would then only begin the fetch again.
func (r *Receiver) IsFetchingInbound(id message.SessionID) bool {
	s, ok := r.cfg.Metadata.Session(id)
	hasLinks := ok && !slices.ContainsFunc(listSources(s, r.cfg.Self), func(node message.NodeID) bool { return !r.cfg.Nodes.IsUp(node) })
	r.mu.Lock()
	defer r.mu.Unlock()
	t := r.transfers[id]
	return t != nil && (!t.hasAsked || hasLinks)
}
