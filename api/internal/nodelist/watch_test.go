package nodelist

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestWatchEndsOnlyASilentCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, w, cancel := StartWatch(t.Context())
		defer cancel()
		for range 10 {
			time.Sleep(2*HeartbeatInterval + time.Second)
			w.RecordProgress()
		}
		began := time.Now()
		<-ctx.Done()
		if silent := time.Since(began); silent < 3*HeartbeatInterval || silent > time.Minute || !errors.Is(w.Explain(ctx.Err()), errSilent) {
			t.Errorf("the call has ended after %v with %v", silent, w.Explain(ctx.Err()))
		}
	})
}
