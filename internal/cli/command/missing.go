package command

import (
	"slices"
	"strings"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// PartialFailures returns the error for nodes that did not do their part, or nil.
func PartialFailures(failures []*pb.NodeFailure) error {
	var list []string
	for _, n := range failures {
		list = append(list, n.GetNode()+" ("+strings.TrimPrefix(n.GetMessage(), n.GetNode()+" ")+")")
	}
	if list == nil {
		return nil
	}
	return Partial("the result is incomplete, because of errors on %s", strings.Join(list, ", "))
}

// ReportFailures is PartialFailures for a result that the command has put together. It adds the field failures to --format api.
func (f *Factory) ReportFailures(failures []*pb.NodeFailure) error {
	list := []Message{}
	for _, n := range failures {
		list = append(list, Message{n})
	}
	f.SetField("failures", list)
	return PartialFailures(failures)
}

// Missing collects the nodes that are missing from a result, each once and ordered by name.
type Missing []*pb.NodeFailure

// Add records a missing node. isOutdated means that its version does not support the call.
func (m *Missing) Add(node string, isOutdated bool) {
	failure := &pb.NodeFailure{Node: node, Message: "no answer"}
	if isOutdated {
		failure.Message = "its version is too old for this command"
	}
	if i, found := slices.BinarySearchFunc(*m, node, func(n *pb.NodeFailure, name string) int { return strings.Compare(n.GetNode(), name) }); !found {
		*m = slices.Insert(*m, i, failure)
	}
}

// AddAll adds members, of which some are outdated.
func (m *Missing) AddAll(nodes, outdated []string) {
	for _, node := range nodes {
		m.Add(node, slices.Contains(outdated, node))
	}
}
