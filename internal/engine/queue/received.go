package queue

import (
	"github.com/mqadmin/mqadmin/internal/engine/transfer"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// This file answers whether a QoS 2 message was received before. A record exists in memory before its message is on
// disk, so a caller that acknowledges the repeated message must use one of the Confirm methods.

// HasReceived reports whether a session has received a QoS 2 message by its own subscriptions, on
// this node or on a former owner. It fails if the records cannot be read.
func (m *Manager) HasReceived(id message.SessionID, msg message.ID) (bool, error) {
	if _, has := m.destinations.findDestination(msg, destinationSession+id.Key()); has {
		return true, nil
	}
	return m.hasKey(id, transfer.KeyOf(msg, "", ""))
}

// ConfirmReceived returns false, and does not call done, if the session has not received the message (HasReceived).
// Otherwise it calls done when the message is on disk, or with an error if that is not certain.
func (m *Manager) ConfirmReceived(id message.SessionID, msg message.ID, done func(error)) bool {
	return m.confirmRecord([]message.SessionID{id}, func() (bool, error) { return m.HasReceived(id, msg) }, done)
}

// ConfirmGroupReceived is ConfirmReceived for a shared subscription and a message whose routing was interrupted. If a
// member on this node has received it, no other member may get it. With handed, the message is redispatched from
// another node, so deliveries made when it was published here do not count.
func (m *Manager) ConfirmGroupReceived(id message.ID, group, filter string, members []message.SessionID, handed bool, done func(error)) bool {
	return m.confirmRecord(members, func() (bool, error) { return m.hasGroupReceived(id, group, filter, members, handed) }, done)
}

// confirmRecord looks for a record with find, and waits for the batch in which one of the sessions has stored it.
func (m *Manager) confirmRecord(sessions []message.SessionID, find func() (bool, error), done func(error)) bool {
	refusals := m.refusals.Load()
	isFound, err := find()
	if err == nil && !isFound {
		return false
	}
	if err != nil || m.cfg.Store == nil {
		done(err)
		return true
	}
	for _, id := range sessions {
		if q := m.findQueue(id); q != nil {
			q.awaitCommitCall()
		}
	}
	m.cfg.Store.Commit(m.cfg.Store.NewBatch(), func(err error) {
		if err == nil && m.refusals.Load() != refusals {
			err = errRefusedMeanwhile
		}
		done(err)
	})
	return true
}

func (m *Manager) hasGroupReceived(id message.ID, group, filter string, members []message.SessionID, handed bool) (bool, error) {
	if _, has := m.destinations.findDestination(id, groupDestination(group, filter)); !handed && (has || m.redispatcher.hasMessage(id, group, filter)) {
		return true, nil
	}
	for _, sid := range members {
		if has, err := m.hasKey(sid, transfer.KeyOf(id, group, filter)); has || err != nil {
			return has, err
		}
	}
	return false, nil
}

// hasKey reports whether a session has a queue with a dedup key.
func (m *Manager) hasKey(id message.SessionID, k transfer.Key) (bool, error) {
	q := m.Get(id)
	if q == nil {
		return false, nil
	}
	q.lock()
	defer q.mu.Unlock()
	if err := q.loadExtent(); err != nil {
		return false, err
	}
	return q.transfer.HasReceived(k), nil
}
