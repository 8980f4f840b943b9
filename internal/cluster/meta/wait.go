package meta

import (
	"context"
	"sync"

	"github.com/mqadmin/mqadmin/internal/base/latch"
)

// watermark is an index that goroutines can wait for. It only rises, except that reset starts it over for another log or view.
type watermark struct {
	mu      sync.Mutex
	value   uint64
	changed latch.Broadcast
}

// get returns the value and a channel that closes at its next change.
func (w *watermark) get() (uint64, <-chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.value, w.changed.Next()
}

// load returns the value.
func (w *watermark) load() uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.value
}

// raise sets the value if it is higher.
func (w *watermark) raise(v uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if v > w.value {
		w.set(v)
	}
}

// reset sets the value, lower or not, and wakes the waiters.
func (w *watermark) reset(v uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.set(v)
}

// wake wakes the waiters without a new value, so that they check their other conditions.
func (w *watermark) wake() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.changed.Wake()
}

func (w *watermark) set(v uint64) {
	w.value = v
	w.changed.Wake()
}

// wait returns nil when the value has reached v, the error of ctx, or ErrClosed when stop closes.
func (w *watermark) wait(ctx context.Context, stop <-chan struct{}, v uint64) error {
	for {
		cur, changed := w.get()
		if cur >= v {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		case <-stop:
			return ErrClosed
		}
	}
}
