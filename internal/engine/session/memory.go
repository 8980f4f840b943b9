package session

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/budget"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/observe/tap"
)

// ErrNoMemory is the reason for refusing a session or a message while the memory budget is used up.
var ErrNoMemory = errors.New("the node has used up its memory_budget")

const (
	// smallMessage is the size up to which messages are routed whatever the memory. The limits of the queues bound them, and
	// a node whose sessions alone fill its budget must still work.
	smallMessage = 4 << 10
	// largePacket is the size from which the received part of a packet counts against the budget.
	largePacket = 64 << 10
	// readTurnTimeout is the time in which the holder of Manager.readTurn has to send another largePacket bytes.
	readTurnTimeout = 10 * time.Second
	// readPoll is the time between two checks for free memory by a paused reader.
	readPoll = 100 * time.Millisecond
	// largePayload is the size from which a payload is written in parts instead of being copied for each subscriber.
	// The memory of such a payload is never reused, so it stays valid after its message is released.
	largePayload = 256 << 10
	// payloadPart is the size of those parts.
	payloadPart = 128 << 10
)

// checkMemory returns ErrNoMemory if a client's message has to be refused.
func (m *Manager) checkMemory(msg *message.Message, sender message.Sender) error {
	if m.cfg.Budget.Pressure() != budget.Exhausted {
		return nil
	}
	needsLittleMemory := len(msg.Payload) == 0 || !msg.Retain && msg.Size() <= smallMessage
	if needsLittleMemory {
		return nil
	}
	m.count.refusedForMemory.Inc()
	m.cfg.Tap.Begin(msg, sender).End(tap.Refused, ErrNoMemory.Error())
	m.cfg.Losses.Add(loss.Loss{Reason: loss.PublishRefused, Client: message.SessionID{Mountpoint: msg.Mountpoint, ClientID: msg.Publisher}, Topic: msg.Topic})
	return ErrNoMemory
}

// chargeAck counts the message of an acknowledgement that waits for its result. While such messages take too much memory, it
// pauses the reader until this client's own are answered. Only the answer of a delayed PUBLISH can depend on further packets of a client.
// The caller has locked c.out.mu.
func (c *conn) chargeAck(s *ackSlot) {
	pool := &c.m.cfg.Budget.Incoming
	pool.Add(s.size)
	if !pool.IsFull() || c.deferred != nil && c.deferred.delayed.Load() != nil {
		return
	}
	c.m.count.pausedForMemory.Inc()
	isCharged := func(s *ackSlot) bool { return s.size > 0 } // a parked job is not
	for o := &c.out; pool.IsFull() && slices.ContainsFunc(o.acks, isCharged) && o.closeReason == nil; {
		c.round.Yield()
		o.space.Wait()
	}
}

// chargeDeferred counts a deferred packet that exceeds maxDeferred by itself. If the pool is full then, it pauses the reader until
// the packet is handled. The reader keeps Manager.readTurn meanwhile, so no other connection completes a large packet to defer it too.
// The caller has taken packetsLock.
func (c *conn) chargeDeferred(size int) {
	d, pool := c.deferred, &c.m.cfg.Budget.Incoming
	d.charged += size
	pool.Add(size)
	if !pool.IsFull() || c.mustReadOn(d) {
		return
	}
	c.m.count.pausedForMemory.Inc()
	c.round.Yield()
	d.unlock()
	c.awaitDeferred(readerPaused)
}

// releaseDeferred stops counting the packets that have left d.data. The caller has taken packetsLock.
func (c *conn) releaseDeferred(d *deferredPackets) {
	if handled := d.charged - len(d.data); handled > 0 {
		d.charged -= handled
		c.m.cfg.Budget.Incoming.Add(-handled)
	}
}

// limitPackets sets the limits of the decoder, which refuses a packet as soon as it has the header. The size, which CONNACK
// announces, is the lower of the configured one (0 for none) and the one that follows from the budget.
func (c *conn) limitPackets(configured uint32) {
	c.dec.MaxSize, c.dec.MaxSizeOrigin = configured, ""
	if c.listener.IsTrusted {
		return
	}
	b := c.m.cfg.Budget
	c.dec.MaxFilters = uint32(min(b.Bytes()/filterShare, packet.MaxRemaining))
	if limit := b.MaxPacket(); limit < int64(cmp.Or(configured, packet.MaxRemaining)) {
		c.dec.MaxSize, c.dec.MaxSizeOrigin = uint32(limit), "memory_budget"
	}
}

// CheckPayloadSize applies the same limits to a message whose payload has not been read yet.
func (m *Manager) CheckPayloadSize(size int64) error {
	if limit := m.cfg.Settings().MaxMessageSize; limit > 0 && size > int64(limit) {
		return ErrMessageTooLarge
	}
	if limit := m.cfg.Budget.MaxPacket(); size > limit {
		return fmt.Errorf("the payload has %d bytes, and the memory_budget of the node allows %d", size, limit)
	}
	return nil
}

// partialPacket is a large packet that is being received.
type partialPacket struct {
	charged int // bytes in Budget.Incoming
	// renewedAt is the value of charged when the timeout was last set. It is 0 unless the connection holds Manager.readTurn.
	renewedAt int
}

// chargePartial counts the received part of a large packet. Only bytes that have arrived count, so a false length reserves nothing.
// While the pool is full, one connection at a time reads on, because otherwise no packet would ever be complete.
func (c *conn) chargePartial(part []byte) (staysOpen bool) {
	if len(part) < largePacket || !c.isAttached() || c.listener.IsTrusted {
		return true
	}
	if c.partial == nil {
		c.partial = &partialPacket{}
	}
	p := c.partial
	c.m.cfg.Budget.Incoming.Add(len(part) - p.charged)
	p.charged = len(part)
	if (p.renewedAt > 0 || c.awaitReadTurn()) && p.charged-p.renewedAt >= largePacket {
		p.renewedAt = p.charged
		c.in.SetTimeout(readTurnTimeout)
	}
	return !c.closed.Load()
}

// awaitReadTurn waits while the pool is full, and reports whether the connection has taken Manager.readTurn.
func (c *conn) awaitReadTurn() bool {
	pool := &c.m.cfg.Budget.Incoming
	if pool.IsFull() {
		c.m.count.pausedForMemory.Inc()
	}
	for pool.IsFull() {
		select {
		case c.m.readTurn <- struct{}{}:
			return true
		case <-time.After(readPoll):
		case <-c.ctx.Done():
			return false
		}
	}
	return false
}

// releasePartial is called when a packet was handled, or the connection has ended.
func (c *conn) releasePartial() {
	p := c.partial
	if p == nil {
		return
	}
	c.partial = nil
	c.m.cfg.Budget.Incoming.Add(-p.charged)
	if p.renewedAt > 0 {
		c.in.SetTimeout(0)
		<-c.m.readTurn
	}
}

// appendPayloadPart appends the next part of the payload that is being written.
func (o *output) appendPayloadPart(b []byte) []byte {
	rest := *o.payload
	n := min(len(rest), payloadPart)
	*o.payload = rest[n:]
	if n == len(rest) {
		o.payload = nil
	}
	return append(b, rest[:n]...)
}
