package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/clienttls"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/plugin/bridge"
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
			p := &bridgePlugin{log: log, set: bridge.NewSet(bridgeHost{b}, log, b.metrics, b.bridgeSessions.losses)}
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

// Hooks implements plugin: bridges need none.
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

func bridgeTypes() []string { return []string{"tcp", "ssl"} }

// bridges returns those that the settings describe. One without an address is left out: so it
// can be removed at run time.
func bridges(c *config.Config) (out []*bridge.Config, err error) {
	for _, kind := range bridgeTypes() {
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
		Retry: c.Duration(key + ".restart_timeout"), MaxWaiting: bridgeQueueLimit(c, key),
		MaxInflight: c.Int(key + ".max_inflight_messages"), MaxRate: c.Int(key + ".max_message_rate"),
		AnswerTimeout: c.Duration(key + ".answer_timeout"), MaxAttempts: c.Int(key + ".max_attempts"),
		MaxMessageSize: int(c.Bytes("max_message_size")), MaxTopicLevels: c.Int("topic_max_depth"),
	}
	if out.ClientID == "auto" {
		out.ClientID = ""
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

// bridgeQueueLimit returns how many messages may wait for a bridge, -1 for no limit.
func bridgeQueueLimit(c *config.Config, key string) int {
	return cmp.Or(c.Int(key+".max_outgoing_buffered_messages"), -1)
}

// bridgeTLS are the settings of a ssl bridge.
func bridgeTLS(c *config.Config, key string) *clienttls.Options {
	return &clienttls.Options{
		CAFile: c.String(key + ".cafile"), CAPath: c.String(key + ".capath"), CertFile: c.String(key + ".certfile"), KeyFile: c.String(key + ".keyfile"),
		ServerName: c.String(key + ".sni"), MinVersion: tlsVersion(c.Enum(key + ".tls_version")),
		LimitChain: true, MaxIntermediates: c.Int(key + ".depth"), Insecure: c.Flag(key + ".insecure"), ALPN: c.String(key + ".alpn"),
	}
}
