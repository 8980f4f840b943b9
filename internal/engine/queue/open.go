package queue

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// OpenRequest describes a registration of a session, for which Open returns the queue.
type OpenRequest struct {
	ID    message.SessionID
	Epoch message.Epoch
	// Durable: the session outlives its connection and is kept on disk.
	Durable bool
	// Clean deletes the existing session: a clean start.
	Clean bool
	// Expiry is the session expiry interval in seconds.
	Expiry uint32
	// UpperHalf draws packet identifiers from 32768…65535.
	UpperHalf bool
	// ResetPending continues a reset that has begun earlier; see Queue.BeginReset.
	ResetPending bool
	// Subscriptions lists the subscriptions of a durable session. It is called only if the message
	// store may have others. nil keeps those.
	Subscriptions func() []message.Subscription
	// SourcesUntil is the stamp of the registration that has replaced the last source, or 0 if there is none. A source is a former owner
	// that still has messages of the session. It may have delivered the entries whose Delivery.Stamp is lower, so these are in doubt until
	// Manager.SetMissing. The type move has an example.
	SourcesUntil uint64
	// SilentUntil is like SourcesUntil, but applies only to QoS 2. It also covers a former owner whose replica has been merged, if that node
	// may have continued to deliver after the last write to its replica. See Manager.SetSilent.
	SilentUntil uint64
	// WillFetch says that the sources are about to be asked for their queues. SetMissing follows.
	WillFetch bool
	// IsReturning says that this node is one of the sources: the session has been elsewhere, and its old queue is still here.
	IsReturning bool
	// MayHaveSources says that this node's metadata may be outdated. An owner that it does not show yet may have delivered the entries that
	// the previous process has stored, so the jobs and QoS 2 messages among them wait until SetMissing.
	MayHaveSources bool
	// Done has tickets that a new queue treats as finished.
	Done ticket.Set
	// HasPredecessor: the session is new, and replaces another one. A client that misses this CONNACK is told next time that its session
	// is present [MQTT-3.2.2-3], and keeps the packet identifiers of the old one. The new session therefore begins with others.
	HasPredecessor bool
	// Stamp orders the registrations of the session on all nodes.
	Stamp   uint64
	Options Options
}

func (m *Manager) newQueue(r OpenRequest) *Queue {
	q := &Queue{
		m: m, id: r.ID, stored: r.Durable && m.cfg.Store != nil, startedAt: time.Now().UnixNano(),
		contents: &contents{inflight: inflight{pool: m.windows}},
	}
	q.applyRequest(r)
	return q
}

// applyRequest assigns the queue to a registration. The caller has locked q.mu.
func (q *Queue) applyRequest(r OpenRequest) {
	q.setOptions(r.Options)
	q.epoch, q.expiry = r.Epoch, r.Expiry
	q.inflight.upperHalf, q.resetPending = r.UpperHalf, r.ResetPending
	q.move = move{
		stamp: r.Stamp, missing: r.SourcesUntil, silent: r.SilentUntil, restoredEnd: q.move.restoredEnd, arrived: q.move.arrived,
		hasSources: r.SourcesUntil != 0, doubtsRestored: r.MayHaveSources, isFetching: r.WillFetch && !r.MayHaveSources,
	}
	q.absence.hasDefaultExpiry, q.eviction = false, nil
	if r.SourcesUntil != 0 || r.HasPredecessor {
		q.inflight.idOffset = firstIDOffset(r.Epoch)
	}
}

// Open returns the queue of a session and creates or empties it as r requires. A new durable
// session is on disk when Open returns. Its connection, if still attached, is closed with 0x8E.
// Attach or SetOfflineSince has to follow.
func (m *Manager) Open(r OpenRequest) (*Queue, error) {
	for {
		if q := m.Get(r.ID); q != nil {
			if b, err := m.joinSession(q, r); b != nil || err != nil {
				return b, err
			}
			becomesStored := r.Durable && !q.stored && m.cfg.Store != nil
			if r.Clean || becomesStored {
				q.endSession(packet.SessionTakenOver, endReplaced)
			} else if err := q.reopen(r); err == nil {
				q.updateSubscriptions(r.Subscriptions)
				return q, nil
			} else if err != ErrClosed { //nolint:errorlint // a wrapped one comes from the store, and the queue stays
				return nil, err
			}
			if err := q.awaitDeleted(); err != nil {
				return nil, err
			}
			continue
		}
		if q, err := m.createQueue(r); q != nil || err != nil {
			return q, err
		}
	}
}

// createQueue returns neither a queue nor an error if another call has registered a queue for the session first.
func (m *Manager) createQueue(r OpenRequest) (*Queue, error) {
	q := m.newQueue(r)
	if q.stored {
		m.cfg.Txns.Do(func(*txn.Tx) { m.creating[r.ID]++ })
		defer m.cfg.Txns.Do(func(tx *txn.Tx) { m.endCreation(tx, r.ID) })
	}
	err := q.createRecord(r.Subscriptions)
	if err == nil {
		err = q.recordDone(r.Done)
	}
	if err != nil || !m.registerQueue(q) {
		return nil, err
	}
	m.setup.Inc()
	q.updateSubscriptions(r.Subscriptions)
	return q, nil
}

// endCreation deletes the record of a session that has got no queue, because the store writes a failed batch later.
func (m *Manager) endCreation(tx *txn.Tx, id message.SessionID) {
	m.creating[id]--
	if m.creating[id] > 0 {
		return
	}
	delete(m.creating, id)
	if m.Get(id) == nil && !m.closed.Load() {
		tx.LazyBatch().DeleteSession(id)
	}
}

