// Package unmatched counts the messages that had no subscriber, and finds their most frequent topics in bounded memory.
//
// A broker may get millions of such messages per second, each with another topic, and routing one costs less than an update of
// the table. The total is therefore a striped counter, and the table sees only a sample while the rate is high.
package unmatched

import (
	"container/heap"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

const (
	// MaxTopics is the number of topics that a Tally tracks.
	MaxTopics = 1000
	// maxText limits a stored topic or client id, in bytes.
	maxText = 1024
	// samplesPerStep is the number of messages in a period after which only a quarter as many are sampled.
	samplesPerStep = 1000
	// period is the time after which every message is counted again.
	period = time.Second
)

// Key identifies a topic.
type Key struct{ Mountpoint, Topic string }

// Row has the messages of one topic.
type Row struct {
	Key
	Messages uint64
	// IsApproximate: the number includes samples, or the topic may have had messages before it got its row.
	IsApproximate bool
	// Last and ClientID belong to the last message that was counted.
	Last     time.Time
	ClientID string
}

// Report is the content of a Tally.
type Report struct {
	Since time.Time
	Total uint64
	Rows  []Row // in no particular order
	// IsTruncated: there may be topics without a row.
	IsTruncated bool
}

// Tally counts messages. Its methods may be called from any goroutine. A nil Tally counts nothing.
type Tally struct {
	since time.Time
	// skipped is the number of messages that are left out for each one in the sample. It is one less than a power of two.
	skipped atomic.Uint32
	total   metrics.StripedCounter

	mu          sync.Mutex // guards the fields below
	byKey       map[Key]*entry
	ranking     ranking
	hasEvicted  bool
	hasSampled  bool
	periodStart time.Time
	samples     int // since periodStart, or since skipped has changed
}

// entry is a row of the table. A new topic replaces the one with the lowest rank, and inherits that rank. So a topic that keeps
// getting messages stays, even if many others get one each (Space-Saving, Metwally et al. 2005).
type entry struct {
	Row
	rank  uint64
	index int // in the ranking
}

// New returns an empty Tally.
func New() *Tally { return &Tally{since: time.Now(), byKey: map[Key]*entry{}} }

// Add counts a message. It ignores the broker's own topics, on which it publishes whether or not anybody listens.
func (t *Tally) Add(m *message.Message) {
	if t == nil || strings.HasPrefix(m.Topic, "$") {
		return
	}
	t.total.Add(1)
	if skipped := t.skipped.Load(); skipped == 0 || rand.Uint32()&skipped == 0 {
		t.addSample(m, uint64(skipped)+1)
	}
}

// addSample counts a message that stands for weight messages.
func (t *Tally) addSample(m *message.Message, weight uint64) {
	now, key := time.Now(), Key{m.Mountpoint, shorten(m.Topic)}
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.byKey[key]
	if e == nil {
		e = t.addEntry(key)
	}
	e.Messages += weight
	e.IsApproximate = e.IsApproximate || weight > 1
	e.Last = now
	if id := shorten(m.Publisher); id != e.ClientID {
		e.ClientID = strings.Clone(id)
	}
	e.rank += weight
	heap.Fix(&t.ranking, e.index)
	t.adjustSampling(now)
}

func (t *Tally) addEntry(key Key) *entry {
	var e *entry
	if len(t.ranking) < MaxTopics {
		e = new(entry)
		heap.Push(&t.ranking, e)
	} else {
		e = t.ranking[0]
		delete(t.byKey, e.Key)
		t.hasEvicted = true
	}
	e.Row = Row{Key: Key{key.Mountpoint, strings.Clone(key.Topic)}, IsApproximate: t.hasEvicted}
	t.byKey[e.Key] = e
	return e
}

// adjustSampling thins the sample out while messages arrive quickly. A timer ends that, because the few messages that follow a
// flood would hardly ever be sampled.
func (t *Tally) adjustSampling(now time.Time) {
	skipped := t.skipped.Load()
	if skipped == 0 && now.Sub(t.periodStart) >= period {
		t.periodStart, t.samples = now, 0
	}
	t.samples++
	if t.samples <= samplesPerStep {
		return
	}
	t.samples, t.hasSampled = 0, true
	t.skipped.Store(skipped<<2 | 3)
	if skipped == 0 {
		time.AfterFunc(period, func() { t.skipped.Store(0) })
	}
}

// Total returns the exact number of messages.
func (t *Tally) Total() int64 {
	if t == nil {
		return 0
	}
	return t.total.Load()
}

// Report returns a copy of the counts.
func (t *Tally) Report() Report {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := Report{Since: t.since, Total: uint64(t.total.Load()), Rows: make([]Row, len(t.ranking)), IsTruncated: t.hasEvicted || t.hasSampled}
	for i, e := range t.ranking {
		r.Rows[i] = e.Row
	}
	return r
}

func shorten(s string) string {
	if len(s) <= maxText {
		return s
	}
	return strings.ToValidUTF8(s[:maxText], "") + "…"
}

// ranking is a heap with the lowest rank first.
type ranking []*entry

func (r ranking) Len() int           { return len(r) }
func (r ranking) Less(i, j int) bool { return r[i].rank < r[j].rank }
func (r ranking) Swap(i, j int) {
	r[i], r[j] = r[j], r[i]
	r[i].index, r[j].index = i, j
}

// Push implements heap.Interface.
func (r *ranking) Push(x any) {
	e := x.(*entry)
	e.index = len(*r)
	*r = append(*r, e)
}

// Pop implements heap.Interface.
func (r *ranking) Pop() any {
	last := (*r)[len(*r)-1]
	*r = (*r)[:len(*r)-1]
	return last
}
