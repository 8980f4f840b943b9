package queue

import (
	"errors"
	"fmt"
)

// loadExtent reads once how many messages the queue has on disk, and which tickets it has seen. The caller has locked q.mu.
func (q *Queue) loadExtent() error {
	if q.extentLoaded || !q.stored {
		return nil
	}
	on, err := q.m.cfg.Store.Queue(q.id)
	if err == nil {
		q.ledger, err = readLedger(q.m.cfg.Store, q.id, on.First)
	}
	if err != nil {
		return fmt.Errorf("could not read the queue of session %s: %w", q.id, err)
	}
	q.extentLoaded = true
	q.backlog.onDisk = on.Messages
	q.move.restoredEnd = q.ledger.endSeq()
	if q.expiring != nil {
		q.assumeExpiries(max(q.ledger.endSeq(), 1) - 1)
	}
	return nil
}

// loadInbound reads once the packet identifiers of the QoS 2 messages that the client was publishing. The caller has locked q.mu.
func (q *Queue) loadInbound() error {
	if q.inboundLoaded || !q.stored {
		return nil
	}
	ids, err := q.m.cfg.Store.Inbound(q.id)
	if err != nil {
		return fmt.Errorf("reading inbound packet identifiers: %w", err)
	}
	for pid, in := range ids {
		q.inbound.restoreID(pid, in, false)
	}
	q.inboundLoaded = true
	return nil
}

// prepareChange returns an error unless the stored messages can be changed. The caller has locked q.mu.
func (q *Queue) prepareChange() error {
	switch {
	case q.closed:
		return ErrClosed
	case q.isBeingDrained():
		return ErrMoving
	}
	return q.loadExtent()
}

// loadHead reads the state that a connection needs first: the messages in flight in both
// directions when the process ended. The caller has locked q.mu.
func (q *Queue) loadHead() error {
	err := errors.Join(q.loadExtent(), q.loadInbound())
	if err != nil || q.windowLoaded || !q.stored {
		return err
	}
	if q.backlog.onDisk > 0 {
		err = q.loadInFlight()
	}
	q.windowLoaded = err == nil
	return err
}

// loadInFlight reads the messages that have packet identifiers, wherever they are in the queue.
// The caller has locked q.mu.
func (q *Queue) loadInFlight() error {
	var seqs []uint64
	uses := map[uint16]int{}
	err := q.m.cfg.Store.InFlight(q.id, func(pid uint16, seq uint64) {
		uses[pid]++
		q.inflight.reserveID(pid)
		seqs = append(seqs, seq)
	})
	if err != nil {
		return fmt.Errorf("could not read the messages in flight: %w", err)
	}
	list, err := q.readMessages(seqs)
	for _, s := range list {
		if isRelease(s.Message) && uses[s.Entry.PacketID] > 1 {
			uses[s.Entry.PacketID]--
			q.dropRelease(s)
			continue
		}
		if s.Entry.PacketID != 0 && q.inflight.byID.find(s.Entry.PacketID) == nil { // else it waits, see placeStored
			q.backlog.uncountStored()
			q.inflight.addEntry(entryOf(s))
		}
	}
	return err
}
