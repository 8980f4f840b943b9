package outbound

import (
	"sync"
	"time"
)

// Breaker is a circuit breaker. While a server is down, it is open, and calls fail at once instead of each waiting for a timeout.
//
// It tracks the consecutive failures of calls to one server. It opens after a number of failures and closes with
// the next success. That success comes either from a call that Allow lets through, or from a probe that the owner sends.
// The zero value is closed. A Breaker is safe for concurrent use.
type Breaker struct {
	mu        sync.Mutex // guards the fields below
	failures  int
	since     time.Time // of the first of the failures
	cause     error     // the latest failure; nil while the breaker is closed
	nextTrial time.Time
}

// Allow reports whether a call may start. An open breaker allows one call per interval.
func (b *Breaker) Allow(interval time.Duration) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := time.Now()
	if b.cause != nil && now.Before(b.nextTrial) {
		return false
	}
	b.nextTrial = now.Add(interval)
	return true
}

// RecordFailure records a failed call and reports whether it opened the breaker. The breaker opens at limit consecutive
// failures; with limit 0 it never opens. cause must not be nil.
func (b *Breaker) RecordFailure(cause error, limit int) (opened bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.failures++; b.failures == 1 {
		b.since = time.Now()
	}
	opened = b.cause == nil && limit > 0 && b.failures >= limit
	if opened || b.cause != nil {
		b.cause = cause
	}
	return opened
}

// RecordSuccess closes the breaker and reports whether the previous call had failed.
func (b *Breaker) RecordSuccess() (recovered bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	recovered = b.failures > 0
	b.failures, b.cause = 0, nil
	return recovered
}

// Err returns the latest failure while the breaker is open, and nil while it is closed.
func (b *Breaker) Err() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.cause
}

// FailingSince returns the time of the first of the consecutive failures, and whether the latest call has failed.
func (b *Breaker) FailingSince() (since time.Time, isFailing bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.since, b.failures > 0
}
