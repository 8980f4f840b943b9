package session

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/mqadmin/mqadmin/internal/base/budget"
	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// requestedFilter is one filter of a SUBSCRIBE with its result.
type requestedFilter struct {
	message.Subscription
	SubscribeResult
	reason packet.Reason // for SUBACK
	cause  string        // of a refusal, for the log; empty if the reason has no more to it
	grant  hook.Grant
}

// processSubscribes authorizes and adds the subscriptions of several SUBSCRIBEs, answers each packet, and then
// delivers the retained messages.
func (c *conn) processSubscribes(batch []packet.Packet) {
	c.m.count.subscribeReceived[c.versionIndex()].Add(len(batch))
	hooks, answers := make([]*hook.Subscribe, len(batch)), make([]packet.Packet, len(batch))
	var filters []requestedFilter
	for i, p := range batch {
		p := p.(*packet.Subscribe)
		for n, sub := range p.Subscriptions {
			p.Subscriptions[n] = hook.ExpandQueue(sub)
		}
		hooks[i] = &hook.Subscribe{Client: c.client, Subscriptions: p.Subscriptions, User: p.User, PacketID: p.PacketID}
		answer := &packet.Suback{PacketID: p.PacketID, Reasons: make([]packet.Reason, len(p.Subscriptions))}
		filters, answer.ReasonString = c.authorizeSubscribe(filters, hooks[i])
		answers[i] = answer
	}
	c.updateDenials() // a deny rule may have come together with the rule that allows a filter
	memory := c.m.cfg.Budget.ReserveLasting()
	defer memory.Release()
	c.limitSubscriptions(filters, memory)
	c.limitDurableFilters(filters)
	c.applyProbation(filters)
	c.admitWideFilters(filters)
	joinsGroup := slices.ContainsFunc(filters, func(f requestedFilter) bool { return topic.IsShared(f.Filter) })
	if joinsGroup {
		c.attachment.DeferJobs(true)
	}
	granted := c.enterSubscriptions(filters)
	c.reportDeniedFilters(filters)
	retained := c.selectRetained(filters)
	retained.read()
	if c.ctx.Err() != nil {
		return
	}
	names := hook.Filters(granted)
	c.endSuspension(names...)
	c.m.storeSubscriptions(c.client.ID, names...)
	for n, answer := range answers {
		suback := answer.(*packet.Suback)
		for i := range suback.Reasons {
			suback.Reasons[i] = filters[i].reason
		}
		c.listener.Chain.OnSubscribed(hooks[n], suback.Reasons)
		suback.Reasons = append(suback.Reasons, c.refuseSkippedFilters(batch[n].(*packet.Subscribe).Skipped)...)
		filters = filters[len(hooks[n].Subscriptions):] // plugins may have added some
	}
	c.m.count.subackSent[c.versionIndex()].Add(len(answers))
	c.send(wake.Waker{}, answers...)
	if joinsGroup {
		c.attachment.DeferJobs(false)
	}
	for _, h := range hooks {
		c.listener.Chain.OnSubscribe(h)
	}
	retained.deliver()
}

// authorizeSubscribe asks the plugins for permission and appends the filters of a SUBSCRIBE to list. text is for the
// client if they are refused.
func (c *conn) authorizeSubscribe(list []requestedFilter, h *hook.Subscribe) (_ []requestedFilter, text string) {
	res := c.listener.Chain.AuthOnClientSubscribe(c.ctx, h)
	if !res.Allowed() {
		c.m.count.subscribeAuthError[c.versionIndex()].Inc()
		text = res.Text
	}
	list = slices.Grow(list, len(h.Subscriptions))
	for i, sub := range h.Subscriptions {
		f := requestedFilter{Subscription: sub, grant: h.GrantOf(sub.Filter)}
		switch {
		case !res.Allowed():
			f.reason = res.Reason
		case len(h.Reasons) > 0:
			f.reason = h.Reasons[i]
		}
		switch {
		case f.reason.Failed(): // [MQTT-3.9.3-2]
			f.reason, f.cause = packet.ServerReason(packet.TypeSuback, f.reason, packet.NotAuthorized), h.Cause
		case topic.HasQueuePrefix(sub.Filter) || errors.Is(topic.ValidateFilter(sub.Filter, c.settings.TopicMaxDepth), topic.ErrLevels):
			// The connection stays open, because the client would reconnect with the same filters again and again.
			f.reason = packet.TopicFilterInvalid
			c.m.count.invalidTopic[c.versionIndex()].Inc()
		case c.m.cfg.ExplainClosedGroup != nil:
			if cause := c.m.cfg.ExplainClosedGroup(c.client.ID, sub.Filter); cause != "" {
				f.reason, f.cause = packet.NotAuthorized, cause
			}
		}
		list = append(list, f)
	}
	return list, text
}

