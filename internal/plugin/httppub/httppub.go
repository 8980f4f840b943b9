// Package httppub is the plugin vmq_http_pub, which lets HTTP listeners accept messages. The plugin is only a switch and
// its settings: package web serves the requests, and package session publishes the messages.
package httppub

import (
	"context"

	"github.com/mqadmin/mqadmin/internal/base/redact"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/plugin"
)

// Name is the name of the plugin in plugins.<name>.
const Name = "vmq_http_pub"

// Kind describes the plugin.
func Kind() plugin.Kind {
	return plugin.Kind{Name: Name, Open: func(plugin.Env, *config.Config) (plugin.Instance, error) { return instance{}, nil }}
}

// instance has no state. HTTP listeners check for each request whether the plugin is enabled.
type instance struct{ plugin.NoFiles }

func (instance) Hooks() any                      { return nil }
func (instance) Run(ctx context.Context)         { <-ctx.Done() }
func (instance) Check(_, _ *config.Config) error { return nil }
func (instance) Configure(_, _ *config.Config)   {}

// Credentials identify the MQTT client in whose name a message is published.
type Credentials struct {
	ClientID, Username string
	Password           redact.Secret
}

// Settings are the plugin's settings for one HTTP listener.
type Settings struct {
	Mountpoint string
	// AuthPlugins authenticate the client. If it is empty, all enabled plugins do.
	AuthPlugins []string
	// Predefined is the client that publishes all messages. If it is nil, each request names its client.
	Predefined *Credentials
}

// ReadSettings returns the settings of the listener with the given key, such as listener.http.default. The listener's
// own settings override vmq_http_pub.*.
func ReadSettings(c *config.Config, listenerKey string) Settings {
	read := func(name string) string {
		if own := listenerKey + ".http_modules.vmq_http_pub." + name; c.IsSet(own) {
			return c.String(own)
		}
		return c.String("vmq_http_pub." + name)
	}
	s := Settings{Mountpoint: read("mountpoint")}
	if name := read("mqtt_auth.auth_plugin"); name != "mqtt" {
		s.AuthPlugins = []string{name}
	}
	if read("mqtt_auth.mode") == "predefined" {
		s.Predefined = &Credentials{ClientID: read("mqtt_auth.client_id"), Username: read("mqtt_auth.user"), Password: redact.Secret(read("mqtt_auth.password"))}
	}
	return s
}
