package queue

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// redispatchOffline sends messages of shared groups that wait for an offline session, or are blocked, to
// members that are online. One batch moves them from the session to a redispatch queue, so
// neither a crash nor the client's return loses or doubles them. Messages for which no other
// member is online stay.
func (q *Queue) redispatchOffline() {
	if q.hasOnlineReceiver() {
		q.m.spawnRedispatch(q.moveGroupMessages)
	}
}

// spawnRedispatch runs fn in the background. CountRedispatching counts it, as fn may hold messages that
// are in no counted queue yet.
func (m *Manager) spawnRedispatch(fn func()) {
	m.redispatcher.unfinished.Add(1)
	m.spawn(func() {
		defer m.redispatcher.unfinished.Add(-1)
		fn()
	})
}

// hasOnlineReceiver reports whether the session is offline or restricted, and may have messages for which another
// member is online. It avoids reading a long queue after each disconnect, and for each member that comes
// online.
func (q *Queue) hasOnlineReceiver() bool {
	if !q.stored || q.m.cfg.HasOnlineMember == nil {
		return false
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.isReceivingAll() || q.closed {
		return false
	}
	waiting, unread := q.readWaitingGroups()
	return unread || slices.ContainsFunc(waiting, func(g groupKey) bool {
		return !q.isReceiving(g) && q.m.cfg.HasOnlineMember(q.sessionID(), g.group, g.filter)
	})
}

// groups are the shared subscriptions of which a queue has messages.
type groups struct {
	waiting  []groupKey // those whose messages other members may get while the session is offline
	unread   bool       // messages on disk may belong to further groups
	received bool       // the queue may have messages of a group, in flight or waiting
	// stopRedispatch ends a running moveGroupMessages: a client has connected, or another one has begun.
	stopRedispatch context.CancelFunc
}

type groupKey struct{ group, filter string }

func (g *groups) hasAny() bool { return g.unread || g.received }

func (g *groups) stop() {
	if g.stopRedispatch != nil {
		g.stopRedispatch()
	}
}

// addWaiting adds the group of a waiting message. Messages of the session's own subscriptions have none.
func (g *groups) addWaiting(group, filter string) {
	if k := (groupKey{group, filter}); group != "" && !slices.Contains(g.waiting, k) {
		g.waiting, g.received = append(g.waiting, k), true
	}
}

// isInGroup reports whether a subscription is shared.
func isInGroup(s message.Subscription) bool { return topic.IsShared(s.Filter) }

// RedispatchOffline redispatches for all offline members of shared groups: the previous process may
// have ended without doing it. Call it once the groups are known, and when more members
// become reachable.
func (m *Manager) RedispatchOffline() {
	m.groupsKnown.Store(true)
	m.spawnRedispatch(func() {
		for _, q := range m.allQueues() {
			m.redispatchFrom(q)
		}
	})
}

// RedispatchSessions redispatches for some sessions, because another member of one of their groups
// has come online. done is called once, at the end; no message waits for it. Nothing happens before the first
// RedispatchOffline, which covers all sessions.
func (m *Manager) RedispatchSessions(ids []message.SessionID, done func()) {
	if !m.groupsKnown.Load() {
		done()
		return
	}
	m.spawnRedispatch(func() {
		for _, id := range ids {
			if q := m.Get(id); q != nil {
				m.redispatchFrom(q)
			}
		}
		m.redispatchBlocked()
		done()
	})
}

func (m *Manager) redispatchFrom(q *Queue) {
	_ = m.redispatching.Acquire(context.Background(), 1) // a running call may have started before the new members were reachable
	defer m.redispatching.Release(1)
	if q.hasOnlineReceiver() {
		q.moveGroupMessages()
	}
}

// renewID returns a copy of a message with a new id. The message may come back to the member that gives it up, and
// the former nodes of that member would take it for a duplicate under its old id.
func (m *Manager) renewID(old *message.Message) *message.Message {
	renewed := *old
	renewed.ID = m.cfg.NewID()
	return &renewed
}

// moveGroupMessages moves the messages for which another member is online to a redispatch queue, page by
// page, until a connection attaches.
func (q *Queue) moveGroupMessages() {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	q.lock()
	if q.isReceivingAll() || q.backlog.surplus.count > 0 { // surplus messages are about to be dropped
		q.mu.Unlock()
		return
	}
	q.groups.stop()
	q.groups = groups{unread: true, received: true, stopRedispatch: stop}
	q.mu.Unlock()

	target := q.m.redispatcher.newQueueID(q.id, offlineSeparator)
	online := map[groupKey]bool{}
	accept := func(s Stored) bool {
		key := groupKey{s.Entry.Group, s.Entry.Filter}
		if key.group == "" {
			return false
		}
		if _, known := online[key]; !known {
			online[key] = q.m.cfg.HasOnlineMember(q.sessionID(), key.group, key.filter)
		}
		if !online[key] || q.isReceivingTopic(key, s.Message.Topic) || q.transfer.IsWithheld(s.Seq) {
			q.groups.addWaiting(key.group, key.filter)
			return false
		}
		return true
	}
	var last *msgstore.Batch // that has moved a message
	err := q.takeMessages(ctx, accept, func(b *msgstore.Batch, s Stored) {
		if b != last {
			b.PutSession(&message.SessionRecord{ID: target, Epoch: q.epoch})
			last = b
		}
		m := s.Message
		if s.Entry.QoS == 2 {
			q.m.recordRedispatch(m.ID, s.Entry.Group, s.Entry.Filter)
			m = q.m.renewID(m)
		}
		b.Enqueue(target, s.Seq, m, resetDelivery(s.Entry))
	})
	if last != nil {
		err = errors.Join(err, q.flush(context.Background()))
		q.m.startRedispatch(redispatchQueue{id: target})
	}
	q.lock()
	stopped := ctx.Err() != nil
	if !stopped {
		q.groups.unread, q.groups.stopRedispatch = err != nil, nil
	}
	q.mu.Unlock()
	if err != nil && !stopped && !errors.Is(err, ErrMoving) {
		q.m.logCommit(fmt.Errorf("could not pass the unsent messages of session %s to other subscribers: %w", q.id, err))
	}
}
