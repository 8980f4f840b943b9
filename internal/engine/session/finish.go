package session

import (
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// A Finisher lets each connection finish its open exchanges. The connection first gets no new messages. It may publish until it has
// acknowledged the old ones, because a worker may acknowledge a job only after it has published the result. Its further PUBLISH packets
// get no answer, so the client sends them again on its next connection. The connection is closed when no exchange is open.

// finishPatience is how long a silent subscriber is awaited if its next connection can finish the exchanges too.
const finishPatience = time.Second

// Values of conn.intake.
const (
	intakeOpen     = iota
	intakeClosing  // the reader may still be handling a PUBLISH
	intakeIgnoring // the reader has ignored a PUBLISH
)

// finishing is the progress of one connection.
type finishing struct {
	open      queue.Exchanges
	changedAt time.Time // of open.Outbound
	deadline  time.Time // of the exchanges, and then of the end of the connection
}

// advanceFinish takes the next step towards a planned end. It stops new messages at once, stops accepting PUBLISH packets when the
// client has acknowledged its messages, and allows the close when all those that it has accepted are answered.
func (c *conn) advanceFinish(f *finishing) (mayClose bool) {
	isClosed := c.isIntakeClosed()
	c.out.mu.Lock()
	att, isConnecting := c.out.attachment, c.out.connackDue
	c.out.mu.Unlock()
	if att == nil {
		return !isConnecting || time.Since(f.changedAt) >= finishPatience
	}
	att.StopSending()
	open := att.CountExchanges()
	if open.Outbound != f.open.Outbound {
		f.changedAt = time.Now()
	}
	f.open = open
	if open.Outbound > 0 && (open.IsFragile || time.Since(f.changedAt) < finishPatience) {
		return false
	}
	c.intake.CompareAndSwap(intakeOpen, intakeClosing)
	// Even a durable publisher gets all the time: some libraries publish a message again if they reconnect before its PUBCOMP.
	return isClosed && open.Inbound == 0 && !c.out.owesAcks()
}

// isIntakeClosed reports whether the reader has handled the last PUBLISH that gets an answer.
func (c *conn) isIntakeClosed() bool {
	intake := c.intake.Load()
	return intake == intakeIgnoring || intake == intakeClosing && !c.busy.Load()
}

// owesAcks reports whether a packet of the client is still being processed.
func (o *output) owesAcks() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.ContainsFunc(o.acks, func(s *ackSlot) bool { return s.state.Load() != ackDone })
}

// ignorePublish reports whether a PUBLISH stays unanswered. QoS 0 is routed to the end, because no client sends it again.
func (c *conn) ignorePublish(p *packet.Publish) (isIgnored bool) {
	if c.intake.Load() == intakeOpen {
		return false
	}
	c.intake.Store(intakeIgnoring)
	return p.QoS > 0
}

// mustLinger reports whether the client may still be writing while its last acknowledgements are unread. Some libraries
// discard those when a write fails, and publish the messages again.
func (c *conn) mustLinger() bool { return c.intake.Load() != intakeOpen && c.received.Load() > 0 }
