package session

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
	"github.com/mqadmin/mqadmin/internal/observe/tap"
)

// onPublish handles a PUBLISH from the client (MQTT 5.0 §3.3.4, §4.3).
func (c *conn) onPublish(p *packet.Publish) (staysOpen bool) {
	c.m.count.publishReceived[c.versionIndex()].Inc()
	hasAliasOnly := p.Topic == ""
	if !c.resolveAlias(p) {
		return false
	}
	var jobAnswer error
	if isJobRequest(p.Topic) {
		jobAnswer = c.takeJobAnswer(p, hasAliasOnly)
	}
	if !c.admitPublish(p) {
		return false
	}
	if c.ignorePublish(p) {
		c.m.tracePublish(&c.client, p, tap.Refused, "the connection is being closed, so the client has to send the message again")
		return true
	}
	c.countReceived(p.Topic)
	var slot *ackSlot
	if p.QoS > 0 {
		if c.exceedsReceiveMaximum(p) {
			c.m.tracePublish(&c.client, p, tap.Refused, "the client has more unacknowledged messages than receive_max_broker allows")
			return c.fail(packet.ReceiveMaximumExceeded, "")
		}
		kind := packet.TypePuback
		if p.QoS == 2 {
			kind = packet.TypePubrec
		}
		slot = c.openAck(kind, p.PacketID)
		slot.repeated = p.Dup
		if p.QoS == 2 {
			slot.sum = c.attachment.HashContent(p.Topic, p.Payload)
		}
	}
	var throttle time.Duration
	staysOpen = true
	if isJobRequest(p.Topic) {
		c.answerJobRequest(p.Topic, jobAnswer, slot)
	} else {
		throttle, staysOpen = c.authorizeMessage(p, slot)
	}
	if slot != nil {
		c.queueAck(slot)
	}
	c.throttleReader(throttle)
	return staysOpen
}

// authorizeMessage routes the message of p if the client may publish it. slot is nil at QoS 0. throttle is the delay that a plugin
// requests.
func (c *conn) authorizeMessage(p *packet.Publish, slot *ackSlot) (throttle time.Duration, staysOpen bool) {
	b := c.currentBatch()
	if p.Topic == b.allowedTopic && b.allowedIn == c.round.Number() && p.Topic != "" {
		c.routeMessage(b.hookOf(p), slot, 0)
		return 0, true
	}
	name, due, err := c.m.readDelay(p.Topic)
	if err != nil {
		c.m.tracePublish(&c.client, p, tap.Denied, err.Error())
		return 0, c.refuseDelay(p.Topic, slot, err)
	}
	if topic.IsReserved(name) {
		cause := explainReserved(name)
		c.reportDeniedPublish(p.Topic, cause)
		c.m.tracePublish(&c.client, p, tap.Denied, cause)
		return 0, c.refuseReserved(slot, cause)
	}
	if p.QoS == 2 && c.isIntercepted() && c.answerRepeated(p, slot) {
		return 0, true
	}
	h := b.hookOf(p)
	h.Topic = name
	var refusal hook.Result
	if !c.listener.Chain.AuthOnPublishBatched(c.ctx, h, c.round.Yield, &refusal) {
		if refusal.Verdict == hook.Consume {
			c.m.tracePublish(&c.client, p, tap.Consumed, "")
			c.consumePublish(h, slot)
			return h.Throttle, true
		}
		c.reportDeniedPublish(h.Topic, refusal.Cause)
		c.m.tracePublish(&c.client, p, tap.Denied, refusal.Cause)
		return h.Throttle, c.refusePublish(slot, refusal)
	}
	if h.IsTopicAllowed && name == p.Topic && !c.isIntercepted() { // a delayed message has another topic
		b.allowedTopic, b.allowedIn = name, c.round.Number()
	}
	c.routeMessage(h, slot, due)
	return h.Throttle, true
}

