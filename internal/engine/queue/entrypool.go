package queue

import "sync"

// entryPool has the entries of clean sessions. Most are used for an instant only, and would be the only garbage of
// their messages.
var entryPool = sync.Pool{New: func() any { return new(entry) }}

// newEntry returns an empty entry.
func (q *Queue) newEntry() *entry {
	if q.stored {
		return new(entry)
	}
	return entryPool.Get().(*entry)
}

// freeEntry is called when the client has the message of e. The collector frees the entries to which something may
// still refer: callbacks of the store, confirmCopies, and inflight.toSend. q.mu is held.
func (q *Queue) freeEntry(e *entry) {
	if !q.stored && (e.qos < 2 || e.entryOrigin == &plainOrigin) && e.queued == 0 {
		*e = entry{}
		entryPool.Put(e)
	}
}
