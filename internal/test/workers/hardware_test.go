package workers

import (
	"os/exec"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// hardware has the times that a test adds to the link between the nodes, and to each of their syncs.
type hardware struct{ roundTrip, sync time.Duration }

func (h hardware) configureNode(t *testing.T, name string) clustertest.Config {
	t.Helper()
	cfg := configureNode(name)
	cfg.Dir = t.TempDir() // for the script of DelaySyncs
	if h.sync > 0 {
		if _, err := exec.LookPath("strace"); err != nil {
			t.Skip(err)
		}
		must(t, cfg.DelaySyncs(h.sync))
	}
	if h.roundTrip > 0 {
		must(t, cfg.DelayLinks(t.Context(), h.roundTrip))
	}
	return cfg
}
