// Package webhooks calls HTTP endpoints to authorize clients and to report events. It implements VerneMQ's vmq_webhooks,
// with the same requests and responses. An authorization request delays only the client that it concerns, and
// notifications are sent from a queue. A circuit breaker skips endpoints that are down (see target). Positive responses
// are cached for as long as the endpoint allows (see cache).
package webhooks

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/redact"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/plugin/vernemq"
)

// Name is that of the plugin in settings, logs and metrics.
const Name = "vmq_webhooks"

// Errors of Register and Deregister.
var (
	// ErrRegistered: the endpoint is registered for that hook.
	ErrRegistered = errors.New("endpoint is already registered")
	// ErrNotRegistered: there is no such endpoint at that hook.
	ErrNotRegistered = errors.New("endpoint is not registered")
	// ErrEndpoint: the endpoint cannot be called as it is described.
	ErrEndpoint = errors.New("endpoint cannot be used")
)

// Endpoint is one URL that is called for one hook.
type Endpoint struct {
	Hook, URL string
	// Base64 encodes the payload, in both directions.
	Base64 bool
	// NoPayload leaves the payload out of auth_on_publish.
	NoPayload bool
	// Timeout is how long the answer may take, connecting included.
	Timeout time.Duration
}

// Options are the settings and collaborators of the plugin.
type Options struct {
	Logger  *slog.Logger
	Metrics *metrics.Registry
	// Changed is called when endpoints have come or gone: the host asks Uses again.
	Changed func()
}

// Plugin calls the endpoints. Its methods that are named after hooks are for a
// hook.Registry.
type Plugin struct {
	log     *slog.Logger
	o       Options
	count   *counters
	cache   *cache
	notices *notices
	client  atomic.Pointer[client]
	table   atomic.Pointer[table]

	mu      sync.Mutex // guards the fields below, and changes of table
	targets map[string]*target
}

// table has the endpoints of each hook in the order in which they are called. It is
// replaced, never changed.
type table [vernemq.HookCount][]*endpoint

// endpoint is an Endpoint that is registered.
type endpoint struct {
	Endpoint
	hook   vernemq.Hook
	target *target
	// hits and misses are those of the cache.
	hits, misses atomic.Uint64
}

// New returns a plugin without endpoints.
func New(c Config, o Options) (*Plugin, error) {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Changed == nil {
		o.Changed = func() {}
	}
	cl, err := newClient(c)
	if err != nil {
		return nil, err
	}
	p := &Plugin{log: o.Logger.With("plugin", Name), o: o, targets: map[string]*target{}}
	p.client.Store(cl)
	p.table.Store(&table{})
	p.cache = newCache(c.CacheSize)
	p.notices = newNotices(p)
	p.count = newCounters(o.Metrics, p)
	return p, nil
}

// Configure changes the settings, and reads certificates again. Requests under way end with
// the former ones. On an error, which is logged, these stay in force.
func (p *Plugin) Configure(c Config) error {
	cl, err := newClient(c)
	if err != nil {
		p.log.Error("the new webhook settings cannot be used; the previous settings remain in use", "error", err)
		return err
	}
	former := p.client.Swap(cl)
	p.cache.resize(c.CacheSize)
	former.transport.CloseIdleConnections()
	return nil
}

// Config returns the settings in force.
func (p *Plugin) Config() Config { return p.client.Load().Config }

// Check returns an error if the settings cannot be used.
func (c Config) Check() error {
	_, err := newClient(c)
	return err
}

// Run sends notifications until ctx ends, and then those that wait, for a moment.
func (p *Plugin) Run(ctx context.Context) {
	<-ctx.Done()
	p.notices.finish()
	p.client.Load().transport.CloseIdleConnections()
}

// Register adds an endpoint behind those that the hook has.
func (p *Plugin) Register(e Endpoint) error { return p.register(e, false) }

// CheckRegister returns the error that Register would return.
func (p *Plugin) CheckRegister(e Endpoint) error { return p.register(e, true) }

// ErrOtherOptions is the ErrRegistered for an endpoint that is registered with options other than the requested ones.
var ErrOtherOptions = fmt.Errorf("%w with other options", ErrRegistered)

