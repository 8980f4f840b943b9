package readiness

import (
	"slices"
	"strings"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
)

// HasWitness reports whether a member is a witness. The netsplit settings have no effect then.
func HasWitness(view *pb.ShowClusterResponse) bool {
	return slices.ContainsFunc(view.GetMembers(), (*pb.Member).GetWitness)
}

// ListDataNodes returns the members that are not witnesses.
func ListDataNodes(view *pb.ShowClusterResponse) []*pb.Member {
	return slices.DeleteFunc(slices.Clone(view.GetMembers()), (*pb.Member).GetWitness)
}

// AcceptsClients reports whether a new client can connect to a member.
func AcceptsClients(m *pb.Member) bool {
	return m.GetRunning() && m.GetReady() && !m.GetCordoned() && !m.GetWitness()
}

// describeWitnessLinks names the running witnesses that a member cannot reach.
func describeWitnessLinks(m *pb.Member) string {
	return m.GetNode() + " cannot reach the witness " + strings.Join(m.GetUnreachableWitnesses(), ", ")
}

// findWitnessProblems returns why the remaining nodes would serve no clients after the stop of the node that sent view, although
// they are a majority together with a witness.
func findWitnessProblems(view *pb.ShowClusterResponse) (problems []string) {
	dataNodes := ListDataNodes(view)
	self := slices.IndexFunc(dataNodes, func(m *pb.Member) bool { return m.GetNode() == view.GetNode() })
	if self < 0 {
		return nil
	}
	others := slices.Delete(dataNodes, self, self+1)
	if !slices.ContainsFunc(others, AcceptsClients) {
		problems = append(problems, "no other data node accepts clients")
	}
	if len(others) == 1 && slices.Contains(others[0].GetAutonomy().GetObstacles(), RefusesWithoutCopy) {
		problems = append(problems, others[0].GetNode()+" would refuse messages, because a witness holds no second copy ("+RefusesWithoutCopy+")")
	}
	return problems
}

// RefusesWithoutCopy is the obstacle to serving alone that a witness does not remove.
const RefusesWithoutCopy = "message_store.without_copy = refuse"

func isDown(m *pb.Member) bool { return !m.GetRunning() || m.GetDiverged() }

func isDownWitness(m *pb.Member) bool { return m.GetWitness() && !m.GetRunning() }

// FindWitnessOfPair returns the witness if the other members are two running data nodes, or nil. These can still remove it.
func FindWitnessOfPair(view *pb.ShowClusterResponse) *pb.Member {
	members, dataNodes := view.GetMembers(), ListDataNodes(view)
	if len(members) != 3 || len(dataNodes) != 2 || !view.GetHasQuorum() || slices.ContainsFunc(dataNodes, isDown) {
		return nil
	}
	return members[slices.IndexFunc(members, (*pb.Member).GetWitness)]
}

// offerPlainPair returns the end of a refusal if the witness of a pair is among the nodes that prevent a stop, or "".
func offerPlainPair(view *pb.ShowClusterResponse, obstacles []string) string {
	witness := FindWitnessOfPair(view)
	if witness == nil || !slices.Contains(obstacles, witness.GetNode()) {
		return ""
	}
	return "; before you stop a node, repair the witness, or return to a plain pair and join the witness again later: " +
		remedy.FormatCommand(remedy.RemoveNode.With("node", witness.GetNode()))
}

// WarnOfStop returns a warning if the stop of the node that sent view ends the service of a cluster with a witness. Its operator
// may still rely on the netsplit settings. The view needs no figures of other members.
func WarnOfStop(view *pb.ShowClusterResponse) []string {
	if problem := describeMinority(view); problem != "" && HasWitness(view) && view.GetHasQuorum() && len(view.GetMembers()) > 1 {
		return []string{"no node serves clients after this stop: " + problem}
	}
	return nil
}
