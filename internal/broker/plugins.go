package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/watch"
	"github.com/mqadmin/mqadmin/internal/broker/adapter"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/plugin"
	"github.com/mqadmin/mqadmin/internal/plugin/authfile"
	"github.com/mqadmin/mqadmin/internal/plugin/bridge"
	"github.com/mqadmin/mqadmin/internal/plugin/httppub"
	"github.com/mqadmin/mqadmin/internal/plugin/jwt"
	"github.com/mqadmin/mqadmin/internal/plugin/users"
	"github.com/mqadmin/mqadmin/internal/plugin/webhooks"
)

// pluginKinds returns the built-in plugins in their default order. That is VerneMQ's order, except that vmq_jwt comes
// first, because it only handles clients that present a token, and that the users of the cluster take precedence over
// the password file. b and losses may be nil if no plugin is opened.
func pluginKinds(b *Broker, losses *bridge.Losses) []plugin.Kind {
	return []plugin.Kind{
		jwt.Kind(),
		users.Kind(func() *users.Plugin { return b.users.plugin }),
		authfile.PasswdKind(fileClients{b}),
		authfile.ACLKind(fileClients{b}),
		newScriptKind(b),
		webhooks.Kind(),
		bridge.Kind(bridgeHost{b}, losses),
		httppub.Kind(),
	}
}

// findKind returns the plugin with the given name.
func findKind(kinds []plugin.Kind, name string) (plugin.Kind, bool) {
	i := slices.IndexFunc(kinds, func(k plugin.Kind) bool { return k.Name == name })
	if i < 0 {
		return plugin.Kind{}, false
	}
	return kinds[i], true
}

// watchedFiles returns the files that are reloaded when they change.
func (b *Broker) watchedFiles() []watch.Source {
	var out []watch.Source
	for _, p := range b.plugins.all() {
		if files := p.Files(); len(files) > 0 {
			out = append(out, watch.Source{Files: files, Reload: func() { _ = p.Reload() }}) // logged, and shown by a gauge
		}
	}
	return append(out, watch.Source{Files: b.secretFiles(), Reload: func() { _ = b.reloadSecrets() }}) // as above
}

// openPlugins attaches the plugins for clients in the order of their priority, then those without
// one in VerneMQ's order.
func (b *Broker) openPlugins() error {
	if b.cfg.LocalOnly() {
		if k, _ := findKind(b.kinds, users.Name); b.cfg.Flag("plugins." + k.Name) { // it needs no file
			if err := b.enablePlugin(k); err != nil {
				return err
			}
		}
		return b.hooks.Attach(localOnlyName, localOnly{fileClients{b}})
	}
	all := slices.Clone(b.kinds)
	slices.SortStableFunc(all, func(x, y plugin.Kind) int {
		return cmp.Compare(pluginPriority(b.cfg, x.Name), pluginPriority(b.cfg, y.Name))
	})
	for _, k := range all {
		if !b.cfg.Flag("plugins."+k.Name) || !canRunPlugin(b.cfg, k.Name) {
			continue
		}
		if err := b.enablePlugin(k); err != nil {
			return err
		}
	}
	b.warnOfAnonymous()
	return nil
}

// warnOfAnonymous logs a warning if allow_anonymous is on beside files with users: as in VerneMQ,
// it admits clients with a user name, too.
func (b *Broker) warnOfAnonymous() {
	if !b.cfg.Flag("allow_anonymous") {
		return
	}
	for _, p := range b.plugins.all() {
		if named, ok := p.Hooks().(interface{ Users() int }); ok && named.Users() > 0 {
			b.log.Warn("allow_anonymous = on: passwords are not checked, so any client can send a user's name and get that user's permissions", "users_in",
				p.Files()[0])
			return
		}
	}
}