// enterSubscriptions adds the granted subscriptions to the router and sets their results.
func (c *conn) enterSubscriptions(filters []requestedFilter) (granted []message.Subscription) {
	for i := range filters {
		if !filters[i].reason.Failed() {
			granted = append(granted, filters[i].Subscription)
		}
	}
	if len(granted) == 0 {
		return nil
	}
	results, err := c.m.cfg.Router.Subscribe(c.ctx, c.subject(c.maySubscribeAlone()), granted)
	var refused error
	for i := range filters {
		f := &filters[i]
		if f.reason.Failed() {
			continue
		}
		if err == nil {
			f.SubscribeResult, results = results[0], results[1:]
		}
		e := cmp.Or(err, f.Err)
		switch {
		case e == nil:
			f.reason = packet.Reason(min(f.QoS, 2))
			continue
		case errors.Is(e, ErrNotReady):
			f.reason = packet.ImplementationSpecificError // a client would not try again after VerneMQ's "not authorized"
		default:
			f.reason = packet.UnspecifiedError
		}
		refused = e
	}
	if refused != nil && c.ctx.Err() == nil {
		c.m.count.subscribeError[c.versionIndex()].Inc()
		c.m.log.Warn("subscription was refused", "client", c.client.ID.String(), "error", refused)
	}
	return granted
}

func (c *conn) subject(allow bool) Subject {
	return Subject{ID: c.client.ID, Epoch: *c.epoch.Load(), Durable: c.durable, AllowNetsplit: allow}
}

// processUnsubscribe removes subscriptions and answers.
func (c *conn) processUnsubscribe(p *packet.Unsubscribe) {
	c.m.count.unsubscribeReceived[c.versionIndex()].Inc()
	if c.retainedTasks != nil {
		c.retainedTasks.late.Wait()
	}
	h := &hook.Unsubscribe{Client: c.client, Filters: c.expandUnsubscribed(p.Filters), User: p.User, PacketID: p.PacketID}
	c.listener.Chain.OnUnsubscribe(c.ctx, h)
	existed, err := c.removeSubscriptions(h.Filters)
	if c.ctx.Err() != nil {
		return
	}
	if err != nil {
		c.m.count.unsubscribeError[c.versionIndex()].Inc()
		c.m.log.Warn("unsubscribe failed", "client", c.client.ID.String(), "error", err)
		if c.version != packet.V5 { // an UNSUBACK of MQTT 3 would mean success
			c.closeIfUnanswered(true)
			return
		}
	}
	reasons := make([]packet.Reason, len(p.Filters))
	for i := range reasons { // [MQTT-3.10.4-5]
		switch {
		case errors.Is(err, ErrNotReady):
			reasons[i] = packet.ImplementationSpecificError
		case err != nil:
			reasons[i] = packet.UnspecifiedError
		case i < len(existed) && !existed[i]:
			reasons[i] = packet.NoSubscriptionExisted
		}
	}
	if err == nil {
		c.listener.Chain.OnUnsubscribed(h)
	}
	c.m.count.unsubackSent[c.versionIndex()].Inc()
	c.send(wake.Waker{}, &packet.Unsuback{PacketID: p.PacketID, Reasons: reasons})
	if err == nil {
		c.m.storeSubscriptions(c.client.ID, h.Filters...)
		c.listener.Chain.OnTopicUnsubscribed(c.client.ID, slices.Clone(h.Filters))
	}
}

const (
	// A session can have basicSubscriptions filters of up to basicFilter bytes whatever the memory, because a node
	// that is short of memory needs its consumers.
	basicSubscriptions = 100
	basicFilter        = 1 << 10
	// filterShare is the part of the memory budget, in bytes, for each filter that one packet may have.
	filterShare = 2 << 10

	noMemoryForFilters = "further subscriptions do not fit into the memory_budget of the node"
)

// estimateSubscription returns the bytes that a new subscription takes in the router, the metadata and their logs.
func estimateSubscription(filter string) int64 {
	const perSubscription, perLevel, copies = 512, 256, 4
	return int64(perSubscription + perLevel*(1+strings.Count(filter, "/")) + copies*len(filter))
}

