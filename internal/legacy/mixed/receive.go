package mixed

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// retryPause is the time between two attempts to store or send something.
const retryPause = 50 * time.Millisecond

// Receive implements peer.Receiver. An old node deletes a message when it has the answer, so the message is stored here first, even
// if its session has moved.
func (a *Adapter) Receive(ctx context.Context, from peer.Identity, frame peer.Frame, done func(peer.Code)) {
	switch f := frame.(type) {
	case *peer.Publish:
		if f.Message.Topic == "" && f.Message.QoS == 0 {
			done(a.receiveNotes(ctx, from, f.Message.Payload))
			return
		}
		if f.Message.Topic == "" { // a mark; this node waits for none
			done(peer.CodeAccepted)
			return
		}
		if f.Message.QoS > 0 && (len(f.Recipients) > 0 || !f.Addressed) {
			a.receivePublish(ctx, from, f, done)
			return
		}
	case *peer.Direct:
		if f.Session.ClientID == "" && f.Group == "" { // the question about retained messages, which the node then repeats as a note
			done(peer.CodeOffline)
			return
		}
		if f.Session.ClientID == "" { // the question whether a member here has received a job
			done(peer.CodeNoSession)
			return
		}
		if f.Message.QoS > 0 || !f.RefuseIfOffline && f.QoS > 0 && a.cfg.Settings().UpgradeQoS {
			a.receiveDirect(ctx, from.Node, f, done)
			return
		}
	}
	a.Router.Receive(ctx, from, frame, done)
}

func (a *Adapter) receivePublish(ctx context.Context, from peer.Identity, f *peer.Publish, done func(peer.Code)) {
	if !a.admit(ctx, f.Applied, f.Spooled || !f.Addressed, f.Waker, done) {
		return
	}
	var entries []msgstore.Entry
	for _, to := range a.listRecipients(f) {
		entries = append(entries, a.matchSession(to, f.Message)...)
	}
	a.store(f.Waker, func(tx *txn.Tx) {
		for i := range entries {
			a.addToSession(tx, f.Message, &entries[i], len(entries))
		}
	}, func() { done(peer.CodeAccepted) })
	// Without a Waker, the router does not reuse the memory of the message.
	a.Router.Receive(ctx, from, &peer.Publish{Applied: f.Applied, Message: f.Message, Addressed: true, Spooled: f.Spooled}, func(peer.Code) {})
}

// listRecipients also covers the frames without recipients that an old node may have spooled before its own upgrade.
func (a *Adapter) listRecipients(f *peer.Publish) (list []peer.Recipient) {
	if f.Addressed {
		return f.Recipients
	}
	for s := range a.cfg.Meta.Sessions {
		if s.Durable && s.ID.Mountpoint == f.Message.Mountpoint && (s.Owner == a.cfg.Self || s.HasSource(a.cfg.Self)) {
			list = append(list, peer.Recipient{ClientID: s.ID.ClientID, Stamp: s.Stamp.Time})
		}
	}
	return list
}

// matchSession returns the entries for the subscriptions of a session.
func (a *Adapter) matchSession(to peer.Recipient, m *message.Message) (list []msgstore.Entry) {
	id := message.SessionID{Mountpoint: m.Mountpoint, ClientID: to.ClientID}
	if s, ok := a.cfg.Meta.Session(id); !ok || s.CleanStartStamp > to.Stamp {
		a.cfg.Losses.Add(loss.Loss{Reason: loss.SessionEnded, Client: id, Topic: m.Topic, Message: m})
		return nil
	}
	for _, sub := range a.cfg.Meta.Subscriptions(id) {
		if topic.IsShared(sub.Filter) || !topic.Match(sub.Filter, m.Topic) || sub.NoLocal && m.Publisher == id.ClientID {
			continue
		}
		if len(list) == 0 || a.cfg.SeparateOverlapping {
			list = append(list, msgstore.Entry{To: msgstore.Address{ClientID: to.ClientID, Stamp: to.Stamp}})
		}
		e := &list[len(list)-1]
		if e.QoS, e.Retain = max(e.QoS, sub.QoS), e.Retain || m.Retain && sub.RetainAsPublished; sub.Identifier != 0 {
			e.SubscriptionIDs = append(e.SubscriptionIDs, sub.Identifier)
		}
	}
	return list
}

