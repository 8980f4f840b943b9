package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/watch"
	"github.com/mqadmin/mqadmin/internal/broker/adapter"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/engine/session"
)

// pluginKind is a plugin that this version has.
type pluginKind struct {
	name  string // as in plugins.NAME
	hooks any    // of the type that is attached, for the list of its hooks
	// open makes the plugin ready with the settings of c.
	open func(b *Broker, c *config.Config) (plugin, error)
	// check returns an error if the plugin cannot work with the settings of c; may be nil.
	check func(c *config.Config) error
	// checkFirst: the plugin is not turned on at run time while check reports something.
	checkFirst bool
}

// plugin is one that is on.
type plugin interface {
	// Hooks returns the value whose methods the sessions call, or nil.
	Hooks() any
	// Run works until ctx ends, which is when the plugin is turned off or the broker stops.
	Run(ctx context.Context)
	// Files are watched; Reload reads them again.
	Files() []string
	Reload() error
	// Check returns an error if the plugin cannot use the changed settings.
	Check(before, after *config.Config) error
	// Configure applies the changed settings. The plugin logs errors.
	Configure(before, after *config.Config)
}

// noFiles is embedded by plugins that read no files and accept all settings.
type noFiles struct{}

func (noFiles) Files() []string                 { return nil }
func (noFiles) Reload() error                   { return nil }
func (noFiles) Check(_, _ *config.Config) error { return nil }
func (noFiles) Configure(_, _ *config.Config)   {}

// pluginKinds are the plugins that this version has, in the order in which they are
// asked: VerneMQ's, behind vmq_jwt, which only decides about clients with tokens.
func pluginKinds() []pluginKind {
	return []pluginKind{
		jwtKind(),
		passwdKind(),
		aclKind(),
		scriptsKind(),
		webhooksKind(),
		bridgeKind(),
		httpPubKind(),
	}
}

// findPlugin returns the plugin of that name.
func findPlugin(name string) (pluginKind, bool) {
	all := pluginKinds()
	i := slices.IndexFunc(all, func(k pluginKind) bool { return k.name == name })
	if i < 0 {
		return pluginKind{}, false
	}
	return all[i], true
}

// watched returns the files that are read again when they change.
func (b *Broker) watched() []watch.Source {
	var out []watch.Source
	for _, p := range b.plugins.all() {
		if files := p.Files(); len(files) > 0 {
			out = append(out, watch.Source{Files: files, Reload: func() { _ = p.Reload() }}) // logged, and shown by a gauge
		}
	}
	return append(out, watch.Source{Files: b.secretFiles(), Reload: func() { _ = b.reloadSecrets() }}) // as above
}

// settingsBox holds the settings that new connections copy.
type settingsBox struct {
	p atomic.Pointer[session.Settings]
}

func (s *settingsBox) load() *session.Settings   { return s.p.Load() }
func (s *settingsBox) store(v *session.Settings) { s.p.Store(v) }

// openPlugins attaches the plugins for clients in the order of their priority, then those without
// one in VerneMQ's order.
func (b *Broker) openPlugins() error {
	if b.cfg.LocalOnly() {
		return b.hooks.Attach("local_only", localOnly{})
	}
	all := pluginKinds()
	slices.SortStableFunc(all, func(x, y pluginKind) int { return cmp.Compare(priority(b.cfg, x.name), priority(b.cfg, y.name)) })
	for _, k := range all {
		if !b.cfg.Flag("plugins." + k.name) {
			continue
		}
		if err := b.attach(k); err != nil {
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
			b.log.Warn("allow_anonymous = on: no password is checked, so whoever gives the name of a user has that user's rights", "users_in", p.Files()[0])
			return
		}
	}
}

// attach turns a plugin on.
func (b *Broker) attach(k pluginKind) error {
	if b.plugins.has(k.name) {
		return fmt.Errorf("plugin %s: %w", k.name, hook.ErrAttached)
	}
	p, err := k.open(b, b.live.Config())
	if err != nil {
		return fmt.Errorf("plugin %s: %w", k.name, err)
	}
	if hooks := p.Hooks(); hooks != nil {
		if err := b.hooks.Attach(k.name, hooks); err != nil {
			ended, end := context.WithCancel(context.Background())
			end()
			p.Run(ended) // releases the resources of open
			return err
		}
	}
	b.plugins.add(k.name, p)
	return nil
}

// checkFiles refuses settings that plugins cannot use. Otherwise the former ones would stay,
// without an error for the operator.
func (b *Broker) checkFiles(before, after *config.Config) error {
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
	for _, k := range pluginKinds() {
		if !attached[k.name] {
			out = append(out, adapter.PluginState{PluginInfo: hook.PluginInfo{Name: k.name, Points: hook.PointsOf(k.hooks)}, IsOn: b.plugins.has(k.name)})
		}
	}
	return out
}

