package upgradecheck

import (
	"fmt"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
)

// The table describes the upgrade between these releases.
const (
	FromRelease = "0.9.0"
	ToRelease   = "0.10.0"
)

// listChanges returns the table, in the order of the changelog.
func listChanges() []change {
	return []change{
		{
			name: "other_release", level: Required, find: findOtherReleases, manual: remedy.OldRelease,
			text: "A rolling upgrade to " + ToRelease + " works only from " + FromRelease + ".",
			help: "These nodes were not checked. Upgrade an older node to " + FromRelease + " first. For a newer one, use the mqadmin of its next release.",
		},
		{
			name: "not_finalized", level: Required, find: findUnfinalized, manual: remedy.OldRelease,
			text: "The upgrade to " + FromRelease + " is not finalized, and a node of " + ToRelease + " serves no client until it is.",
			help: "Finalize it first. The cluster then cannot go back to an earlier release.",
		},
	}
}

func findOtherReleases(c *Cluster) (found impact) {
	for _, m := range c.view.GetMembers() {
		if release := readRelease(m); m.GetRunning() && release != FromRelease && release != ToRelease {
			found.affected = append(found.affected, fmt.Sprintf("%s (%s)", m.GetNode(), m.GetVersion()))
		}
	}
	return found
}

func findUnfinalized(c *Cluster) impact {
	if !c.IsFinalizePending(FromRelease) {
		return impact{}
	}
	return impact{affected: c.ListRunning(FromRelease), steps: []*pb.Step{remedy.Kind("cluster finalize").With()}}
}
