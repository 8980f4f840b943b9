package replica

import (
	"testing"

	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

func TestPlanSnapshot(t *testing.T) {
	for name, c := range map[string]struct {
		free, former, size int64
		want               snapshotPlan
	}{
		"room for both":              {500, 300, 300, planBeside},
		"first copy is too large":    {300, 0, 280, planWait},
		"holder works without it":    {100, 300, 300, planWait},
		"full for another reason":    {30, 5, 5, planWait},
		"full, and still growing":    {60, 300, 305, planWait},
		"full, after a purge":        {30, 300, 5, planBeside},
		"full, after a partial one":  {30, 300, 200, planInstead},
		"former one is mostly stale": {70, 300, 100, planInstead},
	} {
		if got := planSnapshot(msgstore.Space{Size: 1000, Free: c.free, MinFree: 64}, replicaSize{c.former + c.former/5, c.former}, c.size); got != c.want {
			t.Errorf("%s: plan %d, want %d", name, got, c.want)
		}
	}
}
