package session

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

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
