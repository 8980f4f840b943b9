package upgradecheck

import (
	"context"
	"errors"
	"slices"
	"strings"

	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/api/client"
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
)

// Cluster has the facts that the check needs.
type Cluster struct {
	// Failures has the nodes that did not answer.
	Failures []*pb.NodeFailure

	view *pb.ShowClusterResponse
	// nodes are those that run FromRelease, and have answered.
	nodes  []node
	groups []*pb.Group
	sinks  []*pb.Sink
	users  []*pb.MqttUser
	// hasCommonRules is true if a stored rule applies to all clients.
	hasCommonRules bool
}

type node struct {
	name      string
	isWitness bool
	settings  []*pb.Setting
	// anonymousAccess is the node's answer to whether a client without a name may subscribe to all topics.
	anonymousAccess *pb.CheckAccessResponse
}

// findSetting returns nil for a setting without a value.
func (n node) findSetting(key string) *pb.Setting {
	if i := slices.IndexFunc(n.settings, func(s *pb.Setting) bool { return s.GetKey() == key }); i >= 0 {
		return n.settings[i]
	}
	return nil
}

func (n node) readValue(key string) string { return n.findSetting(key).GetValue() }

func (n node) isOn(key string) bool { return n.readValue(key) == "on" }

func (n node) isSet(key string) bool {
	s := n.findSetting(key)
	return s != nil && s.GetOrigin() != pb.SettingOrigin_SETTING_ORIGIN_DEFAULT
}

// hasDefault reports whether a setting has this value without anybody having set it.
func (n node) hasDefault(key, value string) bool { return !n.isSet(key) && n.readValue(key) == value }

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
		case readRelease(m) == FromRelease:
			if err := c.readNode(ctx, f, m); err != nil {
				c.addFailures(&pb.NodeFailure{Node: m.GetNode(), Message: status.Convert(err).Message()})
			}
		}
	}
	nodes := c.listDataNodes()
	if len(nodes) == 0 { // the changes for clients are in effect already, or the release is unknown
		return c, nil
	}
	for _, read := range []func(context.Context, *command.Factory) error{c.readGroups, c.readSinks, c.readUsers, c.readRules} {
		if err := read(client.OnNode(ctx, nodes[0].name), f); err != nil { // the connected node may be a witness
			return nil, err
		}
	}
	return c, nil
}

func (c *Cluster) addFailures(failures ...*pb.NodeFailure) {
	for _, failure := range failures {
		if !slices.ContainsFunc(c.Failures, func(known *pb.NodeFailure) bool { return known.GetNode() == failure.GetNode() }) {
			c.Failures = append(c.Failures, failure)
		}
	}
}

func (c *Cluster) listDataNodes() []node {
	return slices.DeleteFunc(slices.Clone(c.nodes), func(n node) bool { return n.isWitness })
}

func (c *Cluster) readNode(ctx context.Context, f *command.Factory, m *pb.Member) error {
	ctx = client.OnNode(ctx, m.GetNode())
	resp, err := command.Ask(ctx, f, pb.NewSettingServiceClient, pb.SettingServiceClient.ShowSettings, &pb.ShowSettingsRequest{})
	if err != nil {
		return err
	}
	if len(resp.GetNodes()) == 0 || len(resp.GetFailures()) > 0 {
		return errors.New("it has not sent its settings")
	}
	n := node{name: m.GetNode(), isWitness: m.GetWitness(), settings: resp.GetNodes()[0].GetSettings()}
	if !n.isWitness {
		req := &pb.CheckAccessRequest{Topic: "#", Access: "read"}
		if n.anonymousAccess, err = command.Ask(ctx, f, pb.NewUserServiceClient, pb.UserServiceClient.CheckAccess, req); err != nil {
			return err
		}
	}
	c.nodes = append(c.nodes, n)
	return nil
}

// pageSize is the largest page that all lists allow.
const pageSize = 1000

func (c *Cluster) readGroups(ctx context.Context, f *command.Factory) error {
	for req := (&pb.ShowGroupsRequest{Limit: pageSize}); ; {
		page, err := command.Ask(ctx, f, pb.NewGroupServiceClient, pb.GroupServiceClient.ShowGroups, req)
		c.groups = append(c.groups, page.GetGroups()...)
		c.addFailures(page.GetFailures()...)
		if req.PageToken = page.GetNextPageToken(); req.GetPageToken() == "" {
			return err
		}
	}
}

func (c *Cluster) readSinks(ctx context.Context, f *command.Factory) error {
	resp, err := command.Ask(ctx, f, pb.NewSinkServiceClient, pb.SinkServiceClient.ShowSinks, &pb.ShowSinksRequest{})
	c.sinks = resp.GetSinks()
	c.addFailures(resp.GetFailures()...)
	return err
}

func (c *Cluster) readUsers(ctx context.Context, f *command.Factory) error {
	for req := (&pb.ShowUsersRequest{Limit: pageSize}); ; {
		page, err := command.Ask(ctx, f, pb.NewUserServiceClient, pb.UserServiceClient.ShowUsers, req)
		c.users = append(c.users, page.GetUsers()...)
		if req.PageToken = page.GetNextPageToken(); req.GetPageToken() == "" {
			return err
		}
	}
}

// readRules reads one page, because the rules for all clients come first.
func (c *Cluster) readRules(ctx context.Context, f *command.Factory) error {
	page, err := command.Ask(ctx, f, pb.NewUserServiceClient, pb.UserServiceClient.ShowRules, &pb.ShowRulesRequest{Limit: pageSize})
	c.hasCommonRules = slices.ContainsFunc(page.GetRules(), func(r *pb.AclRule) bool {
		return r.GetAllClients() && !strings.HasPrefix(r.GetAccess(), "deny")
	})
	return err
}
