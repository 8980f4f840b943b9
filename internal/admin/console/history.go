package console

import (
	"math"
	"slices"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
)

// The charts are recorded in steps, which are as long as the interval between the samples of a node.
const (
	chartStep = 10 * time.Second
	keptSteps = int64(24 * time.Hour / chartStep)
)

// stepOf returns the number of the step that contains a time.
func stepOf(t time.Time) int64 { return t.UnixMilli() / chartStep.Milliseconds() }

// track is the recorded history of one node. Its fields are exported because they are saved with encoding/gob.
type track struct {
	// First and Last are the steps in which the recording began and ended.
	First, Last int64
	// Values has, for each metric, one value per step up to Last: the rate per second of a counter, or the value of
	// a gauge. Unknown values are NaN.
	Values map[string][]float32
}

// newTrack returns an empty track that begins with the oldest sample of a history.
func newTrack(h *pb.MetricHistory, now time.Time) *track {
	times := h.GetTimes()
	first := stepOf(now.Add(time.Duration(times[0]-times[len(times)-1]) * time.Millisecond))
	return &track{First: first, Last: first - 1}
}

// add records the steps from the last recorded one until now. The history ends now, so the node's clock does not matter.
func (t *track) add(h *pb.MetricHistory, now time.Time, keepsGauges bool) {
	previous, current := t.Last, stepOf(now)
	if t.Values == nil {
		t.Values = map[string][]float32{}
	}
	for _, s := range h.GetSeries() {
		if t.Values[s.GetName()] == nil {
			t.Values[s.GetName()] = []float32{}
		}
	}
	t.moveEnd(current)
	for _, s := range h.GetSeries() {
		if len(s.GetValues()) != len(h.GetTimes()) {
			continue
		}
		samples, values := samplesOf(s, h.GetTimes()), t.Values[s.GetName()]
		for i := len(values) - 1; i >= 0; i-- {
			step := current - int64(len(values)-1-i)
			if step < min(previous, current) {
				break
			}
			end := min(float64((step+1)*chartStep.Milliseconds()-now.UnixMilli())/1000, 0)
			v := samples.rate(end-chartStep.Seconds(), end)
			if s.GetType() == pb.MetricType_METRIC_TYPE_GAUGE {
				if step == previous && (keepsGauges || step < current) {
					break
				}
				v = samples.at(end)
			}
			if !math.IsNaN(v) {
				values[i] = float32(v)
			}
		}
	}
}

// fillGaps takes the values that the track lacks from another node's recording of the same node. other may be nil.
func (t *track) fillGaps(other *clusterpb.ReadTrackResponse) {
	for name, own := range t.Values {
		theirs := other.GetMetrics()[name].GetValues()
		for i, v := range theirs {
			age := t.Last - other.GetLastStep() + int64(len(theirs)-1-i)
			if age < 0 || age >= keptSteps || math.IsNaN(float64(v)) {
				continue
			}
			if missing := int(age) + 1 - len(own); missing > 0 {
				own = append(slices.Repeat([]float32{float32(math.NaN())}, missing), own...)
			}
			if place := &own[len(own)-1-int(age)]; math.IsNaN(float64(*place)) {
				*place, t.First = v, min(t.First, other.GetFirstStep())
			}
		}
		t.Values[name] = own
	}
}

// moveEnd makes a step the last one, and drops the steps that are too old. The end moves back if the clock was set back.
func (t *track) moveEnd(last int64) {
	added := min(last-t.Last, keptSteps)
	for name, values := range t.Values {
		if added < 0 {
			values = values[:max(int64(len(values))+added, 0)]
		}
		for i := int64(0); i < added || len(values) == 0; i++ {
			values = append(values, float32(math.NaN()))
		}
		t.Values[name] = values[max(int64(len(values))-keptSteps, 0):]
	}
	t.First, t.Last = min(t.First, last), last
}

// samples are values at times, which are seconds relative to now.
type samples struct{ times, values []float64 }

// samplesOf reads a series. A counter that was set to zero goes on from where it was.
func samplesOf(s *pb.MetricSeries, times []int64) samples {
	out := samples{make([]float64, len(times)), make([]float64, len(times))}
	last, base := times[len(times)-1], 0.0
	for i, v := range s.GetValues() {
		if i > 0 && v < s.GetValues()[i-1] && s.GetType() != pb.MetricType_METRIC_TYPE_GAUGE {
			base += float64(s.GetValues()[i-1])
		}
		out.times[i], out.values[i] = float64(times[i]-last)/1000, base+float64(v)
	}
	return out
}

// at returns the value at a time, between two samples on the line from one to the other;
// NaN before the first.
func (s samples) at(t float64) float64 {
	i, _ := slices.BinarySearch(s.times, t)
	switch {
	case i == len(s.times):
		return s.values[i-1]
	case s.times[i] == t:
		return s.values[i]
	case i == 0:
		return math.NaN()
	}
	return s.values[i-1] + (s.values[i]-s.values[i-1])*(t-s.times[i-1])/(s.times[i]-s.times[i-1])
}

// rate returns the increase per second between two times. If the node was started in between, it
// counts from there.
func (s samples) rate(from, to float64) float64 {
	if from < s.times[0] {
		from = s.times[0]
	}
	if to-from < 1 {
		return math.NaN()
	}
	return (s.at(to) - s.at(from)) / (to - from)
}
