package webhooks

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/golang-lru/v2/simplelru"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
)

// numShards is how many parts of the cache can be used at the same time.
const numShards = 16

// cache has positive answers of endpoints for the time that they set. Beyond its size the least
// recently used ones are removed. The keys are fingerprints, so neither passwords nor long topics
// are in memory.
type cache struct {
	shards [numShards]shard
	// epoch counts how often something was cleared: an answer to a question from before is
	// not kept.
	epoch atomic.Uint64
}

type shard struct {
	mu   sync.Mutex // guards the fields below
	lru  *simplelru.LRU[cacheKey, *grant]
	size int
}

type cacheKey struct {
	endpoint *endpoint
	sum      fingerprint
}

// grant is one answer: allowed, with these modifiers.
type grant struct {
	modifiers any
	until     time.Time
	// user and client are those of the question.
	user, client string
}

func newCache(size int) *cache {
	c := &cache{}
	for i := range c.shards {
		c.shards[i].lru, _ = simplelru.NewLRU[cacheKey, *grant](1, nil) // fails for less than 1 only
	}
	c.resize(size)
	return c
}

// resize changes how many answers are kept; 0 keeps none.
func (c *cache) resize(size int) {
	each := (size + numShards - 1) / numShards
	for i := range c.shards {
		s := &c.shards[i]
		s.mu.Lock()
		if s.size = each; each == 0 {
			s.lru.Purge()
		} else {
			s.lru.Resize(each)
		}
		s.mu.Unlock()
	}
}

// get returns the modifiers of an answer that is still good.
func (c *cache) get(e *endpoint, sum fingerprint) (any, bool) {
	s := &c.shards[sum[0]%numShards]
	key := cacheKey{e, sum}
	s.mu.Lock()
	g, ok := s.lru.Get(key)
	if ok && !time.Now().Before(g.until) {
		s.lru.Remove(key)
		ok = false
	}
	s.mu.Unlock()
	if !ok {
		return nil, false
	}
	e.hits.Add(1)
	return g.modifiers, true
}

// put keeps an answer. epoch is the cache's from before the question.
func (c *cache) put(e *endpoint, q *question, modifiers any, keep time.Duration, epoch uint64) {
	g := &grant{modifiers: withoutPayload(modifiers), until: time.Now().Add(keep), user: q.client.Username, client: q.client.ID.ClientID}
	s := &c.shards[q.sum[0]%numShards]
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.size > 0 && c.epoch.Load() == epoch {
		s.lru.Add(cacheKey{e, q.sum}, g)
	}
}

// withoutPayload drops a payload that was made for one message.
func withoutPayload(modifiers any) any {
	if m, ok := modifiers.(*hook.PublishModifiers); ok && m != nil && m.Payload != nil {
		changed := *m
		changed.Payload = nil
		return &changed
	}
	return modifiers
}

// clear removes answers and returns their number.
func (c *cache) clear(drop func(*cacheKey, *grant) bool) int {
	c.epoch.Add(1)
	n := 0
	c.each(func(s *shard, k *cacheKey, g *grant) {
		if drop(k, g) {
			s.lru.Remove(*k)
			n++
		}
	})
	return n
}

// each calls fn for every answer, with its shard locked.
func (c *cache) each(fn func(*shard, *cacheKey, *grant)) {
	for i := range c.shards {
		s := &c.shards[i]
		s.mu.Lock()
		for _, k := range s.lru.Keys() {
			if g, ok := s.lru.Peek(k); ok {
				fn(s, &k, g)
			}
		}
		s.mu.Unlock()
	}
}

// len returns how many answers there are, those included that have expired.
func (c *cache) len() int {
	n := 0
	for i := range c.shards {
		s := &c.shards[i]
		s.mu.Lock()
		n += s.lru.Len()
		s.mu.Unlock()
	}
	return n
}

// isOf reports whether the answer is about a user and a client; "" is any. Both count under
// their former names, too, where a modifier has changed them.
func (g *grant) isOf(user, client string) bool {
	users, clients := []string{g.user}, []string{g.client}
	if m, ok := g.modifiers.(*hook.RegisterModifiers); ok && m != nil {
		if m.Username != nil {
			users = append(users, *m.Username)
		}
		if m.SubscriberID != nil {
			clients = append(clients, m.SubscriberID.ClientID)
		}
	}
	return contains(users, user) && contains(clients, client)
}

func contains(names []string, want string) bool {
	for _, n := range names {
		if want == "" || n == want {
			return true
		}
	}
	return false
}

// ClearCache removes cached answers for a user and a client id; "" is any. It returns their number.
func (p *Plugin) ClearCache(user, client string) int {
	n := p.cache.clear(func(_ *cacheKey, g *grant) bool { return g.isOf(user, client) })
	if user == "" && client == "" {
		p.ResetCacheStats()
	}
	return n
}

// CountCached returns the number of answers that ClearCache would remove.
func (p *Plugin) CountCached(user, client string) (n int) {
	p.cache.each(func(_ *shard, _ *cacheKey, g *grant) {
		if g.isOf(user, client) {
			n++
		}
	})
	return n
}

// CacheStat is a number about the cached answers of one endpoint.
type CacheStat struct {
	// Stat is hits, misses or entries.
	Stat, Endpoint, Hook string
	Value                uint64
}

// CacheStats returns the statistics of all endpoints with cacheable answers.
func (p *Plugin) CacheStats() []CacheStat {
	now := time.Now()
	entries := map[*endpoint]uint64{}
	p.cache.each(func(_ *shard, k *cacheKey, g *grant) {
		if now.Before(g.until) {
			entries[k.endpoint]++
		}
	})
	var out []CacheStat
	for _, stat := range []struct {
		name string
		of   func(*endpoint) uint64
	}{
		{"hits", func(e *endpoint) uint64 { return e.hits.Load() }},
		{"misses", func(e *endpoint) uint64 { return e.misses.Load() }},
		{"entries", func(e *endpoint) uint64 { return entries[e] }},
	} {
		for _, list := range p.table.Load() {
			for _, e := range list {
				if isCached(e.hook) {
					out = append(out, CacheStat{stat.name, Redact(e.URL), e.Hook, stat.of(e)})
				}
			}
		}
	}
	return out
}

// ResetCacheStats sets the counts of hits and misses to zero.
func (p *Plugin) ResetCacheStats() {
	for _, list := range p.table.Load() {
		for _, e := range list {
			e.hits.Store(0)
			e.misses.Store(0)
		}
	}
}
