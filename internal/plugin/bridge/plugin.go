package bridge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/mqadmin/mqadmin/internal/base/outbound"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/plugin"
)

// Name is the name of the plugin in plugins.<name>.
const Name = "vmq_bridge"

// Kind describes the plugin vmq_bridge. Its bridges connect to host and count lost messages in losses.
func Kind(host Broker, losses *Losses) plugin.Kind {
	return plugin.Kind{
		Name: Name,
		Open: func(env plugin.Env, c *config.Config) (plugin.Instance, error) {
			list, err := readConfigs(c)
			if err != nil {
				return nil, err
			}
			set := NewSet(host, env.Logger.With("part", "bridge"), env.Metrics, losses)
			set.Configure(list)
			return &Plugin{Set: set}, nil
		},
		CheckSettings: func(c *config.Config) error {
			_, err := readConfigs(c)
			return err
		},
	}
}

// Plugin runs the bridges that the settings vmq_bridge.* describe.
type Plugin struct {
	plugin.NoFiles
	Set *Set
}

// Hooks implements plugin.Instance: bridges need none.
func (p *Plugin) Hooks() any { return nil }

// Run implements plugin.Instance.
func (p *Plugin) Run(ctx context.Context) { p.Set.Run(ctx) }

// Check implements plugin.Instance.
func (p *Plugin) Check(_, after *config.Config) error {
	_, err := readConfigs(after)
	return err
}

// Configure implements plugin.Instance.
func (p *Plugin) Configure(_, after *config.Config) {
	list, err := readConfigs(after)
	if err != nil { // Check has validated the settings
		p.Set.log.Error("the new bridge settings cannot be used; the previous settings remain in use", "error", err)
		return
	}
	p.Set.Configure(list)
}

func transports() []string { return []string{"tcp", "ssl"} }

// readConfigs returns the configured bridges. It skips a bridge with an empty address, so that an operator can remove
// one at run time.
func readConfigs(c *config.Config) (out []*Config, err error) {
	for _, kind := range transports() {
		for _, name := range c.Names("vmq_bridge." + kind) {
			key := "vmq_bridge." + kind + "." + name
			if c.String(key) == "" {
				continue
			}
			if slices.ContainsFunc(out, func(o *Config) bool { return o.Name == name }) {
				err = errors.Join(err, fmt.Errorf("%s: a tcp bridge with this name already exists", key))
			}
			one, problem := readConfig(c, key, name)
			if problem != nil {
				err = errors.Join(err, fmt.Errorf("%s%w", key, problem))
			}
			if kind == "ssl" {
				one.TLS = readTLS(c, key)
			}
			out = append(out, one)
		}
	}
	return out, err
}

func readConfig(c *config.Config, key, name string) (*Config, error) {
	out := &Config{
		Name: name, Network: "tcp4", Address: c.String(key), Mountpoint: c.String(key + ".mountpoint"),
		ClientID: c.String(key + ".client_id"), CleanStart: c.Flag(key + ".cleansession"), KeepAlive: c.Duration(key + ".keepalive_interval"),
		Username: c.String(key + ".username"), Password: c.Secret(key + ".password"),
		Version: c.Enum(key + ".mqtt_version")[0] - '0', Private: c.Flag(key + ".try_private"),
		Retry: c.Duration(key + ".restart_timeout"), MaxWaiting: readQueueLimit(c, key),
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
		return out, fmt.Errorf(": %q is not in the form host:port", out.Address)
	}
	var errs []error
	for _, id := range c.Names(key + ".topic") {
		r, err := ParseRule(c.String(key + ".topic." + id))
		if err != nil {
			errs = append(errs, fmt.Errorf(".topic.%s: %w", id, err))
			continue
		}
		out.Rules = append(out.Rules, r)
	}
	return out, errors.Join(errs...)
}

// findKey returns the key of the bridge to which a session belongs, "" if the settings have none.
func findKey(c *config.Config, id message.SessionID) string {
	for _, kind := range transports() {
		key := "vmq_bridge." + kind + "." + strings.TrimPrefix(id.ClientID, message.BridgePrefix)
		if c.IsSet(key) && c.String(key) != "" && c.String(key+".mountpoint") == id.Mountpoint {
			return key
		}
	}
	return ""
}

// IsConfigured reports whether the settings have the bridge that owns a session.
func IsConfigured(c *config.Config, id message.SessionID) bool { return findKey(c, id) != "" }

// QueueLimit returns how many messages may wait in the session of a bridge, or -1 for no limit.
func QueueLimit(c *config.Config, id message.SessionID) int {
	if key := findKey(c, id); key != "" {
		return readQueueLimit(c, key)
	}
	return -1
}

func readQueueLimit(c *config.Config, key string) int {
	return cmp.Or(c.Int(key+".max_outgoing_buffered_messages"), -1)
}

// readTLS returns the TLS options of an ssl bridge.
func readTLS(c *config.Config, key string) *outbound.TLS {
	return &outbound.TLS{
		CAFile: c.String(key + ".cafile"), CAPath: c.String(key + ".capath"), CertFile: c.String(key + ".certfile"), KeyFile: c.String(key + ".keyfile"),
		ServerName: c.String(key + ".sni"), MinVersion: outbound.ParseTLSVersion(c.Enum(key + ".tls_version")),
		LimitChain: true, MaxIntermediates: c.Int(key + ".depth"), Insecure: c.Flag(key + ".insecure"), ALPN: c.String(key + ".alpn"),
	}
}
