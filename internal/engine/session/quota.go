package session

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/ratelimit"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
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

// A message passes max_message_rate, max_message_rate_per_user and the quota of its user, in this order. It does so before it is
// routed, so that the limits of a user also hold for a client that connects for each message. A message that does not pass all of
// them counts against none.

// rateKey names a user, or one of its clients. With the user in the key, nobody can use up the rate of another user's client.
type rateKey struct{ mountpoint, user, clientID string }

// rate is one limit of a message. The zero value is no limit.
type rate struct {
	bucket *ratelimit.Bucket
	limit  int
}

func (r rate) tryTake() bool { return r.bucket == nil || r.bucket.TryTake(r.limit) }

func (r rate) giveBack() {
	if r.bucket != nil {
		r.bucket.Return(r.limit)
	}
}

func (m *Manager) findUserRate(c *hook.Client, s *Settings) rate {
	if s.MaxUserMessageRate <= 0 || c.Username == "" {
		return rate{}
	}
	return rate{m.userRates.Open(rateKey{mountpoint: c.ID.Mountpoint, user: c.Username}), s.MaxUserMessageRate}
}

// admitPublish waits until the rates allow a PUBLISH, or the connection ends.
func (c *conn) admitPublish(p *packet.Publish) (staysOpen bool) {
	isAdmitted := c.awaitRates(p)
	if !isAdmitted && p.QoS == 0 && !isJobRequest(p.Topic) { // no client sends it again
		c.m.cfg.Losses.Add(loss.Loss{Reason: loss.PublishFailed, Client: c.client.ID, Topic: p.Topic})
	}
	return isAdmitted
}

func (c *conn) awaitRates(p *packet.Publish) (staysOpen bool) {
	if limit := c.settings.MaxMessageRate; limit > 0 {
		if c.rate == nil {
			c.rate = &ratelimit.Bucket{}
		}
		if !c.awaitRate(rate{c.rate, limit}, c.m.count.throttled[c.versionIndex()]) {
			return false
		}
	}
	ofUser := c.m.findUserRate(&c.client, c.settings)
	if !c.awaitRate(ofUser, c.m.count.userThrottled) {
		return false
	}
	hasQuota := c.client.Username != "" && c.hasQuotas() && !isJobRequest(p.Topic)
	if !hasQuota || c.m.cfg.Quotas.TryMessage(c.client.Username) == nil {
		return true
	}
	c.round.Yield()
	if !c.m.cfg.Quotas.AwaitMessage(c.ctx, c.client.Username) {
		ofUser.giveBack()
		return false
	}
	return true
}

func (c *conn) awaitRate(r rate, pauses *metrics.Counter) (staysOpen bool) {
	if r.tryTake() {
		return true
	}
	pauses.Inc()
	c.round.Yield()
	return r.bucket.Wait(c.ctx, r.limit)
}

// throttleReader delays the next read for as long as a plugin has requested.
func (c *conn) throttleReader(d time.Duration) {
	if d > 0 {
		c.round.Yield()
		cadence.Pause(c.ctx, d)
	}
}

// countRequest is admitPublish for a message without a connection, which is refused instead of waiting.
func (m *Manager) countRequest(c *hook.Client, s *Settings) error {
	var ofClient rate
	if s.MaxMessageRate > 0 {
		ofClient = rate{m.requestRates.Open(rateKey{c.ID.Mountpoint, c.Username, c.ID.ClientID}), s.MaxMessageRate}
	}
	if !ofClient.tryTake() {
		return fmt.Errorf("%w: max_message_rate is %d per second", ErrRateExceeded, s.MaxMessageRate)
	}
	ofUser := m.findUserRate(c, s)
	if !ofUser.tryTake() {
		ofClient.giveBack()
		m.count.userThrottled.Inc()
		return fmt.Errorf("%w: max_message_rate_per_user is %d per second", ErrRateExceeded, s.MaxUserMessageRate)
	}
	if m.cfg.Quotas == nil {
		return nil
	}
	if err := m.cfg.Quotas.TryMessage(c.Username); err != nil {
		ofClient.giveBack()
		ofUser.giveBack()
		return fmt.Errorf("%w: %w", ErrRateExceeded, err)
	}
	return nil
}
