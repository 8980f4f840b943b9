package workers

import (
	"os/exec"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// hardware has the times that a test adds to the link between the nodes, and to each of their syncs.
type hardware struct{ roundTrip, sync time.Duration }

func (h hardware) startNode(t *testing.T, name string) *clustertest.Node {
	t.Helper()
	cfg := configureNode(t, name)
	if h.sync > 0 {
		if _, err := exec.LookPath("strace"); err != nil {
			t.Skip(err)
		}
		must(t, cfg.DelaySyncs(h.sync))
	}
	if h.roundTrip > 0 {
		must(t, cfg.DelayLinks(t.Context(), h.roundTrip))
	}
	return startNode(t, cfg)
}
