package queue

import (
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// Attachment is the right of one connection to use a queue. A queue has at most one, in Queue.att. An old connection may still be
// running when the next one attaches, so the methods compare q.att with their receiver, and do nothing or return ErrDetached if it
// differs. The fields have the state that ends with the connection.
type Attachment struct {
	q        *Queue
	consumer Consumer

	// recalls counts the calls of RecallTopic. Queue.mu guards this field and all below it.
	recalls uint32
	// formerConnection is ledger.connectedAt as it was before takeInbound. It becomes Attempt.After.
	formerConnection uint64
	// ownsInbound says that this connection has sent a QoS 2 packet, so that the inbound identifiers are its own; see takeInbound.
	ownsInbound bool
	// defersJobs keeps the groups from dispatching to the connection; see DeferJobs.
	defersJobs bool

	isDrained    bool // see Drain
	isFinishing  bool // see StopSending
	timesOwnJobs bool // see DisableAckTimeout
	// isPublishing says that a PUBLISH of the client waits for room; see SetPublishing.
	isPublishing bool
	// willRetryRead says that the timer of retryReadLater is running.
	willRetryRead bool

	timeout         timeout
	takesBoundJobs  bool // a group has dispatched a job to a subscription of QoS 2
	hasCompletedJob bool // see FailedAttempt.MayBeRestart
	// screen is nil unless CheckDeliveries was called.
	screen *screen
	// lag is nil unless the queue of a clean session is behind.
	lag *lag

	parallel     int              // see AllowPrefetch
	groupWindows map[groupKey]int // see ApplyGroupWindow
}

// wake wakes the connection. A session without one has a nil Attachment.
func (a *Attachment) wake() {
	if a != nil {
		a.consumer.Wake()
	}
}

// close tells the connection, if there is one, that it has lost the queue.
func (a *Attachment) close(reason packet.Reason) {
	if a != nil {
		a.consumer.Close(reason)
	}
}

// ID returns the session of the queue. For a further connection of a shared session, its
// client id has a suffix.
func (q *Queue) ID() message.SessionID { return q.id }

// Attach gives the queue to a connection. The previous one, which its node has normally ended before, is closed with 0x8E.
// Messages in flight are sent again first, in order.
func (q *Queue) Attach(c Consumer) (*Attachment, error) {
	a := &Attachment{q: q, consumer: c}
	q.lock()
	if q.closed || q.isBeingDrained() {
		q.mu.Unlock()
		return nil, ErrClosed
	}
	old := q.detachConsumer()
	q.att, q.isSuperseded = a, false

	wasOffline := !q.absence.since.IsZero() // according to the history of a former owner
	q.absence.since, q.absence.reason = time.Time{}, ""
	err := q.loadHead()
	q.rememberInbound()
	if err != nil {
		q.att = nil
	} else if q.resetPending { // the client discards its identifiers without a packet
		a.takeInbound()
	}
	q.inbound.beginConnection()
	q.inflight.resendAll()
	q.backlog.unblockMessages()
	q.blockInDoubt()
	q.applyMaxOnline()
	q.mu.Unlock()
	old.close(packet.SessionTakenOver)
	if err != nil {
		q.shared.Load().removeQueue(q)
		return nil, err
	}
	if wasOffline {
		q.saveRecord()
	}
	q.reportCapacity()
	c.Wake()
	return a, nil
}

// Trim releases the memory that an empty queue keeps for a burst. The connection calls it when the
// client has been silent for a while.
func (a *Attachment) Trim() {
	a.q.mu.Lock()
	defer a.q.mu.Unlock()
	if a.q.att == a {
		a.q.trim()
	}
}

// wakeConsumer wakes the connection of the queue, if there is one.
func (q *Queue) wakeConsumer() {
	q.mu.Lock()
	a := q.att
	q.mu.Unlock()
	a.wake()
}

// Consumer is the connection that a queue delivers to. Neither method may
// block or call back into the queue.
type Consumer interface {
	// Wake reports that Pull may return something. It may be called more often than needed
	// and from any goroutine.
	Wake()
	// Close reports that the connection has lost the queue, for the given reason.
	Close(reason packet.Reason)
}

// SetMaxInflight changes Options.MaxInflight until the session is opened again. Messages that are in
// flight already stay in flight.
func (q *Queue) SetMaxInflight(n int) {
	q.lock()
	o := *q.opts
	o.MaxInflight = n
	q.inflight.setLimits(o, q.stored)
	q.mu.Unlock()
	q.wakeConsumer()
	q.reportCapacity()
}

// Before a planned stop, or the planned end of one connection, a queue sends no new messages, so that the open exchanges can finish.

// StopSending makes all queues send nothing but PUBREL, and take no further jobs.
func (m *Manager) StopSending() { m.isStopping.Store(true) }

// StopSending does the same for one connection, until its end.
func (a *Attachment) StopSending() {
	q := a.q
	q.mu.Lock()
	hasChanged := q.att == a && a.isSending()
	a.isFinishing = true
	q.mu.Unlock()
	if hasChanged {
		q.reportCapacity()
		a.wake()
	}
}

// isSending reports whether the connection gets new messages. The caller has locked q.mu.
func (a *Attachment) isSending() bool { return !a.isFinishing && !a.q.m.isStopping.Load() }

// Exchanges counts the unfinished exchanges of a connection.
type Exchanges struct {
	// Outbound is the number of acknowledgements that the client owes, and Inbound that of its PUBREL packets.
	Outbound, Inbound int
	// IsFragile says that an outbound exchange is open which no later connection can finish, so a planned end should wait for it. That is
	// the case for a job or a QoS 2 message if the session ends with this connection, and for a job that would become a dead letter.
	IsFragile bool
}

// CountExchanges returns the unfinished exchanges of the connection.
func (a *Attachment) CountExchanges() (x Exchanges) {
	q := a.q
	q.lock()
	defer q.mu.Unlock()
	if q.att != a {
		return x
	}
	x.Inbound = q.inbound.len()
	endsWithConnection := !q.stored || q.expiry == 0
	for _, e := range q.inflight.byID.all() {
		switch {
		case e.isRetired():
			continue
		case e.state == entryReceived:
			x.Outbound++
		case e.sentHere:
			x.Outbound += int(e.qos)
		default:
			continue
		}
		switch {
		case x.IsFragile:
		case endsWithConnection:
			x.IsFragile = e.qos == 2 || e.isJob()
		default:
			x.IsFragile = e.qos == 2 && q.buriesIfInterrupted(e)
		}
	}
	return x
}

// SaveChanges passes to the store all changes that are only in memory.
func (m *Manager) SaveChanges() {
	m.wills.awaitPublished()
	for _, q := range m.everyQueue() {
		q.saveChanges()
	}
}
