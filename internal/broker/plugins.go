package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/plugin"
	"github.com/mqadmin/mqadmin/internal/plugin/authfile"
	"github.com/mqadmin/mqadmin/internal/plugin/bridge"
	"github.com/mqadmin/mqadmin/internal/plugin/httppub"
	"github.com/mqadmin/mqadmin/internal/plugin/jwt"
	"github.com/mqadmin/mqadmin/internal/plugin/users"
	"github.com/mqadmin/mqadmin/internal/plugin/webhooks"
)

// pluginHost enables and disables the plugins, and passes changed settings to them.
type pluginHost struct {
	cfg     *config.Config
	live    *config.Live
	log     *logging.Logger
	metrics *metrics.Registry
	name    string
	hooks   *hook.Registry
	files   *fileWatch

	pluginSet
	kinds     []plugin.Kind
	hasChains atomic.Bool // see openChains
}

// pluginDeps has the parts that some plugins need in addition to plugin.Env.
type pluginDeps struct {
	users    *users.Plugin
	files    fileClients
	bridges  bridgeHost
	losses   *bridge.Losses
	cluster  *cluster.Cluster
	sessions *session.Manager
}

func (b *Broker) openPlugins() error {
	d := pluginDeps{
		users: b.users.plugin, losses: b.bridgeSessions.losses, cluster: b.cluster, sessions: b.sessions,
		files:   fileClients{settings: b.settings, sessions: b.sessions, users: b.users.plugin},
		bridges: bridgeHost{sys: b.sys, id: b.id, meta: b.meta, router: b.router, queues: b.queues, clock: b.clock, local: b.local},
	}
	b.plugins.kinds = pluginKinds(d)
	if err := b.plugins.open(d.files); err != nil {
		return err
	}
	b.plugins.openChains()
	return nil
}

