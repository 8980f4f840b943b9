package metrics

import (
	"slices"
	"sync"
	"time"
)

// Figure is one value in a History: the sum of the metrics of one name.
type Figure struct {
	// Name is the name of the sum.
	Name string
	// Metric is the name of the metrics to add up. If it is empty, Name is used.
	Metric string
	// Counts selects the metrics of the sum by their labels; nil for all.
	Counts func([]Label) bool
}

// Series has the values of one Figure over time.
type Series struct {
	Name string
	Kind Kind
	// Values has one value for each time that History.Read returns.
	Values []int64
}

// History keeps the latest samples of a few figures of a Registry, for charts. A sample
// is cheap, because it reads only the metrics of those figures.
type History struct {
	registry *Registry
	figures  []Figure
	size     int

	mu     sync.Mutex // guards the rest
	times  []int64
	values [][]int64 // by figure, then by time
}

// NewHistory returns an empty History that keeps at most size samples.
func NewHistory(r *Registry, size int, figures ...Figure) *History {
	return &History{registry: r, figures: figures, size: size, values: make([][]int64, len(figures))}
}

// Take adds a sample. If the History is full, it drops the oldest one.
func (h *History) Take(now time.Time) {
	_, values := h.read()
	h.mu.Lock()
	defer h.mu.Unlock()
	from := 0
	if len(h.times) == h.size {
		from = 1
	}
	h.times = append(slices.Delete(h.times, 0, from), now.UnixMilli())
	for i, v := range values {
		h.values[i] = append(slices.Delete(h.values[i], 0, from), v)
	}
}

// freshSample is the age up to which the last sample is used as the present value.
const freshSample = time.Second

// Read returns the times of the samples, in Unix milliseconds, and the figures at these
// times. The last sample has the current values.
func (h *History) Read(now time.Time) (times []int64, series []Series) {
	kinds, values := h.read()
	h.mu.Lock()
	defer h.mu.Unlock()
	times = slices.Clone(h.times)
	isFresh := len(times) > 0 && now.UnixMilli()-times[len(times)-1] < freshSample.Milliseconds()
	if !isFresh {
		times = append(times, now.UnixMilli())
	}
	for i, f := range h.figures {
		s := Series{Name: f.Name, Kind: kinds[i], Values: slices.Clone(h.values[i])}
		if !isFresh {
			s.Values = append(s.Values, values[i])
		}
		series = append(series, s)
	}
	return times, series
}

// read returns the present values.
func (h *History) read() ([]Kind, []int64) {
	kinds, values := make([]Kind, len(h.figures)), make([]int64, len(h.figures))
	type part struct {
		figure int
		*entry
	}
	var parts []part
	h.registry.mu.Lock()
	for _, e := range h.registry.entries {
		for i, f := range h.figures {
			if name := f.Metric; (name == e.name || name == "" && f.Name == e.name) && (f.Counts == nil || f.Counts(e.labels)) {
				parts, kinds[i] = append(parts, part{i, e}), e.kind
			}
		}
	}
	h.registry.mu.Unlock()
	for _, p := range parts { // gauges run outside the lock, as they may take other locks
		switch {
		case p.counter != nil:
			values[p.figure] += int64(p.counter.Value())
		case p.entry.read != nil:
			values[p.figure] += p.entry.read()
		}
	}
	return kinds, values
}
