package mixed

import (
	"slices"
	"sync"

	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// SendOffer implements outbox.Network.
func (a *Adapter) SendOffer(node message.NodeID, o *outbox.Offer, w wake.Waker, answer func(outbox.Answer, wake.Waker)) bool {
	if !a.isOld(node) {
		return a.Router.SendOffer(node, o, w, answer)
	}
	done := func(result outbox.Answer) { answer(result, wake.Waker{}) }
	switch e := &o.Entries[0]; {
	case o.Kind == outbox.ToCleanSessions:
		f := &peer.Publish{Applied: e.To.Stamp, Message: o.Message, Addressed: true, Spooled: e.InDoubt}
		return a.cfg.Port.TrySend(node, f, w, peer.ReplyFunc(func(code peer.Code, err error) { done(answerOf(code, err)) })) == nil
	case e.Job.Death != nil:
		go a.discardDeadLetter(node, &e.Entry, done)
		return true
	case e.Job.Since != 0:
		return a.sendJob(node, o, w, done)
	}
	a.sendToSessions(node, o, w, done)
	return true
}

// sendToSessions sends one frame for each entry, and combines their answers.
func (a *Adapter) sendToSessions(node message.NodeID, o *outbox.Offer, w wake.Waker, done func(outbox.Answer)) {
	var mu sync.Mutex
	var answers []outbox.Answer
	reply := peer.ReplyFunc(func(code peer.Code, err error) {
		if code == peer.CodeFull { // the queue has counted the loss
			code = peer.CodeAccepted
		}
		mu.Lock()
		answers = append(answers, answerOf(code, err))
		isLast := len(answers) == len(o.Entries)
		mu.Unlock()
		if isLast && len(slices.Compact(answers)) == 1 {
			done(answers[0])
		} else if isLast {
			done(outbox.Unknown)
		}
	})
	for i := range o.Entries {
		if err := a.cfg.Port.TrySend(node, a.newDirect(o.Message, &o.Entries[i].Entry), w, reply); err != nil {
			go reply(0, err) // the caller holds the transaction lock
		}
	}
}

func (a *Adapter) newDirect(m *message.Message, e *msgstore.Entry) *peer.Direct {
	return &peer.Direct{
		Applied: a.cfg.Meta.Applied(), Message: m, Session: message.SessionID{Mountpoint: m.Mountpoint, ClientID: e.To.ClientID},
		QoS: e.QoS, SubscriptionIDs: e.SubscriptionIDs, Group: e.Group, Filter: e.Filter,
	}
}

func answerOf(code peer.Code, err error) outbox.Answer {
	switch {
	case err != nil || code == peer.CodeError:
		return outbox.Unknown
	case code == peer.CodeAccepted:
		return outbox.Accepted
	}
	return outbox.Refused
}

// discardDeadLetter handles a dead letter, or the counters of a group, when this node leaves a cluster that has only old nodes left.
// They would deliver it as a job. Its loss was counted when it died.
func (a *Adapter) discardDeadLetter(node message.NodeID, e *msgstore.Entry, done func(outbox.Answer)) {
	if !group.IsTally(e) {
		a.cfg.Logger.Warn("deleting a dead letter, because the remaining nodes run a version without dead letters", "group", e.Group, "filter", e.Filter)
	}
	a.cfg.Txns.Do(func(tx *txn.Tx) { a.groups.RecordSettled(tx, node, e.Ticket.ID) })
	done(outbox.Accepted)
}
