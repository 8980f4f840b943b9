package latch

import (
	"sync"
	"sync/atomic"

	"github.com/mqadmin/mqadmin/internal/base/tuning"
)

// Tasks is a set of goroutines. In contrast to sync.WaitGroup, it accepts a new one at any time, also while Wait is about to return.
// A part needs that if its callers can still reach it while it is closing. The zero value is ready to use.
type Tasks struct {
	running atomic.Int64
	idle    Changes
}

// Go runs fn on a new goroutine.
func (t *Tasks) Go(fn func()) {
	t.running.Add(1)
	go func() {
		defer t.finish()
		fn()
	}()
}

func (t *Tasks) finish() {
	if t.running.Add(-1) == 0 {
		t.idle.Wake()
	}
}

// Wait returns when no goroutine is running.
func (t *Tasks) Wait() {
	for idle := t.idle.Next(); t.running.Load() > 0; idle = t.idle.Next() {
		<-idle
	}
}

// Serial runs functions one at a time in the background, in the order of Add. Operations that have to wait then keep their order
// without blocking their caller. It has a goroutine only while there are any. The zero value keeps them until Start.
type Serial struct {
	mu      sync.Mutex   // guards the fields below
	spawn   func(func()) // starts a goroutine; nil before Start
	waiting []func()
	running bool
}

// Start begins to run the functions, in goroutines that spawn starts.
func (t *Serial) Start(spawn func(run func())) {
	t.mu.Lock()
	t.spawn = spawn
	t.unlock()
}

// Add appends fn and does not wait for it.
func (t *Serial) Add(fn func()) {
	t.mu.Lock()
	t.waiting = append(t.waiting, fn)
	t.unlock()
}

// Len returns the number of waiting and running functions.
func (t *Serial) Len() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.running {
		return len(t.waiting) + 1
	}
	return len(t.waiting)
}

// unlock releases mu, and starts a goroutine if there is none for the functions that wait.
func (t *Serial) unlock() {
	spawn := t.spawn
	start := spawn != nil && !t.running && len(t.waiting) > 0
	t.running = t.running || start
	t.mu.Unlock()
	if start {
		spawn(t.run)
	}
}

func (t *Serial) run() {
	tuning.GrowStack()
	for fn := t.next(); fn != nil; fn = t.next() {
		fn()
	}
}

func (t *Serial) next() func() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.waiting) == 0 {
		t.waiting, t.running = nil, false
		return nil
	}
	fn := t.waiting[0]
	t.waiting[0], t.waiting = nil, t.waiting[1:]
	return fn
}
