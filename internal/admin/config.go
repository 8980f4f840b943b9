package admin

import (
	"context"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"strings"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/config"
)

// ConfigFile is the configuration file of this node.
type ConfigFile interface {
	// Diff returns the settings whose value in effect differs from the file, sorted by name.
	Diff() ([]*pb.FileDifference, error)
	// Reload applies the file, and reloads certificates, password files and ACL files.
	Reload(dryRun bool) (*pb.ReloadConfigResponse, error)
}

type configService struct {
	pb.UnsafeConfigServiceServer // a new method must not compile until written
	s                            *Server
}

func (c configService) ReloadConfig(_ context.Context, req *pb.ReloadConfigRequest) (*pb.ReloadConfigResponse, error) {
	return c.s.cfg.ConfigFile.Reload(req.GetDryRun())
}

func (c configService) DiffConfig(ctx context.Context, req *pb.DiffConfigRequest) (*pb.DiffConfigResponse, error) {
	files, err := askNodes(ctx, c.s, target{all: !req.GetLocalOnly()}, &pb.DiffConfigRequest{LocalOnly: true}, c.diffOwnFile)
	if err != nil {
		return nil, err
	}
	resp := &pb.DiffConfigResponse{}
	for _, a := range files {
		if resp.AgainstFile = append(resp.AgainstFile, a.Value.GetAgainstFile()...); a.Err != nil {
			resp.Failures = append(resp.Failures, newNodeFailure(a.Node, a.Err))
		}
	}
	if req.GetLocalOnly() {
		return resp, nil
	}
	settings, err := settingService{s: c.s}.ShowSettings(ctx, &pb.ShowSettingsRequest{All: true})
	if err != nil {
		return nil, err
	}
	var answered []*pb.NodeSettings
	for _, n := range settings.GetNodes() {
		if n.GetError() == "" {
			answered = append(answered, n)
		} else if !slices.ContainsFunc(resp.GetFailures(), func(f *pb.NodeFailure) bool { return f.GetNode() == n.GetNode() }) {
			resp.Failures = append(resp.Failures, &pb.NodeFailure{Node: n.GetNode(), Message: n.GetError()})
		}
	}
	resp.BetweenNodes = compareNodes(answered, req.GetIncludeNodeSpecific())
	return resp, nil
}

func (c configService) diffOwnFile(context.Context, *pb.DiffConfigRequest) (*pb.DiffConfigResponse, error) {
	differences, err := c.s.cfg.ConfigFile.Diff()
	return &pb.DiffConfigResponse{AgainstFile: differences}, err
}

// compareNodes returns each node's value of the settings that differ.
func compareNodes(nodes []*pb.NodeSettings, includeNodeSpecific bool) (out []*pb.NodeValue) {
	values, isGiven := map[string][]string{}, map[string]bool{}
	for i, n := range nodes {
		for _, s := range n.GetSettings() {
			if values[s.GetKey()] == nil {
				values[s.GetKey()] = make([]string, len(nodes))
			}
			values[s.GetKey()][i] = s.GetValue()
			isGiven[s.GetKey()] = isGiven[s.GetKey()] || s.GetOrigin() != pb.SettingOrigin_SETTING_ORIGIN_DEFAULT
		}
	}
	for _, key := range slices.Sorted(maps.Keys(values)) {
		var list []string
		var compared []*pb.NodeValue
		for i, n := range nodes {
			// A witness needs none of the settings for clients, and usually runs on a smaller machine.
			if roles := values["cluster.role"]; roles == nil || roles[i] != "witness" || includeNodeSpecific || key == "metadata.leader_timeout" {
				list, compared = append(list, values[key][i]), append(compared, &pb.NodeValue{Key: key, Node: n.GetNode(), Value: values[key][i]})
			}
		}
		// Defaults differ only because they depend on the host or the version.
		if list == nil || slices.Min(list) == slices.Max(list) || !includeNodeSpecific && (!isGiven[key] || isNodeSpecific(key, list)) {
			continue
		}
		out = append(out, compared...)
	}
	return out
}

// isNodeSpecific reports whether a setting is the node's name, zone, seeds or announced address, or on every node a path or an
// address that the node listens on. A node that was added later has more seeds than the others, which no longer need theirs.
func isNodeSpecific(key string, values []string) bool {
	isOwnAddress := strings.Contains(key, "listener") || strings.Contains(key, "advertise")
	isOwnValue := slices.Contains([]string{"nodename", "cluster.zone", "cluster.seeds", "cluster.announced_address", "console.url", "container.console_port"}, key)
	s, isKnown := config.Lookup(key)
	isFileSetting := isKnown && (s.Type == config.TypeFile || s.Type == config.TypeDir)
	return isOwnValue || strings.HasSuffix(key, "_dir") || !slices.ContainsFunc(values, func(v string) bool {
		_, _, err := net.SplitHostPort(v)
		isPath := filepath.IsAbs(v) || isFileSetting && v != ""
		return !isPath && !(isOwnAddress && err == nil)
	})
}
