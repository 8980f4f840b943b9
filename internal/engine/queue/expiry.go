package queue

import (
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// SetDefaultExpiry limits how many more seconds sessions without an expiry of their own stay offline.
// For those that are offline already the time counts from now, so that their clients have a whole
// period to return. The new expiry is stored, so a restart does not begin the period again.
func (m *Manager) SetDefaultExpiry(seconds uint32) {
	if m.defaultExpiry.Swap(seconds) == seconds || seconds == message.NeverExpires {
		return
	}
	for _, q := range m.allQueues() {
		q.mu.Lock()
		changed := q.att == nil && !q.closed && !q.absence.since.IsZero() && q.applyDefaultExpiry()
		if changed {
			if timer := q.absence.expiryTimer; timer != nil {
				timer.Stop()
			}
			q.startExpiryTimer()
		}
		q.mu.Unlock()
		if changed {
			q.saveRecord()
		}
	}
}

// applyDefaultExpiry shortens the expiry of an offline session, and reports whether it did. The caller has locked q.mu.
func (q *Queue) applyDefaultExpiry() bool {
	limit := q.m.defaultExpiry.Load()
	if limit == 0 || q.expiry != message.NeverExpires && !q.absence.hasDefaultExpiry {
		return false
	}
	expiry := max(int64(q.m.clock().Now().Sub(q.absence.since)/time.Second), 0) + int64(limit)
	if expiry >= int64(q.expiry) {
		return false
	}
	q.expiry, q.absence.hasDefaultExpiry = uint32(expiry), true
	return true
}
