package hook

import (
	"cmp"
	"fmt"
	"runtime/debug"
	"sync/atomic"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// Chain calls the plugins for the sessions of one listener. Changes of the
// Registry take effect at once, so a session keeps its Chain. A nil Chain, like
// one without plugins, refuses all requests and notifies no plugin.
type Chain struct {
	registry    *Registry
	auth, authz []string
	table       atomic.Pointer[table]
}

// subscriber is one plugin at one hook.
type subscriber[T any] struct {
	plugin *plugin
	call   T
}

// publishAuthorizer is one plugin at auth_on_publish.
type publishAuthorizer struct {
	subscriber[AuthOnPublish]
	try   TryAuthOnPublish // nil if the plugin does not implement it
	waits bool             // AuthOnPublish may wait
}

// table is the immutable content of a Chain. Hooks without plugins are nil.
type table struct {
	used [numPoints]bool
	// waits: a plugin at the hook may wait, for example for another host.
	waits [numPoints]bool
	// decidesByTopic: all of authOnPublish implement DecidesByTopic.
	decidesByTopic bool

	// interceptor is the zero value unless a program embeds the broker.
	interceptor subscriber[Interceptor]
	interests   Interests

	// loginStore and ruleStore are the zero value unless the chain uses a UserStore for logins, or for topics.
	loginStore, ruleStore subscriber[UserStore]

	denySources      []DenySource
	clientIDCheckers []ClientIDChecker
	readRuleSources  []ReadRuleSource
	deliveryCheckers []subscriber[DeliveryChecker]

	authOnRegister      []subscriber[AuthOnRegister]
	authOnPublish       []publishAuthorizer
	authOnSubscribe     []subscriber[AuthOnSubscribe]
	onAuth              []subscriber[OnAuth]
	onDeliver           []subscriber[OnDeliver]
	onUnsubscribe       []subscriber[OnUnsubscribe]
	onRegister          []subscriber[OnRegister]
	onPublish           []subscriber[OnPublish]
	onSubscribe         []subscriber[OnSubscribe]
	onOfflineMessage    []subscriber[OnOfflineMessage]
	onMessageDrop       []subscriber[OnMessageDrop]
	onClientWakeup      []subscriber[OnClientWakeup]
	onClientOffline     []subscriber[OnClientOffline]
	onClientGone        []subscriber[OnClientGone]
	onSessionExpired    []subscriber[OnSessionExpired]
	onTopicUnsubscribed []subscriber[OnTopicUnsubscribed]
}

// mark sets used.
func (t *table) mark() {
	for p, n := range [numPoints]int{
		PointAuthOnRegister: len(t.authOnRegister), PointAuthOnPublish: len(t.authOnPublish),
		PointAuthOnSubscribe: len(t.authOnSubscribe), PointOnRegister: len(t.onRegister),
		PointOnPublish: len(t.onPublish), PointOnSubscribe: len(t.onSubscribe),
		PointOnUnsubscribe: len(t.onUnsubscribe), PointOnDeliver: len(t.onDeliver),
		PointOnAuth: len(t.onAuth), PointOnOfflineMessage: len(t.onOfflineMessage),
		PointOnMessageDrop: len(t.onMessageDrop), PointOnClientWakeup: len(t.onClientWakeup),
		PointOnClientOffline: len(t.onClientOffline), PointOnClientGone: len(t.onClientGone),
		PointOnSessionExpired: len(t.onSessionExpired), PointOnTopicUnsubscribed: len(t.onTopicUnsubscribed),
	} {
		t.used[p] = n > 0
	}
}

// load returns the current table, nil for a nil Chain.
func (c *Chain) load() *table {
	if c == nil {
		return nil
	}
	return c.table.Load()
}

// Has reports whether a plugin uses the hook. Otherwise the caller need not
// build a request.
func (c *Chain) Has(p Point) bool {
	t := c.load()
	return t != nil && p < numPoints && t.used[p]
}

// MayWait reports whether a call of the hook may wait. Before such a call the
// reader of a connection writes the packets that it has delayed.
func (c *Chain) MayWait(p Point) bool {
	t := c.load()
	return t != nil && p < numPoints && t.waits[p]
}

const unknownMethod = "no plugin supports the authentication method"

// exhausted refuses a request that no plugin has decided. cause is the first one that a plugin
// gave; it may be empty.
func exhausted(cause string) Result {
	return Deny(packet.NotAuthorized, "").Because(cmp.Or(cause, "no plugin allows it"))
}

// invalid reports a modifier that is not valid, and refuses the operation.
func (c *Chain) invalid(p *plugin, at Point, err error) Result {
	p.errors.Inc()
	c.registry.log.Error("a plugin returned an invalid modifier (a value that it wants to change), so the operation is refused",
		"plugin", p.name, "hook", at.String(), "error", err)
	return Deny(packet.NotAuthorized, "").Because("plugin " + p.name + " returned an invalid modifier")
}

// guard calls one plugin. A panic is reported and refuses the operation.
func guard[T, M any](c *Chain, s subscriber[T], at Point, ask func(T) (M, Result)) (m M, r Result) {
	defer func() {
		if v := recover(); v != nil {
			var none M
			m, r = none, c.refusePanicked(s.plugin, at, v)
		}
	}()
	m, r = ask(s.call)
	return m, completeRefusal(r, s.plugin)
}

// refusePanicked reports the panic of a plugin and returns the refusal that
// takes the place of its answer.
func (c *Chain) refusePanicked(p *plugin, at Point, v any) Result {
	c.panicked(p, at, v)
	return Deny(packet.NotAuthorized, "").Because("plugin " + p.name + " panicked")
}

// completeRefusal adds a reason code and a cause to a refusal without them.
func completeRefusal(r Result, p *plugin) Result {
	if r.Verdict != Refuse {
		return r
	}
	if r.Reason < 0x80 {
		r.Reason = packet.NotAuthorized
	}
	if r.Cause == "" {
		r.Cause = "plugin " + p.name + " refuses it"
		if r.Text != "" {
			r.Cause += ": " + r.Text
		}
	}
	return r
}

// notify calls every plugin, also after a panic of one.
func notify[T any](c *Chain, subs []subscriber[T], at Point, call func(T)) {
	for _, s := range subs {
		func() {
			defer func() {
				if v := recover(); v != nil {
					c.panicked(s.plugin, at, v)
				}
			}()
			call(s.call)
		}()
	}
}

// panicked counts and logs a panic, and passes it to Options.OnPanic.
func (c *Chain) panicked(p *plugin, at Point, v any) {
	p.errors.Inc()
	c.registry.log.Error("plugin panicked", "plugin", p.name, "hook", at.String(), "panic", fmt.Sprint(v))
	c.registry.onPanic(p.name, at, v, debug.Stack())
}

// The methods of Chain for hooks that only notify. They call all plugins.

// OnRegister notifies the plugins that the client is connected.
func (c *Chain) OnRegister(r *Register) {
	if t := c.load(); t != nil {
		notify(c, t.onRegister, PointOnRegister, func(h OnRegister) { h.OnRegister(r) })
	}
}

// OnPublish notifies the plugins that the message was accepted.
func (c *Chain) OnPublish(p *Publish) {
	if t := c.load(); t != nil {
		notify(c, t.onPublish, PointOnPublish, func(h OnPublish) { h.OnPublish(p) })
	}
}

// OnSubscribe notifies the plugins that the SUBSCRIBE was answered.
func (c *Chain) OnSubscribe(s *Subscribe) {
	if t := c.load(); t != nil {
		notify(c, t.onSubscribe, PointOnSubscribe, func(h OnSubscribe) { h.OnSubscribe(s) })
	}
}

// OnOfflineMessage notifies the plugins that a message was queued for an offline session.
func (c *Chain) OnOfflineMessage(m *Message) {
	if t := c.load(); t != nil {
		notify(c, t.onOfflineMessage, PointOnOfflineMessage, func(h OnOfflineMessage) { h.OnOfflineMessage(m) })
	}
}

// OnMessageDrop notifies the plugins that a message was dropped.
func (c *Chain) OnMessageDrop(m *Message) {
	if t := c.load(); t != nil {
		notify(c, t.onMessageDrop, PointOnMessageDrop, func(h OnMessageDrop) { h.OnMessageDrop(m) })
	}
}

// OnClientWakeup notifies the plugins that a connection was attached to its session.
func (c *Chain) OnClientWakeup(id message.SessionID) {
	if t := c.load(); t != nil {
		notify(c, t.onClientWakeup, PointOnClientWakeup, func(h OnClientWakeup) { h.OnClientWakeup(id) })
	}
}

// OnClientOffline notifies the plugins that a durable session lost its connection.
func (c *Chain) OnClientOffline(id message.SessionID) {
	if t := c.load(); t != nil {
		notify(c, t.onClientOffline, PointOnClientOffline, func(h OnClientOffline) { h.OnClientOffline(id) })
	}
}

// OnClientGone notifies the plugins that a clean session has ended.
func (c *Chain) OnClientGone(id message.SessionID) {
	if t := c.load(); t != nil {
		notify(c, t.onClientGone, PointOnClientGone, func(h OnClientGone) { h.OnClientGone(id) })
	}
}

// OnSessionExpired notifies the plugins that a durable session was deleted by its expiry.
func (c *Chain) OnSessionExpired(id message.SessionID) {
	if t := c.load(); t != nil {
		notify(c, t.onSessionExpired, PointOnSessionExpired, func(h OnSessionExpired) { h.OnSessionExpired(id) })
	}
}

// OnTopicUnsubscribed notifies the plugins of removed filters.
func (c *Chain) OnTopicUnsubscribed(id message.SessionID, filters []string) {
	if t := c.load(); t != nil {
		notify(c, t.onTopicUnsubscribed, PointOnTopicUnsubscribed, func(h OnTopicUnsubscribed) {
			h.OnTopicUnsubscribed(id, filters)
		})
	}
}
