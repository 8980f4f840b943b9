package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"

	"github.com/mqadmin/mqadmin/internal/admin/web"
	"github.com/mqadmin/mqadmin/internal/base/redact"
	"github.com/mqadmin/mqadmin/internal/cluster/replica"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
	"github.com/mqadmin/mqadmin/internal/plugin/httppub"
)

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
