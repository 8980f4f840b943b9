package queue

import (
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// A bridge keeps the messages that its remote broker refuses. They are *set aside*: they stay on disk like blocked messages, and readers
// skip them. Only the memory knows which ones they are, so they are tried again after a restart or a move.

// SetAside is the reason code with which a bridge acknowledges a message that has to stay.
const SetAside = packet.ImplementationSpecificError

// asksToSetAside is false for a job, of which its group makes a dead letter. The caller has locked q.mu.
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
