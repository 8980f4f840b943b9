package broker

import (
	"context"
	"net"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/steady"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/router"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/plugin/bridge"
)

// bridgeGreeter answers the bridges of other clusters.
type bridgeGreeter struct{ meta *meta.Store }

// greet returns the properties by which the bridge of another cluster recognizes this one.
func (g bridgeGreeter) greet(r *hook.Register) []message.UserProperty {
	for _, u := range r.User {
		if u.Name == bridge.Marker {
			return []message.UserProperty{{Name: bridge.Marker, Value: g.meta.Cluster().String()}}
		}
	}
	return nil
}

// bridgeHost implements bridge.Broker.
type bridgeHost struct {
	sys    *System
	id     *identity
	meta   *meta.Store
	router *router.Router
	queues *queue.Manager
	clock  *steady.Clock
	local  *localDialer
}

// DialLocal implements bridge.Broker.
func (h bridgeHost) DialLocal(c *bridge.Config, o bridge.LocalOptions) net.Conn {
	return h.local.dial(&session.Listener{
		Name: c.Name, Type: "bridge", Mountpoint: c.Mountpoint, AllowedVersions: []byte{packet.V5},
		Traits: session.Traits{IsTrusted: true, StaysOffline: o.Offline, ResetsInFlight: o.ResetInFlight},
	}, func() {})
}

// DialRemote implements bridge.Broker.
func (h bridgeHost) DialRemote(ctx context.Context, network, address string) (net.Conn, error) {
	if dial := h.sys.DialBridge; dial != nil {
		return dial(ctx, network, address)
	}
	return h.sys.Dial(ctx, network, address)
}

// RunsElsewhere implements bridge.Broker.
func (h bridgeHost) RunsElsewhere(id message.SessionID) string {
	s, ok := h.meta.Session(id)
	if !ok || !s.IsConnected() || s.Owner == h.id.node {
		return ""
	}
	if m, ok := h.meta.Member(s.Owner); ok {
		return m.Name
	}
	return ""
}

// IsCatchingUp implements bridge.Broker.
func (h bridgeHost) IsCatchingUp() bool { return h.local.isCatchingUp() }

// HasClient implements bridge.Broker.
func (h bridgeHost) HasClient(clientID string) bool {
	s, ok := h.meta.Session(message.SessionID{ClientID: clientID})
	return ok && s.IsConnected()
}

// Cluster implements bridge.Broker.
func (h bridgeHost) Cluster() string { return h.meta.Cluster().String() }

// UntilExpiry implements bridge.Broker.
func (h bridgeHost) UntilExpiry(expires int64) time.Duration {
	return h.clock.Until(time.UnixMilli(expires))
}

// Retained implements bridge.Broker.
func (h bridgeHost) Retained(ctx context.Context, mountpoint, filter string) (list []*message.Packed) {
	h.router.AwaitRetained(ctx)
	h.router.Retained(mountpoint, filter, func(m *message.Packed) { list = append(list, m) })
	return list
}

// Subscriptions implements bridge.Broker.
func (h bridgeHost) Subscriptions(id message.SessionID) []message.Subscription {
	return h.router.Subscriptions(id)
}

// Waiting implements bridge.Broker.
func (h bridgeHost) Waiting(id message.SessionID) int {
	i, _ := h.queues.Info(id)
	return i.Pending + i.Inflight - i.SetAside
}

// CountSetAside implements bridge.Broker.
func (h bridgeHost) CountSetAside(id message.SessionID) int {
	i, _ := h.queues.Info(id)
	return i.SetAside
}

// RetrySetAside implements bridge.Broker.
func (h bridgeHost) RetrySetAside(id message.SessionID) {
	if q := h.queues.Get(id); q != nil {
		q.RetrySetAside()
	}
}

// IsIncomplete implements bridge.Broker.
func (h bridgeHost) IsIncomplete(id message.SessionID) bool {
	s, ok := h.meta.Session(id)
	return ok && slices.ContainsFunc(s.Sources, func(src state.Source) bool { return !src.Copied })
}

// Unreleased implements bridge.Broker.
func (h bridgeHost) Unreleased(id message.SessionID) ([]uint16, error) {
	q := h.queues.Get(id)
	if q == nil {
		return nil, queue.ErrNoSession
	}
	return q.InboundIDs()
}

// SetWindow implements bridge.Broker.
func (h bridgeHost) SetWindow(id message.SessionID, n int) {
	if q := h.queues.Get(id); q != nil {
		q.SetMaxInflight(n)
	}
}
