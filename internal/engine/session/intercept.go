package session

import (
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/tap"
)

// This file has the steps that only a connection with a hook.Interceptor takes. Such a connection has a Transport.

func (c *conn) isIntercepted() bool { return c.listener.Transport != nil }

// disconnectForProgram implements hook.Transport.Disconnect.
func (c *conn) disconnectForProgram(reason packet.Reason, text string) {
	c.terminate(closeReason{code: reason, text: text, notify: true})
}

func (c *conn) reportEndToProgram(e *closeReason) {
	end := hook.End{By: hook.EndedByClient, Reason: e.code, Cause: e.describe(c.keepAlive), EndsSession: c.expiry == 0}
	if e.notify {
		end.By = hook.EndedByBroker
	} else if e.cause == connectionLost {
		end.By = hook.EndedByNetwork
	}
	c.listener.Chain.OnConnectionEnd(c.listener.Transport, end)
}

// answerRepeated answers a QoS 2 PUBLISH that was accepted before, without showing it to the hooks again. It returns false
// for any other PUBLISH.
func (c *conn) answerRepeated(p *packet.Publish, slot *ackSlot) bool {
	// A resumed message may have to be retained again, and only the hooks know its final content.
	id, state := c.attachment.ReceiveRepeat(slot.describeIncoming(), !p.Retain, slot.formerRoutedFn)
	if state == queue.InboundNew {
		return false
	}
	c.expectsInbound = nil
	if state != queue.InboundResumed {
		c.m.tracePublish(&c.client, p, tap.Repeated, "")
	}
	switch state {
	case queue.InboundRouted:
		slot.complete(packet.Success, "")
	case queue.InboundResumed:
		c.currentBatch().hookOf(p)
		m := c.batch.newMessage(c.client.ID.ClientID)
		m.ID, slot.id = id, id
		c.m.count.inboundInterrupted.Inc()
		c.m.cfg.Router.Publish(m, PublishOptions{IsRepeat: true, Waker: c.round.Waker()}, slot.routedFn)
	default: // onFormerRouted completes the slot
	}
	return true
}

// rememberUnrouted makes answerRepeated recognize a message that is acknowledged as a success without being routed. The
// identifier is only in memory.
func (c *conn) rememberUnrouted(slot *ackSlot) {
	if slot == nil || slot.kind != packet.TypePubrec {
		return
	}
	id, state := c.attachment.ReceivePublish(slot.describeIncoming(), c.m.nextID, func(error) {})
	if state == queue.InboundNew || state == queue.InboundResumed {
		c.queue.FinishRouting(slot.pid, id, queue.RoutingResult{})
	}
}

// consumePublish acknowledges a message that the Interceptor has taken.
func (c *conn) consumePublish(h *hook.Publish, slot *ackSlot) {
	c.rememberUnrouted(slot)
	slot.complete(packet.Success, "")
	c.round.Yield()
	reportUntracked(c.listener.Chain, h, true)
}

// reportUntracked shows a message to the Interceptor after it was stored or consumed.
func reportUntracked(chain *hook.Chain, h *hook.Publish, isConsumed bool) {
	if tracker := chain.FindTracker(); tracker != nil {
		tracker.TrackPublish(h, isConsumed).OnRouted(true)
		tracker.ReportPublished(&h.Client)
	}
}

// finishReceipt passes the result of the slot's message to the Interceptor, if that waits for it.
func (s *ackSlot) finishReceipt(isStored bool) {
	if r := s.receipt; r != nil {
		s.receipt = nil
		r.OnRouted(isStored)
	}
}

// addReceipt returns a callback for a message of QoS 0 that also passes its result to r.
func addReceipt(done func(PublishResult), r hook.Receipt) func(PublishResult) {
	return func(res PublishResult) {
		done(res)
		r.OnRouted(res.Err == nil)
	}
}