func (a *Adapter) receiveDirect(ctx context.Context, from message.NodeID, f *peer.Direct, done func(peer.Code)) {
	if !a.admit(ctx, f.Applied, f.Spooled, f.Waker, done) {
		return
	}
	if f.Group != "" {
		job := &msgstore.Stored{Message: f.Message, Entry: msgstore.Entry{Group: f.Group, Filter: f.Filter, Job: a.newJob()}}
		a.store(f.Waker, func(tx *txn.Tx) { a.groups.TakeBack(tx, job, false) }, func() {
			if done(peer.CodeAccepted); f.Clean {
				a.sendOldNotes(from, note{f.Message.ID, f.Group, f.Filter}.appendAs(nil, noteDelete))
			}
		})
		return
	}
	e := &msgstore.Entry{QoS: f.QoS, SubscriptionIDs: f.SubscriptionIDs, To: msgstore.Address{ClientID: f.Session.ClientID}}
	if s, ok := a.cfg.Meta.Session(f.Session); ok {
		e.To.Stamp = s.Stamp.Time
		e.Retain = f.Message.Retain && slices.ContainsFunc(a.cfg.Meta.Subscriptions(s.ID), func(sub message.Subscription) bool {
			return sub.RetainAsPublished && topic.Match(sub.Filter, f.Message.Topic)
		})
	}
	a.store(f.Waker, func(tx *txn.Tx) { a.addToSession(tx, f.Message, e, 1) }, func() { done(peer.CodeAccepted) })
}

// admit reports whether a message can be stored, and blocks the link until this node knows the metadata that the sender had. A
// spooled frame waits for the store instead of being refused, because the sender would not keep it.
func (a *Adapter) admit(ctx context.Context, index uint64, isSpooled bool, w wake.Waker, done func(peer.Code)) bool {
	m := a.cfg.Meta
	for {
		err := a.cfg.Txns.Admit()
		if err != nil && !isSpooled {
			done(peer.CodeError)
			return false
		}
		isBehind := index > m.Applied()
		if err == nil && !isBehind && !m.HasGivenUpView() {
			return true
		}
		if w.BeforeWait(); isBehind && a.catchUp(ctx, index) {
			index = 0
		} else if !cadence.Pause(ctx, retryPause) {
			return false
		}
	}
}

// catchUp also succeeds if a leader confirms that this node has applied everything, because the index may never be reached.
func (a *Adapter) catchUp(ctx context.Context, index uint64) bool {
	waiting, cancel := context.WithTimeout(ctx, retryPause)
	defer cancel()
	return a.cfg.Meta.WaitApplied(waiting, index) == nil || a.cfg.Meta.Sync(ctx) == nil
}

// store runs a transaction, and calls onDurable without the lock when its batch is durable.
func (a *Adapter) store(w wake.Waker, change func(*txn.Tx), onDurable func()) {
	a.cfg.Txns.AwaitRoom(w)
	tx := a.cfg.Txns.Begin(w)
	defer tx.Commit()
	change(tx)
	tx.Sync()
	tx.OnDurable(func(tx *txn.Tx) { tx.Reply(func(error, wake.Waker) { onDurable() }) })
}

// addToSession adds a message to the queue of a session, or to its outbox if the queue is not open here.
func (a *Adapter) addToSession(tx *txn.Tx, m *message.Message, e *msgstore.Entry, sharers int) {
	t := outbox.Target{Kind: outbox.ToSession, Session: message.SessionID{Mountpoint: m.Mountpoint, ClientID: e.To.ClientID}}
	if owner, _ := a.Locate(t); owner == a.cfg.Self && !a.outboxes.Has(tx, t) {
		if err := a.cfg.Queues.Enqueue(tx, new(queue.Place), t.Session, new(queue.DeliveryOf(m, e))); err == nil || errors.Is(err, queue.ErrFull) {
			return
		}
	}
	e.To.Cluster = a.ClusterID()
	a.outboxes.Add(tx, t, &disklist.Item{Stored: msgstore.Stored{Message: m, Entry: *e}, IsStored: true}, sharers)
}
