package simulation_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// timeline records the faults and actions as they really happened. The checker consults it before it
// grants an allowance.
type timeline struct {
	// aftermath is how long the cluster may need to recover from a fault that has ended.
	aftermath time.Duration

	mu    sync.Mutex
	spans []*span
}

// span is one fault or action.
type span struct {
	kind     stepKind
	nodes    []*simulation.Node // that it affects directly
	copied   []*simulation.Node // those of nodes whose replica was current, on a node that has stayed a member
	detail   string
	from, to time.Time // to is zero while it lasts
}

func (s span) affects(n *simulation.Node) bool { return slices.Contains(s.nodes, n) }

func (s span) is(kinds ...stepKind) bool { return slices.Contains(kinds, s.kind) }

func (s span) isAction() bool { return s.is(actionKinds...) }

// separates reports whether running nodes may be unable to reach each other.
func (s span) separates() bool {
	return s.is(faultIsolate, faultCutLink, faultSplit, faultPause, faultSlow, faultDiskFull)
}

// losesDisks reports whether its nodes return with empty disks.
func (s span) losesDisks() bool { return s.is(actionReplaceDead, actionRecoverEmpty) }

// begin records the beginning of a fault or action, and returns the function that records its end.
func (t *timeline) begin(kind stepKind, detail string, nodes ...*simulation.Node) (end func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := &span{kind: kind, nodes: nodes, detail: detail, from: time.Now()}
	t.spans = append(t.spans, s)
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		s.to = time.Now()
	}
}

// recordCopy records that the messages of a node that the running action has removed are on another disk.
func (t *timeline) recordCopy(n *simulation.Node) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, s := range t.spans {
		if s.isAction() && s.to.IsZero() {
			s.copied, s.detail = append(s.copied, n), s.detail+"("+n.Name+" has a copy)"
		}
	}
}

// during returns the spans that overlap an interval, or whose aftermath does, in the order of their beginnings.
func (t *timeline) during(from, to time.Time) (out []span) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, s := range t.spans {
		if !s.from.After(to) && (s.to.IsZero() || s.to.Add(t.aftermath).After(from)) {
			out = append(out, *s)
		}
	}
	return out
}

// has reports whether a span during the interval matches.
func (t *timeline) has(from, to time.Time, match func(span) bool) bool {
	return slices.ContainsFunc(t.during(from, to), match)
}

// isCalm reports whether nothing disturbed the cluster during an interval.
func (t *timeline) isCalm(from, to time.Time) bool { return len(t.during(from, to)) == 0 }

// troubledNodes returns the nodes that run but are separated from others now.
func (t *timeline) troubledNodes() (nodes []*simulation.Node) {
	for _, s := range t.during(time.Now(), time.Now()) {
		if s.to.IsZero() && s.separates() {
			nodes = append(nodes, s.nodes...)
		}
	}
	return nodes
}

// calmBefore returns the latest moment, at or before the given one, at which the cluster was calm.
func (t *timeline) calmBefore(at time.Time) time.Time {
	for !t.isCalm(at, at) {
		at = t.during(at, at)[0].from.Add(-time.Nanosecond)
	}
	return at
}

// format lists all spans with the times of a history.
func (t *timeline) format(h *simulation.History) string {
	var b strings.Builder
	for _, s := range t.during(time.Time{}, time.Now()) {
		var names []string
		for _, n := range s.nodes {
			names = append(names, n.Name)
		}
		end := "…"
		if !s.to.IsZero() {
			end = fmt.Sprintf("%.3f", h.Seconds(s.to))
		}
		fmt.Fprintf(&b, "%8.3f to %7s  %s %s %s\n", h.Seconds(s.from), end, s.kind, strings.Join(names, " "), s.detail)
	}
	return b.String()
}
