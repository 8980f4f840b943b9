package broker

import (
	"cmp"
	"slices"
	"strings"
	"sync"

	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/plugin/bridge"
)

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
