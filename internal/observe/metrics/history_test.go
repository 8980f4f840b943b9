package metrics

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestHistory(t *testing.T) {
	r := New()
	ok, refused := r.Counter("connack", "", Label{"code", "success"}), r.Counter("connack", "", Label{"code", "banned"})
	queued := int64(7)
	r.Gauge("queued", "", func() int64 { return queued })
	r.Histogram("took", "", []int64{1})
	h := NewHistory(r, 3, Figure{Name: "refused", Metric: "connack", Counts: func(l []Label) bool { return l[0].Value != "success" }},
		Figure{Name: "connack"}, Figure{Name: "queued"}, Figure{Name: "unknown"})
	now := time.UnixMilli(1_000_000)
	for i := range 5 {
		ok.Inc()
		refused.Add(i)
		queued++
		h.Take(now)
		now = now.Add(10 * time.Second)
	}
	queued = 100
	times, series := h.Read(now.Add(-time.Millisecond))
	if d := cmp.Diff([]int64{1_020_000, 1_030_000, 1_040_000, 1_049_999}, times); d != "" {
		t.Error(d)
	}
	want := []Series{
		{"refused", KindCounter, []int64{3, 6, 10, 10}},
		{"connack", KindCounter, []int64{6, 10, 15, 15}},
		{"queued", KindGauge, []int64{10, 11, 12, 100}},
		{"unknown", "", []int64{0, 0, 0, 0}},
	}
	if d := cmp.Diff(want, series); d != "" {
		t.Error(d)
	}
	if times, series = h.Read(time.UnixMilli(1_040_500)); len(times) != 3 || len(series[0].Values) != 3 {
		t.Errorf("half a second after a sample: %d times, %d values", len(times), len(series[0].Values))
	}
}
