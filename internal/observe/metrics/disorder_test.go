package metrics

import (
	"maps"
	"testing"
)

func TestPartsShareOneMetric(t *testing.T) {
	r := New()
	groups, sessions := NewDisorderCounters(r), NewDisorderCounters(r)
	groups.Count(DisorderNodeMissing)
	sessions.Count(DisorderNodeMissing)
	groups.Count(DisorderOperator)
	DisorderCounters{}.Count(DisorderOperator)
	got := map[string]int64{}
	for _, s := range r.Samples() {
		got[s.Labels[0].Value] = s.Value
	}
	if want := map[string]int64{"split_brain": 0, "node_missing": 2, "queue_full": 0, "operator": 1}; !maps.Equal(got, want) || len(r.Conflicts()) > 0 {
		t.Errorf("got %v with the conflicts %v, want %v", got, r.Conflicts(), want)
	}
}
