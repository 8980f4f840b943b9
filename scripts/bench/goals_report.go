package main

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
)

// absent is a table cell without a value.
const absent = "–"

func (s series) median(fn func(Result) float64) float64 {
	values := make([]float64, len(s))
	for i, r := range s {
		values[i] = fn(r)
	}
	middle, _ := middleOf(values)
	return middle
}

func (r Result) perSecond() float64     { return float64(r.Units) / r.Seconds }
func (r Result) microsPerUnit() float64 { return 1e6 * r.CPU / float64(r.Units) }
func (r Result) mebibytes() float64     { return float64(r.RSS) / (1 << 20) }
func (r Result) p50Millis() float64     { return millis(r.P50) }
func (r Result) p99Millis() float64     { return millis(r.P99) }
func (r Result) ackMillis() float64     { return millis(r.AckP50) }

func (r GoalResult) describeLastRound() string {
	last := len(r.this) - 1
	if len(r.other) == 0 {
		return r.this[last].short()
	}
	return r.this[last].short() + "; the other build: " + r.other[last].short()
}

// listRatios returns this build's value over the other's for each round in which it exists.
func (r GoalResult) listRatios(fn func(Result) float64) (ratios []float64) {
	for i, other := range r.other {
		if fn(other) > 0 {
			ratios = append(ratios, fn(r.this[i])/fn(other))
		}
	}
	return ratios
}

// MarkdownGoals writes the table of targets, and the counts for a job.
func MarkdownGoals(w io.Writer, all []GoalResult) {
	if len(all) == 0 {
		return
	}
	fmt.Fprintln(w)
	head := []string{"Workload", "Per second", "CPU time", "Other build", "Ratio (range)", "Target", "Peak memory", "p99", "Lock", "Committer", "Missed"}
	peers := listPeers(all)
	table(w, append(head, peers...), func(row func(...string)) {
		for _, r := range all {
			cells := r.formatRow()
			for _, name := range peers {
				cells = append(cells, r.peers[name].formatCPU())
			}
			row(cells...)
		}
	})
	writeCounts(w, all)
}

func listPeers(all []GoalResult) (names []string) {
	for _, r := range all {
		names = slices.AppendSeq(names, maps.Keys(r.peers))
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func (s series) formatCPU() string {
	if len(s) == 0 {
		return absent
	}
	return fmt.Sprintf("%.1f µs", s.median(Result.microsPerUnit))
}

func (r GoalResult) formatRow() []string {
	var missed []string
	cpu := absent
	ratios := r.listRatios(Result.PerUnits)
	if middle, ok := middleOf(ratios); ok { // sorts them
		cpu = fmt.Sprintf("%.2f × (%.2f–%.2f)", middle, ratios[0], ratios[len(ratios)-1])
		if middle > r.limit {
			missed = append(missed, "CPU")
		}
	}
	formatWithRatio := func(name, format string, fn func(Result) float64) string {
		value := r.this.median(fn)
		if value == 0 {
			return absent
		}
		ratio, ok := middleOf(r.listRatios(fn))
		if !ok {
			return fmt.Sprintf(format, value)
		}
		if ratio > maxNoise {
			missed = append(missed, name)
		}
		return fmt.Sprintf(format+", %.2f ×", value, ratio)
	}
	cells := []string{
		r.title, fmt.Sprintf("%.0f", r.this.median(Result.perSecond)), r.this.formatCPU(), r.other.formatCPU(), cpu, fmt.Sprintf("%.2f ×", r.limit),
		formatWithRatio("memory", "%.0f MiB", Result.mebibytes), formatWithRatio("p99", "%.1f ms", Result.p99Millis),
	}
	for _, s := range []*stage{lockStage, committerStage} {
		cell := absent
		if share, ok := r.shares[s]; ok {
			cell = fmt.Sprintf("%.0f %%", 100*share)
		}
		if r.shares[s] > maxShare {
			missed = append(missed, s.name)
		}
		cells = append(cells, cell)
	}
	return append(cells, strings.Join(missed, ", "))
}

func writeCounts(w io.Writer, all []GoalResult) {
	var rows [][]string
	for _, r := range all {
		if len(r.this[0].Counts) == 0 {
			continue
		}
		rows = append(rows, r.this.formatCounts(r.title))
		if len(r.other) > 0 {
			rows = append(rows, r.other.formatCounts("The same in the other build"))
		}
	}
	if len(rows) == 0 {
		return
	}
	head := []string{"For one job, on both nodes"}
	for _, c := range jobCounts {
		head = append(head, c.title)
	}
	fmt.Fprintln(w)
	table(w, head, func(row func(...string)) {
		for _, cells := range rows {
			row(cells...)
		}
	})
}

func (s series) formatCounts(title string) []string {
	cells := []string{title}
	for _, c := range jobCounts {
		cell := absent
		if _, ok := s[0].Counts[c.title]; ok {
			cell = fmt.Sprintf("%.2f", s.median(func(r Result) float64 { return r.Counts[c.title] }))
		}
		cells = append(cells, cell)
	}
	return cells
}
