package queue

import (
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// A client with message.KeepsRefused can refuse a message without losing it, as a bridge does if its remote broker refuses one. The
// message is then set aside: it stays on disk like a blocked one, and readers skip it. Only the memory knows which messages these are,
// so they are tried again after a restart or a move.

// SetAside is the reason code with which such a client acknowledges a message that has to stay.
const SetAside = packet.ImplementationSpecificError

// asksToSetAside reports whether an acknowledgement sets a message aside. It never does so with a job, because the job's group decides
// about a refusal. The caller has locked q.mu.
func (q *Queue) asksToSetAside(e *entry, code packet.Reason) bool {
	return code == SetAside && q.id.Has(message.KeepsRefused) && e.seq != 0 && !e.isJob()
}

// setAside returns a message from the window to the disk. The caller has locked q.mu.
func (q *Queue) setAside(e *entry) {
	q.inflight.removeEntry(e)
	e.pid = 0
	q.updateStored(e)
	b := &q.backlog
	if b.blocked == nil {
		b.blocked = newBlocked()
	}
	b.blocked.aside[e.seq] = true
	b.onDisk++
}

// RetrySetAside returns the messages that were set aside to their places in the queue.
func (q *Queue) RetrySetAside() {
	defer q.wakeConsumer()
	q.lock()
	defer q.mu.Unlock()
	if b := &q.backlog; b.blocked.countSetAside() > 0 {
		clear(b.blocked.aside)
		b.unloadMemory()
		b.rewind()
	}
}

func (h *blocked) countSetAside() int {
	if h == nil {
		return 0
	}
	return len(h.aside)
}
