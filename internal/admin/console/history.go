package console

import (
	"math"
	"slices"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// linesOf returns the metrics of a node by name, as lines that end now: counters per second, and
// the values of gauges. The members' clocks do not matter.
func linesOf(h *pb.MetricHistory) map[string]line {
	out := map[string]line{}
	times := h.GetTimes()
	if len(times) == 0 {
		return out
	}
	for _, s := range h.GetSeries() {
		if len(s.GetValues()) != len(times) {
			continue
		}
		l := line{Name: s.GetName(), Values: make([]float64, steps)}
		samples := samplesOf(s, times)
		if s.GetType() == pb.MetricType_METRIC_TYPE_GAUGE {
			for i := range l.Values {
				l.Values[i] = samples.at(stepTime(i + 1))
			}
		} else {
			for i := range l.Values {
				l.Values[i] = samples.rate(stepTime(i), stepTime(i+1))
			}
		}
		out[s.GetName()] = l
	}
	return out
}

// stepTime is the time in seconds, before now, at which a step of a chart begins.
func stepTime(i int) float64 { return float64(i-steps) * chartStep.Seconds() }

// samples are values at times, which are seconds before now.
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
