package hook

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// Errors of the Registry.
var (
	// ErrNoHooks: the value implements none of the hook interfaces.
	ErrNoHooks = errors.New("plugin implements no hook")
	// ErrAttached: a plugin of that name is attached already.
	ErrAttached = errors.New("plugin is already attached")
	// ErrUnknownPlugin: a listener's chain names a plugin that is not attached.
	ErrUnknownPlugin = errors.New("plugin is not enabled")
	// ErrDuplicate: a listener's chain names a plugin twice.
	ErrDuplicate = errors.New("plugin is listed twice")
)

// Options are the settings of a Registry. All may be zero.
type Options struct {
	Logger  *slog.Logger
	Metrics *metrics.Registry
	// OnPanic receives the panics of plugins for the crash log.
	OnPanic func(plugin string, p Point, value any, stack []byte)
	// ClientIDs checks every authenticated client, whichever plugins its listener has.
	ClientIDs ClientIDChecker
}

// Registry has the attached plugins, in the order in which they are called.
type Registry struct {
	log     *slog.Logger
	metrics *metrics.Registry
	onPanic func(plugin string, p Point, value any, stack []byte)
	changed chan struct{}
	// clientIDs may be nil.
	clientIDs ClientIDChecker
	// chainList and edition are for readers that must not wait for mu; see Chains.
	chainList atomic.Pointer[[]*Chain]
	edition   atomic.Uint64

	mu      sync.Mutex // guards the fields below
	plugins []*plugin
	chains  map[chainKey]*Chain
}

// chainKey is the configuration of a chain, so that equal listeners share one.
type chainKey struct{ auth, authz string }

// plugin is one attached plugin.
type plugin struct {
	name   string
	value  any
	points []Point // hooks at which it is called
	errors *metrics.Counter
}

// New returns a Registry without plugins. Its chains refuse all requests.
func New(o Options) *Registry {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.OnPanic == nil {
		o.OnPanic = func(string, Point, any, []byte) {}
	}
	return &Registry{
		log: o.Logger, metrics: o.Metrics, onPanic: o.OnPanic, clientIDs: o.ClientIDs, changed: make(chan struct{}, 1), chains: map[chainKey]*Chain{},
	}
}

