package latch

import "sync/atomic"

// Tasks is a set of goroutines. In contrast to sync.WaitGroup, it accepts a new one at any time, also while Wait is about to return.
// A part needs that if its callers can still reach it while it is closing. The zero value is ready to use.
type Tasks struct {
	running atomic.Int64
	idle    Changes
}

// Go runs fn on a new goroutine.
func (t *Tasks) Go(fn func()) {
	t.running.Add(1)
	go func() {
		defer t.finish()
		fn()
	}()
}

func (t *Tasks) finish() {
	if t.running.Add(-1) == 0 {
		t.idle.Wake()
	}
}

// Wait returns when no goroutine is running.
func (t *Tasks) Wait() {
	for idle := t.idle.Next(); t.running.Load() > 0; idle = t.idle.Next() {
		<-idle
	}
}
