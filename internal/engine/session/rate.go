package session

import (
	"fmt"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/ratelimit"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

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