// pluginKinds returns the built-in plugins in their default order. That is VerneMQ's order, except that vmq_jwt comes
// first, because it only handles clients that present a token, and that the users of the cluster take precedence over
// the password file. d may be empty if no plugin is opened.
func pluginKinds(d pluginDeps) []plugin.Kind {
	return []plugin.Kind{
		jwt.Kind(),
		users.Kind(func() *users.Plugin { return d.users }),
		authfile.PasswdKind(d.files),
		authfile.ACLKind(d.files),
		newScriptKind(d),
		webhooks.Kind(),
		bridge.Kind(d.bridges, d.losses),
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

// open attaches the plugins for clients in the order of their priority, then those without
// one in VerneMQ's order.
func (h *pluginHost) open(clients fileClients) error {
	if h.cfg.LocalOnly() {
		if k, _ := findKind(h.kinds, users.Name); h.cfg.Flag("plugins." + k.Name) { // it needs no file
			if err := h.enable(k); err != nil {
				return err
			}
		}
		return h.hooks.Attach(localOnlyName, localOnly{clients})
	}
	all := slices.Clone(h.kinds)
	slices.SortStableFunc(all, func(x, y plugin.Kind) int {
		return cmp.Compare(pluginPriority(h.cfg, x.Name), pluginPriority(h.cfg, y.Name))
	})
	for _, k := range all {
		if !h.cfg.Flag("plugins."+k.Name) || !canRunPlugin(h.cfg, k.Name) {
			continue
		}
		if err := h.enable(k); err != nil {
			return err
		}
	}
	h.warnOfAnonymous()
	return nil
}

// warnOfAnonymous logs a warning if allow_anonymous is on beside files with users: as in VerneMQ,
// it admits clients with a user name, too.
func (h *pluginHost) warnOfAnonymous() {
	if !h.cfg.Flag("allow_anonymous") {
		return
	}
	for _, p := range h.all() {
		if named, ok := p.Hooks().(interface{ Users() int }); ok && named.Users() > 0 {
			h.log.Warn("allow_anonymous = on: passwords are not checked, so any client can send a user's name and get that user's permissions", "users_in",
				p.Files()[0])
			return
		}
	}
}

// enable opens a plugin and attaches its hooks.
func (h *pluginHost) enable(k plugin.Kind) error {
	if h.has(k.Name) {
		return fmt.Errorf("plugin %s: %w", k.Name, hook.ErrAttached)
	}
	env := plugin.Env{Logger: h.log.Logger, Metrics: h.metrics, Config: h.live.Config, OnHooksChanged: func() { h.hooks.Refresh(k.Name) }}
	p, err := k.Open(env, h.live.Config())
	if err != nil {
		return fmt.Errorf("plugin %s: %w", k.Name, err)
	}
	if hooks := p.Hooks(); hooks != nil {
		if err := h.hooks.Attach(k.Name, hooks); err != nil {
			ended, end := context.WithCancel(context.Background())
			end()
			p.Run(ended) // releases the resources of open
			return err
		}
	}
	h.add(k.Name, p)
	return nil
}

// checkChange rejects a change of settings that a plugin cannot use. Otherwise the plugin would keep its
// previous settings, and the operator would see no error.
func (h *pluginHost) checkChange(before, after *config.Config) error {
	for _, p := range h.all() {
		if err := p.Check(before, after); err != nil {
			return err
		}
	}
	return nil
}

// ListPlugins implements admin.Plugins.
func (h *pluginHost) ListPlugins() []*pb.Plugin {
	var out []*pb.Plugin
	attached := map[string]bool{}
	for _, p := range h.hooks.Plugins() {
		attached[p.Name] = true
		out = append(out, describePlugin(p.Name, p.Points, true))
	}
	for _, k := range h.kinds {
		if !attached[k.Name] {
			out = append(out, describePlugin(k.Name, hook.PointsOf(k.Hooks), h.has(k.Name)))
		}
	}
	return out
}

// describePlugin returns the description of a plugin. Its functions have the names of its hooks.
func describePlugin(name string, points []hook.Point, on bool) *pb.Plugin {
	p := &pb.Plugin{Plugin: name, Type: "application", Enabled: on}
	if _, ok := config.Lookup("plugins." + name); !ok || name == localOnlyName {
		p.Type = "internal"
	}
	for _, at := range points {
		p.Hooks = append(p.Hooks, at.String())
		p.Functions = append(p.Functions, name+":"+at.String())
	}
	return p
}

// findRunning returns the enabled plugin that is a P or whose hooks are a P. It returns the zero value if there is none.
func findRunning[P any](h *pluginHost) (found P) {
	for _, p := range h.all() {
		if p, ok := p.(P); ok {
			return p
		}
		if hooks, ok := p.Hooks().(P); ok {
			return hooks
		}
	}
	return found
}

// SwitchPlugin implements admin.Plugins.
func (h *pluginHost) SwitchPlugin(name string, on, dryRun bool) (isChange bool, _ error) {
	k, found := findKind(h.kinds, name)
	if !found {
		return false, apierror.New(pb.ErrorReason_ERROR_REASON_PLUGIN_UNKNOWN, "there is no plugin "+name, "plugin", name)
	}
	if on && !canRunPlugin(h.cfg, name) {
		return false, newWitnessError(h.name)
	}
	if on && k.NeedsValidFiles {
		if err := k.CheckFiles(h.live.Config()); err != nil {
			return false, apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, name+" cannot be enabled: "+err.Error(), "plugin", name)
		}
	}
	if dryRun {
		return slices.ContainsFunc(h.ListPlugins(), func(p *pb.Plugin) bool { return p.GetPlugin() == k.Name && p.GetEnabled() }) != on, nil
	}
	if !on {
		h.hooks.Detach(k.Name)
		return h.remove(k.Name), nil
	}
	err := h.enable(k)
	if errors.Is(err, hook.ErrAttached) {
		return false, nil
	}
	h.files.refresh()
	return err == nil, err
}

// pluginPriority returns a plugin's position in the calling order. Lower numbers come first.
func pluginPriority(c *config.Config, name string) int {
	key := "plugins." + name + ".priority"
	if !c.IsSet(key) {
		return math.MaxInt
	}
	return c.Int(key)
}

// reconfigure passes changed settings to the enabled plugins.
func (h *pluginHost) reconfigure(before, after *config.Config) {
	for _, p := range h.all() {
		p.Configure(before, after)
	}
	h.files.refresh()
}

// bridgeSet returns the bridges of the settings, none while the plugin is off.
func (h *pluginHost) bridgeSet() *bridge.Set {
	if p := findRunning[*bridge.Plugin](h); p != nil {
		return p.Set
	}
	return bridge.NewSet(nil, h.log.Logger, h.metrics, nil)
}

// openChains creates the chains of the configured listeners. Messages from other nodes arrive before the listeners start, and
// session.OfflineRules must then know all ways in which a client can return.
func (h *pluginHost) openChains() {
	for _, l := range h.cfg.Listeners() {
		if l.MQTT() {
			c := listenerConfig(h.cfg, l)
			_, _ = h.hooks.Chain(c.AuthPlugins, c.AuthzPlugins) // ListenerSet.start reports the error
		}
	}
	h.hasChains.Store(true)
}

// pluginSet holds the enabled plugins. Each runs in a goroutine, which ends when the plugin is disabled or the broker stops.
type pluginSet struct {
	mu   sync.Mutex // guards the fields below
	list []runningPlugin
	run  func(plugin.Instance) (stop func()) // nil until start
}

// runningPlugin is an enabled plugin.
type runningPlugin struct {
	plugin.Instance
	name string
	stop func() // ends its goroutine; nil before it runs
}

// all returns the plugins in the order in which they were enabled.
func (s *pluginSet) all() []plugin.Instance {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := make([]plugin.Instance, len(s.list))
	for i, p := range s.list {
		out[i] = p.Instance
	}
	return out
}

func (s *pluginSet) add(name string, p plugin.Instance) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := runningPlugin{Instance: p, name: name}
	if s.run != nil {
		r.stop = s.run(p)
	}
	s.list = append(s.list, r)
}

