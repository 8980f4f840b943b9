package adapter

import (
	"context"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
)

// Plugins implements admin.Plugins.
type Plugins struct {
	// All returns the plugins that this version has: those that are on, in the order in which they
	// are asked, then the rest.
	All func() []PluginState
	// Turn turns one on or off and reports whether that changed something.
	Turn func(name string, on, dryRun bool) (bool, error)
}

// PluginState is a plugin, its hooks, and whether it is on.
type PluginState struct {
	hook.PluginInfo

	IsOn bool
}

// List implements admin.Plugins.
func (a Plugins) List(context.Context) ([]*pb.Plugin, error) {
	var out []*pb.Plugin
	for _, p := range a.All() {
		out = append(out, describePlugin(p.Name, p.Points, p.IsOn))
	}
	return out, nil
}

// describePlugin returns the description of a plugin. Its functions have the names of its hooks.
func describePlugin(name string, points []hook.Point, on bool) *pb.Plugin {
	p := &pb.Plugin{Plugin: name, Type: "application", Enabled: on}
	if _, ok := config.Lookup("plugins." + name); !ok || name == "local_only" {
		p.Type = "internal"
	}
	for _, at := range points {
		p.Hooks = append(p.Hooks, at.String())
		p.Functions = append(p.Functions, name+":"+at.String())
	}
	return p
}

// Enable implements admin.Plugins.
func (a Plugins) Enable(_ context.Context, name string, dryRun bool) (bool, error) {
	return a.Turn(name, true, dryRun)
}

// Disable implements admin.Plugins.
func (a Plugins) Disable(_ context.Context, name string, dryRun bool) (bool, error) {
	return a.Turn(name, false, dryRun)
}