// enablePlugin opens a plugin and attaches its hooks.
func (b *Broker) enablePlugin(k plugin.Kind) error {
	if b.plugins.has(k.Name) {
		return fmt.Errorf("plugin %s: %w", k.Name, hook.ErrAttached)
	}
	env := plugin.Env{Logger: b.log.Logger, Metrics: b.metrics, Config: b.live.Config, OnHooksChanged: func() { b.hooks.Refresh(k.Name) }}
	p, err := k.Open(env, b.live.Config())
	if err != nil {
		return fmt.Errorf("plugin %s: %w", k.Name, err)
	}
	if hooks := p.Hooks(); hooks != nil {
		if err := b.hooks.Attach(k.Name, hooks); err != nil {
			ended, end := context.WithCancel(context.Background())
			end()
			p.Run(ended) // releases the resources of open
			return err
		}
	}
	b.plugins.add(k.Name, p)
	return nil
}

// checkPluginChange rejects a change of settings that a plugin cannot use. Otherwise the plugin would keep its
// previous settings, and the operator would see no error.
func (b *Broker) checkPluginChange(before, after *config.Config) error {
	for _, p := range b.plugins.all() {
		if err := p.Check(before, after); err != nil {
			return err
		}
	}
	return nil
}

// pluginStates lists the attached plugins, in their order, then the rest.
func (b *Broker) pluginStates() []adapter.PluginState {
	var out []adapter.PluginState
	attached := map[string]bool{}
	for _, p := range b.hooks.Plugins() {
		attached[p.Name] = true
		out = append(out, adapter.PluginState{PluginInfo: p, IsOn: true})
	}
	for _, k := range b.kinds {
		if !attached[k.Name] {
			out = append(out, adapter.PluginState{PluginInfo: hook.PluginInfo{Name: k.Name, Points: hook.PointsOf(k.Hooks)}, IsOn: b.plugins.has(k.Name)})
		}
	}
	return out
}

// findRunning returns the enabled plugin that is a P or whose hooks are a P. It returns the zero value if there is none.
func findRunning[P any](b *Broker) (found P) {
	for _, p := range b.plugins.all() {
		if p, ok := p.(P); ok {
			return p
		}
		if hooks, ok := p.Hooks().(P); ok {
			return hooks
		}
	}
	return found
}

// switchPlugin enables or disables a plugin and reports whether its state changed.
func (b *Broker) switchPlugin(name string, on, dryRun bool) (bool, error) {
	k, found := findKind(b.kinds, name)
	if !found {
		return false, apierror.New(pb.ErrorReason_ERROR_REASON_PLUGIN_UNKNOWN, "there is no plugin "+name, "plugin", name)
	}
	if on && !canRunPlugin(b.cfg, name) {
		return false, newWitnessError(b.name)
	}
	if on && k.NeedsValidFiles {
		if err := k.CheckFiles(b.live.Config()); err != nil {
			return false, apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, name+" cannot be enabled: "+err.Error(), "plugin", name)
		}
	}
	if dryRun {
		return slices.ContainsFunc(b.pluginStates(), func(p adapter.PluginState) bool { return p.Name == k.Name && p.IsOn }) != on, nil
	}
	if !on {
		b.hooks.Detach(k.Name)
		return b.plugins.remove(k.Name), nil
	}
	err := b.enablePlugin(k)
	if errors.Is(err, hook.ErrAttached) {
		return false, nil
	}
	b.refreshWatch()
	return err == nil, err
}

// refreshWatch updates the watched files after plugins or listeners have changed.
func (b *Broker) refreshWatch() {
	if w := b.files.Load(); w != nil {
		w.Refresh()
	}
}

// pluginPriority returns a plugin's position in the calling order. Lower numbers come first.
func pluginPriority(c *config.Config, name string) int {
	key := "plugins." + name + ".priority"
	if !c.IsSet(key) {
		return math.MaxInt
	}
	return c.Int(key)
}

// reconfigurePlugins passes changed settings to the enabled plugins.
func (b *Broker) reconfigurePlugins(before, after *config.Config) {
	for _, p := range b.plugins.all() {
		p.Configure(before, after)
	}
	b.refreshWatch()
}
