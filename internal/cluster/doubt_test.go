package cluster

import (
	"fmt"
	"testing"
)

// If the disk refuses the delivery of withheld messages, it is retried before the next CONNECT.
func TestCertainIsTriedAgain(t *testing.T) {
	a, b := startTwo(t)
	r := durable("mover")
	a.register(t, r)
	b.queues.refuse.Store(true)
	b.register(t, r)
	await(t, "the messages are let go", func() error {
		b.receiver.Retry()
		if n := b.queues.asked.Load(); n < 2 {
			return fmt.Errorf("asked %d times", n)
		}
		return nil
	})
	if s, _ := b.meta.Session(r.ID); len(s.Sources) > 0 {
		t.Errorf("sources %v", s.Sources)
	}
}
