package queue

import (
	"cmp"
	"slices"
	"sync"
	"time"
)

// minCachedQueues is the number of queues above which a count of the waiting messages is kept
// for a time: counting more takes milliseconds.
const minCachedQueues = 10_000

// maxCountShare limits the CPU time of counting to one part in this many.
const maxCountShare = 200

// maxLongest is the number of queues that Longest can return.
const maxLongest = 100

// waitingCache keeps the last count.
type waitingCache struct {
	mu    sync.Mutex
	last  queueCount
	until time.Time // end of its validity
}

// queueCount is the result of counting all queues.
type queueCount struct {
	messages, memoryBytes int64
	longest               []queueLength // the longest first
}

type queueLength struct {
	q       *Queue
	waiting int
}

// Waiting returns the number of waiting messages in all queues, without those in flight.
// With more than 10,000 queues the result may be a second old, with a million a few seconds.
func (m *Manager) Waiting() int64 { return m.countQueues().messages }

// Longest describes the n queues with the most waiting messages, 100 at most, the longest first.
// They are as old as the result of Waiting.
func (m *Manager) Longest(n int) []Info {
	longest := m.countQueues().longest
	var out []Info
	for _, l := range longest[:min(n, len(longest))] {
		if m.Get(l.q.id) == l.q { // it may have ended since
			out = append(out, l.q.Info())
		}
	}
	return out
}

// countQueues returns the last count if it is still valid. Otherwise it counts the messages of all queues.
func (m *Manager) countQueues() (c queueCount) {
	cache := &m.waitingCache
	cache.mu.Lock()
	defer cache.mu.Unlock()
	began := time.Now()
	if began.Before(cache.until) {
		return cache.last
	}
	queues := m.allQueues()
	for _, q := range queues {
		l := queueLength{q: q}
		for _, q := range q.queues() {
			n := q.measure()
			l.waiting += n.waiting
			c.memoryBytes += int64(n.backlogBytes + n.windowBytes)
		}
		c.messages += int64(l.waiting)
		if l.waiting == 0 || len(c.longest) == maxLongest && l.waiting <= c.longest[maxLongest-1].waiting {
			continue
		}
		at, _ := slices.BinarySearchFunc(c.longest, l, func(a, b queueLength) int { return cmp.Compare(b.waiting, a.waiting) })
		c.longest = slices.Insert(c.longest, at, l)
		c.longest = c.longest[:min(maxLongest, len(c.longest))]
	}
	if len(queues) > minCachedQueues {
		now := time.Now()
		cache.last, cache.until = c, now.Add(max(time.Second, maxCountShare*now.Sub(began)))
	}
	return c
}
