package router

import (
	"runtime"
	"sync"
	"sync/atomic"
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
