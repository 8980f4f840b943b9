package webhooks

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/mqadmin/mqadmin/internal/base/outbound"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/plugin"
)

// instance applies the settings vmq_webhooks.* to the Plugin.
type instance struct{ *Plugin }

// Kind describes the plugin vmq_webhooks.
func Kind() plugin.Kind {
	return plugin.Kind{
		Name: Name, Hooks: (*Plugin)(nil),
		Open: func(env plugin.Env, c *config.Config) (plugin.Instance, error) {
			p, err := New(readConfig(c), Options{
				Logger: env.Logger.With("part", "plugin"), Metrics: env.Metrics, Changed: env.OnHooksChanged,
			})
			if err != nil {
				return nil, err
			}
			for _, e := range readEndpoints(c) {
				if err := p.Register(e); err != nil && !errors.Is(err, ErrRegistered) {
					return nil, fmt.Errorf("%s at %s: %w", Redact(e.URL), e.Hook, err)
				}
			}
			return instance{p}, nil
		},
		CheckSettings: func(c *config.Config) error { return readConfig(c).Check() },
	}
}

// readConfig reads the settings.
func readConfig(c *config.Config) Config {
	cert, key := c.String("vmq_webhooks.certfile"), c.String("vmq_webhooks.keyfile") // one file may contain both
	return Config{
		MaxConnections: c.Int("vmq_webhooks.pool_max_connections"), IdleTimeout: c.Duration("vmq_webhooks.pool_timeout"),
		TLS: outbound.TLS{
			CAFile: c.String("vmq_webhooks.cafile"), CertFile: cmp.Or(cert, key), KeyFile: cmp.Or(key, cert),
			KeyPassword: c.Secret("vmq_webhooks.keyfile_password"), MinVersion: outbound.ParseTLSVersion(c.Enum("vmq_webhooks.tls_version")),
			MaxIntermediates: c.Int("vmq_webhooks.depth"), LimitChain: true, Insecure: !c.Flag("vmq_webhooks.verify_peer"),
		},
		CheckRevoked: c.Flag("vmq_webhooks.use_crls"), MaxResponseSize: c.Bytes("vmq_webhooks.max_response_size"),
		MaxFailures: c.Int("vmq_webhooks.max_failures"), RetryInterval: c.Duration("vmq_webhooks.retry_interval"),
		OutageTimeout: c.Duration("vmq_webhooks.outage_timeout"), CacheSize: c.Int("vmq_webhooks.cache_size"),
		MaxNotifications: c.Int("vmq_webhooks.max_notifications"), MaxNotificationBytes: c.Bytes("vmq_webhooks.max_notification_bytes"),
	}
}

// readEndpoints returns the configured endpoints, sorted by name.
func readEndpoints(c *config.Config) []Endpoint {
	var out []Endpoint
	for _, name := range c.Names("vmq_webhooks") {
		key := "vmq_webhooks." + name + "."
		if s, ok := config.Lookup(key + "hook"); !ok || !c.IsSet(key+"hook") || s.Key != "vmq_webhooks.$name.hook" {
			continue // a setting of all endpoints
		}
		out = append(out, Endpoint{
			Hook: c.Enum(key + "hook"), URL: c.String(key + "endpoint"), Base64: c.Flag(key + "base64encode"),
			NoPayload: c.Flag(key + "no_payload"), Timeout: c.Duration(key + "response_timeout"),
		})
	}
	return out
}

// Hooks implements plugin.Instance.
func (p instance) Hooks() any { return p.Plugin }

// Files implements plugin.Instance.
func (p instance) Files() []string {
	o := p.Config().TLS
	return slices.DeleteFunc([]string{o.CAFile, o.CertFile, o.KeyFile}, func(f string) bool { return f == "" })
}

// Reload implements plugin.Instance.
func (p instance) Reload() error { return p.Plugin.Configure(p.Config()) }

// Check implements plugin.Instance.
func (p instance) Check(before, after *config.Config) error {
	next := readConfig(after)
	if readConfig(before) == next {
		return nil
	}
	if err := next.Check(); err != nil {
		return fmt.Errorf("vmq_webhooks was not changed: %w", err)
	}
	return nil
}

// Configure implements plugin.Instance.
func (p instance) Configure(before, after *config.Config) {
	if next := readConfig(after); readConfig(before) != next {
		_ = p.Plugin.Configure(next) // Check has validated the settings
	}
}
