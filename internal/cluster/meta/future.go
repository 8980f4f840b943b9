package meta

import (
	"context"
	"reflect"

	"github.com/hashicorp/raft"
)

// awaitFuture waits for the result of a Raft future. An instance that is stopped leaves some
// futures without a result; the outcome is then unknown, as after a loss of leadership.
func (n *raftNode) awaitFuture(f raft.Future) error {
	return n.awaitFutureWithin(context.Background(), f)
}

// awaitFutureWithin is awaitFuture until ctx ends. A leader without a majority answers only when it
// steps down.
func (n *raftNode) awaitFutureWithin(ctx context.Context, f raft.Future) error {
	endWithInstance(f, n.trans.stopping)
	done := make(chan error, 1)
	go func() { done <- f.Error() }()
	select {
	case err := <-done:
		return err
	case <-n.trans.stopping:
		return raft.ErrRaftShutdown
	case <-ctx.Done():
		return ctx.Err()
	}
}

// endWithInstance makes Error of f return when the instance stops. Raft gives some futures a channel for
// that, in their field ShutdownCh. Without it a goroutine would wait for ever.
func endWithInstance(f raft.Future, stopping chan struct{}) {
	if v := reflect.Indirect(reflect.ValueOf(f)); v.Kind() == reflect.Struct {
		if c := v.FieldByName("ShutdownCh"); c.CanSet() && c.IsNil() {
			c.Set(reflect.ValueOf(stopping))
		}
	}
}
