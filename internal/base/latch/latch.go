// Package latch has the small types with which goroutines signal each other and wait for each other.
package latch

import (
	"context"
	"sync"
	"sync/atomic"
)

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

// Signal wakes the reader of a channel with capacity 1, without waiting for it. Signals that come
// before it reads are one.
func Signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Broadcast wakes all goroutines that wait for a change of some state. The lock of that state guards it, so
// that no change comes between reading the state and Next. The zero value is ready to use.
type Broadcast struct{ next chan struct{} }

// Next returns a channel that the next Wake closes.
func (b *Broadcast) Next() <-chan struct{} {
	if b.next == nil {
		b.next = make(chan struct{})
	}
	return b.next
}

// Wake closes the channel that Next has returned, if there is one.
func (b *Broadcast) Wake() {
	if b.next != nil {
		close(b.next)
		b.next = nil
	}
}

// Changes tells goroutines that some state has changed, so that they need not poll it. It is a Broadcast with a lock of its
// own. The zero value is ready to use.
type Changes struct {
	mu      sync.Mutex
	waiters Broadcast
}

// Next returns a channel that the next Wake closes. Call it before reading the state, or a change in between is missed.
func (c *Changes) Next() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.waiters.Next()
}

// Wake follows a change. It does not block.
func (c *Changes) Wake() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.waiters.Wake()
}

// Await checks a condition after each change. It returns true once the condition holds, and false if ctx ends first.
func (c *Changes) Await(ctx context.Context, holds func() bool) bool {
	for {
		changed := c.Next()
		if holds() {
			return true
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
}

// AwaitAny is Await for a condition that depends on three states.
func AwaitAny(ctx context.Context, states [3]*Changes, holds func() bool) bool {
	for {
		first, second, third := states[0].Next(), states[1].Next(), states[2].Next()
		if holds() {
			return true
		}
		select {
		case <-first:
		case <-second:
		case <-third:
		case <-ctx.Done():
			return false
		}
	}
}
