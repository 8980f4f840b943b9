package broker

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/plugin/bridge"
)

const (
	// bridgeCheckInterval is the time between searches for the sessions of removed bridges.
	bridgeCheckInterval = time.Second
	// bridgeGrace is how long other members have to take over a bridge that this node does not have.
	bridgeGrace = 10 * time.Second
)

// bridgeSessions manages the sessions of bridges on this node, whether the plugin is on or not: it gives their
// queues the limits of the bridge, and deletes those whose bridge was removed.
type bridgeSessions struct {
	b      *Broker
	losses *bridge.Losses
	opened chan struct{} // signals a new entry of unusedSince

	mu sync.Mutex // guards unusedSince; it is taken under the locks of queues
	// unusedSince has the sessions with a queue here. The time is zero unless the session has been found without a bridge.
	unusedSince map[message.SessionID]time.Time
}

func newBridgeSessions(b *Broker) *bridgeSessions {
	return &bridgeSessions{b: b, losses: bridge.NewLosses(b.losses), opened: make(chan struct{}, 1), unusedSince: map[message.SessionID]time.Time{}}
}

// adjustOptions implements queue.LiveSettings.BridgeOptions. Of the limits for clients only those on memory apply.
func (s *bridgeSessions) adjustOptions(id message.SessionID, o queue.Options) queue.Options {
	s.mu.Lock()
	s.unusedSince[id] = time.Time{}
	s.mu.Unlock()
	latch.Signal(s.opened)
	limit := bridge.QueueLimit(s.b.live.Config(), id)
	o.FixLimits(&limit, &limit)
	o.MaxOfflineBytes, o.HasLiveOfflineBytes, o.OverrideMaxOnline = 0, false, true
	o.UpgradeQoS, o.LIFO = true, false
	return o
}

// run deletes the sessions of removed bridges until ctx ends.
func (s *bridgeSessions) run(ctx context.Context) {
	for cadence.Sleep(ctx, bridgeCheckInterval) {
		s.mu.Lock()
		all := maps.Clone(s.unusedSince)
		s.mu.Unlock()
		for id, since := range all {
			s.checkSession(ctx, id, since)
		}
		if len(all) == 0 {
			select {
			case <-s.opened:
			case <-ctx.Done():
			}
		}
	}
}

// checkSession deletes a session that this node owns if no member has run its bridge since a while. A bridge that is
// only stopped, or whose plugin was disabled at run time, keeps its session.
func (s *bridgeSessions) checkSession(ctx context.Context, id message.SessionID, since time.Time) {
	b, c := s.b, s.b.live.Config()
	isConfigured := bridge.IsConfigured(c, id) && (c.Flag("plugins."+bridge.Name) || b.plugins.has(bridge.Name))
	record, ok := b.meta.Session(id)
	switch {
	case isConfigured || !ok || record.Owner != b.id.node || record.IsConnected() || !b.meta.Status().Quorum:
		since = time.Time{}
	case since.IsZero():
		since = time.Now()
	case len(b.meta.Members()) == 1 || time.Since(since) >= bridgeGrace:
		waiting := bridgeHost{b}.Waiting(id)
		if _, err := b.meta.DeleteSession(ctx, id, record.Epoch); err == nil { // else the next check tries again
			b.log.Warn("a bridge is no longer configured; its session was deleted", "client", id.String(), "lost_messages", waiting)
		}
	}
	isGone := !ok && b.queues.Get(id) == nil
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.unusedSince[id] = since; isGone && !isConfigured {
		delete(s.unusedSince, id)
	}
}
