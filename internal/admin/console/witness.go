package console

import (
	"slices"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/admin/readiness"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
)

// witnessProblems returns the reasons why one failure would stop a cluster although it has a witness.
func witnessProblems(view *pb.ShowClusterResponse) (out []problem) {
	dataNodes := readiness.ListDataNodes(view)
	for _, m := range view.GetMembers() {
		switch neighbours := listInZone(dataNodes, m.GetZone()); {
		case len(m.GetUnreachableWitnesses()) > 0:
			out = append(out, problem{
				kind: finding.WitnessUnreachable, Manual: remedy.Witness, severity: upcoming, Text: readiness.DescribeWitnessLinks(m),
				Help: "It may lose its majority if another node fails. Check the network between the two nodes.",
			})
		case !m.GetWitness():
		case len(dataNodes) == 0:
			out = append(out, problem{
				kind: finding.WitnessWithoutPair, Manual: remedy.Witness, severity: outage, Text: "The witness " + m.GetNode() + " has no data nodes",
				Help: "No node accepts clients. Join the witness to the data nodes with mqadmin cluster join.",
			})
		case len(dataNodes) == 1 && view.GetHasQuorum():
			out = append(out, problem{
				kind: finding.WitnessWithoutPair, Manual: remedy.Witness, severity: upcoming, Text: "The witness " + m.GetNode() + " has only one data node",
				Help:    "The failure of either node stops the service. Join a second data node, or remove the witness:",
				Command: "mqadmin cluster remove node=" + shellWord(m.GetNode()),
			})
		case len(dataNodes) == 2 && len(neighbours) == 1:
			out = append(out, problem{
				kind: finding.WitnessSharesZone, Manual: remedy.Witness, severity: upcoming,
				Text: "The witness " + m.GetNode() + " shares the zone " + name(m.GetZone()) + " with " + neighbours[0],
				Help: "If that zone fails, the other data node has no majority. Move the witness to a third zone, and correct its cluster.zone.",
			})
		}
	}
	return out
}

func listInZone(members []*pb.Member, zone string) (names []string) {
	for _, m := range members {
		if zone != "" && m.GetZone() == zone {
			names = append(names, m.GetNode())
		}
	}
	return names
}

// countDownDataNodes returns the number of nodes whose sessions a list lacks.
func countDownDataNodes(view *pb.ShowClusterResponse) int {
	return len(slices.DeleteFunc(readiness.ListDataNodes(view), (*pb.Member).GetRunning))
}

// HasZones reports whether any member has a cluster.zone.
func (p nodePage) HasZones() bool {
	return slices.ContainsFunc(p.Nodes, func(n node) bool { return n.GetZone() != "" })
}
