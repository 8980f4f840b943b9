package session

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/tap"
)

// Only a connection with a hook.Interceptor takes the steps in this file. Such a connection has a Transport.

func (c *conn) isIntercepted() bool { return c.listener.Transport != nil }

// disconnectForProgram implements hook.Transport.Disconnect.
func (c *conn) disconnectForProgram(reason packet.Reason, text string) {
	c.terminate(closeReason{code: reason, text: text, notify: true})
}

// disconnectAfterAcks implements hook.Transport.DisconnectAfterAcks.
func (c *conn) disconnectAfterAcks(reason packet.Reason, text string) {
	c.intake.CompareAndSwap(intakeOpen, intakeClosing)
	go func() {
		ctx, cancel := context.WithTimeout(c.ctx, refusalGrace)
		defer cancel()
		cadence.Await(ctx, time.Millisecond, func() bool { return c.isIntakeClosed() && !c.out.owesAcks() })
		c.disconnectForProgram(reason, text)
	}()
}

func (c *conn) showsOutput() bool {
	return c.isIntercepted() && c.listener.Chain.Interests().ReadsOutput
}

// keepOutput keeps the packets of the next write for showOutput, with the payload that later writes will send.
func (c *conn) keepOutput(data []byte) {
	if len(data) == 0 { // no write follows
		return
	}
	if c.out.payload != nil {
		data = slices.Concat(data, *c.out.payload)
	}
	c.listener.Transport.Output = data
}

// showOutput passes the packets of keepOutput to the Interceptor, unless their write has failed.
func (c *conn) showOutput(err error) {
	t := c.listener.Transport
	if len(t.Output) > 0 && err == nil {
		c.listener.Chain.OnOutput(t, c.version, t.Output)
	}
	t.Output = nil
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

// showPacket passes a packet to the Interceptor, and returns it or its replacement. It returns nil if it has ended the connection.
func (c *conn) showPacket(p packet.Packet, encoded []byte) (packet.Packet, []byte) {
	c.round.Yield()
	replacement, res := c.listener.Chain.ReadPacket(c.listener.Transport, c.dec.Version, encoded)
	if res.Verdict == hook.Refuse {
		c.refuse(res)
		return nil, nil
	}
	if replacement == nil {
		return p, encoded
	}
	if _, isFirst := p.(*packet.Connect); isFirst {
		c.dec.Version = 0
	}
	p, _, err := c.dec.Decode(replacement)
	if p == nil || err != nil {
		c.refuse(hook.Deny(packet.UnspecifiedError, "").Because(fmt.Sprint("a hook of the program has made a packet invalid: ", err)))
		return nil, nil
	}
	return p, replacement
}

func (c *conn) reportExchangeEnd(p *packet.Ack) {
	if p.Kind != packet.TypePubrec && c.listener.Chain.Interests().TracksExchanges {
		c.round.Yield()
		c.listener.Chain.OnExchangeEnd(&c.client, p)
	}
}

// answerRepeated answers a QoS 2 PUBLISH that was accepted before, without showing it to the hooks again. It returns false
// for any other PUBLISH.
func (c *conn) answerRepeated(p *packet.Publish, slot *ackSlot) (isAnswered bool) {
	// A resumed message may have to be retained or tracked again, and only the hooks know its final content.
	mayResume := !p.Retain && c.listener.Chain.FindTracker() == nil
	id, state := c.attachment.ReceiveRepeat(slot.describeIncoming(), mayResume, slot.formerRoutedFn)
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
	tracker := c.listener.Chain.FindTracker()
	c.round.Yield()
	if slot == nil || tracker == nil {
		slot.complete(packet.Success, "")
		reportUntracked(c.listener.Chain, h, true)
		return
	}
	tracker.TrackPublish(h, true).OnRouted(true, slot)
	tracker.ReportPublished(&h.Client)
}

// reportUntracked shows a message to the Interceptor after it was stored or consumed.
func reportUntracked(chain *hook.Chain, h *hook.Publish, isConsumed bool) {
	if tracker := chain.FindTracker(); tracker != nil {
		tracker.TrackPublish(h, isConsumed).OnRouted(true, nil)
		tracker.ReportPublished(&h.Client)
	}
}

// finishReceipt tells the Interceptor, if that waits for it, that the slot's message was not stored.
func (s *ackSlot) finishReceipt() {
	if r := s.receipt; r != nil {
		s.receipt = nil
		r.OnRouted(false, nil)
	}
}

// holdForReceipt lets the Interceptor complete the slot of a stored message.
func (s *ackSlot) holdForReceipt(reason packet.Reason) {
	r := s.receipt
	s.receipt, s.reason = nil, reason
	r.OnRouted(true, s)
}

// Release implements hook.HeldAck.
func (s *ackSlot) Release() { s.complete(s.reason, "") }

// addReceipt returns a callback for a message of QoS 0 that also passes its result to r.
func addReceipt(done func(PublishResult), r hook.Receipt) func(PublishResult) {
	return func(res PublishResult) {
		done(res)
		r.OnRouted(res.Err == nil, nil)
	}
}
