package console

import (
	"context"
	"net/http"
	"testing"
	"testing/synctest"
	"time"
)

func TestActionOutlivesOnlyTheRequestThatADoubleClickEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all, calls := newAttempts(), 0
		send := func(key string, patience time.Duration) result {
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			return all.runOnce(&request{Request: new(http.Request).WithContext(ctx)}, key, func(r *request) result {
				calls++
				select {
				case <-time.After(time.Minute):
					return result{response: "secret"}
				case <-r.Context().Done():
					return result{err: r.Context().Err()}
				}
			})
		}
		go send("clicked twice", time.Second)
		time.Sleep(2 * time.Second)
		if got := send("clicked twice", time.Hour); got.response != "secret" || calls != 1 {
			t.Errorf("the second click has got %+v after %d calls", got, calls)
		}
		time.Sleep(2 * attemptGrace)
		if got := send("clicked twice", time.Hour); got.response != nil || got.err != nil || calls != 1 {
			t.Errorf("a later reload has got %+v after %d calls", got, calls)
		}
		if got := send("abandoned", time.Second); got.err == nil {
			t.Error("an action has continued without a browser")
		}
		time.Sleep(2 * attemptGrace)
	})
}
