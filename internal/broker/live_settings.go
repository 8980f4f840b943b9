package broker

import (
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// liveSettings implements the interfaces named LiveSettings in queue, outbox, group and handover.
type liveSettings struct{ b *Broker }

func (s liveSettings) QueueOptions() queue.Options    { return s.b.settings.load().Options }
func (s liveSettings) GroupSettings() group.Settings  { return s.b.routing.Load().Groups }
func (s liveSettings) RefusesWhenFull() bool          { return s.b.routing.Load().QueuesRefuse }
func (s liveSettings) IsOnlineOnly(topic string) bool { return s.b.onlineOnly.match(topic) }

func (s liveSettings) BridgeOptions(id message.SessionID, o queue.Options) queue.Options {
	return s.b.bridgeSessions.adjustOptions(id, o)
}

func (s liveSettings) DropsWhenSpoolIsFull() bool {
	return s.b.live.Config().Enum("cluster_spool_full") == "drop"
}

func (s liveSettings) EnqueueTimeout() time.Duration {
	return s.b.live.Config().Duration("remote_enqueue_timeout")
}
