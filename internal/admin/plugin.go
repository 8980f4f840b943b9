package admin

import (
	"context"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// Plugins are the plugins of this node. Package broker implements it.
type Plugins interface {
	// ListPlugins returns those that are on, in the order in which they are asked, and then the others.
	ListPlugins() []*pb.Plugin
	// SwitchPlugin turns a plugin on or off.
	SwitchPlugin(name string, on, dryRun bool) (isChange bool, err error)
}

type pluginService struct {
	pb.UnsafePluginServiceServer // a new method must not compile until written
	s                            *Server
}

func (v pluginService) ShowPlugins(context.Context, *pb.ShowPluginsRequest) (*pb.ShowPluginsResponse, error) {
	return &pb.ShowPluginsResponse{Plugins: v.s.cfg.Plugins.ListPlugins()}, nil
}

func (v pluginService) EnablePlugin(_ context.Context, req *pb.EnablePluginRequest) (*pb.EnablePluginResponse, error) {
	if req.GetPlugin() == "" {
		return nil, missing("name", "the plugin name is missing")
	}
	changed, err := v.s.cfg.Plugins.SwitchPlugin(req.GetPlugin(), true, req.GetDryRun())
	return &pb.EnablePluginResponse{Changed: changed}, err
}

func (v pluginService) DisablePlugin(_ context.Context, req *pb.DisablePluginRequest) (*pb.DisablePluginResponse, error) {
	if req.GetPlugin() == "" {
		return nil, missing("name", "the plugin name is missing")
	}
	changed, err := v.s.cfg.Plugins.SwitchPlugin(req.GetPlugin(), false, req.GetDryRun())
	return &pb.DisablePluginResponse{Changed: changed}, err
}
