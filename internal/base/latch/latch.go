// Package latch has the small types with which goroutines signal each other and wait for each other.
package latch

import "sync/atomic"

// Latch is a one-time signal, which is open until Close. Its channel is created only when a goroutine waits for it: an idle
// connection has several signals that are rarely used, and each channel would take 96 bytes. The zero value is ready to use.
type Latch struct{ done atomic.Pointer[chan struct{}] }

var closed = func() *chan struct{} {
	c := make(chan struct{})
	close(c)
	return &c
}()

// Done returns a channel that Close closes.
func (l *Latch) Done() <-chan struct{} {
	if c := l.done.Load(); c != nil {
		return *c
	}
	c := make(chan struct{})
	if l.done.CompareAndSwap(nil, &c) {
		return c
	}
	return *l.done.Load()
}

// Close closes the latch, unless it is closed already.
func (l *Latch) Close() {
	if c := l.done.Swap(closed); c != nil && c != closed {
		close(*c)
	}
}

// IsClosed reports whether Close has been called.
func (l *Latch) IsClosed() bool { return l.done.Load() == closed }
