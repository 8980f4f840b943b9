package msgstore

import (
	"cmp"
	"sync"
	"sync/atomic"
)

// cacheLimit keeps the cache below the size with which it was created.
type cacheLimit struct {
	withheld atomic.Int64 // bytes that the cache may not use

	mu      sync.Mutex // guards release
	release func()     // returns them to the cache; nil before the first Resize
}

// Resize replaces Config.CacheBytes, PendingBytes and WindowBytes. The cache cannot grow beyond the size with which the store was opened.
func (s *Store) Resize(cacheBytes, pendingBytes, windowBytes int64) {
	s.limits.memory.Store(cmp.Or(windowBytes, DefaultWindowBytes))
	s.pending.setLimit(cmp.Or(pendingBytes, DefaultPendingBytes))
	l := &s.cacheLimit
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.release != nil {
		l.release()
	}
	withheld := max(s.c.CacheBytes-cmp.Or(cacheBytes, DefaultCacheBytes), 0)
	l.withheld.Store(withheld)
	l.release = s.cache.Reserve(int(withheld)) // evicts the blocks for which there is no room then
}

func (p *pending) setLimit(limit int64) {
	p.mu.Lock()
	p.limit = limit
	p.addBytes(0) // updates isCongested
	p.mu.Unlock()
	p.space.Broadcast()
}
