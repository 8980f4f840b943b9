package cluster

import (
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/peer"
)

// TestStandingIsAskedAgainAfterARecovery: a member that is recovering the cluster cannot answer yet.
// It is asked again long before netsplit_grace ends, after which it would declare this node down.
func TestStandingIsAskedAgainAfterARecovery(t *testing.T) {
	a, b := startTwo(t)
	there := peer.Member{ID: b.cfg.Self, Name: b.name, Address: b.cfg.Address}
	for _, recovering := range []bool{true, false} {
		b.separated.recovering.Store(recovering)
		asked := time.Now()
		a.separated.planQuery(there.ID, asked.Add(separatedAgain))
		a.queryStanding(there)
		if soon := a.separated.isDue(there.ID, time.Now().Add(separatedRetry)); soon != recovering {
			t.Errorf("recovering %v: asked again soon: %v", recovering, soon)
		}
	}
}