// Attach appends a plugin to the order. It takes effect with the next call of each
// chain. The name is that of the setting, such as "vmq_acl".
func (r *Registry) Attach(name string, value any) error {
	if len(PointsOf(value)) == 0 {
		return fmt.Errorf("attaching %s: %w", name, ErrNoHooks)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.find(name) >= 0 {
		return fmt.Errorf("attaching %s: %w", name, ErrAttached)
	}
	r.plugins = append(r.plugins, &plugin{
		name: name, value: value, points: usedPoints(value),
		errors: r.metrics.Counter("plugin_hook_errors", "Hook calls in which a plugin crashed or asked for an invalid modification of the request.",
			metrics.Label{Name: "plugin", Value: name}),
	})
	r.rebuild()
	return nil
}

// Refresh reads the hooks of a Selective plugin again.
func (r *Registry) Refresh(name string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if i := r.find(name); i >= 0 {
		r.plugins[i].points = usedPoints(r.plugins[i].value)
		r.rebuild()
	}
}

// Detach removes a plugin, and reports whether there was one of that name. Running
// calls finish. Listeners that name the plugin in auth_plugins refuse the requests
// that it would have decided.
func (r *Registry) Detach(name string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	i := r.find(name)
	if i < 0 {
		return false
	}
	r.plugins = slices.Delete(slices.Clone(r.plugins), i, i+1)
	r.rebuild()
	return true
}

// PluginInfo describes an attached plugin.
type PluginInfo struct {
	Name   string
	Points []Point
}

// Plugins lists the attached plugins in order.
func (r *Registry) Plugins() []PluginInfo {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := make([]PluginInfo, len(r.plugins))
	for i, p := range r.plugins {
		out[i] = PluginInfo{Name: p.name, Points: slices.Clone(p.points)}
	}
	return out
}

// Chain returns the chain of a listener. auth names the plugins for auth_on_register
// and on_auth (listener.<type>.<name>.auth_plugins), authz those for auth_on_publish
// and auth_on_subscribe, in the order of their calls. An empty list stands for all
// attached plugins, also those attached later. At all other hooks every plugin is
// called.
func (r *Registry) Chain(auth, authz []string) (*Chain, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, list := range [][]string{auth, authz} {
		for i, name := range list {
			if slices.Contains(list[:i], name) {
				return nil, fmt.Errorf("chain of %s: %w", name, ErrDuplicate)
			}
			if r.find(name) < 0 {
				return nil, fmt.Errorf("chain of %s: %w", name, ErrUnknownPlugin)
			}
		}
	}
	key := chainKey{fmt.Sprintf("%q", auth), fmt.Sprintf("%q", authz)}
	if c, ok := r.chains[key]; ok {
		return c, nil
	}
	c := &Chain{registry: r, auth: slices.Clone(auth), authz: slices.Clone(authz)}
	c.table.Store(r.build(c))
	r.chains[key] = c
	r.chainList.Store(new(append(slices.Clone(r.Chains()), c)))
	r.edition.Add(1)
	return c, nil
}

// Default returns the chain of listeners without a list of their own.
func (r *Registry) Default() *Chain {
	c, _ := r.Chain(nil, nil) // empty lists name nothing unknown
	return c
}

// Chains returns all chains that were ever requested. The caller must not change the list.
func (r *Registry) Chains() []*Chain {
	if list := r.chainList.Load(); list != nil {
		return *list
	}
	return nil
}

// Edition grows when a chain is added, and when a plugin is attached, detached or refreshed.
func (r *Registry) Edition() uint64 { return r.edition.Load() }

// find returns the position of a plugin, or -1. The caller has locked r.mu.
func (r *Registry) find(name string) int {
	return slices.IndexFunc(r.plugins, func(p *plugin) bool { return p.name == name })
}

// rebuild gives every chain a new table. The caller has locked r.mu.
func (r *Registry) rebuild() {
	for _, c := range r.chains {
		c.table.Store(r.build(c))
	}
	r.edition.Add(1)
	latch.Signal(r.changed)
}

// chosen returns the attached plugins with the given names, or without names all. The caller has locked r.mu.
func (r *Registry) chosen(names []string) []*plugin {
	if len(names) == 0 {
		return r.plugins
	}
	var out []*plugin
	for _, name := range names {
		if i := r.find(name); i >= 0 {
			out = append(out, r.plugins[i])
		}
	}
	return out
}

// build returns the table of a chain. The caller has locked r.mu.
func (r *Registry) build(c *Chain) *table {
	t := &table{}
	auth, authz := r.chosen(c.auth), r.chosen(c.authz)
	t.clientIDCheckers, t.denySources = findImplementers[ClientIDChecker](auth), findImplementers[DenySource](authz)
	if r.clientIDs != nil {
		t.clientIDCheckers = append(t.clientIDCheckers, r.clientIDs)
	}
	t.loginStore, t.ruleStore = findUserStore(auth), findUserStore(authz)
	t.authOnRegister = subscribers[AuthOnRegister](auth, PointAuthOnRegister)
	t.onAuth = subscribers[OnAuth](auth, PointOnAuth)
	t.decidesByTopic = true
	for _, s := range subscribers[AuthOnPublish](authz, PointAuthOnPublish) {
		if _, ok := s.call.(DecidesByTopic); !ok {
			t.decidesByTopic = false
		}
		try, _ := s.call.(TryAuthOnPublish)
		t.authOnPublish = append(t.authOnPublish, publishAuthorizer{s, try, mayWait(s.call, PointAuthOnPublish)})
	}
	t.authOnSubscribe = subscribers[AuthOnSubscribe](authz, PointAuthOnSubscribe)
	t.addDeliveryChecks(authz)
	t.onRegister = subscribers[OnRegister](r.plugins, PointOnRegister)
	t.onPublish = subscribers[OnPublish](r.plugins, PointOnPublish)
	t.onSubscribe = subscribers[OnSubscribe](r.plugins, PointOnSubscribe)
	t.onUnsubscribe = subscribers[OnUnsubscribe](r.plugins, PointOnUnsubscribe)
	t.onDeliver = subscribers[OnDeliver](r.plugins, PointOnDeliver)
	t.onOfflineMessage = subscribers[OnOfflineMessage](r.plugins, PointOnOfflineMessage)
	t.onMessageDrop = subscribers[OnMessageDrop](r.plugins, PointOnMessageDrop)
	t.onClientWakeup = subscribers[OnClientWakeup](r.plugins, PointOnClientWakeup)
	t.onClientOffline = subscribers[OnClientOffline](r.plugins, PointOnClientOffline)
	t.onClientGone = subscribers[OnClientGone](r.plugins, PointOnClientGone)
	t.onSessionExpired = subscribers[OnSessionExpired](r.plugins, PointOnSessionExpired)
	t.onTopicUnsubscribed = subscribers[OnTopicUnsubscribed](r.plugins, PointOnTopicUnsubscribed)
	t.mark()
	for _, p := range r.plugins {
		for _, point := range p.points {
			t.waits[point] = t.waits[point] || mayWait(p.value, point)
		}
	}
	t.addInterceptor(r.plugins)
	return t
}

// mayWait reports whether a plugin may wait at a hook.
func mayWait(plugin any, at Point) bool {
	if _, ok := plugin.(TryAuthOnPublish); ok && at == PointAuthOnPublish {
		return true
	}
	if w, ok := plugin.(Waits); ok {
		return w.Waits(at)
	}
	_, prompt := plugin.(Prompt)
	return !prompt
}

// subscribers returns the plugins that implement T and use the hook, nil if there are none.
func subscribers[T any](plugins []*plugin, at Point) []subscriber[T] {
	var out []subscriber[T]
	for _, p := range plugins {
		if v, ok := p.value.(T); ok && slices.Contains(p.points, at) {
			out = append(out, subscriber[T]{plugin: p, call: v})
		}
	}
	return out
}

// implements appends p to points if v has that hook.
func implements[T any](points []Point, v any, p Point) []Point {
	if _, ok := v.(T); ok {
		return append(points, p)
	}
	return points
}

// usedPoints returns the hooks at which v is called.
func usedPoints(v any) []Point {
	points := PointsOf(v)
	if s, ok := v.(Selective); ok {
		points = slices.DeleteFunc(points, func(p Point) bool { return !s.Uses(p) })
	}
	return points
}

// PointsOf returns the hooks that the plugin v implements.
func PointsOf(v any) []Point {
	var ps []Point
	if _, ok := v.(Interceptor); ok { // so that operators see who decides
		ps = []Point{PointAuthOnRegister, PointAuthOnPublish, PointAuthOnSubscribe}
	}
	ps = implements[AuthOnRegister](ps, v, PointAuthOnRegister)
	ps = implements[AuthOnPublish](ps, v, PointAuthOnPublish)
	ps = implements[AuthOnSubscribe](ps, v, PointAuthOnSubscribe)
	ps = implements[OnRegister](ps, v, PointOnRegister)
	ps = implements[OnPublish](ps, v, PointOnPublish)
	ps = implements[OnSubscribe](ps, v, PointOnSubscribe)
	ps = implements[OnUnsubscribe](ps, v, PointOnUnsubscribe)
	ps = implements[OnDeliver](ps, v, PointOnDeliver)
	ps = implements[OnAuth](ps, v, PointOnAuth)
	ps = implements[OnOfflineMessage](ps, v, PointOnOfflineMessage)
	ps = implements[OnMessageDrop](ps, v, PointOnMessageDrop)
	ps = implements[OnClientWakeup](ps, v, PointOnClientWakeup)
	ps = implements[OnClientOffline](ps, v, PointOnClientOffline)
	ps = implements[OnClientGone](ps, v, PointOnClientGone)
	ps = implements[OnSessionExpired](ps, v, PointOnSessionExpired)
	return implements[OnTopicUnsubscribed](ps, v, PointOnTopicUnsubscribed)
}
