package session

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
)

// wantsRetained reports whether a new subscription gets retained messages, which depends on its
// retain handling [MQTT-3.3.1-9]. Shared subscriptions get none.
func wantsRetained(sub message.Subscription, existed bool) bool {
	isRequested := sub.RetainHandling == 0 || sub.RetainHandling == 1 && !existed
	return !topic.IsShared(sub.Filter) && isRequested
}

// maxFeedBytes limits the subscriptions whose retained messages wait for room in the queue. Each counts with its filter and
// feedOverhead. The messages of further subscriptions are delivered at once, and may be dropped.
const (
	maxFeedBytes = 2 << 20
	feedOverhead = 128
)

// retainedWait limits how long a SUBACK waits for retained messages that are not yet in the
// metadata. Unless a leader is being elected, that takes milliseconds.
const retainedWait = 100 * time.Millisecond

// maxReadAhead limits the retained messages that are read before SUBACK. Those of further
// subscriptions are read when they are delivered, because many wildcards may each match all
// retained messages.
const maxReadAhead = 10_000

// retainedTasks deliver retained messages that do not follow their SUBACK at once.
type retainedTasks struct {
	late      sync.WaitGroup // messages that were not available before SUBACK; an UNSUBSCRIBE must not overtake them
	feeds     latch.Serial   // messages that wait for room in the queue
	feedBytes atomic.Int64   // see maxFeedBytes
}

// retainedDelivery has the retained messages for new subscriptions. They are read before SUBACK, so
// that a message published after SUBACK is delivered only once, as a live message.
type retainedDelivery struct {
	c       *conn
	subs    []message.Subscription
	lists   [][]*message.Packed // by subscription; shorter than subs after maxReadAhead
	isReady bool                // all messages published before the subscriptions are in the metadata
}

// selectRetained returns a retainedDelivery for the granted subscriptions that want retained
// messages.
func (c *conn) selectRetained(filters []requestedFilter) *retainedDelivery {
	if c.retainedTasks == nil {
		c.retainedTasks = &retainedTasks{}
		c.retainedTasks.feeds.Start(c.spawn)
	}
	r := &retainedDelivery{c: c, isReady: true}
	for _, f := range filters {
		if !f.reason.Failed() && wantsRetained(f.Subscription, f.Existed) {
			r.subs, r.isReady = append(r.subs, f.Subscription), r.isReady && f.RetainedReady
		}
	}
	return r
}

// read reads the messages, unless they are not available within retainedWait.
func (r *retainedDelivery) read() {
	if !r.isReady {
		ctx, cancel := context.WithTimeout(r.c.ctx, retainedWait)
		defer cancel()
		r.c.m.cfg.Router.AwaitRetained(ctx)
		r.isReady = ctx.Err() == nil
	}
	for n := 0; r.isReady && len(r.lists) < len(r.subs) && n < maxReadAhead; {
		list := r.c.readRetained(r.subs[len(r.lists)])
		r.lists, n = append(r.lists, list), n+len(list)
	}
}

// deliver puts the messages into the queue. It does not wait for messages that are not available yet.
func (r *retainedDelivery) deliver() {
	if r.isReady {
		r.deliverAvailable()
		return
	}
	late := &r.c.retainedTasks.late
	late.Add(1)
	r.c.spawn(func() {
		defer late.Done()
		r.c.m.cfg.Router.AwaitRetained(r.c.ctx)
		if r.c.ctx.Err() == nil {
			r.deliverAvailable()
		}
	})
}

// deliverAvailable puts the messages into the queue. If they exceed its room, feedRetained delivers them as
// the client takes them, so that acknowledgements and further SUBSCRIBEs are handled meanwhile.
func (r *retainedDelivery) deliverAvailable() {
	c, tasks := r.c, r.c.retainedTasks
	for i, sub := range r.subs {
		var list []*message.Packed
		if i < len(r.lists) {
			list, r.lists[i] = r.lists[i], nil
		} else {
			list = c.readRetained(sub)
		}
		if len(list) == 0 {
			continue
		}
		waiting, size := tasks.feedBytes.Load(), int64(len(sub.Filter)+feedOverhead)
		mayFeed := c.settings.MaxOnline != 0 && waiting < maxFeedBytes
		if mayFeed && (waiting > 0 || !c.queue.HasRoom(list...)) {
			tasks.feedBytes.Add(size)
			tasks.feeds.Add(func() {
				defer tasks.feedBytes.Add(-size)
				c.feedRetained(sub)
			})
			continue
		}
		for _, m := range list {
			c.enqueueRetained(sub, m)
		}
	}
}

// readRetained returns the retained messages for a subscription. When the connection has ended there are none:
// it waits for its tasks, and thousands of wildcards may each match all messages.
func (c *conn) readRetained(sub message.Subscription) []*message.Packed {
	if c.ctx.Err() != nil {
		return nil
	}
	list := c.m.readRetained(c.client.ID, sub)
	if screen := c.findDeliveryCheck().findScreen(splitFilter(sub.Filter)); screen != nil {
		found := len(list)
		list = slices.DeleteFunc(list, func(p *message.Packed) bool { return screen.Withholds(p.Topic()) })
		c.m.cfg.Queues.CountWithheld(found - len(list))
	}
	return list
}

// readRetained returns the retained messages for a subscription of a session. They stay packed until they are
// delivered, because there may be millions.
func (m *Manager) readRetained(id message.SessionID, sub message.Subscription) (list []*message.Packed) {
	m.cfg.Router.Retained(id.Mountpoint, sub.Filter, func(p *message.Packed) {
		if sub.NoLocal {
			if header, _ := p.Header(); header.Publisher == id.ClientID {
				return
			}
		}
		list = append(list, p)
	})
	return list
}

// unpackRetained returns the delivery of a retained message to a session. If the message cannot be read, it counts
// the loss and returns false.
func (m *Manager) unpackRetained(id message.SessionID, sub message.Subscription, p *message.Packed) (queue.Delivery, bool) {
	msg, err := p.Unpack()
	if err != nil {
		m.cfg.Losses.Add(loss.Loss{Reason: loss.NotRetained, Client: id, Topic: p.Topic()})
		m.log.Error("a new subscriber did not get a retained message", "client", id.String(), "error", err)
		return queue.Delivery{}, false
	}
	d := queue.Delivery{Message: msg, QoS: sub.QoS, Retain: true}
	if sub.Identifier != 0 {
		d.SubscriptionIDs = []uint32{sub.Identifier}
	}
	return d, true
}

// enqueueRetained puts a retained message into the queue, which drops and counts messages beyond its limits.
func (c *conn) enqueueRetained(sub message.Subscription, p *message.Packed) {
	if d, ok := c.m.unpackRetained(c.client.ID, sub, p); ok {
		c.queue.Deliver(d, func(error) {})
	}
}

// feedRetained delivers the retained messages of a subscription one by one, and waits for room in
// the queue.
func (c *conn) feedRetained(sub message.Subscription) {
	pulled := make(chan struct{}, 1)
	c.out.pulled.Store(&pulled)
	defer c.out.pulled.Store(nil)
	for _, m := range c.readRetained(sub) {
		for !c.queue.HasRoom(m) {
			select {
			case <-pulled:
			case <-c.ctx.Done():
				return
			}
		}
		c.enqueueRetained(sub, m)
	}
}
