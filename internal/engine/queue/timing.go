package queue

import (
	"time"

	"github.com/mqadmin/mqadmin/internal/base/monotonic"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// JobTiming has the parts of a job's time in a queue that were not the client's work, and the times of its PUBLISH and PUBREC.
type JobTiming struct {
	// BegunAt is the time at which the present attempt began, or 0 if this process has not sent the job.
	BegunAt monotonic.Instant
	// DiskWait is the time for which the packets of the job have waited until their state was durable, on all copies.
	DiskWait time.Duration
	// TurnWait is the time for which they were parked; see turns.
	TurnWait time.Duration
	// RoundTrip is the shorter half of a QoS 2 exchange. Each half takes one round trip, and a client works during only one of them.
	RoundTrip time.Duration
	// ReceiptWait is the first half, and ReceivedAt its end.
	ReceiptWait time.Duration
	ReceivedAt  monotonic.Instant
}

// stopwatch measures the JobTiming of one job. Its waits do not overlap, because only a packet that is ready can be parked.
type stopwatch struct {
	timing       JobTiming
	waitingSince monotonic.Instant
}

func (s *stopwatch) beginWait()   { s.waitingSince = monotonic.Now() }
func (s *stopwatch) endDiskWait() { s.timing.DiskWait += monotonic.Now().Sub(s.waitingSince) }
func (s *stopwatch) endTurnWait() { s.timing.TurnWait += monotonic.Now().Sub(s.waitingSince) }

// MeasureUnanswered returns the age of the oldest packet that a client has been sent and has not answered, or 0.
func (m *Manager) MeasureUnanswered(id message.SessionID) (age time.Duration) {
	for _, q := range m.queuesOf(id) {
		age = max(age, q.measureUnanswered())
	}
	return age
}

func (q *Queue) measureUnanswered() (age time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.att == nil {
		return 0
	}
	now := monotonic.Now()
	for _, e := range q.inflight.byID.all() {
		if e.sentAt != 0 && !e.isRetired() {
			age = max(age, now.Sub(e.sentAt))
		}
	}
	return age
}
