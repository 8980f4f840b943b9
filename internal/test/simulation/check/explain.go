package check

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

func (r Result) groupByKind() map[record.Kind][]record.Finding {
	kinds := map[record.Kind][]record.Finding{}
	for _, f := range r.Findings {
		kinds[f.Kind] = append(kinds[f.Kind], f)
	}
	return kinds
}

// Summary lists the kinds of the findings with their numbers.
func (r Result) Summary() string {
	var words []string
	for kind, findings := range r.groupByKind() {
		words = append(words, fmt.Sprintf("%s ×%d", kind, len(findings)))
	}
	slices.Sort(words)
	return strings.Join(words, ", ")
}

// Explain prints the plan, the faults, the outages, and the first findings of each kind with the events of one.
func Explain(r *record.Run, result Result) string {
	var b strings.Builder
	verdict := cmp.Or(result.Summary(), "no findings")
	fmt.Fprintf(&b, "seed %d: %s\nplan: %s; network delay up to %v\nsettings: %v\n", r.Seed, verdict, r.Plan, r.Delay, r.Settings)
	for _, f := range r.Faults {
		fmt.Fprintf(&b, "fault  %7.3f to %7.3f  %s %v %s\n", f.From.Seconds(), min(f.To, r.End).Seconds(), f.Kind, f.Nodes, f.Detail)
	}
	for _, o := range r.Outages {
		fmt.Fprintf(&b, "outage %7.3f to %7.3f  %s: %s %s\n", o.From.Seconds(), o.To.Seconds(), o.Node, o.Lack, o.Peer)
	}
	kinds := result.groupByKind()
	for _, kind := range slices.Sorted(maps.Keys(kinds)) {
		for _, f := range kinds[kind][:min(len(kinds[kind]), 3)] {
			fmt.Fprintf(&b, "%s: %s\n", kind, f.Text)
		}
		b.WriteString(formatTrail(r.Events, kinds[kind][0]))
	}
	return b.String()
}

// formatTrail prints the events with the payloads of a finding, and the connections and moves of its clients near them.
func formatTrail(events []record.Event, f record.Finding) string {
	const most, near = 60, 2 * time.Second
	hasPayload := func(e record.Event) bool {
		return (slices.Contains(f.Clients, e.Who) || strings.HasPrefix(e.Text, "drops") || strings.HasPrefix(e.Text, "moves")) &&
			slices.ContainsFunc(f.Payloads, func(p string) bool { return e.Who == p || strings.Contains(e.Text, p) })
	}
	moments := slices.DeleteFunc(slices.Clone(events), func(e record.Event) bool { return !hasPayload(e) })
	var lines []string
	for _, e := range events {
		isNear := len(moments) == 0 || slices.ContainsFunc(moments, func(m record.Event) bool { return (e.At - m.At).Abs() < near })
		isContext := !isTraffic(e) && (e.Who == "test" || slices.Contains(f.Clients, e.Who))
		if hasPayload(e) || isNear && isContext {
			lines = append(lines, e.String()+"\n")
		}
	}
	if len(lines) > most {
		lines = slices.Concat(lines[:most/2], []string{"  …\n"}, lines[len(lines)-most/2:])
	}
	return strings.Join(lines, "")
}

// isTraffic reports whether an event is a step of some message.
func isTraffic(e record.Event) bool {
	verb, rest, _ := strings.Cut(e.Text, " ")
	if verb == "got" {
		return !strings.HasPrefix(rest, "DISCONNECT")
	}
	return strings.HasPrefix(verb, "PUB") || slices.Contains([]string{"queued", "dispatched", "returns", "ends", "asks"}, verb)
}
