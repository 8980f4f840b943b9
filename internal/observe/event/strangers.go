package event

import (
	"fmt"
	"maps"
	"net/netip"
	"time"
)

// This file limits the events about connections that end before CONNECT. Anyone who can reach a listener can cause any number of
// them, and they must not displace the events of clients.

const (
	// limitPeriod is the time in which a limiter admits at most maxPerPeriod events.
	limitPeriod  = time.Minute
	maxPerPeriod = 30
	// probePause is long because a load balancer checks its ports every few seconds, for ever.
	probePause = time.Hour
)

// AddFailure notes a connection that has failed before its CONNECT. It omits one whose address and reason were noted in the last minute.
func (l *Log) AddFailure(e Event) {
	if l != nil {
		l.addLimited(&l.failures, limitPeriod, e)
	}
}

// AddProbe notes a connection that has ended without a word, once an hour for each address and reason.
func (l *Log) AddProbe(e Event) {
	if l != nil {
		l.addLimited(&l.probes, probePause, e)
	}
}

func (l *Log) addLimited(by *limiter, pause time.Duration, e Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	omitted, ok := by.admit(cause{e.Peer.Addr(), e.Reason}, time.Now(), pause)
	if !ok {
		return
	}
	if omitted > 0 {
		e.Reason += fmt.Sprintf(" (connections without an event since the last one: %d)", omitted)
	}
	l.add(e)
}

// cause is equal for events that repeat each other.
type cause struct {
	address netip.Addr
	reason  string
}

// limiter remembers only what it has admitted, so maxPerPeriod also bounds its memory.
type limiter struct {
	quietUntil map[cause]time.Time
	periodEnd  time.Time
	admitted   int // in this period
	omitted    int // since the last admitted event
}

// admit decides about one event. If it is admitted, its repetitions are omitted for the length of pause.
func (l *limiter) admit(c cause, now time.Time, pause time.Duration) (omitted int, ok bool) {
	if !now.Before(l.periodEnd) {
		l.periodEnd, l.admitted = now.Add(limitPeriod), 0
		maps.DeleteFunc(l.quietUntil, func(_ cause, until time.Time) bool { return !now.Before(until) })
	}
	if l.admitted == maxPerPeriod || now.Before(l.quietUntil[c]) {
		l.omitted++
		return 0, false
	}
	if l.quietUntil == nil {
		l.quietUntil = map[cause]time.Time{}
	}
	l.quietUntil[c] = now.Add(pause)
	l.admitted++
	omitted, l.omitted = l.omitted, 0
	return omitted, true
}
