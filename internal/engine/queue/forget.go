package queue

import (
	"context"
	"errors"
	"math"

	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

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
