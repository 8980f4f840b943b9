package broker

import (
	"cmp"
	"slices"
	"strings"
	"sync"

	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/plugin/bridge"
)

// bridgeSessions manages the sessions of bridges on this node, whether the plugin is on or not: it gives their
// queues the limits of the bridge, and finds those whose bridge was removed.
type bridgeSessions struct {
	b      *Broker
	losses *bridge.Losses
	// opened has the ids of the sessions that have had a queue here.
	opened sync.Map
}

func newBridgeSessions(b *Broker) *bridgeSessions {
	return &bridgeSessions{b: b, losses: bridge.NewLosses(b.losses)}
}

// adjustOptions implements queue.LiveSettings.BridgeOptions. Of the limits for clients only those on memory apply.
func (s *bridgeSessions) adjustOptions(id message.SessionID, o queue.Options) queue.Options {
	s.opened.Store(id, nil)
	limit := bridge.QueueLimit(s.b.live.Config(), id)
	o.FixLimits(&limit, &limit)
	o.MaxOfflineBytes, o.HasLiveOfflineBytes, o.OverrideMaxOnline = 0, false, true
	o.UpgradeQoS, o.ExemptID = true, bridge.KeepsQoSID
	o.LIFO = false
	return o
}

// listRemoved describes the sessions on this node whose bridge no node runs, and that this node's settings do not have. Such a session
// stays until an operator deletes it, because the node may only have been started with the wrong file.
func (s *bridgeSessions) listRemoved() (list []bridge.Status) {
	b, c := s.b, s.b.live.Config()
	for key := range s.opened.Range {
		id := key.(message.SessionID)
		record, ok := b.meta.Session(id)
		isConfigured := bridge.IsConfigured(c, id) && (c.Flag("plugins."+bridge.Name) || b.plugins.has(bridge.Name))
		if isConfigured || !ok || record.Owner != b.id.node || record.IsConnected() {
			continue
		}
		info, _ := b.queues.Info(id)
		list = append(list, bridge.Status{
			Config: &bridge.Config{Name: strings.TrimPrefix(id.ClientID, message.BridgePrefix), Mountpoint: id.Mountpoint},
			State:  bridge.Removed, Since: cmp.Or(info.OfflineSince, info.StartedAt), Waiting: info.Pending + info.Inflight,
		})
	}
	slices.SortFunc(list, func(a, b bridge.Status) int { return strings.Compare(a.Config.Name, b.Config.Name) })
	return list
}
