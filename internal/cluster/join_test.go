package cluster

import (
	"context"
	"errors"
	"testing"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// A join whose merge fails leaves the node a member. It finishes the merge by itself, without a restart.
func TestInterruptedMergeIsFinished(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	a, b := start(t, "a@127.0.0.1", cookie), start(t, "b@127.0.0.1", cookie)
	r := durable("early")
	b.register(t, r)
	_, err := b.Join(t.Context(), a.discovery(), func(pb.JoinPhase, string) { b.cfg.JoinTimeout = 0 }) // for the merge
	if !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("the join ended with %v", err)
	}
	await(t, "the session is merged", func() error {
		if _, ok := a.meta.Session(r.ID); !ok || b.meta.Status().Merging {
			return errors.New("it is not")
		}
		return nil
	})
}
