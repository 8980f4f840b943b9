package broker

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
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

const (
	// sweepInterval is the time between two deletions of expired messages from the queues.
	sweepInterval = 5 * time.Second
)

// readLifetime returns the value of a default expiry, 0 for never.
func readLifetime(c *config.Config, key string) time.Duration {
	if d := c.Duration(key); d != config.Never {
		return d
	}
	return 0
}

// sweepExpired deletes expired messages that no client reads, until ctx ends. Its first run reads every backlog, so it begins only
// when default_message_expiry is set or a message has an expiry.
func sweepExpired(ctx context.Context, b *Broker) {
	for sweeps := 0; cadence.Sleep(ctx, sweepInterval); {
		isNeeded := sweeps > 0 || b.settings.routing.Load().MessageExpiry != 0 || b.queues.HasExpiring() || b.sessions.HasSeenExpiry()
		// A node that is catching up may have messages that another node has delivered.
		if !isNeeded || !b.cluster.Failover.Phase().ServesClients() {
			continue
		}
		sweeps++
		b.outboxes.DropExpired(ctx)
		if err := errors.Join(b.queues.DropExpired(ctx), b.groups.DropExpired(ctx)); err != nil && ctx.Err() == nil {
			b.log.Warn("could not delete all expired messages from the queues; retrying", "error", err)
		}
	}
}
