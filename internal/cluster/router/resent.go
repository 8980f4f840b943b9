package router

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// This file chooses between the two outboxes of a receiver. The second one has the messages that may be repeats, and those behind them.
// Only a subscription with QoS 2 needs it.

func (a *acceptance) chooseOutbox(tx *txn.Tx, t outbox.Target, qos byte) outbox.Target {
	t.IsResent = a.mayBeRepeat && qos == 2 || a.r.outboxes.FollowsResent(tx, t, a.m, qos)
	return t
}

func (a *acceptance) chooseForSession(tx *txn.Tx, h *hit) outbox.Target {
	return a.chooseOutbox(tx, outbox.Target{Kind: outbox.ToSession, Session: h.id}, min(h.sub.qos, a.m.QoS))
}

// chooseForClean is for another node, whose subscriptions this one does not know.
func (a *acceptance) chooseForClean(tx *txn.Tx, node message.NodeID) outbox.Target {
	return a.chooseOutbox(tx, outbox.Target{Kind: outbox.ToCleanSessions, Node: node}, a.m.QoS)
}

// chooseForOwnClean returns false if the clean sessions of this node get the message without an outbox.
func (a *acceptance) chooseForOwnClean(tx *txn.Tx) (t outbox.Target, isHeld bool) {
	if a.o.Inbound != nil && slices.ContainsFunc(a.hits, func(h hit) bool { return h.sub.qos == 2 }) {
		t = a.chooseForClean(tx, a.r.cfg.Self)
	}
	return t, t.IsResent
}
