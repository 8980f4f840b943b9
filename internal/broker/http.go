package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/mqadmin/mqadmin/internal/admin"
	"github.com/mqadmin/mqadmin/internal/admin/sso"
	"github.com/mqadmin/mqadmin/internal/admin/web"
	"github.com/mqadmin/mqadmin/internal/base/redact"
	"github.com/mqadmin/mqadmin/internal/cluster/apikey"
	"github.com/mqadmin/mqadmin/internal/cluster/replica"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/engine/listener"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
	"github.com/mqadmin/mqadmin/internal/plugin/httppub"
)

// newHTTPHandler returns the handler for an http or https listener.
func (b *Broker) newHTTPHandler(c *listener.Config) (http.Handler, error) {
	modules := make([]web.Module, len(c.Modules))
	for i, name := range c.Modules {
		modules[i] = web.Module{Name: name, APIKey: wantsKey(c, name, b.cfg, b.log)}
	}
	pages, err := b.console.newPages(modules)
	if err != nil {
		return nil, err
	}
	publisher := httpPublisher{
		sessions: b.sessions, replica: b.replica, hooks: b.hooks, chain: b.chain, settings: b.settings, plugins: b.plugins,
		Settings: httppub.ReadSettings(b.cfg, c.Key.String()),
	}
	return web.Handler(web.Config{
		Node: b.name, Namespace: b.cfg.String("prometheus_namespace"), Modules: modules, Keys: httpKeys{b.keys, b.signOn}, Registry: b.metrics,
		Readiness: b.health.readiness(), Metrics: b.metrics,
		Status: statusPage{node: b.node(), peers: b.peers()}, Logger: b.log.With("part", "web"),
		Connect: b.adminServers.connectCaller, Commands: b.commands, Publish: publisher.publish, Console: pages,
		OnRefused:  b.adminServers.auditRefusedRequest,
		StallError: b.StallError,
	})
}

func isConsoleModule(m web.Module) bool { return m.Name == web.ModuleConsole }

// apiModules are the modules that show or change data of clients.
var apiModules = []string{web.ModuleCommands, web.ModuleClients, web.ModulePublish, web.ModuleREST, web.ModuleConsole}

// wantsKey reports whether a module of a listener is for holders of API keys only. To open
// an API to other machines without keys, the listener itself has to say so.
func wantsKey(c *listener.Config, module string, cfg *config.Config, log *logging.Logger) bool {
	key := c.Key.String()
	if cfg.HTTPAuth(key, module) == "apikey" {
		return true
	}
	own := key + ".http_module." + module + ".auth.mode"
	loopback := config.Listener{Network: c.Network, Address: c.Address}.Loopback()
	if loopback || cfg.IsSet(own) || !slices.Contains(apiModules, module) {
		return false
	}
	log.Warn(module+" requires an API key on this listener, because other machines can reach it; to allow access without a key, set "+own+" = noauth",
		"listener", key)
	return true
}

// httpKeys implements web.Keys.
type httpKeys struct {
	ring   *apikey.Keyring
	signOn *sso.Provider // may be nil
}

// Check implements web.Keys.
func (k httpKeys) Check(ctx context.Context, remote, key, scope string) (web.Caller, error) {
	if k.signOn != nil && scope == apikey.Management && sso.IsToken(key) {
		account, err := k.signOn.Verify(ctx, key)
		if err != nil {
			return web.Caller{}, fmt.Errorf("%w: %w", web.ErrToken, err)
		}
		return web.Caller{Account: &account}, nil
	}
	found, err := k.ring.Check(remote, key, scope)
	switch {
	case errors.Is(err, apikey.ErrLimited):
		return web.Caller{}, fmt.Errorf("%w: %w", web.ErrLimited, err)
	case err != nil:
		return web.Caller{}, err
	}
	return web.Caller{Key: &found}, nil
}

// identifyCaller returns the zero value for a caller without credentials.
func identifyCaller(c web.Caller) admin.Identity {
	switch {
	case c.Key != nil:
		return admin.KeyIdentity(*c.Key)
	case c.Account != nil:
		return admin.AccountIdentity(*c.Account)
	}
	return admin.Identity{}
}

