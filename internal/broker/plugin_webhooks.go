package broker

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/mqadmin/mqadmin/internal/base/clienttls"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/plugin/webhooks"
)

// webhookPlugin joins the plugin with its settings.
type webhookPlugin struct{ *webhooks.Plugin }

func webhooksKind() pluginKind {
	return pluginKind{
		name: webhooks.Name, hooks: (*webhooks.Plugin)(nil),
		open: func(b *Broker, c *config.Config) (plugin, error) {
			p, err := webhooks.New(webhookConfig(c), webhooks.Options{
				Logger: b.log.With("part", "plugin"), Metrics: b.metrics, Changed: func() { b.hooks.Refresh(webhooks.Name) },
			})
			if err != nil {
				return nil, err
			}
			for _, e := range webhookEndpoints(c) {
				if err := p.Register(e); err != nil && !errors.Is(err, webhooks.ErrRegistered) {
					return nil, fmt.Errorf("%s at %s: %w", webhooks.Redact(e.URL), e.Hook, err)
				}
			}
			return webhookPlugin{p}, nil
		},
		check: func(c *config.Config) error { return webhookConfig(c).Check() },
	}
}

// webhookConfig reads the settings.
func webhookConfig(c *config.Config) webhooks.Config {
	cert, key := c.String("vmq_webhooks.certfile"), c.String("vmq_webhooks.keyfile") // or one file has both
	return webhooks.Config{
		MaxConnections: c.Int("vmq_webhooks.pool_max_connections"), IdleTimeout: c.Duration("vmq_webhooks.pool_timeout"),
		TLS: clienttls.Options{
			CAFile: c.String("vmq_webhooks.cafile"), CertFile: cmp.Or(cert, key), KeyFile: cmp.Or(key, cert),
			KeyPassword: c.String("vmq_webhooks.keyfile_password"), MinVersion: tlsVersion(c.Enum("vmq_webhooks.tls_version")),
			MaxIntermediates: c.Int("vmq_webhooks.depth"), LimitChain: true, Insecure: !c.Flag("vmq_webhooks.verify_peer"),
		},
		CheckRevoked: c.Flag("vmq_webhooks.use_crls"), MaxResponseSize: c.Bytes("vmq_webhooks.max_response_size"),
		MaxFailures: c.Int("vmq_webhooks.max_failures"), RetryInterval: c.Duration("vmq_webhooks.retry_interval"),
		OutageTimeout: c.Duration("vmq_webhooks.outage_timeout"), CacheSize: c.Int("vmq_webhooks.cache_size"),
		MaxNotifications: c.Int("vmq_webhooks.max_notifications"), MaxNotificationBytes: c.Bytes("vmq_webhooks.max_notification_bytes"),
	}
}

// webhookEndpoints are those of the settings, in the order of their names.
func webhookEndpoints(c *config.Config) []webhooks.Endpoint {
	var out []webhooks.Endpoint
	for _, name := range c.Names("vmq_webhooks") {
		key := "vmq_webhooks." + name + "."
		if s, ok := config.Lookup(key + "hook"); !ok || !c.IsSet(key+"hook") || s.Key != "vmq_webhooks.$name.hook" {
			continue // a setting of all endpoints
		}
		out = append(out, webhooks.Endpoint{
			Hook: c.Enum(key + "hook"), URL: c.String(key + "endpoint"), Base64: c.Flag(key + "base64encode"),
			NoPayload: c.Flag(key + "no_payload"), Timeout: c.Duration(key + "response_timeout"),
		})
	}
	return out
}

// Hooks implements plugin.
func (p webhookPlugin) Hooks() any { return p.Plugin }

// Files implements plugin.
func (p webhookPlugin) Files() []string {
	o := p.Config().TLS
	return slices.DeleteFunc([]string{o.CAFile, o.CertFile, o.KeyFile}, func(f string) bool { return f == "" })
}

// Reload implements plugin.
func (p webhookPlugin) Reload() error { return p.Plugin.Configure(p.Config()) }

// Check implements plugin.
func (p webhookPlugin) Check(before, after *config.Config) error {
	next := webhookConfig(after)
	if webhookConfig(before) == next {
		return nil
	}
	if err := next.Check(); err != nil {
		return fmt.Errorf("vmq_webhooks is not changed: %w", err)
	}
	return nil
}

// Configure implements plugin.
func (p webhookPlugin) Configure(before, after *config.Config) {
	if next := webhookConfig(after); webhookConfig(before) != next {
		_ = p.Plugin.Configure(next) // Check has found it good
	}
}