// resolveAlias replaces a topic alias by its topic [MQTT-3.3.2-12]. An invalid alias ends the
// connection with a reason of MQTT 5.0 §3.3.4.
func (c *conn) resolveAlias(p *packet.Publish) (staysOpen bool) {
	if p.TopicAlias == 0 {
		return true
	}
	if int(p.TopicAlias) > c.settings.TopicAliasMaxClient {
		return c.fail(packet.TopicAliasInvalid, "topic alias is larger than the maximum")
	}
	c.currentBatch().hook.HasAliasOnly = p.Topic == ""
	if p.Topic != "" {
		if c.inboundAliases == nil {
			c.inboundAliases = map[uint16]string{}
		}
		c.inboundAliases[p.TopicAlias] = p.Topic
		return true
	}
	p.Topic = c.inboundAliases[p.TopicAlias]
	if p.Topic == "" {
		return c.fail(packet.ProtocolError, "topic alias has not been assigned to a topic")
	}
	return true
}

// refusalReason returns the reason code for acknowledging a message that is not routed. MQTT 3 has
// no codes for errors.
func (c *conn) refusalReason(r packet.Reason) packet.Reason {
	if c.version != packet.V5 {
		return packet.Success
	}
	return r
}

// refuseReserved answers a PUBLISH to a topic of the broker.
func (c *conn) refuseReserved(slot *ackSlot, cause string) (staysOpen bool) {
	if slot != nil && c.version != packet.V5 && c.settings.DisconnectUnauthorizedV3 {
		slot.skip()
		return c.fail(packet.NotAuthorized, cause)
	}
	slot.complete(c.refusalReason(packet.NotAuthorized), cause)
	return true
}

// refusedByPlugin is the reason string if the plugin has given none. The cause in the log may reveal the rules.
const refusedByPlugin = "the broker's permissions or plugins do not allow this client to publish to this topic"

// refusePublish answers a PUBLISH that plugins have refused. MQTT 5 gets a reason code, and MQTT 3 can only close the connection.
func (c *conn) refusePublish(slot *ackSlot, res hook.Result) (staysOpen bool) {
	c.m.count.publishAuthError[c.versionIndex()].Inc()
	if c.mustCloseToRefuse(res.V3) {
		slot.skip()
		return c.refuse(res)
	}
	if c.version != packet.V5 && res.V3 == hook.RefuseQuietly {
		slot.skip()
		return true
	}
	if slot != nil { // [MQTT-3.4.2-1] [MQTT-3.5.2-1]
		slot.complete(c.refusalReason(packet.ServerReason(slot.kind, res.Reason, packet.NotAuthorized)), cmp.Or(res.Text, refusedByPlugin))
	}
	return true
}

func (c *conn) mustCloseToRefuse(how hook.V3Refusal) bool {
	switch {
	case c.version == packet.V5:
		return false
	case how != hook.RefuseByVersion:
		return how == hook.RefuseByClosing
	}
	return c.version == packet.V311 || c.settings.DisconnectUnauthorizedV3
}

// routeMessage routes an authorized message, the current one of the batch.
func (c *conn) routeMessage(h *hook.Publish, slot *ackSlot, due ticket.Time) {
	mustRetain := h.QoS > 0 && !c.client.ID.Has(message.Relays)
	var o PublishOptions
	o.AllowNetsplit, o.SharePolicy = c.mayPublishAlone(), c.settings.SharePolicy
	o.MustRetain, o.Due = mustRetain, due
	o.Stamp, o.Waker = c.stamp, c.round.Waker()
	o.Sender = c.batch.sender
	m := c.batch.newMessage(c.client.ID.ClientID)
	c.m.addOrigin(m, c.client.Username)
	if h.HasExpiry {
		c.m.setExpiry(m, h.Expiry)
		c.m.postponeExpiry(m, due)
	}
	var receipt hook.Receipt
	tracker := c.listener.Chain.FindTracker()
	if tracker != nil {
		c.round.Yield()
		receipt = tracker.TrackPublish(h, false)
	}
	if slot != nil {
		slot.size, slot.receipt = m.Size(), receipt
	}
	if slot != nil && slot.kind == packet.TypePubrec {
		if find := c.listener.FindReceipt; find != nil {
			o.Receipt = find(slot.pid)
			id := o.Receipt.JobID
			m.Origin = &message.Origin{Sender: o.Sender, Due: id.UnixMicro, Digest: id.Digest}
		}
		c.routeQoS2(m, &o, slot)
	} else {
		m.ID = c.batch.reserveID(c.m)
		done := c.m.onRoutedQoS0[c.versionIndex()]
		if slot != nil {
			done = slot.routedFn
		} else if receipt != nil {
			done = addReceipt(done, receipt)
		}
		if err := c.m.checkMemory(m, o.Sender); err != nil {
			done(PublishResult{Err: err})
		} else if slot != nil {
			c.publishOrDelay(m, &o, slot)
		} else {
			c.m.cfg.Router.Publish(m, o, done)
		}
	}
	if tracker != nil {
		c.round.Yield()
		tracker.ReportPublished(&h.Client)
	}
	if c.listener.Chain.Has(hook.PointOnPublish) {
		c.yieldBeforeHook(hook.PointOnPublish)
		c.listener.Chain.OnPublish(h)
	}
}

