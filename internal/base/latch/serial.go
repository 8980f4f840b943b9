package latch

import (
	"sync"

	"github.com/mqadmin/mqadmin/internal/base/tuning"
)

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
