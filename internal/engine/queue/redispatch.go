package queue

import (
	"errors"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/serial"
	"github.com/mqadmin/mqadmin/internal/engine/transfer"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// redispatcher sends messages of shared groups to other members when the session that had
// them has ended or is offline (MQTT 5.0 §4.8.2). Such messages are in a redispatch queue
// with a name of its own until another member has them, across restarts.
type redispatcher struct {
	unfinished atomic.Int32 // redispatch queues that are not empty, and running calls of spawnRedispatch
	refused    atomic.Int32 // those of the queues that wait for another attempt
	isHalted   atomic.Bool  // see FinishRedispatch
	lastName   atomic.Int64 // time in the last queue name, in nanoseconds
	tasks      serial.Tasks // empties the queues, one after the other
	mu         sync.Mutex   // guards recent and routed
	// recent are the QoS 2 messages that members here gave up recently. hasGroupReceived needs them
	// when the publisher's node does not know which member got a message.
	recent transfer.Keys
	// routed are the QoS 2 messages that members here received from a publisher whose destination list may have
	// ended; see rememberDelivered. Unlike those in recent, the store may still refuse them.
	routed transfer.Keys
}

// recordRedispatch records that a QoS 2 message is redispatched.
func (m *Manager) recordRedispatch(id message.ID, group, filter string) {
	m.redispatcher.mu.Lock()
	defer m.redispatcher.mu.Unlock()
	m.redispatcher.recent.Add(transfer.KeyOf(id, group, filter), m.transferEnv())
}

// recordRouted copies the entry of a shared group from a destination list, unless it was revoked meanwhile.
func (m *Manager) recordRouted(id message.ID, g groupKey) {
	m.redispatcher.mu.Lock()
	defer m.redispatcher.mu.Unlock()
	if !m.destinations.isRevoked(id, groupDestination(g.group, g.filter)) {
		m.redispatcher.routed.Add(transfer.KeyOf(id, g.group, g.filter), m.transferEnv())
	}
}

// revokeRouted reverts recordRouted. The caller has already removed the entry from the destination list.
func (r *redispatcher) revokeRouted(k transfer.Key) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.routed.Remove(k)
}

// hasMessage reports whether a message was redispatched or recorded as routed recently.
func (r *redispatcher) hasMessage(id message.ID, group, filter string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	k := transfer.KeyOf(id, group, filter)
	return r.recent.Has(k) || r.routed.Has(k)
}

// redispatchMessage sends a message of a shared group to another member.
func (m *Manager) redispatchMessage(ended message.SessionID, d Delivery, stored bool, done func(error)) {
	if d.QoS == 2 {
		m.recordRedispatch(d.Message.ID, d.Group, d.Filter)
	}
	m.cfg.Redispatch(ended, d, stored, done)
}

// redispatchQueue is a stored queue of messages for other members of shared groups.
type redispatchQueue struct {
	id message.SessionID
	// resumed: the queue is from a previous process, so other members may already have
	// messages that are still in it. For QoS 2 the other nodes are asked first.
	resumed bool
	cluster message.ClusterID // of a resumed queue; see Delivery.FormerCluster
}

// The name of a redispatch queue is the client id, one of these separators and a number.
// They say whether the session has ended or is offline. Unlike for a connection queue,
// letters follow the NUL.
const (
	endedSeparator   = connQueueSeparator + "left"
	offlineSeparator = connQueueSeparator + "pass"
)

// newQueueID returns a new name for a redispatch queue of the session. Names are never
// reused: emptying one queue deletes everything under its name.
func (r *redispatcher) newQueueID(id message.SessionID, separator string) message.SessionID {
	id, _ = splitQueueID(id)
	for {
		last := r.lastName.Load()
		if n := max(last+1, time.Now().UnixNano()); r.lastName.CompareAndSwap(last, n) {
			id.ClientID += separator + strconv.FormatInt(n, 36)
			return id
		}
	}
}

// restoreQueue adds a queue of a previous process. New names are higher than its name, even
// if the clock has been set back.
func (m *Manager) restoreQueue(id message.SessionID, cluster message.ClusterID) {
	name := id.ClientID[strings.Index(id.ClientID, connQueueSeparator)+len(endedSeparator):] // both separators have one length
	if n, err := strconv.ParseInt(name, 36, 64); err == nil {
		m.redispatcher.lastName.Store(max(m.redispatcher.lastName.Load(), n))
	}
	m.startRedispatch(redispatchQueue{id: id, resumed: true, cluster: cluster})
}

func isRedispatchQueue(id message.SessionID) bool {
	return strings.Contains(id.ClientID, endedSeparator) || isOfflineQueue(id)
}

func isOfflineQueue(id message.SessionID) bool {
	return strings.Contains(id.ClientID, offlineSeparator)
}

// hasRedispatchable reports whether the queue may have stored messages for other members.
// q.mu is held.
func (q *Queue) hasRedispatchable() bool {
	return q.stored && q.groups.hasAny() && q.m.cfg.Redispatch != nil && q.countMessages() > 0
}

// renameForRedispatch turns the stored messages into redispatch queue to, in the batch that
// ends the session. The time does not depend on their number. q.mu is held.
func (q *Queue) renameForRedispatch(to message.SessionID, b *msgstore.Batch) {
	q.addEntriesAndDeletes(b)
	for _, e := range q.inflight.byID.all() {
		if e.qos == 2 && e.state < entrySent && e.seq != 0 { // on disk it looks sent, as it has a packet identifier
			b.SetEntry(q.id, e.seq, resetDelivery(e.record()))
		}
	}
	b.Rename(q.id, to.ClientID)
	b.PutSession(&message.SessionRecord{ID: to, Epoch: q.epoch})
}