// createRecord stores the record of a new session and waits for it. The deletion of a former
// session with this id was committed before, so it is then on disk as well, and nothing of
// that session can be read. The subscriptions of a session that has moved here are in the same batch,
// because a queue that exists after a restart is not opened again until its client returns.
func (q *Queue) createRecord(listSubscriptions func() []message.Subscription) error {
	if !q.stored {
		return nil
	}
	var subs []message.Subscription
	if listSubscriptions != nil {
		subs = listSubscriptions()
	}
	err := q.commitAndWait(context.Background(), func(tx *txn.Tx) error {
		q.subs.inGroups = slices.ContainsFunc(subs, isInGroup) // saves updateSubscriptions a batch
		q.putRecord(tx.Batch())
		tx.Batch().PutSubscriptions(q.id, subs)
		return nil
	})
	if err != nil {
		return fmt.Errorf("storing the session %s: %w", q.id, err)
	}
	return nil
}

func (q *Queue) recordDone(done ticket.Set) error {
	if len(done) == 0 || !q.stored {
		return nil
	}
	return q.commitAndWait(context.Background(), func(tx *txn.Tx) error {
		err := q.loadExtent()
		if err == nil {
			q.ledger.addAll(done)
			tx.Sync()
		}
		return err
	})
}

// reopen assigns the queue to a new registration on this node.
func (q *Queue) reopen(r OpenRequest) error {
	q.lock()
	if q.closed {
		q.mu.Unlock()
		return ErrClosed
	}
	if err := q.loadExtent(); err != nil {
		q.mu.Unlock()
		return err
	}
	if r.IsReturning {
		q.subs.edition = 0 // the client may have changed them
	}
	old := q.detachConsumer()
	q.applyRequest(r)
	q.absence.since, q.absence.reason = time.Time{}, ""
	q.drops.beforeMove += q.drops.sinceMove.Swap(0) // owners since then have included this count
	q.stopTimers()
	w := q.absence.will
	q.absence.will = nil // resumed in time [MQTT-3.1.3-9]
	q.mu.Unlock()
	old.close(packet.SessionTakenOver)
	if w != nil {
		q.m.wills.delete(q.id, w)
	}
	q.saveRecord()
	if r.IsReturning { // a node that cannot write could not merge the later tenures
		return q.flush(context.Background())
	}
	return q.m.cfg.Txns.ConfirmStore(context.Background())
}

// SetEpoch sets the epoch of a session that was registered again without a new connection.
func (m *Manager) SetEpoch(id message.SessionID, e message.Epoch) {
	for _, q := range m.queuesOf(id) {
		q.lock()
		q.epoch = e
		q.mu.Unlock()
		q.saveRecord()
	}
}

// SetOfflineSince sets the time since which a session without a connection has been offline, and starts
// its expiry. since is a time of the steady clock. It is for queues to which no connection attaches after Open.
func (q *Queue) SetOfflineSince(since time.Time) {
	isAlone := len(q.queues()) == 1
	q.lock()
	idle := q.att == nil && !q.closed && isAlone
	if idle {
		q.stopTimers()
		q.absence.since = since
		q.applyDefaultExpiry()
		q.startExpiryTimer()
	}
	q.mu.Unlock()
	if idle {
		q.saveRecord()
	}
}

// BeginReset is ResetInFlight for a client that does not know of the reset yet, and has to be told that its session is not present. The
// session record keeps that duty until ConfirmReset, so that it survives a restart and a wipe of the metadata.
func (q *Queue) BeginReset() error {
	if !q.stored {
		return nil
	}
	err := q.commitAndWait(context.Background(), func(tx *txn.Tx) error {
		q.resetPending = true
		if !q.closed {
			q.putRecord(tx.Batch())
		}
		return nil
	})
	if err != nil {
		return err
	}
	return q.ResetInFlight()
}

// ConfirmReset records that the client of a registration has discarded its messages in flight.
func (q *Queue) ConfirmReset(e message.Epoch) {
	q.lock()
	if q.epoch == e {
		q.resetPending = false
	}
	q.mu.Unlock()
	q.saveRecord()
}

// ResetInFlight prepares a queue, before a connection attaches, for a client that has lost its
// session state. Messages that had a packet identifier wait as if they were never sent, and
// inbound identifiers are deleted, so that each message of the client is a new one.
func (q *Queue) ResetInFlight() error {
	if !q.stored {
		return nil
	}
	q.lock()
	q.unloadWindow()
	q.mu.Unlock()
	_, err := q.deleteInbound()
	return errors.Join(err, q.changePages(context.Background(), 0, math.MaxUint64, func(page []Stored) error {
		for _, s := range page {
			if s.Entry.PacketID != 0 {
				s.Entry = ResetDelivery(s.Entry)
				q.updateStored(entryOf(s))
			}
		}
		return nil
	}))
}

// SetUpperHalf selects the half of the packet identifiers for new messages, before a connection attaches.
func (q *Queue) SetUpperHalf(upper bool) {
	q.lock()
	q.inflight.upperHalf = upper
	q.mu.Unlock()
	q.saveRecord()
}

// ResetDelivery returns e as if its message had never been sent to the client. A QoS 2 job still may not go to another member.
func ResetDelivery(e msgstore.Entry) msgstore.Entry {
	if e.Job.Since != 0 && e.QoS == 2 && e.PacketID != 0 {
		e.Job.IsBound = true
	}
	e.State = msgstore.Queued
	e.PacketID, e.Order = 0, 0
	e.Job.Request = 0 // the application gets the job again
	return e
}
