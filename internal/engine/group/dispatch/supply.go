package dispatch

import "github.com/mqadmin/mqadmin/internal/mqtt/ticket"

// supply measures the time from a credit to the arrival of the job that uses it. That includes the link in both directions, and the
// disks of the partition. It times one place at once, and needs only the clock of the member's node.
type supply struct {
	// delay is the result. It is 0 until two samples exist.
	delay      ticket.Time
	lastSample ticket.Time
	// remaining is the number of arrivals until the timed place is used, or 0 if no place is being timed.
	remaining int
	issuedAt  ticket.Time
}

// recordCredit is called when the unused room of the partition changes for another reason than an arrival.
func (s *supply) recordCredit(oldRoom, room int, now ticket.Time) {
	switch {
	case room < s.remaining: // the timed place is revoked
		s.remaining = 0
	case s.remaining == 0 && room > oldRoom:
		s.remaining, s.issuedAt = room, now
	}
}

// recordArrival takes a sample if the job uses the timed place. A sample is never too short, but it is too long if the partition had
// no job for the place, or was paused. Any sample can therefore lower the delay, while it takes two from a backlog to raise it.
func (s *supply) recordArrival(job Job) {
	if s.remaining == 0 {
		return
	}
	s.remaining--
	if s.remaining > 0 {
		return
	}
	sample := elapsed(s.issuedAt, job.Since)
	if job.LeavesRoom || job.IsFresh {
		s.delay = min(s.delay, sample)
		return
	}
	s.delay, s.lastSample = min(sample, s.lastSample), sample
}
