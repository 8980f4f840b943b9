package broker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/clienttls"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/hook"
	"github.com/mqadmin/mqadmin/internal/message"
	"github.com/mqadmin/mqadmin/internal/packet"
	"github.com/mqadmin/mqadmin/internal/plugin/bridge"
	"github.com/mqadmin/mqadmin/internal/session"
)

const bridgeName = "vmq_bridge"

func bridgeKind() pluginKind {
	return pluginKind{
		name: bridgeName, open: func(b *Broker, c *config.Config) (plugin, error) {
			list, err := bridges(c)
			if err != nil {
				return nil, err
			}
			log := b.log.With("part", "bridge")
			p := &bridgePlugin{log: log, set: bridge.NewSet(bridgeHost{b}, log, b.metrics, b.losses)}
			p.set.Configure(list)
			return p, nil
		},
		check: func(c *config.Config) error {
			_, err := bridges(c)
			return err
		},
	}
}

// bridgePlugin runs the bridges of the settings.
type bridgePlugin struct {
	noFiles
	log *slog.Logger
	set *bridge.Set
}

// Hooks implements plugin: bridges are clients and need none.
func (p *bridgePlugin) Hooks() any { return nil }

// Run implements plugin.
func (p *bridgePlugin) Run(ctx context.Context) { p.set.Run(ctx) }

// bridgePatience is how long clients wait at a start until the bridges have subscribed.
const bridgePatience = 3 * time.Second

// awaitBridges lets the bridges subscribe before the first client publishes. Without a quorum only
// those can that have subscribed before, so none is awaited.
func (b *Broker) awaitBridges(ctx context.Context) {
	if !b.meta.Status().Quorum {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, bridgePatience)
	defer cancel()
	for _, p := range b.plugins.all() {
		if p, ok := p.(*bridgePlugin); ok {
			p.set.AwaitSubscribed(ctx)
		}
	}
}

// Check implements plugin.
func (p *bridgePlugin) Check(_, after *config.Config) error {
	_, err := bridges(after)
	return err
}

// Configure implements plugin.
func (p *bridgePlugin) Configure(_, after *config.Config) {
	list, err := bridges(after)
	if err != nil { // checked before
		p.log.Error("the settings of bridges cannot be used; those of before stay in force", "error", err)
		return
	}
	p.set.Configure(list)
}

// bridges returns those that the settings describe. One without an address is left out: so it
// can be removed at run time.
func bridges(c *config.Config) (out []*bridge.Config, err error) {
	for _, kind := range []string{"tcp", "ssl"} {
		for _, name := range c.Names("vmq_bridge." + kind) {
			key := "vmq_bridge." + kind + "." + name
			if c.String(key) == "" {
				continue
			}
			if slices.ContainsFunc(out, func(o *bridge.Config) bool { return o.Name == name }) {
				err = errors.Join(err, fmt.Errorf("%s: there is a tcp bridge of that name already", key))
			}
			one, problem := bridgeConfig(c, key, name)
			if problem != nil {
				err = errors.Join(err, fmt.Errorf("%s%w", key, problem))
			}
			if kind == "ssl" {
				one.TLS = bridgeTLS(c, key)
			}
			out = append(out, one)
		}
	}
	return out, err
}

func bridgeConfig(c *config.Config, key, name string) (*bridge.Config, error) {
	out := &bridge.Config{
		Name: name, Network: "tcp4", Address: c.String(key), Mountpoint: c.String(key + ".mountpoint"),
		ClientID: c.String(key + ".client_id"), CleanStart: c.Flag(key + ".cleansession"), KeepAlive: c.Duration(key + ".keepalive_interval"),
		Username: c.String(key + ".username"), Password: c.String(key + ".password"),
		Version: c.Enum(key + ".mqtt_version")[0] - '0', Private: c.Flag(key + ".try_private"),
		Retry: c.Duration(key + ".restart_timeout"), MaxWaiting: c.Int(key + ".max_outgoing_buffered_messages"),
	}
	if out.ClientID == "auto" {
		out.ClientID = ""
	}
	if out.MaxWaiting == 0 {
		out.MaxWaiting = -1
	}
	if c.Enum(key+".inet_version") == "inet6" {
		out.Network = "tcp6"
	}
	host, port, err := net.SplitHostPort(out.Address)
	if err != nil || host == "" || port == "" {
		return out, fmt.Errorf(": %q is no host:port", out.Address)
	}
	var errs []error
	for _, id := range c.Names(key + ".topic") {
		r, err := bridge.ParseRule(c.String(key + ".topic." + id))
		if err != nil {
			errs = append(errs, fmt.Errorf(".topic.%s: %w", id, err))
			continue
		}
		out.Rules = append(out.Rules, r)
	}
	return out, errors.Join(errs...)
}

