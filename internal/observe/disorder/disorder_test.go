package disorder

import (
	"maps"
	"testing"

	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

func TestPartsShareOneMetric(t *testing.T) {
	r := metrics.New()
	groups, sessions := NewCounters(r), NewCounters(r)
	groups.Count(NodeMissing)
	sessions.Count(NodeMissing)
	groups.Count(Operator)
	Counters{}.Count(Operator)
	got := map[string]int64{}
	for _, s := range r.Samples() {
		got[s.Labels[0].Value] = s.Value
	}
	if want := map[string]int64{"split_brain": 0, "node_missing": 2, "queue_full": 0, "operator": 1}; !maps.Equal(got, want) || len(r.Conflicts()) > 0 {
		t.Errorf("got %v with the conflicts %v, want %v", got, r.Conflicts(), want)
	}
}
