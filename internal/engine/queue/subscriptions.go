package queue

import (
	"context"
	"maps"
	"slices"

	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// storedSubscriptions is the state of the copy that the message store has of the subscriptions of a
// durable session. If the metadata is lost, the session is registered again with that copy. Each
// subscription has a record, so a change writes as much as it changes.
type storedSubscriptions struct {
	// edition is the Manager.subscriptionsEdition at which the copy was complete, 0 if it may not be.
	edition uint64
	// inGroups: a subscription may belong to a shared group.
	inGroups bool
}

// SetSubscriptions updates the stored copy of a session's subscriptions after a change of these
// filters. find returns a current subscription. Concurrent calls find and write one after the other,
// so the newest state remains. It waits for the disk if there are more than maxUnawaited filters.
func (m *Manager) SetSubscriptions(id message.SessionID, filters []string, find func(message.SessionID, string) (message.Subscription, bool)) {
	q := m.Get(id)
	if q == nil || !q.stored || len(filters) == 0 {
		return
	}
	q.subscriptionsMu.Lock()
	var changed []message.Subscription
	var removed []string
	for _, f := range filters {
		if sub, ok := find(id, f); ok {
			changed = append(changed, sub)
		} else {
			removed = append(removed, f)
		}
	}
	q.storeSubscriptions(changed, removed)
	q.subscriptionsMu.Unlock()
	q.mu.Lock()
	q.eviction = nil // its limits depend on the subscriptions
	q.mu.Unlock()
	if len(filters) > maxUnawaited {
		q.m.logCommit(q.flush(context.Background()))
	}
}

// maxUnawaited is the largest change of subscriptions for whose writing nobody waits.
const maxUnawaited = 1024

// OutdateSubscriptions makes the next Open of each session compare the stored subscriptions with the
// current ones. It is called after the metadata was replaced.
func (m *Manager) OutdateSubscriptions() { m.subscriptionsEdition.Add(1) }

// updateSubscriptions makes the stored copy equal to the current subscriptions if it may differ:
// after the start of this process, after a tenure of the session on another node, and after
// OutdateSubscriptions.
func (q *Queue) updateSubscriptions(list func() []message.Subscription) {
	if !q.stored || list == nil {
		return
	}
	q.subscriptionsMu.Lock()
	defer q.subscriptionsMu.Unlock()
	edition := q.m.subscriptionsEdition.Load()
	q.lock()
	isComplete, inGroups := q.subs.edition == edition, q.subs.inGroups
	q.mu.Unlock()
	if isComplete {
		return
	}
	stored, err := q.m.cfg.Store.Subscriptions(q.id)
	if err != nil {
		q.m.logCommit(err)
		return
	}
	old := make(map[string]message.Subscription, len(stored))
	for _, sub := range stored {
		old[sub.Filter] = sub
	}
	var changed []message.Subscription
	for _, sub := range list() {
		joinsFirstGroup := isInGroup(sub) && !inGroups // the record has to say that it is in a group
		if was, ok := old[sub.Filter]; !ok || was != sub || joinsFirstGroup {
			changed = append(changed, sub)
		}
		delete(old, sub.Filter)
	}
	q.storeSubscriptions(changed, slices.Collect(maps.Keys(old)))
	q.lock()
	q.subs.edition = edition
	q.mu.Unlock()
}

// storeSubscriptions commits changes of the stored subscriptions. The caller has locked subscriptionsMu.
func (q *Queue) storeSubscriptions(changed []message.Subscription, removed []string) {
	q.commit(func(tx *txn.Tx) {
		if q.closed || len(changed)+len(removed) == 0 {
			return
		}
		b := tx.Batch()
		if !q.subs.inGroups && slices.ContainsFunc(changed, isInGroup) {
			q.subs.inGroups = true
			q.putRecord(b)
		}
		b.PutSubscriptions(q.id, changed)
		b.DeleteSubscriptions(q.id, removed)
	})
}

// isInGroup reports whether a subscription is shared.
func isInGroup(s message.Subscription) bool { return topic.IsShared(s.Filter) }