func describeSender(c *hook.Client) message.Sender {
	sender := message.Sender{Username: c.Username}
	if c.Connection != nil {
		sender.Address = c.Connection.Peer.Addr()
	}
	return sender
}

// countNotReady returns a callback for messages of QoS 0, whose results are only counted.
func (m *Manager) countNotReady(version int) func(PublishResult) {
	return func(r PublishResult) {
		if r.Err != nil && errors.Is(r.Err, ErrNotReady) {
			m.count.publishError[version].Inc()
		}
	}
}

// routeQoS2 routes a message once, even if its PUBLISH is repeated (MQTT 5.0 §4.3.3). The queue says what it knows of the packet
// identifier:
//
//	InboundNew       the message is routed
//	InboundRouting   an earlier PUBLISH is still being routed, and its result answers this one too
//	InboundRouted    the PUBLISH gets its PUBREC at once
//	InboundResumed   the message was accepted, and the router only confirms that it is durable
//
// For a durable session, the packet identifier is stored in one batch with the message, so that a repetition after a crash finds both or
// neither.
func (c *conn) routeQoS2(m *message.Message, o *PublishOptions, slot *ackSlot) {
	att := c.attachment
	c.expectsInbound = nil // the identifiers of this connection now replace all others

	receipt := slot.receipt
	slot.receipt = nil // another goroutine may complete the slot of a repetition
	id, state := att.ReceivePublish(slot.describeIncoming(), c.m.nextID, slot.formerRoutedFn)
	if state == queue.InboundNew || state == queue.InboundResumed { // a crash may have kept a resumed message from the Interceptor
		slot.receipt = receipt
	} else if receipt != nil {
		receipt.OnRouted(false, nil)
	}
	if state == queue.InboundRouting { // onFormerRouted completes the slot, perhaps already has
		c.traceMessage(m, tap.Repeated, "")
		return
	}
	m.ID, slot.id = id, id
	if state == queue.InboundRouted {
		c.traceMessage(m, tap.Repeated, "")
		slot.complete(packet.Success, "")
		return
	}
	if state == queue.InboundResumed {
		c.m.count.inboundInterrupted.Inc()
		o.IsRepeat = true
		c.m.cfg.Router.Publish(m, *o, slot.routedFn)
		return
	}
	if err := c.m.checkMemory(m, o.Sender); err != nil { // only now, because a repetition of an accepted message must succeed
		slot.routedFn(PublishResult{Err: err})
		return
	}
	if slot.repeated && c.previousIncomplete { // the former owner may have routed it, so it may arrive twice
		c.m.count.inboundUnasked.Inc()
	}
	if c.queue.IsStored() {
		o.Inbound, o.Resent = slot, att.DescribeAttempt(slot.describeIncoming())
	}
	c.publishOrDelay(m, o, slot)
}

// StoreInbound implements PublishOptions.Inbound.
func (s *ackSlot) StoreInbound(tx *txn.Tx) error {
	if err := s.queue.StoreInbound(tx, s.pid, s.id); err != nil {
		return fmt.Errorf("%w: %w", ErrTakenOver, err)
	}
	return nil
}
