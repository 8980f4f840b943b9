// Package upgradecheck finds the changes of this release that affect a cluster of the previous one. Its table of changes is rewritten
// for each release.
package upgradecheck

import (
	"fmt"
	"slices"
	"strings"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// Level says how a change affects a cluster.
type Level string

const (
	// Required means that the operator has to act before the upgrade. The finding disappears when that is done.
	Required Level = "required"
	// Changed means that the cluster will behave differently.
	Changed Level = "changed"
	// Possible means that the effect depends on something that the cluster does not know, such as what its clients will send.
	Possible Level = "possible"
)

// maxListed is the number of names that a finding shows.
const maxListed = 5

// Finding is a change that affects a cluster.
type Finding struct {
	// Name identifies the change in the changelog.
	Name  string
	Level Level
	// Affected names all nodes, groups, users or other things that the change applies to.
	Affected []string
	// Advice has the description of the change, what to do, and the section of the manual.
	Advice *pb.Problem
}

// change is a row of the table.
type change struct {
	name, text, help, manual string
	level                    Level
	find                     func(*Cluster) impact
}

// impact is the part of a cluster that a change applies to.
type impact struct {
	affected []string
	steps    []*pb.Step
}

// Check returns the changes that affect the nodes that are not upgraded yet, the most urgent first.
func (c *Cluster) Check() (findings []Finding) {
	for _, ch := range listChanges() {
		found := ch.find(c)
		if len(found.affected) == 0 {
			continue
		}
		advice := &pb.Problem{Text: ch.text, Help: ch.help, Manual: ch.manual, Steps: found.steps}
		findings = append(findings, Finding{Name: ch.name, Level: ch.level, Affected: found.affected, Advice: advice})
	}
	order := []Level{Required, Changed, Possible}
	slices.SortStableFunc(findings, func(a, b Finding) int { return slices.Index(order, a.Level) - slices.Index(order, b.Level) })
	return findings
}

// SummarizeAffected returns the first names of Affected, and the number of the others.
func (f Finding) SummarizeAffected() string {
	if more := len(f.Affected) - maxListed; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(f.Affected[:maxListed], ", "), more)
	}
	return strings.Join(f.Affected, ", ")
}
