package broker

import (
	"cmp"
	"context"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/steady"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/router"
	"github.com/mqadmin/mqadmin/internal/config"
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

// bridgeSessions manages the sessions of bridges on this node, whether the plugin is on or not: it gives their
// queues the limits of the bridge, and records them for removedBridges.
type bridgeSessions struct {
	live   *config.Live
	losses *bridge.Losses
	// opened has the ids of the sessions that have had a queue here.
	opened sync.Map
}

// adjustOptions implements queue.LiveSettings.ConfiguredOptions. Of the limits for clients only those on memory apply.
func (s *bridgeSessions) adjustOptions(id message.SessionID, o queue.Options) queue.Options {
	s.opened.Store(id, nil)
	limit := bridge.QueueLimit(s.live.Config(), id)
	o.FixLimits(&limit, &limit)
	o.MaxOfflineBytes, o.HasLiveOfflineBytes, o.OverrideMaxOnline = 0, false, true
	o.UpgradeQoS, o.ExemptID = true, bridge.KeepsQoSID
	o.LIFO = false
	return o
}

// removedBridges finds the sessions whose bridge was removed.
type removedBridges struct {
	live           *config.Live
	id             *identity
	meta           *meta.Store
	queues         *queue.Manager
	bridgeSessions *bridgeSessions
	plugins        *pluginHost
}

// list describes the sessions on this node whose bridge no node runs, and that this node's settings do not have. Such a session
// stays until an operator deletes it, because the node may only have been started with the wrong file.
func (r removedBridges) list() (list []bridge.Status) {
	c := r.live.Config()
	for key := range r.bridgeSessions.opened.Range {
		id := key.(message.SessionID)
		record, ok := r.meta.Session(id)
		isConfigured := bridge.IsConfigured(c, id) && (c.Flag("plugins."+bridge.Name) || r.plugins.has(bridge.Name))
		if isConfigured || !ok || record.Owner != r.id.node || record.IsConnected() {
			continue
		}
		info, _ := r.queues.Info(id)
		list = append(list, bridge.Status{
			Config: &bridge.Config{Name: strings.TrimPrefix(id.ClientID, message.BridgePrefix), Mountpoint: id.Mountpoint},
			State:  bridge.Removed, Since: cmp.Or(info.OfflineSince, info.StartedAt), Waiting: info.Pending + info.Inflight,
		})
	}
	slices.SortFunc(list, func(a, b bridge.Status) int { return strings.Compare(a.Config.Name, b.Config.Name) })
	return list
}
