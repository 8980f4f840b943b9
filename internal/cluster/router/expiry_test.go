package router

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

func TestQueueLifetimeDoesNotLeakIntoRetainedCopies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		after := func(d time.Duration) int64 { return time.Now().Add(d).UnixMilli() }
		for _, c := range []struct {
			name                           string
			queueFor, retainFor            time.Duration
			own, wantQueued, wantAnnounced int64
		}{
			{"retained for ever", time.Minute, 0, 0, after(time.Minute), 0},
			{"retained for longer", time.Minute, time.Hour, 0, after(time.Minute), after(time.Hour)},
			{"queued for longer", time.Hour, time.Minute, 0, after(time.Hour), after(time.Hour)},
			{"queued for ever", 0, time.Minute, 0, 0, 0},
			{"expiry of the publisher", time.Minute, 0, after(time.Second), after(time.Second), after(time.Second)},
		} {
			r := &Router{cfg: Config{
				Settings: func() *Settings { return &Settings{MessageExpiry: c.queueFor, RetainedExpiry: c.retainFor} },
				NewID:    func() message.ID { return message.ID{} },
			}}
			queued, _ := r.applyDefaultExpiries(&message.Message{Retain: true, Expires: c.own})
			if got := queued.AnnouncedExpiry(false); got != c.wantQueued {
				t.Errorf("%s: without the retain flag, the expiry is %d, want %d", c.name, got, c.wantQueued)
			}
			if got := queued.AnnouncedExpiry(true); got != c.wantAnnounced {
				t.Errorf("%s: with the retain flag, the expiry is %d, want %d", c.name, got, c.wantAnnounced)
			}
		}
	})
}
