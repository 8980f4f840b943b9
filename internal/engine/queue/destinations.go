package queue

import (
	"strings"
	"sync"
	"sync/atomic"

	"github.com/mqadmin/mqadmin/internal/engine/transfer"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// destinationLists has, for each QoS 2 message that a durable client is publishing, the
// destinations that have received it. A list exists from PUBLISH to PUBREL, as long as the
// routing may have to be repeated; destinations in the list are then skipped. An entry is
// written in the batch that stores the message for the destination, so it is right after any
// crash, even if the message has been delivered or its session has ended. Clean publishers
// have no lists, and entries of clean subscribers are in memory only.
type destinationLists struct {
	openCount atomic.Int32 // len(lists): without lists no lock is taken
	mu        sync.Mutex   // guards lists
	// lists has the destinations by message, and whether they are on disk, too.
	lists map[message.ID]map[string]bool
}

// openList creates the list of a message.
func (l *destinationLists) openList(id message.ID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, ok := l.lists[id]; ok {
		return
	}
	if l.lists == nil {
		l.lists = map[message.ID]map[string]bool{}
	}
	l.lists[id] = nil
	l.openCount.Add(1)
}

// addDestination adds a destination to the list of a message. It returns false if there is
// no list.
func (l *destinationLists) addDestination(id message.ID, destination string, stored bool) bool {
	if l.openCount.Load() == 0 {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	list, ok := l.lists[id]
	if !ok {
		return false
	}
	if list == nil {
		list = map[string]bool{}
		l.lists[id] = list
	}
	list[destination] = list[destination] || stored
	return true
}

// removeDestination removes a destination that did not receive the message after all.
func (l *destinationLists) removeDestination(id message.ID, destination string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.lists[id], destination)
}

// findDestination reports whether a message has a list, and whether the destination is in
// it.
func (l *destinationLists) findDestination(id message.ID, destination string) (open, has bool) {
	if l.openCount.Load() == 0 {
		return false, false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	list, open := l.lists[id]
	_, has = list[destination]
	return open, has
}

// isRevoked reports whether a destination that listDestinations has returned was removed from the list since.
func (l *destinationLists) isRevoked(id message.ID, destination string) bool {
	open, has := l.findDestination(id, destination)
	return open && !has
}

// messagesOf returns the messages whose list has the destination.
func (l *destinationLists) messagesOf(destination string) (ids []message.ID) {
	if l.openCount.Load() == 0 {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, list := range l.lists {
		if _, has := list[destination]; has {
			ids = append(ids, id)
		}
	}
	return ids
}

// listDestinations returns the sessions that received a message by their own subscriptions, and the shared groups
// that received it.
func (l *destinationLists) listDestinations(id message.ID) (sessions []message.SessionID, groups []groupKey) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for name := range l.lists[id] {
		if key, isGroup := strings.CutPrefix(name, destinationGroup); isGroup {
			group, filter, _ := strings.Cut(key, "\x00")
			groups = append(groups, groupKey{group, filter})
		} else if sid, err := message.ParseKey(strings.TrimPrefix(name, destinationSession)); err == nil {
			sessions = append(sessions, sid)
		}
	}
	return sessions, groups
}

// closeList deletes the list of a message, and its entries on disk with b, the batch that
// deletes the inbound record. b may be nil if there is no store. An entry that a delivery
// writes at the same moment may remain until the next start.
func (l *destinationLists) closeList(id message.ID, b *msgstore.Batch) {
	if l.openCount.Load() == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	list, ok := l.lists[id]
	if !ok {
		return
	}
	delete(l.lists, id)
	l.openCount.Add(-1)
	for name, stored := range list {
		if stored && b != nil {
			b.DeleteDestination(id, name)
		}
	}
}

// Prefixes of destination names. A destination is a session, for its own subscriptions, or a
// shared subscription, whichever member received the message.
const (
	destinationSession = "s"
	destinationGroup   = "g"
)

// destinationOf returns the name of the destination that a message reaches when q receives it. group and
// filter are empty for the session's own subscriptions.
func (q *Queue) destinationOf(group, filter string) string {
	if group != "" {
		return groupDestination(group, filter)
	}
	return destinationSession + q.sessionID().Key()
}

func groupDestination(group, filter string) string { return destinationGroup + group + "\x00" + filter }

// recordDelivery records that q receives d, in the destination list or the dedup keys. With
// b, which stores the message, the record is on disk as well. q.mu is held.
func (q *Queue) recordDelivery(d *Delivery, b *msgstore.Batch) {
	if d.Message.QoS < 2 {
		return
	}
	if q.m.destinations.openCount.Load() > 0 { // else no name is needed
		if to := q.destinationOf(d.Group, d.Filter); q.m.destinations.addDestination(d.Message.ID, to, b != nil) {
			if b != nil {
				b.PutDestination(d.Message.ID, to)
			}
			if d.Group != "" && !d.Redispatched { // a key would refuse the message if another member gave it back
				return
			}
		}
	}
	if (d.MayRepeat || d.Redispatched) && d.QoS == 2 && !d.Message.ID.IsZero() {
		q.writeKey(b, q.transfer.Receive(transfer.KeyOf(d.Message.ID, d.Group, d.Filter), q.m.transferEnv()))
	}
}

// revokeDelivery reverts recordDelivery after the store refused the batch. The batch may
// still be on disk, so the record is deleted there, too. q.mu is held.
func (q *Queue) revokeDelivery(e *entry) {
	if e.msg.QoS < 2 {
		return
	}
	id, to := e.msg.ID, q.destinationOf(e.group, e.filter)
	if open, _ := q.m.destinations.findDestination(id, to); open {
		q.m.destinations.removeDestination(id, to)
		q.pending.corrections = append(q.pending.corrections, func(b *msgstore.Batch) { b.DeleteDestination(id, to) })
	}
	key := transfer.KeyOf(id, e.group, e.filter)
	q.writeKeyLater(q.transfer.Revoke(key))
	if e.group != "" {
		q.m.redispatcher.revokeRouted(key)
	}
}

// rememberDelivered adds dedup keys for a message to the sessions in its destination list.
// The message is about to be routed again, and the list ends with PUBREL. A copy may arrive
// here after that: if a session moves, its new owner may deliver to this node by way of a
// spool. Later batches, such as the one that deletes the list, are on disk later.
func (m *Manager) rememberDelivered(id message.ID) {
	sessions, groups := m.destinations.listDestinations(id)
	for _, g := range groups { // the list does not say which member got the message
		m.recordRouted(id, g)
	}
	for _, sid := range sessions {
		q := m.findQueue(sid)
		if q == nil {
			continue
		}
		if !q.stored {
			q.lock()
			q.writeKey(nil, q.transfer.Receive(transfer.KeyOf(id, "", ""), m.transferEnv()))
			q.mu.Unlock()
			continue
		}
		q.commit(func(b *msgstore.Batch) func(error) {
			if err := q.loadExtent(); err == nil && !q.closed && !m.destinations.isRevoked(id, q.destinationOf("", "")) {
				q.writeKey(b, q.transfer.RecordRouted(transfer.KeyOf(id, "", ""), m.transferEnv()))
			}
			return nil
		})
	}
}

// restoreDestinations reads the destination lists from the store. It deletes entries whose
// list had ended.
func (m *Manager) restoreDestinations() error {
	err := m.cfg.Store.AllInbound(func(in msgstore.Inbound) bool {
		if in.HasDestinationList {
			m.destinations.openList(in.ID)
		}
		return true
	})
	if err != nil {
		return err
	}
	b := m.cfg.Store.NewBatch()
	err = m.cfg.Store.Destinations(func(id message.ID, destination string) bool {
		if !m.destinations.addDestination(id, destination, true) {
			b.DeleteDestination(id, destination)
		}
		if b.Len() >= maxDestinationBatch {
			m.cfg.Store.Commit(b, m.logCommit)
			b = m.cfg.Store.NewBatch()
		}
		return true
	})
	if b.Len() > 0 {
		m.cfg.Store.Commit(b, m.logCommit)
	}
	return err
}

// maxDestinationBatch bounds the batches of restoreDestinations, in entries.
const maxDestinationBatch = 1024
