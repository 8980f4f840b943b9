package embedded

import (
	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/broker"
)

// This file passes messages to the handlers of the common session.

// receivers are the handlers that get a message, and the sessions that keep it for others.
type receivers struct {
	live []*subscription
	kept []string
}

// dispatch handles the next message of the common session.
func (c *commonRun) dispatch(m broker.InlineMessage) broker.InlineOutcome {
	for {
		c.turn.Lock()
		to, changed, hopeless := c.findReceivers(m)
		if changed == nil {
			defer c.turn.Unlock()
			return c.deliver(m, to)
		}
		c.turn.Unlock()
		select {
		case <-changed:
		case <-hopeless:
			return broker.InlinePostponed
		case <-c.ctx.Done():
			return broker.InlinePostponed
		}
	}
}

// findReceivers returns channels if the message has to wait: until changed is closed, or until the next run if hopeless is.
func (c *commonRun) findReceivers(m broker.InlineMessage) (to receivers, changed, hopeless <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, identifier := range m.Packet.SubscriptionIDs {
		r := c.routes[identifier]
		if r == nil { // the subscription has ended
			continue
		}
		switch r.state {
		case awaited:
			return to, c.changed.Next(), c.s.subscriptions.closing.Done()
		case claimed:
			return to, c.changed.Next(), c.unmoved.Done()
		case kept:
			to.kept = append(to.kept, r.nameKept())
		case live:
			if !r.moved.has(m.Original.ID) {
				to.live = append(to.live, r.sub)
			}
		}
	}
	c.handled++
	return to, nil, nil
}

// deliver calls the handlers last, so that a failure repeats the message for none of them. The caller has locked turn.
func (c *commonRun) deliver(m broker.InlineMessage, to receivers) broker.InlineOutcome {
	for _, name := range to.kept {
		if err := c.in.Keep(name, m); err != nil && c.in.Has(name) {
			c.s.Log.Warn("the handlers of the program wait, because a message cannot be kept for an unused subscription", "session", name, "error", err)
			return broker.InlinePostponed
		}
	}
	outcome := broker.InlineHandled
	for _, sub := range to.live {
		if own := c.s.callHandler(sub, m); own != broker.InlineHandled {
			outcome = own
		}
	}
	return outcome
}

// catchUp makes a route live after its handler has got the older messages of other sessions: first those of a session that the
// subscription has had to itself, and then those that were kept for it.
func (c *commonRun) catchUp(r *route, sub *subscription) {
	c.turn.Lock() // a message may be about to be kept
	hasKept := c.in.Has(r.nameKept())
	c.turn.Unlock()
	goLive := func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		r.state = live
		c.changed.Wake()
	}
	drainKept := goLive
	if hasKept {
		drainKept = func() { c.draining.Go(func() { c.drain(r, sub, r.nameKept(), "", goLive) }) }
	}
	if c.in.Has(sub.name) {
		c.drain(r, sub, sub.name, r.filter, drainKept)
	} else {
		drainKept()
	}
}

// drain passes the messages of another session to a handler. See broker.Inline.Drain for filter and onCaughtUp.
func (c *commonRun) drain(r *route, sub *subscription, name, filter string, onCaughtUp func()) {
	handle := func(m broker.InlineMessage) broker.InlineOutcome {
		c.turn.Lock()
		defer c.turn.Unlock()
		if filter != "" {
			c.mu.Lock()
			r.moved.add(m.Original.ID)
			c.mu.Unlock()
		}
		return c.s.callHandler(sub, m)
	}
	var caughtUp latch.Latch
	err := c.in.Drain(c.ctx, c.describe(name, handle), filter, func() { caughtUp.Close(); onCaughtUp() })
	switch isClosing := c.s.subscriptions.closing.IsClosed(); {
	case isClosing && !caughtUp.IsClosed():
		c.unmoved.Close()
	case !isClosing && err != nil:
		c.fail(err)
	}
}
