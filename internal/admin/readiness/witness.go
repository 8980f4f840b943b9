package readiness

import (
	"slices"
	"strings"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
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

// DescribeWitnessLinks names the running witnesses that a member cannot reach, or returns "". Clients notice nothing of such a cut until
// another node fails.
func DescribeWitnessLinks(m *pb.Member) string {
	if len(m.GetUnreachableWitnesses()) == 0 {
		return ""
	}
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
	for _, m := range others {
		if text := DescribeWitnessLinks(m); text != "" {
			problems = append(problems, text)
		}
		if len(others) == 1 && slices.Contains(m.GetAutonomy().GetObstacles(), RefusesWithoutCopy) {
			problems = append(problems, m.GetNode()+" would refuse messages, because a witness holds no second copy ("+RefusesWithoutCopy+")")
		}
	}
	return problems
}

// RefusesWithoutCopy is the obstacle to serving alone that a witness does not remove.
const RefusesWithoutCopy = "message_store.without_copy = refuse"
