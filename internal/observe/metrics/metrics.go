// Package metrics has the counters, gauges and histograms of a broker. A package gets a counter
// from a Registry, under VerneMQ's name, and increments it at each event. The exporters (command
// line, Prometheus, $SYS, Graphite) read the Registry.
package metrics

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"unsafe"
)

// Kind is the kind of a value.
type Kind string

// The kinds of metric.
const (
	KindCounter   Kind = "counter"
	KindGauge     Kind = "gauge"
	KindHistogram Kind = "histogram"
)

// Label is one dimension of a metric, such as {"mqtt_version", "5"}.
type Label struct{ Name, Value string }

// Sample is one value at the time of a walk.
type Sample struct {
	Kind   Kind
	Name   string
	Help   string
	Labels []Label
	Value  int64
	// Distribution is the value of a histogram.
	Distribution *Distribution
}

// Counter counts up. The zero value is ready to use.
type Counter struct{ v StripedCounter }

// Inc adds one.
func (c *Counter) Inc() { c.v.Add(1) }

// Add adds n.
func (c *Counter) Add(n int) { c.v.Add(int64(n)) }

// Value returns the count since the start or the last Reset.
func (c *Counter) Value() uint64 { return uint64(c.v.Load()) }

type entry struct {
	kind      Kind
	name      string
	labels    []Label
	counter   *Counter
	histogram *Histogram
	read      func() int64 // of gauges and CounterFunc
	// readDistribution is set by HistogramFunc.
	readDistribution func() *Distribution
}

func (e *entry) key() string {
	var b strings.Builder
	b.WriteString(e.name)
	for _, l := range e.labels {
		b.WriteString("\x00" + l.Name + "\x00" + l.Value)
	}
	return b.String()
}

// Registry has the metrics of one broker. Its methods may be called at any time from any goroutine.
// A nil Registry returns counters that are not exported, for tests.
type Registry struct {
	mu        sync.Mutex
	entries   map[string]*entry
	families  map[string]family
	conflicts []string
}

// family has the common properties of all metrics with one name.
type family struct {
	kind Kind
	help string
}

// New returns an empty Registry.
func New() *Registry {
	return &Registry{entries: map[string]*entry{}, families: map[string]family{}}
}

// Counter returns the counter of that name and labels, made at the first call.
func (r *Registry) Counter(name, help string, labels ...Label) *Counter {
	if r == nil {
		return &Counter{}
	}
	return r.add(help, &entry{kind: KindCounter, name: name, labels: labels, counter: &Counter{}}, false).counter
}

// CounterFunc registers a counter whose value is read from a function. Reset does not change it.
func (r *Registry) CounterFunc(name, help string, read func() int64, labels ...Label) {
	if r != nil {
		r.add(help, &entry{kind: KindCounter, name: name, labels: labels, read: read}, true)
	}
}

// Gauge registers a value that read returns at each walk, replacing a former
// one of that name and labels.
func (r *Registry) Gauge(name, help string, read func() int64, labels ...Label) {
	if r != nil {
		r.add(help, &entry{kind: KindGauge, name: name, labels: labels, read: read}, true)
	}
}

// Histogram returns the histogram of that name and labels, made with these
// bounds, ascending, at the first call.
func (r *Registry) Histogram(name, help string, bounds []int64, labels ...Label) *Histogram {
	h := &Histogram{bounds: bounds, counts: make([]atomic.Uint64, len(bounds)+1)}
	if r == nil {
		return h
	}
	return r.add(help, &entry{kind: KindHistogram, name: name, labels: labels, histogram: h}, false).histogram
}

// HistogramFunc registers a histogram whose content is read from a function. Reset does not change it.
func (r *Registry) HistogramFunc(name, help string, read func() *Distribution, labels ...Label) {
	if r != nil {
		r.add(help, &entry{kind: KindHistogram, name: name, labels: labels, readDistribution: read}, true)
	}
}

// Remove forgets a metric of something that has gone, such as a node.
func (r *Registry) Remove(name string, labels ...Label) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.entries, (&entry{name: name, labels: labels}).key())
}

// add registers e, or returns the entry that exists already. All metrics of one
// name have the first one's kind and help.
func (r *Registry) add(help string, e *entry, replace bool) *entry {
	r.mu.Lock()
	defer r.mu.Unlock()
	f, known := r.families[e.name]
	if known && (f.kind != e.kind || f.help != help) {
		c := fmt.Sprintf("%s is a %s %q and a %s %q", e.name, f.kind, f.help, e.kind, help)
		if !slices.Contains(r.conflicts, c) {
			r.conflicts = append(r.conflicts, c)
		}
		if f.kind != e.kind {
			return e // counted, and shown nowhere
		}
	}
	if !known {
		r.families[e.name] = family{e.kind, help}
	}
	key := e.key()
	if old := r.entries[key]; old != nil && !replace && old.read == nil {
		return old
	}
	r.entries[key] = e
	return e
}

