package queue

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// TestStopDeletesPublishedWill: a will whose destinations answer while the node stops is not published
// again after the restart. Nor does a destination that never answers hold up the stop.
func TestStopDeletesPublishedWill(t *testing.T) {
	for _, answers := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			published := 0
			r := &rig{t: t, headPage: 8, publishWill: func(_ message.SessionID, _ Will, done func(error)) {
				if published++; answers {
					time.AfterFunc(willsTimeout/2, func() { done(nil) })
				}
			}}
			r.disk()
			r.start()
			a, _ := r.attach(unlimited())
			w := &Will{Message: &message.Message{Topic: "w", QoS: 1}}
			stored := make(chan error, 1)
			a.SetWill(w, func(err error) { stored <- err })
			r.must(<-stored)
			a.Detach(DetachOptions{Expiry: message.NeverExpires, Will: w})
			synctest.Wait()
			r.stop()
			r.start()
			synctest.Wait()
			r.stop()
			if want := map[bool]int{true: 1, false: 2}[answers]; published != want {
				t.Errorf("answers %v: published %d times, want %d", answers, published, want)
			}
		})
	}
}

// TestDelayedWillOutlivesARegistration: a will waits while its session is registered again without a
// connection, and over a restart.
func TestDelayedWillOutlivesARegistration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var published atomic.Int32
		r := &rig{t: t, headPage: 8, publishWill: func(_ message.SessionID, _ Will, done func(error)) {
			published.Add(1)
			done(nil)
		}}
		r.disk()
		r.start()
		a, _ := r.attach(unlimited())
		w := &Will{Message: &message.Message{Topic: "w", QoS: 1}, Delay: time.Hour}
		stored := make(chan error, 1)
		a.SetWill(w, func(err error) { stored <- err })
		r.must(<-stored)
		a.Detach(DetachOptions{Expiry: message.NeverExpires, Will: w})
		r.m.SetEpoch(sid, message.Epoch{Cluster: 1, Index: 99})
		r.restart()
		defer r.stop()
		time.Sleep(time.Hour - time.Second)
		if published.Load() != 0 {
			t.Error("published before its delay")
		}
		time.Sleep(2 * time.Second)
		if n := published.Load(); n != 1 {
			t.Errorf("published %d times", n)
		}
	})
}
