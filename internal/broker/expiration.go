package broker

import (
	"sync"

	"github.com/mqadmin/mqadmin/internal/config"
)

// followExpiration applies persistent_client_expiration to the sessions that are offline, now and
// after each change.
func (b *Broker) followExpiration() {
	var mu sync.Mutex // keeps the first call from overwriting a later value
	apply := func(_, _ *config.Config) {
		mu.Lock()
		defer mu.Unlock()
		b.queues.SetDefaultExpiry(expirySeconds(b.live.Config().Duration("persistent_client_expiration")))
	}
	b.live.Follow(apply)
	apply(nil, nil)
}