// httpPublisher passes the messages from one HTTP listener to the sessions.
type httpPublisher struct {
	sessions *session.Manager
	replica  *replica.Primary
	hooks    *hook.Registry
	chain    *hook.Chain
	settings *liveSettings
	plugins  *pluginHost
	httppub.Settings
}

// noClientID is the client id of a request that names none, as in VerneMQ.
const noClientID = "none"

// publish publishes a message as if its client had connected for it.
func (p httpPublisher) publish(ctx context.Context, m *web.Publication) (receipt session.Receipt, err error) {
	if strings.HasPrefix(m.Topic, session.DelayPrefix) && !p.settings.load().DelayedPublish {
		return receipt, web.ErrReserved
	}
	if !p.plugins.has(httppub.Name) {
		return receipt, web.ErrPublishOff
	}
	if p.replica.IsRecovering() {
		return receipt, fmt.Errorf("%w: the node is fetching its message store", web.ErrUnavailable)
	}
	r := session.Request{
		Register: p.newRegisterHook(ctx, m), LoginChain: p.chain,
		Publish: &packet.Publish{Topic: m.Topic, Payload: m.Payload, QoS: m.QoS, Retain: m.Retain},
	}
	if len(m.User) > 0 {
		r.Publish.Properties = &message.Properties{User: m.User}
	}
	if len(p.AuthPlugins) > 0 {
		if r.LoginChain, err = p.hooks.Chain(p.AuthPlugins, nil); err != nil {
			return receipt, fmt.Errorf("vmq_http_pub.mqtt_auth.auth_plugin: %w", err)
		}
	}
	receipt, err = p.sessions.PublishRequest(ctx, r)
	return receipt, convertPublishError(err, m.Topic)
}

// convertPublishError returns the error that has the right HTTP status.
func convertPublishError(err error, name string) error {
	switch {
	case errors.Is(err, session.ErrLoginRefused):
		return web.ErrLogin // the cause is in the log
	case errors.Is(err, session.ErrPublishRefused):
		return fmt.Errorf("%w: %s", web.ErrForbidden, name)
	case errors.Is(err, topic.ErrLevels):
		return fmt.Errorf("%w: %w", web.ErrForbidden, err)
	case errors.Is(err, session.ErrMessageTooLarge), errors.Is(err, session.ErrRetainTooLarge):
		return fmt.Errorf("%w: %w", web.ErrTooLarge, err)
	case errors.Is(err, session.ErrRateExceeded):
		return fmt.Errorf("%w: %w", web.ErrRate, err)
	case errors.Is(err, session.ErrRetainFull):
		return fmt.Errorf("%w: %w", web.ErrRetainFull, err)
	case errors.Is(err, session.ErrNotReady), errors.Is(err, session.ErrNoMemory), errors.Is(err, session.ErrFull), errors.Is(err, session.ErrStopping):
		return fmt.Errorf("%w: %w", web.ErrUnavailable, err)
	default:
		return err
	}
}

// newRegisterHook describes the client of a message.
func (p httpPublisher) newRegisterHook(ctx context.Context, m *web.Publication) *hook.Register {
	who := cmp.Or(p.Predefined, &httppub.Credentials{ClientID: m.ClientID, Username: m.Username, Password: redact.Secret(m.Password)})
	peer, _ := netip.ParseAddrPort(m.Remote) // a unix socket has none
	return &hook.Register{
		Client: hook.Client{
			ID:       message.SessionID{Mountpoint: p.Mountpoint, ClientID: cmp.Or(who.ClientID, noClientID)},
			Username: who.Username, HasUsername: who.Username != "", Version: packet.V311, Connection: &hook.Connection{Peer: peer},
		},
		Password: []byte(who.Password.Reveal()), HasPassword: who.Password != "", CleanStart: true,
		Gone: func() bool { return ctx.Err() != nil },
	}
}
