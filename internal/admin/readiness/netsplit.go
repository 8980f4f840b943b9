package readiness

import (
	"slices"
	"strings"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
)

// netsplitSettings let a node serve clients without a majority. A pair needs them, and a larger cluster is safer without them.
func netsplitSettings() []string {
	return []string{"allow_register_during_netsplit", "allow_publish_during_netsplit", "allow_subscribe_during_netsplit", "allow_unsubscribe_during_netsplit"}
}

// AdviseNetsplit returns nil if the settings suit the cluster, or if there is no quorum, which the command needs. In a larger
// cluster it reports only all four settings together, which are left over from a pair. Fewer are a deliberate choice.
func AdviseNetsplit(view *pb.ShowClusterResponse) *Weakness {
	allOn, notAllOn := SortByNetsplitSettings(view)
	switch size := len(view.GetMembers()); {
	case !view.GetHasQuorum() || HasWitness(view):
	case size == 2 && notAllOn != nil:
		return &Weakness{
			Kind: finding.PairWithoutFailover, Weight: Risk, Step: newNetsplitStep("on"),
			Text: "This cluster of two cannot survive the failure of a node, because netsplit settings are off on " + strings.Join(notAllOn, " and "),
			Help: "Add a third node or a witness, or let each node serve clients alone. A network cut can then repeat messages. To turn the settings on:",
		}
	case size > 2 && allOn != nil:
		return &Weakness{
			Kind: finding.NetsplitSettingsOn, Weight: Risk, Step: newNetsplitStep("off"),
			Text: "The cluster has more than two nodes, but the netsplit settings are still on for " + strings.Join(allOn, ", "),
			Help: "A node that is cut off keeps serving clients, which can repeat messages. The cluster survives a failure without them. To turn them off:",
		}
	}
	return nil
}

// SortByNetsplitSettings returns the members that have all four settings on, and those that do not. It omits members that have not answered.
func SortByNetsplitSettings(view *pb.ShowClusterResponse) (allOn, notAllOn []string) {
	for _, m := range view.GetMembers() {
		isOff := func(key string) bool { return slices.Contains(m.GetAutonomy().GetObstacles(), key+" = off") }
		switch {
		case m.GetAutonomy() == nil:
		case slices.ContainsFunc(netsplitSettings(), isOff):
			notAllOn = append(notAllOn, m.GetNode())
		default:
			allOn = append(allOn, m.GetNode())
		}
	}
	return allOn, notAllOn
}

func newNetsplitStep(value string) *pb.Step {
	var arguments []string
	for _, key := range netsplitSettings() {
		arguments = append(arguments, key, value)
	}
	return remedy.ChangeSettings.With(append(arguments, "--persist", "")...)
}
