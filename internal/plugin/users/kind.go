package users

import (
	"context"

	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/plugin"
	"github.com/mqadmin/mqadmin/internal/plugin/authfile"
)

// Kind describes the plugin. find returns the broker's Plugin, which follows the metadata even while it is disabled.
func Kind(find func() *Plugin) plugin.Kind {
	return plugin.Kind{Name: Name, Hooks: (*Plugin)(nil), Open: func(_ plugin.Env, c *config.Config) (plugin.Instance, error) {
		i := instance{hooks: find()}
		i.Configure(c, c)
		i.hooks.instances.Add(1)
		return i, nil
	}}
}

// instance is the plugin while it is enabled.
type instance struct {
	plugin.NoFiles
	hooks *Plugin
}

// Hooks implements plugin.Instance.
func (i instance) Hooks() any { return i.hooks }

// Run implements plugin.Instance. The broker calls Plugin.Run itself, because admitted clients stay connected when
// the plugin is disabled, and a deletion must still reach them.
func (i instance) Run(ctx context.Context) {
	<-ctx.Done()
	i.hooks.instances.Add(-1)
}

// Check implements plugin.Instance.
func (instance) Check(_, _ *config.Config) error { return nil }

// Configure implements plugin.Instance.
func (i instance) Configure(_, c *config.Config) {
	i.hooks.checks.Limit(authfile.Limits{PerAddress: c.Int("vmq_passwd.max_checks_per_address"), PerUser: c.Int("vmq_passwd.max_checks_per_user")})
}
