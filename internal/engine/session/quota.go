package session

import (
	"context"
	"errors"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// ErrQuota is wrapped by the errors of Quotas, which name the limit.
var ErrQuota = errors.New("quota exceeded")

// Quotas are the limits that apply to the whole cluster. quota.Keeper implements it. The user "" has no quotas.
type Quotas interface {
	// AdmitClient decides whether a client may register a session.
	AdmitClient(ctx context.Context, id message.SessionID, user string, isDurable bool) error
	// CheckRank decides whether an admitted client may stay, because others were admitted at the same time.
	CheckRank(user string, r Rank) error
	// AdmitFilters returns a function that decides about each new filter in one request of a durable session.
	AdmitFilters() func(filter string) error
	// TryMessage counts a message, unless the user has exceeded the rate.
	TryMessage(user string) error
	// AwaitMessage counts a message as soon as the rate allows it. If ctx ends before, it counts nothing and returns false.
	AwaitMessage(ctx context.Context, user string) bool
}

// Rank says that a registration was the user's nth connection and session. A number that it did not raise is 0.
type Rank struct{ Connections, Sessions int32 }

func (c *conn) hasQuotas() bool { return c.m.cfg.Quotas != nil && !c.listener.IsTrusted }

// refuseForQuota names the limit to the client and in the log.
func refuseForQuota(err error) hook.Result {
	return hook.Deny(packet.QuotaExceeded, err.Error()).Because(err.Error())
}

// enforceRank refuses a registered client if concurrent clients of the same user have taken the last places of a quota first. If the
// registration has begun a new session, that ends with the connection.
func (c *conn) enforceRank(r *Registration) hook.Result {
	wouldDeleteMessages := r.Present && c.expiry == 0
	if !c.hasQuotas() || wouldDeleteMessages {
		return hook.Allow()
	}
	err := c.m.cfg.Quotas.CheckRank(c.client.Username, r.Rank)
	if err == nil {
		return hook.Allow()
	}
	if !r.Present {
		c.expiry = 0
	}
	return refuseForQuota(err)
}

// limitDurableFilters refuses the new filters for which durable sessions have no memory left.
func (c *conn) limitDurableFilters(filters []requestedFilter) {
	if !c.durable || !c.hasQuotas() {
		return
	}
	admit := c.m.cfg.Quotas.AdmitFilters()
	for i := range filters {
		f := &filters[i]
		if f.reason.Failed() {
			continue
		}
		if _, existed := c.m.cfg.Router.Subscription(c.client.ID, f.Filter); existed {
			continue
		}
		if err := admit(f.Filter); err != nil {
			f.reason, f.cause = packet.QuotaExceeded, err.Error()
			c.m.count.subscriptionsRefused[c.versionIndex()].Inc()
		}
	}
}

// capExpiry applies max_session_expiry to an interval in seconds.
func (c *conn) capExpiry(seconds uint32) uint32 {
	if c.settings.MaxSessionExpiry == 0 || c.listener.IsTrusted {
		return seconds
	}
	return min(seconds, c.settings.MaxSessionExpiry)
}

// CountByUser returns the number of connections that each user has on a listener.
func (m *Manager) CountByUser(listenerType, listenerName string) map[string]int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	counts := map[string]int64{}
	for _, s := range m.slots {
		for _, c := range s.conns {
			if c.listener.Type == listenerType && c.listener.Name == listenerName {
				counts[c.client.Username]++
			}
		}
	}
	return counts
}
