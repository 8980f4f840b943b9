package readiness

import (
	"fmt"
	"maps"
	"slices"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/finding"
)

// judgeZones names each zone without which the other voters are not a majority. It leaves a pair to AdviseNetsplit.
func judgeZones(view *pb.ShowClusterResponse) (found []Weakness) {
	if len(view.GetMembers()) <= 2 {
		return nil
	}
	voters, votes := listVoters(view), map[string]int{}
	for _, m := range voters {
		votes[m.GetZone()]++
	}
	for _, zone := range slices.Sorted(maps.Keys(votes)) {
		if zone == "" || len(voters)-votes[zone] > len(voters)/2 {
			continue
		}
		w := Weakness{
			Kind: finding.ZoneIndispensable, Weight: Risk,
			Text: fmt.Sprintf("The cluster cannot lose the zone %.100q, which has %d of the %d votes", zone, votes[zone], len(voters)),
			Help: "If that zone fails, the other nodes have no majority. Add or start nodes or witnesses in other zones, and set their cluster.zone. " +
				"Three nodes in three zones are enough, and so are five or more if they include two in one zone, two in another and one in a third.",
		}
		if isElsewhere := func(m *pb.Member) bool { return m.GetZone() != zone }; !slices.ContainsFunc(ListDataNodes(view), isElsewhere) {
			w.Weight = Remark // the cluster was not built to survive that
		}
		found = append(found, w)
	}
	return found
}
