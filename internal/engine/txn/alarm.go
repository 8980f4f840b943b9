package txn

import "time"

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
	timer = time.AfterFunc(wait, func() {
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
