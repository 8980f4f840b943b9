package bridge

import (
	"fmt"
	"strings"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/backoff"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// subscription is a subscription at the remote broker. It is made again on every connection, because Session
// Present does not say that the session has it. Each SUBSCRIBE has one filter: some brokers limit their number,
// or close the connection for one that they refuse.
type subscription struct {
	message.Subscription
	// isTwoWay: retained messages of its topics also cross from here, so it waits until the backlog has crossed.
	// Otherwise the remote broker would answer with values that the backlog replaces.
	isTwoWay bool

	isConfirmed bool
	failures    int
	problem     string // of the last attempt
	retryAt     time.Time
	// breaksConnection: the last attempt ended with the connection, so a new one is no reason to try at once.
	breaksConnection bool

	id     uint16    // of the SUBSCRIBE that awaits its answer
	sentBy time.Time // see request
}

func newSubscriptions(c *Config) (list []*subscription) {
	for _, s := range c.remoteSubscriptions() {
		list = append(list, &subscription{Subscription: s, isTwoWay: c.sendsRetainedTo(s.Filter)})
	}
	return list
}

// resetSubscriptions prepares the subscriptions for a new connection.
func (r *relay) resetSubscriptions() {
	for _, s := range r.subscriptions {
		s.isConfirmed = false
		if !s.breaksConnection || s.failures < 2 {
			s.retryAt = time.Time{}
		}
	}
	r.showSubscriptions()
}

// subscribeNext sends the next SUBSCRIBE that is due, unless one awaits its answer.
func (r *relay) subscribeNext(now time.Time) {
	if r.subscribing != nil || r.missing == 0 || !r.unreleased.isEmpty() {
		return
	}
	for _, s := range r.subscriptions {
		if s.isConfirmed || s.isTwoWay && !r.isBacklogSent || r.isAhead(now, s.retryAt) {
			continue
		}
		s.id, s.sentBy = r.out.findFreeID(), now.Add(transitTime(r.out.unansweredBytes))
		r.subscribing, r.out.own[s.id] = s, nil
		wanted := s.Subscription
		wanted.QoS = min(wanted.QoS, r.remote.maxQoS())
		r.remote.put(&packet.Subscribe{PacketID: s.id, Subscriptions: []message.Subscription{wanted}})
		r.expectReplay(now)
		return
	}
}

// onSuback handles the remote broker's answer to SUBSCRIBE.
func (r *relay) onSuback(p *packet.Suback, now time.Time) {
	s := r.subscribing
	if s == nil || p.PacketID != s.id || len(p.Reasons) == 0 {
		return
	}
	r.subscribing, s.breaksConnection = nil, false
	delete(r.out.own, s.id)
	r.expectReplay(now)
	if p.Reasons[0].Failed() {
		r.onSubscribeFailed(s, strings.TrimSpace("refused: "+p.Reasons[0].String()+" "+p.ReasonString), now)
		return
	}
	if s.failures > 0 {
		r.b.log.Info("the remote broker has accepted a subscription of a bridge", "filter", s.Filter)
	}
	s.isConfirmed, s.failures, s.problem = true, 0, ""
	r.showSubscriptions()
}

// onSubscribeFailed schedules the next attempt.
func (r *relay) onSubscribeFailed(s *subscription, problem string, now time.Time) {
	if problem != s.problem {
		r.b.log.Warn("a subscription of a bridge failed and will be retried", "filter", s.Filter, "error", problem)
	}
	s.retryAt = now.Add(backoff.After(s.failures+1, r.b.cfg.firstWait(), r.b.cfg.longestWait()))
	s.problem = problem
	s.failures++
	r.b.setError(fmt.Sprintf("subscription to %s: %s", s.Filter, problem))
	r.showSubscriptions()
}

// showSubscriptions puts the unconfirmed subscriptions into the status.
func (r *relay) showSubscriptions() {
	var list []MissingSubscription
	for _, s := range r.subscriptions {
		if !s.isConfirmed {
			list = append(list, MissingSubscription{Filter: s.Filter, Error: s.problem})
		}
	}
	r.missing = len(list)
	r.b.setMissing(list)
}