func (s *pluginSet) has(name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.list, func(p runningPlugin) bool { return p.name == name })
}

// remove stops a plugin and reports whether it was enabled.
func (s *pluginSet) remove(name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	before := len(s.list)
	s.list = slices.DeleteFunc(slices.Clone(s.list), func(p runningPlugin) bool {
		if p.name == name && p.stop != nil {
			p.stop()
		}
		return p.name == name
	})
	return len(s.list) < before
}

// start runs all plugins, including those that are added later, until ctx ends.
func (s *pluginSet) start(ctx context.Context, group *errgroup.Group) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.run = func(p plugin.Instance) func() {
		ctx, stop := context.WithCancel(ctx)
		group.Go(func() error { p.Run(ctx); return nil })
		return stop
	}
	for i, p := range s.list {
		s.list[i].stop = s.run(p.Instance)
	}
}

// localOnly allows publish and subscribe on a broker without a configuration file whose listeners
// are all on loopback, so that a first trial needs no ACL. Stored users need rules there too.
type localOnly struct{ clients fileClients }

const localOnlyName = "local_only"

// Prompt implements hook.Prompt: these hooks never block.
func (localOnly) Prompt() {}

// AuthOnPublish allows every topic.
func (l localOnly) AuthOnPublish(_ context.Context, p *hook.Publish) (*hook.PublishModifiers, hook.Result) {
	return nil, l.decide(&p.Client)
}

// AuthOnSubscribe allows every filter.
func (l localOnly) AuthOnSubscribe(_ context.Context, s *hook.Subscribe) (*hook.SubscribeModifiers, hook.Result) {
	return nil, l.decide(&s.Client)
}

func (l localOnly) decide(c *hook.Client) hook.Result {
	if l.clients.StoresUser(c) {
		return hook.Pass().Because("a stored user needs an ACL rule for the topic")
	}
	return hook.Allow()
}
