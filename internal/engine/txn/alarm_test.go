package txn

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestAlarmRingsOnceAtTheEarliestTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var alarm Alarm
		var calls []time.Duration
		m, start := New(nil), time.Now()
		set := func(wait time.Duration) {
			m.Do(func(*Tx) { alarm.Set(m, wait, func(*Tx) { calls = append(calls, time.Since(start)) }) })
		}
		set(3 * time.Second)
		set(time.Second)
		set(2 * time.Second)
		time.Sleep(time.Minute)
		set(time.Second)
		m.Do(func(*Tx) { alarm.Stop() })
		set(time.Minute)
		time.Sleep(time.Hour)
		m.Do(func(*Tx) {
			if want := []time.Duration{time.Second, 2 * time.Minute}; !slices.Equal(calls, want) || alarm.IsSet() {
				t.Errorf("the alarm rang after %v, want %v; it is set: %t", calls, want, alarm.IsSet())
			}
		})
	})
}
