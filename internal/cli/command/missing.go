package command

import (
	"slices"
	"strings"
)

// Missing collects the nodes that are missing from a result.
type Missing struct{ silent, outdated []string }

// Add records a missing node. isOutdated means that its version does not support the call.
func (m *Missing) Add(node string, isOutdated bool) {
	if isOutdated {
		m.outdated = append(m.outdated, node)
	} else {
		m.silent = append(m.silent, node)
	}
}

// AddAll adds members, of which some are outdated.
func (m *Missing) AddAll(nodes, outdated []string) {
	for _, node := range nodes {
		m.Add(node, slices.Contains(outdated, node))
	}
}

// Err returns the failure for a partial answer, or nil if no member is missing.
func (m *Missing) Err() error {
	var reasons []string
	list := func(nodes []string) string {
		return strings.Join(slices.Compact(slices.Sorted(slices.Values(nodes))), ", ")
	}
	if len(m.silent) > 0 {
		reasons = append(reasons, "no answer from "+list(m.silent))
	}
	if len(m.outdated) > 0 {
		reasons = append(reasons, "the broker version on "+list(m.outdated)+" is too old for this command")
	}
	if len(reasons) == 0 {
		return nil
	}
	return Partial("%s", strings.Join(reasons, "; "))
}
