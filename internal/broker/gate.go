package broker

import (
	"sync"
	"sync/atomic"

	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/router"
)

// gate passes the events of the metadata store to its observers. The observers are created with the
// store, which already sends events. So the gate keeps events until the observers are attached, and
// passes them on in order.
type gate struct {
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
func (g *gate) hasCommittedRetained() bool {
	r := g.router.Load()
	return r != nil && r.HasCommittedRetained()
}

// notify returns false if no observer is attached. g.mu is held.
func (g *gate) notify(fn func(meta.Observer)) bool {
	for _, o := range g.observers {
		fn(o)
	}
	return g.observers != nil
}

// attach adds the observers. They get each change in that order.
func (g *gate) attach(observers ...meta.Observer) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.observers = observers
	for _, fn := range append([]func(meta.Observer){g.quorum, g.reset}, g.kept...) {
		if fn != nil {
			g.notify(fn)
		}
	}
	g.quorum, g.reset, g.kept = nil, nil, nil
}

// Apply implements meta.Observer.
func (g *gate) Apply(index uint64, events []state.Event) {
	g.mu.Lock()
	defer g.mu.Unlock()
	fn := func(o meta.Observer) { o.Apply(index, events) }
	if !g.notify(fn) {
		g.kept = append(g.kept, fn)
	}
}

// Reset implements meta.Observer. It contains all earlier changes.
func (g *gate) Reset(index uint64, v *state.View) {
	g.mu.Lock()
	defer g.mu.Unlock()
	fn := func(o meta.Observer) { o.Reset(index, v) }
	if !g.notify(fn) {
		g.reset, g.kept = fn, nil
	}
}

// Quorum implements meta.Observer.
func (g *gate) Quorum(ok bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	fn := func(o meta.Observer) { o.Quorum(ok) }
	if !g.notify(fn) {
		g.quorum = fn
	}
}
