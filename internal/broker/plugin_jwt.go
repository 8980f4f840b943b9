package broker

import (
	"net"
	"os"
	"strings"

	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/plugin/jwt"
	"github.com/mqadmin/mqadmin/internal/plugin/rights"
)

// tokenPlugin joins vmq_jwt with its settings.
type tokenPlugin struct{ *jwt.Plugin }

func jwtKind() pluginKind {
	return pluginKind{
		name: jwt.Name, hooks: (*jwt.Plugin)(nil),
		open: func(b *Broker, c *config.Config) (plugin, error) {
			if b.tokenRights == nil { // kept while the plugin is off: clients that are connected have theirs
				b.tokenRights = rights.New()
			}
			return tokenPlugin{jwt.New(jwtSettings(c), jwt.Options{
				ReadFile: os.ReadFile, Dial: new(net.Dialer).DialContext, Logger: b.log.With("part", "auth"), Metrics: b.metrics, Rights: b.tokenRights,
			})}, nil
		},
		check:      func(c *config.Config) error { return jwt.Check(jwtSettings(c), os.ReadFile) },
		checkFirst: true,
	}
}

// Hooks implements plugin.
func (p tokenPlugin) Hooks() any { return p.Plugin }

// Check implements plugin.
func (p tokenPlugin) Check(before, after *config.Config) error {
	next := jwtSettings(after)
	if jwtSettings(before) == next {
		return nil
	}
	return jwt.Check(next, os.ReadFile)
}

// Configure implements plugin.
func (p tokenPlugin) Configure(before, after *config.Config) {
	if next := jwtSettings(after); jwtSettings(before) != next {
		p.Plugin.Configure(next)
	}
}

func jwtSettings(c *config.Config) jwt.Settings {
	text := func(key string) string { return strings.TrimSpace(c.String("vmq_jwt." + key)) }
	return jwt.Settings{
		KeyFile: text("key_file"), SecretFile: text("secret_file"), SecretEncoding: c.Enum("vmq_jwt.secret_encoding"),
		Interval: c.Duration("vmq_jwt.reload_interval"),
		Source: jwt.Source{
			URL: text("jwks_url"), CAFile: text("jwks_cafile"), Refresh: c.Duration("vmq_jwt.jwks_refresh_interval"),
			Retry: c.Duration("vmq_jwt.jwks_retry_interval"), Timeout: c.Duration("vmq_jwt.jwks_timeout"),
		},
		Issuers: text("issuer"), Audiences: text("audience"), AudienceClaim: text("audience_claim"), Types: text("token_type"),
		Leeway: c.Duration("vmq_jwt.leeway"), RequireExpiry: c.Flag("vmq_jwt.require_expiry"), EndExpired: c.Flag("vmq_jwt.disconnect_expired"),
		UsernameClaim: text("username_claim"), ClientIDClaim: text("client_id_claim"),
		PublishClaims: text("publish_claim"), SubscribeClaims: text("subscribe_claim"),
		Publish: text("publish"), Subscribe: text("subscribe"), MaxPatterns: c.Int("vmq_jwt.max_patterns"),
	}
}
