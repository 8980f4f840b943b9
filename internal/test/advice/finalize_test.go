package advice

import (
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/broker"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// A node that is not upgraded has no formats to raise, but must not report the upgrade of the other nodes as complete.
func TestFinalizeOnANodeThatIsNotUpgraded(t *testing.T) {
	imitatePreviousRelease := func(s *site) {
		for _, n := range s.cluster.Nodes {
			n.AdjustSystem = func(sys *broker.System) { sys.MaxLevel = state.LevelOfPreviousRelease }
		}
	}
	inSite(t, row{prepare: imitatePreviousRelease}, func(s *site) {
		upgrade := func(n *simulation.Node) {
			n.AdjustSystem = nil
			s.restart(n)
			s.run("mqadmin cluster wait")
		}
		s.run("mqadmin cluster finalize --yes") // no upgrade has begun

		upgrade(s.n2)
		for _, line := range []string{"mqadmin cluster finalize --dry-run", "mqadmin cluster finalize --yes"} {
			if r := s.try(line); r.code != 1 || !strings.Contains(r.stderr, s.n1.FullName()+" runs version") {
				s.fail("%s: %+v", line, r)
			}
		}

		upgrade(s.n1)
		s.run("mqadmin cluster finalize --yes --must-change")
		s.run("mqadmin cluster finalize --yes")
		s.expectJobsDone()
	})
}
