package queue

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// minCachedQueues is the number of queues above which a count of the waiting messages is kept
// for a time: counting more takes milliseconds.
const minCachedQueues = 10_000

// maxCountShare limits the CPU time of counting to one part in this many.
const maxCountShare = 200

// maxLongest is the number of queues that Longest can return.
const maxLongest = 100

// waitingCache is the result of the last count.
type waitingCache struct {
	mu       sync.Mutex
	messages int64
	longest  []queueLength // the longest first; replaced as a whole
	until    time.Time     // end of its validity

	memoryBytes atomic.Int64
}

type queueLength struct {
	q       *Queue
	waiting int
}

// Waiting returns the number of waiting messages in all queues, without those in flight.
// With more than 10,000 queues the result may be a second old, with a million a few seconds.
func (m *Manager) Waiting() int64 {
	messages, _ := m.waitingCache.read(m)
	return messages
}

// Longest describes the n queues with the most waiting messages, 100 at most, the longest first.
// They are as old as the result of Waiting.
func (m *Manager) Longest(n int) []Info {
	_, longest := m.waitingCache.read(m)
	var out []Info
	for _, l := range longest[:min(n, len(longest))] {
		if m.Get(l.q.id) == l.q { // it may have ended since
			out = append(out, l.q.Info())
		}
	}
	return out
}

// read returns the last count if it is still valid. Otherwise it counts the messages of all queues.
func (c *waitingCache) read(m *Manager) (messages int64, longest []queueLength) {
	c.mu.Lock()
	defer c.mu.Unlock()
	began := time.Now()
	if began.Before(c.until) {
		return c.messages, c.longest
	}
	var list []queueLength
	var memory int64
	c.messages = 0
	queues := m.allQueues()
	for _, q := range queues {
		l := queueLength{q: q}
		for _, q := range q.queues() {
			l.waiting += q.Waiting()
			waiting, inflight := q.measureMemory()
			memory += waiting + inflight
		}
		c.messages += int64(l.waiting)
		if l.waiting == 0 || len(list) == maxLongest && l.waiting <= list[maxLongest-1].waiting {
			continue
		}
		at, _ := slices.BinarySearchFunc(list, l, func(a, b queueLength) int { return cmp.Compare(b.waiting, a.waiting) })
		list = slices.Insert(list, at, l)
		list = list[:min(maxLongest, len(list))]
	}
	c.longest = list
	c.memoryBytes.Store(memory)
	if len(queues) > minCachedQueues {
		now := time.Now()
		c.until = now.Add(max(time.Second, maxCountShare*now.Sub(began)))
	}
	return c.messages, c.longest
}
