package broker

import (
	"sync"
	"sync/atomic"

	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/router"
)

// eventBuffer passes the events of the metadata store to its observers. The observers are created with the
// store, which already sends events. So the buffer keeps events until the observers are attached, and
// passes them on in order.
type eventBuffer struct {
	mu sync.Mutex
	// reset, if there was one, and later changes are separate from quorum, which a reset does not
	// contain.
	reset, quorum func(meta.Observer)
	kept          []func(meta.Observer)
	observers     []meta.Observer
	// router reports whether retained messages are being committed; nil before it exists.
	router atomic.Pointer[router.Router]
}

// hasCommittedRetained is meta.Config.HasCommittedRetained.
func (e *eventBuffer) hasCommittedRetained() bool {
	r := e.router.Load()
	return r != nil && r.HasCommittedRetained()
}

// notify returns false if no observer is attached. The caller has locked e.mu.
func (e *eventBuffer) notify(fn func(meta.Observer)) bool {
	for _, o := range e.observers {
		fn(o)
	}
	return e.observers != nil
}

// attach adds the observers. They get each change in that order.
func (e *eventBuffer) attach(observers ...meta.Observer) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.observers = observers
	for _, fn := range append([]func(meta.Observer){e.quorum, e.reset}, e.kept...) {
		if fn != nil {
			e.notify(fn)
		}
	}
	e.quorum, e.reset, e.kept = nil, nil, nil
}

// Apply implements meta.Observer.
func (e *eventBuffer) Apply(index uint64, events []state.Event) {
	e.mu.Lock()
	defer e.mu.Unlock()
	fn := func(o meta.Observer) { o.Apply(index, events) }
	if !e.notify(fn) {
		e.kept = append(e.kept, fn)
	}
}

// Reset implements meta.Observer. It contains all earlier changes.
func (e *eventBuffer) Reset(index uint64, v *state.View) {
	e.mu.Lock()
	defer e.mu.Unlock()
	fn := func(o meta.Observer) { o.Reset(index, v) }
	if !e.notify(fn) {
		e.reset, e.kept = fn, nil
	}
}

// Quorum implements meta.Observer.
func (e *eventBuffer) Quorum(ok bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	fn := func(o meta.Observer) { o.Quorum(ok) }
	if !e.notify(fn) {
		e.quorum = fn
	}
}