// CountRedispatching returns the number of redispatch queues that are not empty, and of running
// redispatches.
func (m *Manager) CountRedispatching() int { return int(m.redispatcher.unfinished.Load()) }

// startRedispatch sends the messages of a redispatch queue to other members, in the background.
func (m *Manager) startRedispatch(rq redispatchQueue) {
	m.redispatcher.unfinished.Add(1)
	m.queueRedispatch(rq)
}

// queueRedispatch is startRedispatch for a queue that is counted already.
func (m *Manager) queueRedispatch(rq redispatchQueue) {
	m.redispatcher.tasks.Add(func() {
		if m.closed.Load() { // the queue is on disk for the next start
			return
		}
		err := m.emptyRedispatchQueue(rq)
		if err == nil {
			m.redispatcher.unfinished.Add(-1)
			return
		}
		if m.redispatcher.isHalted.Load() {
			return
		}
		if !errors.Is(err, ErrFull) {
			id, _ := splitQueueID(rq.id)
			m.log.Warn("cannot pass all undelivered shared subscription messages of a session to other subscribers; retrying",
				"client", id.String(), "error", err)
		}
		m.redispatcher.refused.Add(1)
		time.AfterFunc(redispatchRetryPause, func() {
			m.redispatcher.refused.Add(-1)
			m.queueRedispatch(rq)
		})
	})
}

// redispatchRetryPause is the pause after which messages are offered again that no member
// had room for.
const redispatchRetryPause = time.Second

// emptyRedispatchQueue offers every message to other members, and deletes the queue when it
// is empty.
func (m *Manager) emptyRedispatchQueue(rq redispatchQueue) error {
	err := m.readPages(rq.id, 0, func(page []Stored) (more bool, err error) { return true, m.redispatchPage(rq, page) })
	if err != nil {
		return err
	}
	b := m.cfg.Store.NewBatch()
	b.DeleteSession(rq.id)
	m.cfg.Store.Commit(b, m.logCommit)
	return nil
}

// redispatchPage offers the messages of a page to other members, and deletes those that are
// accepted or not needed. It returns when all are answered.
func (m *Manager) redispatchPage(rq redispatchQueue, page []Stored) error {
	if m.redispatcher.isHalted.Load() {
		return ErrClosed
	}
	var ended message.SessionID // excluded as a receiver
	if !isOfflineQueue(rq.id) {
		ended, _ = splitQueueID(rq.id)
	}
	answers := make(chan error, len(page))
	deleteMessage := func(s Stored) { // answers once the message is deleted
		b := m.cfg.Store.NewBatch()
		b.Dequeue(rq.id, s.Seq)
		m.cfg.Store.Commit(b, func(err error) {
			m.logCommit(err)
			answers <- nil
		})
	}
	for _, s := range page {
		if !m.checkRedispatch(rq.id, s) {
			deleteMessage(s)
			continue
		}
		d := deliveryOf(s)
		d.MayRepeat, d.FormerCluster = rq.resumed, rq.cluster
		d.Previous = &PreviousPlace{queue: rq.id, stored: s}
		m.redispatchMessage(ended, d, true, func(err error) {
			if err != nil {
				answers <- err
				return
			}
			deleteMessage(s)
		})
	}
	return awaitAnswers(answers)
}

// PreviousPlace is the place of a message in a redispatch queue.
type PreviousPlace struct {
	queue  message.SessionID
	stored Stored
}

func (p *PreviousPlace) deleteMessage(b *msgstore.Batch)  { b.Dequeue(p.queue, p.stored.Seq) }
func (p *PreviousPlace) restoreMessage(b *msgstore.Batch) { b.Requeue(p.queue, p.stored) }

// returnMessage follows revertEnqueue. It calls done when the message is back in its redispatch queue, or the node stops.
// With an earlier answer, the redispatcher could find its queue empty and delete it.
func (q *Queue) returnMessage(to *PreviousPlace, done func()) {
	q.commit(func(b *msgstore.Batch) func(error) {
		to.restoreMessage(b) // again, because a failed correction is not repeated
		return func(err error) {
			if q.m.logCommit(err); err == nil || q.m.closed.Load() {
				done()
				return
			}
			time.AfterFunc(redispatchRetryPause, func() { q.returnMessage(to, done) })
		}
	})
}

// checkRedispatch reports whether another member may get a message of an ended session, and
// counts the message if not. QoS 2 that was sent to the client must not reach another one
// [MQTT-4.8.2-5].
func (m *Manager) checkRedispatch(queueID message.SessionID, s Stored) bool {
	switch {
	case s.Entry.State == msgstore.Released && s.Entry.QoS == 2: // the client has received it
		if s.Entry.Group == "" {
			m.unhandled.Inc()
		}
		return false
	case s.Entry.Group == "":
		m.unhandled.Inc()
	case s.Entry.QoS == 2 && s.Entry.State != msgstore.Queued:
		m.sharedLost.Inc()
	default:
		return true
	}
	id, _ := splitQueueID(queueID)
	m.cfg.Losses.Add(loss.Loss{Reason: loss.SessionEnded, Client: id, Topic: s.Message.Topic, Message: s.Message})
	return false
}
