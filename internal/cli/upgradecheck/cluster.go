package upgradecheck

import (
	"context"
	"slices"
	"strings"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
)

// Cluster has the facts that the check needs.
type Cluster struct {
	// Failures has the nodes that did not answer.
	Failures []*pb.NodeFailure

	view *pb.ShowClusterResponse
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
	c := &Cluster{view: view}
	for _, m := range view.GetMembers() {
		if !m.GetRunning() {
			c.Failures = append(c.Failures, &pb.NodeFailure{Node: m.GetNode(), Message: "it is down or unreachable"})
		}
	}
	return c, nil
}
