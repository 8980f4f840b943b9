package console

import (
	"math"
	"slices"
	"time"
)

// timeRange is a period that the charts can show.
type timeRange struct {
	// Key is the value of the query parameter.
	Key, Label string
	Length     time.Duration
	// Axis has the labels of the time axis, at equal distances.
	Axis []string
}

func timeRanges() []timeRange {
	return []timeRange{
		{"5m", "5 min", 5 * time.Minute, []string{"−5 min", "−4", "−3", "−2", "−1", "now"}},
		{"15m", "15 min", 15 * time.Minute, []string{"−15 min", "−10", "−5", "now"}},
		{"1h", "1 hour", time.Hour, []string{"−60 min", "−45", "−30", "−15", "now"}},
		{"6h", "6 hours", 6 * time.Hour, []string{"−6 h", "−4", "−2", "now"}},
		{"24h", "24 hours", 24 * time.Hour, []string{"−24 h", "−18", "−12", "−6", "now"}},
	}
}

// chooseRange returns the range with the given key. The default is one hour, or a shorter range if that has room for
// all recorded steps.
func chooseRange(key string, recordedSteps int) timeRange {
	all := timeRanges()
	i := slices.IndexFunc(all, func(r timeRange) bool { return r.Key == key })
	if i < 0 {
		i = slices.IndexFunc(all, func(r timeRange) bool { return r.Length >= min(time.Duration(recordedSteps)*chartStep, time.Hour) })
	}
	return all[i]
}

// maxPoints is the largest number of points in a line. In longer ranges, one point stands for several steps.
const maxPoints = 360

// window has the recorded values of all nodes in a time range.
type window struct {
	first           int64 // step
	steps, perPoint int
	values          map[string]map[string][]float64 // by node and metric, one for each step
	// isIncomplete marks the points at which one of the nodes in missing has no values.
	isIncomplete []bool
	missing      []string
}

// newWindow returns an empty window. Its points begin at fixed times, so that they keep their values when it moves on.
func newWindow(r timeRange, now time.Time) window {
	steps := int(r.Length / chartStep)
	perPoint := max(steps/maxPoints, 1)
	last := stepOf(now)
	first := last - last%int64(perPoint) - int64(steps)
	return window{
		first: first, steps: int(last-first) + 1, perPoint: perPoint,
		values: map[string]map[string][]float64{}, isIncomplete: make([]bool, steps/perPoint+1),
	}
}

// addNode copies the values of a track, beginning with the step from. A node that has left the cluster is not
// missing after its last step.
func (w *window) addNode(node string, t *track, from int64, isMember bool) {
	w.values[node] = map[string][]float64{}
	isKnown := make([]bool, w.steps)
	for metric, recorded := range t.Values {
		values := slices.Repeat([]float64{math.NaN()}, w.steps)
		oldest := t.Last - int64(len(recorded)) + 1
		for step := max(from, oldest); step <= min(t.Last, w.first+int64(w.steps)-1); step++ {
			v := float64(recorded[step-oldest])
			values[step-w.first] = v
			isKnown[step-w.first] = isKnown[step-w.first] || !math.IsNaN(v)
		}
		w.values[node][metric] = values
	}
	isMissing := false
	for i, known := range isKnown {
		if step := w.first + int64(i); !known && step >= from && step > t.First && (isMember || step < t.Last) {
			w.isIncomplete[i/w.perPoint], isMissing = true, true
		}
	}
	if isMissing {
		w.missing = append(w.missing, node)
		slices.Sort(w.missing)
	}
}

// sum adds up metrics of one node, or of all nodes if node is empty. merge reduces the steps of a point to one value.
func (w *window) sum(label, node string, merge func([]float64) float64, metrics ...string) line {
	total := slices.Repeat([]float64{math.NaN()}, w.steps)
	for name, byMetric := range w.values {
		if node != "" && name != node {
			continue
		}
		for _, metric := range metrics {
			for i, v := range byMetric[metric] {
				if math.IsNaN(total[i]) {
					total[i] = v
				} else if !math.IsNaN(v) {
					total[i] += v
				}
			}
		}
	}
	return line{Name: label, Values: thin(total, w.perPoint, merge), Now: total[len(total)-1]}
}

// thin merges every n values into one, which is NaN if all of them are.
func thin(values []float64, n int, merge func([]float64) float64) []float64 {
	var out []float64
	for chunk := range slices.Chunk(slices.Clone(values), n) {
		v := math.NaN()
		if known := slices.DeleteFunc(chunk, math.IsNaN); len(known) > 0 {
			v = merge(known)
		}
		out = append(out, v)
	}
	return out
}

func peak(values []float64) float64 { return slices.Max(values) }

func mean(values []float64) float64 {
	total := 0.0
	for _, v := range values {
		total += v
	}
	return total / float64(len(values))
}