func isLongFilter(f requestedFilter) bool { return len(f.Filter) > basicFilter }

// limitSubscriptions refuses filters beyond max_subscriptions_per_client, and those for which it cannot reserve memory.
// Replacing a subscription is always possible.
func (c *conn) limitSubscriptions(filters []requestedFilter, memory *budget.Reservation) {
	limit, count := c.settings.MaxSubscriptions, c.m.cfg.Router.CountSubscriptions(c.client.ID)
	areAllBasic := count+len(filters) <= basicSubscriptions && !slices.ContainsFunc(filters, isLongFilter)
	if c.listener.IsTrusted || (areAllBasic && limit <= 0) {
		return
	}
	added := map[string]bool{}
	for i := range filters {
		f := &filters[i]
		if f.reason.Failed() || added[f.Filter] {
			continue
		}
		if _, existed := c.m.cfg.Router.Subscription(c.client.ID, f.Filter); existed {
			continue
		}
		if cause := admitFilter(*f, count+len(added), limit, memory); cause != "" {
			f.reason, f.cause = packet.QuotaExceeded, cause
			c.m.count.subscriptionsRefused[c.versionIndex()].Inc()
			continue
		}
		added[f.Filter] = true
	}
}

// admitFilter reserves the memory for a new filter of a session that has count others. If it refuses the filter, it
// returns the cause.
func admitFilter(f requestedFilter, count, limit int, memory *budget.Reservation) (cause string) {
	if limit > 0 && count >= limit {
		return fmt.Sprintf("the client has reached max_subscriptions_per_client (%d)", limit)
	}
	if count < basicSubscriptions && !isLongFilter(f) {
		return ""
	}
	if isReserved := memory.Grow(estimateSubscription(f.Filter)); !isReserved {
		return noMemoryForFilters
	}
	return ""
}

// refuseSkippedFilters returns the reason codes for the n filters at the end of a SUBSCRIBE that the decoder has skipped.
func (c *conn) refuseSkippedFilters(n int) []packet.Reason {
	if n == 0 {
		return nil
	}
	c.m.count.subscriptionsRefused[c.versionIndex()].Add(n)
	i := c.newIncident(subscribeDenied, noMemoryForFilters)
	i.detail = slog.Int("filters", n)
	c.m.clientLog.write(i)
	return slices.Repeat([]packet.Reason{packet.QuotaExceeded}, n)
}

// Older versions stored "$queue/FILTER" as an ordinary filter, which receives nothing.

// expandStoredQueues turns them into shared subscriptions, because a client that resumes its session need not subscribe
// again. They give access to other topics than before, so one that the plugins refuse stays as it is.
func (c *conn) expandStoredQueues() {
	for _, old := range c.m.cfg.Router.Subscriptions(c.client.ID) {
		sub := hook.ExpandQueue(old)
		if sub == old {
			continue
		}
		d := authorizeSubscription(c.ctx, c.listener.Chain, c.client, sub)
		if !d.isGranted || d.isWide() || d.err != nil {
			c.m.log.Warn("a stored $queue subscription is not authorized as a shared subscription, and receives nothing",
				"client", c.client.ID.String(), "filter", old.Filter)
			continue
		}
		s := c.subject(c.maySubscribeAlone())
		_, err := c.m.addSubscriptions(c.ctx, s, append([]message.Subscription{d.subscription}, d.further...))
		if err == nil {
			_, err = c.m.unsubscribe(c.ctx, s, old.Filter)
		}
		if err != nil && c.ctx.Err() == nil {
			c.m.log.Warn("could not turn a stored $queue subscription into a shared subscription; the client's next connection tries again",
				"client", c.client.ID.String(), "filter", old.Filter, "error", err)
		}
	}
}

// expandUnsubscribed expands the filters of an UNSUBSCRIBE, and appends those that the session has in the old form.
func (c *conn) expandUnsubscribed(filters []string) []string {
	expanded := slices.Clone(filters)
	for i, filter := range filters {
		expanded[i] = topic.ExpandQueue(filter)
		if expanded[i] == filter {
			continue
		}
		if _, isStored := c.m.cfg.Router.Subscription(c.client.ID, filter); isStored {
			expanded = append(expanded, filter)
		}
	}
	return expanded
}
