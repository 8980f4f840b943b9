package txn

import "time"

// AfterFunc is time.AfterFunc for queues, outboxes and groups. It counts the calls, so that tests notice timers that multiply.
func (m *Manager) AfterFunc(wait time.Duration, fn func()) *time.Timer {
	return time.AfterFunc(wait, func() {
		m.timerCalls.Add(1)
		fn()
	})
}

// CountTimerCalls returns the number of functions that AfterFunc has called.
func (m *Manager) CountTimerCalls() int64 { return m.timerCalls.Load() }

// Alarm runs a function in a later transaction. It has one timer however often it is set, so its callbacks cannot multiply. The zero
// value is not set. An Alarm is guarded by the transaction lock, and must not be copied.
type Alarm struct {
	timer *time.Timer // nil unless the alarm is set
	due   time.Time
}

// Set has fn called after wait. It does nothing if the alarm is already set for that time or an earlier one.
func (a *Alarm) Set(m *Manager, wait time.Duration, fn func(*Tx)) {
	due := time.Now().Add(wait)
	if a.IsSet() && !due.Before(a.due) {
		return
	}
	a.Stop()
	var timer *time.Timer
	timer = m.AfterFunc(wait, func() {
		m.Do(func(tx *Tx) {
			if a.timer == timer { // it may have been replaced while it waited for the lock
				a.timer = nil
				fn(tx)
			}
		})
	})
	a.timer, a.due = timer, due
}

// IsSet reports whether a call is pending.
func (a *Alarm) IsSet() bool { return a.timer != nil }

// Stop cancels the pending call, if there is one.
func (a *Alarm) Stop() {
	if a.IsSet() {
		a.timer.Stop()
		a.timer = nil
	}
}
