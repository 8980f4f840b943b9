// Package upgradecheck finds the changes of this release that affect a cluster of the previous one. Its table of changes is rewritten
// for each release.
package upgradecheck

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/api/client"
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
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

// Cluster has the facts that the check needs.
type Cluster struct {
	// Failures has the nodes that did not answer.
	Failures []*pb.NodeFailure

	view *pb.ShowClusterResponse
	// nodes are the data nodes that run FromRelease, and have answered.
	nodes []node
	// groups is empty if nodes is.
	groups []*pb.Group
}

type node struct {
	name     string
	settings map[string]*pb.Setting
}

func (n node) has(key, value string) bool { return n.settings[key].GetValue() == value }

// isSet reports whether somebody has given a setting its value.
func (n node) isSet(key string) bool {
	s := n.settings[key]
	return s != nil && s.GetOrigin() != pb.SettingOrigin_SETTING_ORIGIN_DEFAULT
}

// readRelease returns a member's version without the suffix of a development build.
func readRelease(m *pb.Member) string {
	release, _, _ := strings.Cut(m.GetVersion(), "-")
	return release
}

// ListRunning returns the running members that have a release.
func (c *Cluster) ListRunning(release string) (names []string) {
	for _, m := range c.view.GetMembers() {
		if m.GetRunning() && readRelease(m) == release {
			names = append(names, m.GetNode())
		}
	}
	return names
}

// IsFinalizePending reports whether the connected node has a release, and waits for the upgrade to it to be finalized.
func (c *Cluster) IsFinalizePending(release string) bool {
	return c.view.GetFinalizePending() && slices.Contains(c.ListRunning(release), c.view.GetNode())
}

// Read asks the cluster. It makes only calls that FromRelease serves to the role viewer.
func Read(ctx context.Context, f *command.Factory) (*Cluster, error) {
	view, err := command.Ask(ctx, f, pb.NewClusterServiceClient, pb.ClusterServiceClient.ShowCluster, &pb.ShowClusterRequest{})
	if err != nil {
		return nil, err
	}
	f.Node = "" // each further call names its own node
	c := &Cluster{view: view}
	for _, m := range view.GetMembers() {
		switch {
		case !m.GetRunning():
			c.addFailures(&pb.NodeFailure{Node: m.GetNode(), Message: "it is down or unreachable"})
		case readRelease(m) == FromRelease && !m.GetWitness():
			if err := c.readNode(ctx, f, m.GetNode()); err != nil {
				c.addFailures(&pb.NodeFailure{Node: m.GetNode(), Message: status.Convert(err).Message()})
			}
		}
	}
	if len(c.nodes) == 0 { // the changes for clients are in effect already, or the release is unknown
		return c, nil
	}
	return c, c.readGroups(client.OnNode(ctx, c.nodes[0].name), f) // the connected node may be a witness
}

func (c *Cluster) addFailures(failures ...*pb.NodeFailure) {
	for _, failure := range failures {
		if !slices.ContainsFunc(c.Failures, func(known *pb.NodeFailure) bool { return known.GetNode() == failure.GetNode() }) {
			c.Failures = append(c.Failures, failure)
		}
	}
}

func (c *Cluster) readNode(ctx context.Context, f *command.Factory, name string) error {
	resp, err := command.Ask(client.OnNode(ctx, name), f, pb.NewSettingServiceClient, pb.SettingServiceClient.ShowSettings, &pb.ShowSettingsRequest{})
	if err != nil {
		return err
	}
	if len(resp.GetNodes()) == 0 || len(resp.GetFailures()) > 0 {
		return errors.New("it has not sent its settings")
	}
	n := node{name: name, settings: map[string]*pb.Setting{}}
	for _, s := range resp.GetNodes()[0].GetSettings() {
		n.settings[s.GetKey()] = s
	}
	c.nodes = append(c.nodes, n)
	return nil
}

func (c *Cluster) readGroups(ctx context.Context, f *command.Factory) error {
	const largestPage = 1000
	for req := (&pb.ShowGroupsRequest{Limit: largestPage}); ; {
		page, err := command.Ask(ctx, f, pb.NewGroupServiceClient, pb.GroupServiceClient.ShowGroups, req)
		c.groups = append(c.groups, page.GetGroups()...)
		c.addFailures(page.GetFailures()...)
		if req.PageToken = page.GetNextPageToken(); req.GetPageToken() == "" {
			return err
		}
	}
}
