package command

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// A broker that has only a moment left for its answer reports running nodes as down.
func TestPollTrustsAHurriedAnswerOnlyIfItEndsTheWait(t *testing.T) {
	for hurried, want := range map[string]string{"two nodes are down": "one node is down", "healthy": "healthy"} {
		synctest.Test(t, func(t *testing.T) {
			end := time.Now().Add(3 * time.Second)
			ctx, cancel := context.WithDeadline(t.Context(), end)
			defer cancel()
			got, err := Poll(ctx, func(context.Context) (string, error) {
				if time.Until(end) < time.Second {
					return hurried, nil
				}
				return "one node is down", nil
			}, func(answer string) bool { return answer == "healthy" })
			if got != want || err != nil {
				t.Errorf("got %q and %v, want %q", got, err, want)
			}
		})
	}
}
