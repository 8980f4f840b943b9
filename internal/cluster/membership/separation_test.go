package membership_test

import (
	"testing"

	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/test/nodetest"
)

// TestStandingIsAskedAgainAfterARecovery: a member that is recovering the cluster cannot answer yet.
// It is asked again long before netsplit_grace ends, after which it would declare this node down.
func TestStandingIsAskedAgainAfterARecovery(t *testing.T) {
	a, b := nodetest.StartTwo(t)
	there := peer.Member{ID: b.ID, Name: b.Name, Address: b.Address}
	for _, recovering := range []bool{true, false} {
		b.Membership.SetRecovering(recovering)
		if soon := a.Membership.QueryStanding(there); soon != recovering {
			t.Errorf("recovering %v: asked again soon: %v", recovering, soon)
		}
	}
}
