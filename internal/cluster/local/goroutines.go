package local

import "sync"

// goroutineSet is a set of goroutines that Close waits for. In contrast to sync.WaitGroup, functions may be
// added after that, because connections can end after the cluster has stopped.
type goroutineSet struct {
	mu      sync.Mutex // guards closed, and precedes a wait for running
	running sync.WaitGroup
	closed  bool
}

// Go runs fn on a goroutine. Once the set is closed it runs fn at once, on the calling
// goroutine.
func (g *goroutineSet) Go(fn func()) {
	g.mu.Lock()
	if g.closed {
		g.mu.Unlock()
		fn()
		return
	}
	g.running.Go(fn)
	g.mu.Unlock()
}

// Close prevents new goroutines and waits for the running ones.
func (g *goroutineSet) Close() {
	g.mu.Lock()
	g.closed = true
	g.mu.Unlock()
	g.running.Wait()
}