// bridgeTLS are the settings of a ssl bridge.
func bridgeTLS(c *config.Config, key string) *clienttls.Options {
	return &clienttls.Options{
		CAFile: c.String(key + ".cafile"), CAPath: c.String(key + ".capath"), CertFile: c.String(key + ".certfile"), KeyFile: c.String(key + ".keyfile"),
		ServerName: c.String(key + ".sni"), MinVersion: tlsVersion(c.Enum(key + ".tls_version")),
		LimitChain: true, MaxIntermediates: c.Int(key + ".depth"), Insecure: c.Flag(key + ".insecure"),
	}
}

// clusterName identifies the cluster of this node. Bridges ask for each message.
func (b *Broker) clusterName() string {
	return b.meta.Cluster().String()
}

// greetBridge returns the properties by which the bridge of another cluster recognizes this one.
func (b *Broker) greetBridge(r *hook.Register) []message.UserProperty {
	for _, u := range r.User {
		if u.Name == bridge.Marker {
			return []message.UserProperty{{Name: bridge.Marker, Value: b.clusterName()}}
		}
	}
	return nil
}

// bridgeHost implements bridge.Broker.
type bridgeHost struct{ b *Broker }

// bridgeClient admits the bridges of this broker. They may do everything.
type bridgeClient struct {
	hook.Permit
	limits hook.RegisterModifiers
}

// AuthOnRegister allows, with the limits of the bridge.
func (c *bridgeClient) AuthOnRegister(context.Context, *hook.Register) (*hook.RegisterModifiers, hook.Result) {
	m := c.limits
	return &m, hook.Allow()
}

// Dial implements bridge.Broker.
func (h bridgeHost) Dial(c *bridge.Config) net.Conn {
	yes, none := true, 0
	hooks := hook.New(hook.Options{Logger: h.b.log.With("part", "hook")})
	_ = hooks.Attach("bridge", &bridgeClient{limits: hook.RegisterModifiers{ // it has hooks, and is the first
		UpgradeQoS: &yes, MaxMessageSize: &none, MaxMessageRate: &none, MaxInflightMessages: &none,
		MaxOnlineMessages: &c.MaxWaiting, MaxOfflineMessages: &c.MaxWaiting,
	}})
	near, far := bridge.Pipe()
	go h.b.sessions.Serve(far, &session.ListenerInfo{
		Listener: &session.Listener{Name: c.Name, Type: "bridge", Mountpoint: c.Mountpoint, AllowedVersions: []byte{packet.V5}, Internal: &session.Internal{}}, Chain: hooks.Default(),
	}, func() {}) // ends with the connection
	return near
}

// RunsElsewhere implements bridge.Broker.
func (h bridgeHost) RunsElsewhere(id message.SessionID) string {
	s, ok := h.b.meta.Session(id)
	if !ok || !s.IsConnected() || s.Owner == h.b.id.node {
		return ""
	}
	if m, ok := h.b.meta.Member(s.Owner); ok {
		return m.Name
	}
	return ""
}

// HasClient implements bridge.Broker.
func (h bridgeHost) HasClient(clientID string) bool {
	s, ok := h.b.meta.Session(message.SessionID{ClientID: clientID})
	return ok && s.IsConnected()
}

// Subscriptions implements bridge.Broker.
func (h bridgeHost) Subscriptions(id message.SessionID) []string {
	return hook.Filters(h.b.router.Subscriptions(id))
}

// Waiting implements bridge.Broker.
func (h bridgeHost) Waiting(id message.SessionID) int {
	i, _ := h.b.sessions.Get(id)
	return i.Pending + i.Inflight
}

// Cluster implements bridge.Broker.
func (h bridgeHost) Cluster() string { return h.b.clusterName() }
