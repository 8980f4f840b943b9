package router

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/base/stripe"
)

// version is the metadata index of the routing tables. readTables returns the exact index at which
// a message was matched. Clean sessions that began later do not get a repetition of the message.
type version struct {
	mu       sync.Mutex    // serialises changes
	sequence atomic.Uint64 // odd while the tables change
	index    atomic.Uint64
}

// edition identifies one state of the tables. A goroutine that caches the result of a match has to
// read the edition before the match.
func (v *version) edition() uint64 { return v.sequence.Load() }

// changeEdition follows the change of a clean session's subscription, which has no index.
func (v *version) changeEdition() { v.sequence.Add(2) }

// changeTables runs fn, which updates the tables to index.
func (v *version) changeTables(index uint64, fn func()) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.sequence.Add(1)
	defer v.sequence.Add(1) // fn may panic
	fn()
	v.index.Store(index)
}

// versionTries limits how often readTables repeats a read during which the tables changed. After
// that it blocks changes.
const versionTries = 8

// readTables runs fn, which must only read the tables, until the tables did not change meanwhile.
// It returns the index of the tables that fn has read.
func (v *version) readTables(fn func()) uint64 {
	for range versionTries {
		n := v.sequence.Load()
		if n&1 != 0 {
			runtime.Gosched()
			continue
		}
		fn()
		if index := v.index.Load(); v.sequence.Load() == n {
			return index
		}
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	fn()
	return v.index.Load()
}

// barrier waits for operations that began earlier, without blocking new ones. It has two counters:
// new operations use one of them while the other falls to zero. Each consists of stripes, and an
// operation changes only one of them.
type barrier struct {
	phase     atomic.Uint32
	hasWaiter atomic.Bool
	left      chan struct{} // made by the first wait
	mu        sync.Mutex    // admits one wait at a time
	inside    [2][stripe.Count]stripe.Cell
}

// enter begins an operation and returns where it is counted, which leave needs.
func (b *barrier) enter() *stripe.Cell {
	cell := &b.inside[b.phase.Load()&1][stripe.Of()]
	cell.Add(1)
	return cell
}

func (b *barrier) leave(cell *stripe.Cell) {
	if cell.Add(-1) == 0 && b.hasWaiter.Load() {
		latch.Signal(b.left)
	}
}

// isEmpty reports whether no operation is running.
func (b *barrier) isEmpty() bool {
	for phase := range b.inside {
		for i := range b.inside[phase] {
			if b.inside[phase][i].Load() != 0 {
				return false
			}
		}
	}
	return true
}

// wait returns when all operations that began before the call have ended. It changes the phase
// twice, because an operation may have read the phase just before the first change.
func (b *barrier) wait(ctx context.Context) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.left == nil {
		b.left = make(chan struct{}, 1)
	}
	b.hasWaiter.Store(true)
	defer b.hasWaiter.Store(false)
	for range 2 {
		old := (b.phase.Add(1) - 1) & 1
		for i := range b.inside[old] {
			for b.inside[old][i].Load() != 0 {
				select {
				case <-b.left:
				case <-ctx.Done():
					return ctx.Err()
				}
			}
		}
	}
	return nil
}