// Conflicts lists the metrics that two packages have registered as different
// things, which is a mistake; a test of the whole broker looks for them.
func (r *Registry) Conflicts() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.conflicts)
}

// Samples returns all values, ordered by name and then by labels.
func (r *Registry) Samples() []Sample {
	if r == nil {
		return nil
	}
	r.mu.Lock()
	keys := slices.Sorted(maps.Keys(r.entries))
	entries := make([]*entry, len(keys))
	out := make([]Sample, len(keys))
	for i, k := range keys {
		e := r.entries[k]
		entries[i] = e
		out[i] = Sample{Kind: e.kind, Name: e.name, Help: r.families[e.name].help, Labels: e.labels}
	}
	r.mu.Unlock()
	for i, e := range entries { // gauges run outside the lock, as they may take other locks
		switch {
		case e.counter != nil:
			out[i].Value = int64(e.counter.Value())
		case e.histogram != nil:
			out[i].Distribution = e.histogram.read()
		case e.readDistribution != nil:
			out[i].Distribution = e.readDistribution()
		default:
			out[i].Value = e.read()
		}
	}
	return out
}

// Aggregate sums samples of equal names and drops the labels, as VerneMQ's
// metrics show does by default. The order is kept.
func Aggregate(samples []Sample) []Sample {
	var out []Sample
	for _, s := range samples {
		if n := len(out); n > 0 && out[n-1].Name == s.Name {
			sum := &out[n-1]
			sum.Value += s.Value
			if s.Distribution != nil {
				sum.Distribution = sum.Distribution.plus(s.Distribution)
			}
			continue
		}
		s.Labels = nil
		out = append(out, s)
	}
	return out
}

// CountResettable returns the number of counters and histograms that Reset sets to zero.
func (r *Registry) CountResettable() (n int) {
	if r == nil {
		return 0
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range r.entries {
		if e.counter != nil || e.histogram != nil {
			n++
		}
	}
	return n
}

// Reset sets counters and histograms to zero, except for those of CounterFunc and HistogramFunc.
func (r *Registry) Reset() {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range r.entries {
		if e.counter != nil {
			e.counter.v.Reset()
		}
		if e.histogram != nil {
			e.histogram.reset()
		}
	}
}

// Value is one number under one name: a histogram makes several.
type Value struct {
	Name  string
	Value int64
}

// Flat returns the numbers of a sample as $SYS and Graphite have them: a
// histogram as name_count, name_sum and name_bucket_<bound>, the last of which
// is name_bucket_inf.
func (s Sample) Flat() []Value {
	d := s.Distribution
	if d == nil {
		return []Value{{s.Name, s.Value}}
	}
	out := []Value{{s.Name + "_count", int64(d.Count)}, {s.Name + "_sum", d.Sum}}
	for _, b := range d.Buckets {
		out = append(out, Value{s.Name + "_bucket_" + strconv.FormatInt(b.Bound, 10), int64(b.Count)})
	}
	return append(out, Value{s.Name + "_bucket_inf", int64(d.Count)})
}

// Stripes is the number of stripes, a power of two.
const Stripes = 1 << stripeBits

const stripeBits = 3

// CurrentStripe returns the stripe of the calling goroutine, from 0 to Stripes-1. It may change between two
// calls.
func CurrentStripe() int {
	var local byte // its address differs from those of other goroutines, and costs nothing to find out
	const spread = 0x9E3779B97F4A7C15
	return int(uint64(uintptr(unsafe.Pointer(&local))>>13) * spread >> (64 - stripeBits))
}

// StripeCell is a number that shares its cache line with nothing that precedes it.
type StripeCell struct {
	_ [56]byte
	atomic.Int64
}

// StripedCounter is a number that is often changed and seldom read. It is spread over several cache lines, because
// processors would spend more time passing a single line to each other than counting. The zero value is ready to use.
type StripedCounter struct{ cells [Stripes]StripeCell }

// Add adds n, which may be negative.
func (c *StripedCounter) Add(n int64) { c.cells[CurrentStripe()].Add(n) }

// Load returns the sum of all additions. Those made during the call may be missing.
func (c *StripedCounter) Load() (sum int64) {
	for i := range c.cells {
		sum += c.cells[i].Load()
	}
	return sum
}

// Reset sets the counter to 0.
func (c *StripedCounter) Reset() {
	for i := range c.cells {
		c.cells[i].Store(0)
	}
}
