package jwt

import (
	"net"
	"net/http"
	"os"
	"strings"
	"sync"

	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/plugin"
	"github.com/mqadmin/mqadmin/internal/plugin/rights"
)

// Kind describes the plugin vmq_jwt.
func Kind() plugin.Kind {
	cache := sync.OnceValue(rights.New) // connected clients keep their permissions while the plugin is disabled
	return plugin.Kind{
		Name: Name, Hooks: (*Plugin)(nil),
		Open: func(env plugin.Env, c *config.Config) (plugin.Instance, error) {
			return instance{New(readSettings(c), Options{
				ReadFile: os.ReadFile, Dial: new(net.Dialer).DialContext, Proxy: http.ProxyFromEnvironment,
				Logger: env.Logger.With("part", "auth"), Metrics: env.Metrics, Rights: cache(),
			})}, nil
		},
		CheckFiles:      func(c *config.Config) error { return Check(readSettings(c), os.ReadFile) },
		NeedsValidFiles: true,
	}
}

// instance applies the settings vmq_jwt.* to the Plugin.
type instance struct{ *Plugin }

// Hooks implements plugin.Instance.
func (p instance) Hooks() any { return p.Plugin }

// Check implements plugin.Instance.
func (p instance) Check(before, after *config.Config) error {
	next := readSettings(after)
	if readSettings(before) == next {
		return nil
	}
	return Check(next, os.ReadFile)
}

// Configure implements plugin.Instance.
func (p instance) Configure(before, after *config.Config) {
	if next := readSettings(after); readSettings(before) != next {
		p.Plugin.Configure(next)
	}
}

func readSettings(c *config.Config) Settings {
	text := func(key string) string { return strings.TrimSpace(c.String("vmq_jwt." + key)) }
	return Settings{
		KeyFile: text("key_file"), SecretFile: text("secret_file"), SecretEncoding: c.Enum("vmq_jwt.secret_encoding"),
		Interval: c.Duration("vmq_jwt.reload_interval"),
		Source: Source{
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
