package netio

import (
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/fifo"
	"github.com/mqadmin/mqadmin/internal/base/monotonic"
	"github.com/mqadmin/mqadmin/internal/base/tuning"
)

// MaxIdleGoroutines limits the goroutines of a Group that wait for work. Further ones end after their task.
const MaxIdleGoroutines = 64

// maxWaking limits the goroutines that have been woken for tasks, and do not run yet. Each one that takes a task wakes the next,
// so a task that blocks delays no other. Most tasks do not block, and one goroutine then runs many of them in a row.
const maxWaking = 8

// Group has the resources that the connections of a server share: the Poll in which they are idle, and goroutines for
// those with data and for background tasks. The goroutines are reused because of their grown stacks:
// growing a stack took an eighth of the time of a CONNECT.
type Group struct {
	poll Poll

	mu     sync.Mutex // guards the fields below
	tasks  fifo.Queue[Task]
	waking int
	idle   []chan struct{}
	closed bool
}

// Task is the work for one goroutine.
type Task interface{ Run() }

// Go runs t in another goroutine.
func (g *Group) Go(t Task) {
	g.mu.Lock()
	g.tasks.Push(t)
	g.unlockAndWake()
}

// unlockAndWake releases mu, and wakes or starts a goroutine if the waiting tasks need another.
func (g *Group) unlockAndWake() {
	if g.waking >= min(g.tasks.Len(), maxWaking) {
		g.mu.Unlock()
		return
	}
	g.waking++
	n := len(g.idle) - 1
	if n < 0 {
		g.mu.Unlock()
		go g.run()
		return
	}
	wake := g.idle[n] // the most recent one, whose stack is likely to be in the cache
	g.idle = g.idle[:n]
	g.mu.Unlock()
	wake <- struct{}{}
}

func (g *Group) run() {
	tuning.GrowStack()
	wake := make(chan struct{}, 1)
	for g.runTasks(wake) {
		if _, isOpen := <-wake; !isOpen {
			return
		}
	}
}

// runTasks runs tasks until none waits. It then adds the goroutine, given by its channel, to the idle ones, and returns false
// if the goroutine has to end instead.
func (g *Group) runTasks(wake chan struct{}) bool {
	var share Share
	g.mu.Lock()
	g.waking--
	for g.tasks.Len() > 0 {
		t := g.tasks.PopFront()
		g.unlockAndWake()
		t.Run()
		share.Use(1)
		g.mu.Lock()
	}
	defer g.mu.Unlock()
	if g.closed || len(g.idle) >= MaxIdleGoroutines {
		return false
	}
	g.idle = append(g.idle, wake)
	return true
}

// Close ends idle goroutines at once and busy ones after the waiting tasks. Connections that are idle are not
// resumed any more.
func (g *Group) Close() {
	g.mu.Lock()
	g.closed = true
	for _, wake := range g.idle {
		close(wake)
	}
	g.idle = nil
	g.mu.Unlock()
	g.poll.Close()
}

// A goroutine that always finds more work yields after shareTime, as others may have to wait for
// that long when all processors are busy. A yield costs 4 µs. The clock is read only every
// shareSteps.
const (
	shareTime  = 250 * time.Microsecond
	shareSteps = 16
)

// Share measures the work of a goroutine since it last waited. The zero value is ready to use.
type Share struct {
	steps int
	since monotonic.Instant // 0 until there were shareSteps
}

// Begin begins a new share: the goroutine has waited for something.
func (s *Share) Begin() { *s = Share{} }

// Use counts steps, and yields if they have used up the share. It reports whether
// it did.
func (s *Share) Use(steps int) bool {
	if s.steps += steps; s.steps < shareSteps {
		return false
	}
	s.steps = 0
	now := monotonic.Now()
	if s.since == 0 {
		s.since = now
		return false
	}
	if now.Sub(s.since) < shareTime {
		return false
	}
	Yield()
	s.since = monotonic.Now()
	return true
}