func (p *Plugin) register(e Endpoint, dryRun bool) error {
	h, ok := vernemq.ParseHook(e.Hook)
	if !ok {
		return fmt.Errorf("%w: unknown hook %q", ErrEndpoint, e.Hook)
	}
	u, err := parseURL(e.URL)
	if err != nil {
		return err
	}
	if e.Timeout <= 0 {
		return fmt.Errorf("%w: response_timeout must be greater than 0", ErrEndpoint)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	next := *p.table.Load()
	switch i := slices.IndexFunc(next[h], func(o *endpoint) bool { return o.URL == e.URL }); {
	case i >= 0 && next[h][i].Endpoint != e:
		return ErrOtherOptions
	case i >= 0:
		return ErrRegistered
	case dryRun:
		return nil
	}
	t := p.targets[e.URL]
	if t == nil {
		t = newTarget(u, p.notices.group.Go)
		p.targets[e.URL] = t
	}
	next[h] = append(slices.Clip(next[h]), &endpoint{Endpoint: e, hook: h, target: t})
	p.replace(&next)
	return nil
}

// Deregister removes an endpoint, and its cached answers. The URL is that of Register, or of
// Endpoints.
func (p *Plugin) Deregister(hookName, address string) error {
	return p.deregister(hookName, address, false)
}

// CheckDeregister returns the error that Deregister would return.
func (p *Plugin) CheckDeregister(hookName, address string) error {
	return p.deregister(hookName, address, true)
}

func (p *Plugin) deregister(hookName, address string, dryRun bool) error {
	h, ok := vernemq.ParseHook(hookName)
	if !ok {
		return fmt.Errorf("%w: unknown hook %q", ErrEndpoint, hookName)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	next := *p.table.Load()
	i := slices.IndexFunc(next[h], func(o *endpoint) bool { return o.URL == address })
	if i < 0 && strings.Contains(address, redact.Mask) {
		isShownSo := func(o *endpoint) bool { return Redact(o.URL) == Redact(address) }
		if i = slices.IndexFunc(next[h], isShownSo); i >= 0 && slices.ContainsFunc(next[h][i+1:], isShownSo) {
			return fmt.Errorf("%w: several endpoints have the same masked URL %s; give the full URL, including its credentials and query",
				ErrEndpoint, address)
		}
	}
	if i < 0 {
		return ErrNotRegistered
	}
	if dryRun {
		return nil
	}
	gone := next[h][i]
	next[h] = slices.Delete(slices.Clone(next[h]), i, i+1)
	if !next.has(gone.target) {
		gone.target.removed.Store(true)
		delete(p.targets, gone.URL)
	}
	p.replace(&next)
	p.cache.clear(func(k *cacheKey, _ *grant) bool { return k.endpoint == gone })
	return nil
}

// has reports whether any endpoint has the target.
func (t *table) has(g *target) bool {
	return slices.ContainsFunc(t[:], func(list []*endpoint) bool {
		return slices.ContainsFunc(list, func(e *endpoint) bool { return e.target == g })
	})
}

// replace puts a table in force. The caller has locked p.mu.
func (p *Plugin) replace(next *table) {
	p.table.Store(next)
	p.o.Changed()
}

// Endpoints returns the registered endpoints by hook, in the order of their calls. Passwords in
// URLs are hidden.
func (p *Plugin) Endpoints() []Endpoint {
	var out []Endpoint
	for _, list := range p.table.Load() {
		for _, e := range list {
			shown := e.Endpoint
			shown.URL = Redact(e.URL)
			out = append(out, shown)
		}
	}
	return out
}

// Uses implements hook.Selective.
func (p *Plugin) Uses(at hook.Point) bool {
	for h, list := range p.table.Load() {
		if len(list) > 0 && vernemq.Hook(h).Point() == at {
			return true
		}
	}
	return false
}

// Waits implements hook.Waits: notifications never wait.
func (p *Plugin) Waits(at hook.Point) bool {
	switch at {
	case hook.PointAuthOnRegister, hook.PointAuthOnPublish, hook.PointAuthOnSubscribe, hook.PointOnAuth, hook.PointOnUnsubscribe, hook.PointOnDeliver:
		return true
	default:
		return false
	}
}

// parseURL reads the URL of an endpoint.
func parseURL(address string) (*url.URL, error) {
	u, err := url.Parse(address)
	switch {
	case err != nil: // the error has the URL, and so a password perhaps
		return nil, fmt.Errorf("%w: expected a URL such as http://127.0.0.1:8080/mqtt", ErrEndpoint)
	case u.Scheme != "http" && u.Scheme != "https", u.Host == "":
		return nil, fmt.Errorf("%w: expected a URL such as http://127.0.0.1:8080/mqtt, not %.200q", ErrEndpoint, Redact(address))
	}
	return u, nil
}

// Redact hides the credentials and the query of a URL.
func Redact(address string) string { return redact.Endpoint(address) }

// passFrom leaves a question to the next plugin, because no endpoint is registered for h. That is
// often forgotten for one of the two protocol versions.
func passFrom(h vernemq.Hook) hook.Result {
	return hook.Pass().Because("no webhook is registered for " + h.String())
}

// isAsked reports whether the hook decides something. All others only notify.
func isAsked(h vernemq.Hook) bool {
	switch h {
	case vernemq.AuthOnRegister, vernemq.AuthOnPublish, vernemq.AuthOnSubscribe, vernemq.OnUnsubscribe, vernemq.OnDeliver,
		vernemq.AuthOnRegister5, vernemq.AuthOnPublish5, vernemq.AuthOnSubscribe5, vernemq.OnUnsubscribe5, vernemq.OnDeliver5, vernemq.OnAuth5:
		return true
	default:
		return false
	}
}

// isCached reports whether an endpoint may allow its answer to be kept.
func isCached(h vernemq.Hook) bool {
	switch h {
	case vernemq.AuthOnRegister, vernemq.AuthOnPublish, vernemq.AuthOnSubscribe, vernemq.AuthOnRegister5, vernemq.AuthOnPublish5, vernemq.AuthOnSubscribe5:
		return true
	default:
		return false
	}
}
