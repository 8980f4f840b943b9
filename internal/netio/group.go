package netio

import (
	"sync"

	"github.com/mqadmin/mqadmin/internal/base/stack"
)

// MaxIdleGoroutines limits the goroutines of a Group that wait for work. Further ones end after their task.
const MaxIdleGoroutines = 64

// Group has what the connections of a server share: the Poll in which they are idle, and goroutines for
// those with data and for background tasks. The goroutines are reused because of their grown stacks:
// growing a stack took an eighth of the time of a CONNECT.
type Group struct {
	poll Poll

	mu     sync.Mutex // guards the fields below
	idle   []chan Task
	closed bool
}

// Task is the work for one goroutine.
type Task interface{ Run() }

// Go runs t in another goroutine.
func (g *Group) Go(t Task) {
	g.mu.Lock()
	n := len(g.idle) - 1
	if n < 0 {
		g.mu.Unlock()
		go g.run(t)
		return
	}
	next := g.idle[n] // the most recent one, whose stack is likely to be in the cache
	g.idle = g.idle[:n]
	g.mu.Unlock()
	next <- t
}

func (g *Group) run(t Task) {
	stack.Grow()
	next := make(chan Task, 1)
	for t != nil {
		t.Run()
		if !g.addIdle(next) {
			return
		}
		t = <-next
	}
}

// addIdle adds a goroutine, given by its channel, to the idle ones. It returns false if the goroutine has
// to end.
func (g *Group) addIdle(next chan Task) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed || len(g.idle) >= MaxIdleGoroutines {
		return false
	}
	g.idle = append(g.idle, next)
	return true
}

// Close ends idle goroutines at once and busy ones after their task. Connections that are idle are not
// resumed any more.
func (g *Group) Close() {
	g.mu.Lock()
	g.closed = true
	for _, next := range g.idle {
		close(next)
	}
	g.idle = nil
	g.mu.Unlock()
	g.poll.Close()
}
