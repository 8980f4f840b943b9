package queue

import "sync"

// entryPool has the entries of clean sessions. Most are used for an instant only, and would be the only garbage of
// their messages. Each value is a list, linked by entry.next, so a burst of messages needs the pool only once.
var entryPool = sync.Pool{New: func() any { return new(entry) }}

// originPool has the origins of the jobs that clean sessions have finished. A job never shares its origin.
var originPool = sync.Pool{New: func() any { return new(entryOrigin) }}

// spareEntries are the unused entries that a queue keeps until its next Pull, so that a burst of messages needs entryPool only once. The
// two lists are never joined, so no list grows beyond the number of messages that one queue completes between two Pulls. Guarded by
// Queue.mu.
type spareEntries struct {
	taken *entry // the rest of a list from the pool
	// freed has the entries that the queue has finished since its last Pull.
	freed *entry
}

// release returns the entries to the pool.
func (s *spareEntries) release() {
	if s.taken != nil {
		entryPool.Put(s.taken)
	}
	if s.freed != nil {
		entryPool.Put(s.freed)
	}
	*s = spareEntries{}
}

// newEntry returns an empty entry. The caller has locked q.mu.
func (q *Queue) newEntry() *entry {
	if q.stored {
		return new(entry)
	}
	e := q.spare.taken
	if e == nil {
		e = entryPool.Get().(*entry)
	}
	q.spare.taken, e.next = e.next, nil
	return e
}

// freeEntry makes e available for another message, after the client has received its present one. An entry is left to the garbage
// collector if a callback of the store or inflight.toSend may still refer to it. The caller has locked q.mu.
func (q *Queue) freeEntry(e *entry) {
	if !q.stored && e.queued == 0 {
		if e.isJob() {
			originPool.Put(e.entryOrigin)
		}
		*e = entry{}
		e.next, q.spare.freed = q.spare.freed, e
	}
}
