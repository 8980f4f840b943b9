package simulation

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// keptEvents bounds a history; the oldest go first.
const keptEvents = 50_000

// History has the events of a simulation, in virtual time.
type History struct {
	mu      sync.Mutex
	start   time.Time
	events  []Event
	dropped int
	faults  []string
}

// Event is one entry of a History.
type Event struct {
	At time.Time
	// Who is a node, a client id, or "net".
	Who, Text string
}

func newHistory() *History { return &History{start: time.Now()} }

// Add records an event with its subject.
func (h *History) Add(who, format string, args ...any) {
	e := Event{At: time.Now(), Who: who, Text: fmt.Sprintf(format, args...)}
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.events) == keptEvents {
		h.events = append(h.events[:0:0], h.events[keptEvents/4:]...)
		h.dropped += keptEvents / 4
	}
	h.events = append(h.events, e)
}

// Events returns all events in their order.
func (h *History) Events() []Event {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.events)
}

// Seconds converts a moment to the time since the start of the simulation.
func (h *History) Seconds(t time.Time) float64 { return t.Sub(h.start).Seconds() }

// Now returns the time since the start of the simulation.
func (h *History) Now() record.Time { return time.Since(h.start) }

// Offset converts a moment to the time since the start of the simulation, and the zero time to record.Never.
func (h *History) Offset(t time.Time) record.Time {
	if t.IsZero() {
		return record.Never
	}
	return t.Sub(h.start)
}

// Record returns all events in the form in which they are saved.
func (h *History) Record() (events []record.Event) {
	for _, e := range h.Events() {
		events = append(events, record.Event{At: h.Offset(e.At), Who: e.Who, Text: e.Text})
	}
	return events
}

// Format returns an event as one line.
func (h *History) Format(e Event) string {
	return fmt.Sprintf("%10.6f %-5s %s", h.Seconds(e.At), e.Who, e.Text)
}

func (h *History) lines() []string {
	out := make([]string, len(h.events))
	for i, e := range h.events {
		out[i] = h.Format(e)
	}
	return out
}

// fault notes something that must not happen at all: a panic, a part that
// cannot go on.
func (h *History) fault(text string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.faults = append(h.faults, text)
}

// Faults returns the broken promises.
func (h *History) Faults() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return append([]string(nil), h.faults...)
}

// About returns the events that contain one of the words, at most the last
// most of them, in order; all events without words.
func (h *History) About(most int, words ...string) string {
	h.mu.Lock()
	defer h.mu.Unlock()
	var out []string
	for _, e := range h.lines() {
		wanted := len(words) == 0
		for _, w := range words {
			wanted = wanted || strings.Contains(e, w)
		}
		if wanted {
			out = append(out, e)
		}
	}
	skipped := max(len(out)-most, 0)
	out = out[skipped:]
	if skipped+h.dropped > 0 {
		out = append([]string{fmt.Sprintf("… %d earlier events …", skipped+h.dropped)}, out...)
	}
	return strings.Join(out, "\n")
}

// Around returns the events that contain one of the words and are close to one that contains what,
// at most most.
func (h *History) Around(most int, what string, words ...string) string {
	h.mu.Lock()
	defer h.mu.Unlock()
	lines := h.lines()
	near := make([]bool, len(lines))
	for i, e := range lines {
		if strings.Contains(e, what) {
			for j := max(i-40, 0); j < min(i+40, len(h.events)); j++ {
				near[j] = true
			}
		}
	}
	var out []string
	for i, e := range lines {
		wanted := strings.Contains(e, what)
		for _, w := range words {
			wanted = wanted || near[i] && strings.Contains(e, w)
		}
		if wanted {
			out = append(out, e)
		}
	}
	if len(out) > most {
		out = append(out[:most], fmt.Sprintf("… %d later events …", len(out)-most))
	}
	return strings.Join(out, "\n")
}

// logs is the slog.Handler of a node: its warnings are events.
type logs struct {
	h     *History
	host  *endpoint
	attrs string
	level slog.Level
}

// Enabled implements slog.Handler.
func (l logs) Enabled(_ context.Context, level slog.Level) bool { return level >= l.level }

// Handle implements slog.Handler.
func (l logs) Handle(_ context.Context, r slog.Record) error {
	var b strings.Builder
	b.WriteString(r.Message + l.attrs)
	r.Attrs(func(a slog.Attr) bool {
		fmt.Fprintf(&b, " %s=%v", a.Key, a.Value)
		return true
	})
	if !l.host.dead.Load() { // a killed process runs on for a moment, but nobody would see its log
		l.h.Add(l.host.host, "%s: %s", r.Level, b.String())
	}
	if strings.HasPrefix(r.Message, "panic") {
		l.h.fault(l.host.host + ": " + b.String())
	}
	return nil
}

// WithAttrs implements slog.Handler.
func (l logs) WithAttrs(attrs []slog.Attr) slog.Handler {
	for _, a := range attrs {
		l.attrs += fmt.Sprintf(" %s=%v", a.Key, a.Value)
	}
	return l
}

// WithGroup implements slog.Handler.
func (l logs) WithGroup(string) slog.Handler { return l }