// findRunning returns the plugin of a type, its zero value while that is off.
func findRunning[P plugin](b *Broker) (found P) {
	for _, p := range b.plugins.all() {
		if p, ok := p.(P); ok {
			return p
		}
	}
	return found
}

// turnPlugin turns a plugin on or off and reports whether that was something new.
func (b *Broker) turnPlugin(name string, on bool) (bool, error) {
	k, found := findPlugin(name)
	if !found {
		return false, apierror.New(pb.ErrorReason_ERROR_REASON_PLUGIN_UNKNOWN, "there is no plugin "+name, "plugin", name)
	}
	if on && k.checkFirst {
		if err := k.check(b.live.Config()); err != nil {
			return false, apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, name+" is not turned on: "+err.Error(), "plugin", name)
		}
	}
	if !on {
		b.hooks.Detach(k.name)
		return b.plugins.remove(k.name), nil
	}
	err := b.attach(k)
	if errors.Is(err, hook.ErrAttached) {
		return false, nil
	}
	b.refreshWatch()
	return err == nil, err
}

// refreshWatch follows the files of the plugins and listeners that there are now.
func (b *Broker) refreshWatch() {
	if w := b.files.Load(); w != nil {
		w.Refresh()
	}
}

// pluginSet are the plugins that are on. While the broker runs each has a
// goroutine, which ends when it is turned off or the broker stops.
type pluginSet struct {
	mu   sync.Mutex // guards the fields below
	list []runningPlugin
	run  func(plugin) (stop func()) // nil until start
}

// runningPlugin is one of them.
type runningPlugin struct {
	plugin
	name string
	stop func() // ends its goroutine; nil before it runs
}

// all returns those that are on, in the order in which they were turned on.
func (s *pluginSet) all() []plugin {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := make([]plugin, len(s.list))
	for i, p := range s.list {
		out[i] = p.plugin
	}
	return out
}

func (s *pluginSet) add(name string, p plugin) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := runningPlugin{plugin: p, name: name}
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

// remove reports whether the plugin was on.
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

// start runs all of them and those that are added later, until ctx ends.
func (s *pluginSet) start(ctx context.Context, group *errgroup.Group) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.run = func(p plugin) func() {
		ctx, stop := context.WithCancel(ctx)
		group.Go(func() error { p.Run(ctx); return nil })
		return stop
	}
	for i, p := range s.list {
		s.list[i].stop = s.run(p.plugin)
	}
}

// priority is a plugin's place in the order: low ones first.
func priority(c *config.Config, name string) int {
	key := "plugins." + name + ".priority"
	if !c.IsSet(key) {
		return math.MaxInt
	}
	return c.Int(key)
}

// reconfigure gives plugins their changed settings.
func (b *Broker) reconfigure(before, after *config.Config) {
	for _, p := range b.plugins.all() {
		p.Configure(before, after)
	}
	b.refreshWatch()
}

// localOnly allows publish and subscribe on a broker without a configuration file whose listeners
// are all on loopback, so that a first trial needs no ACL.
type localOnly struct{}

// Prompt says that it looks nowhere.
func (localOnly) Prompt() {}

// AuthOnPublish allows every topic.
func (localOnly) AuthOnPublish(context.Context, *hook.Publish) (*hook.PublishModifiers, hook.Result) {
	return nil, hook.Allow()
}

// AuthOnSubscribe allows every filter.
func (localOnly) AuthOnSubscribe(context.Context, *hook.Subscribe) (*hook.SubscribeModifiers, hook.Result) {
	return nil, hook.Allow()
}

// storeCache turns leveldb.maximum_memory.percent into the size of the message
// store's cache: that share of an eighth of the machine's memory. LevelDB's
// percentage was of all memory; here the operating system's page cache does
// most of the work.
func storeCache(c *config.Config) int64 {
	const smallest = 8 << 20
	if c.IsSet("leveldb.maximum_memory") {
		return max(c.Bytes("leveldb.maximum_memory"), smallest)
	}
	return max(systemMemory()/8/100*int64(c.Int("leveldb.maximum_memory.percent")), smallest)
}

// systemMemory returns the machine's memory in bytes, 4 GiB if the system does not provide it.
func systemMemory() int64 {
	const unknown = 4 << 30
	f, err := os.Open("/proc/meminfo")
	if err != nil {
		return unknown
	}
	defer f.Close()
	var kib int64
	if _, err := fmt.Fscanf(f, "MemTotal: %d kB", &kib); err != nil {
		return unknown
	}
	return kib << 10
}
