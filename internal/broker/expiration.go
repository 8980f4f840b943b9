package broker

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
)

// followExpiration applies persistent_client_expiration to the sessions that are offline, now and
// after each change.
func followExpiration(live *config.Live, queues *queue.Manager) {
	var mu sync.Mutex // keeps the first call from overwriting a later value
	apply := func(_, _ *config.Config) {
		mu.Lock()
		defer mu.Unlock()
		queues.SetDefaultExpiry(expirySeconds(live.Config().Duration("persistent_client_expiration")))
	}
	live.Follow(apply)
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

// expirySweeper deletes expired messages from queues, outboxes and groups.
type expirySweeper struct {
	log      *logging.Logger
	outboxes *outbox.Manager
	groups   *group.Manager
	queues   *queue.Manager
	sessions *session.Manager
	cluster  *cluster.Cluster
	settings *liveSettings
}

// run deletes expired messages that no client reads, until ctx ends. Its first run reads every backlog, so it begins only
// when default_message_expiry is set or a message has an expiry.
func (s expirySweeper) run(ctx context.Context) {
	for sweeps := 0; cadence.Sleep(ctx, sweepInterval); {
		isNeeded := sweeps > 0 || s.settings.routing.Load().MessageExpiry != 0 || s.queues.HasExpiring() || s.sessions.HasSeenExpiry()
		// A node that is catching up may have messages that another node has delivered.
		if !isNeeded || !s.cluster.Failover.Phase().ServesClients() {
			continue
		}
		sweeps++
		s.outboxes.DropExpired(ctx)
		if err := errors.Join(s.queues.DropExpired(ctx), s.groups.DropExpired(ctx)); err != nil && ctx.Err() == nil {
			s.log.Warn("could not delete all expired messages from the queues; retrying", "error", err)
		}
	}
}
