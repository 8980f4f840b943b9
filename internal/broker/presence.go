package broker

import (
	"sync"

	"github.com/mqadmin/mqadmin/internal/cluster/presence"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

func (b *Broker) newAnnouncer() *presence.Announcer {
	return presence.New(presence.Config{
		Clock: b.clock,
		Self:  b.id.node, Name: b.name, Metadata: b.meta, IsLinked: b.port.IsUp,
		KnowsAllRegistrations: func() bool { return b.cluster.Failover.KnowsAllRegistrations() },
		Publish:               func(m *message.Message, done func(error)) { b.sessions.Publish(m, true, done) },
		Logger:                b.log.With("part", "presence"),
	})
}

// followPresence applies presence_events, now and after each change.
func followPresence(live *config.Live, a *presence.Announcer) {
	var mu sync.Mutex // keeps the first call from overwriting a later value
	apply := func(_, _ *config.Config) {
		mu.Lock()
		defer mu.Unlock()
		a.SetEnabled(live.Config().Flag("presence_events"))
	}
	live.Follow(apply)
	apply(nil, nil)
}
