package session

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

const finishPoll = 10 * time.Millisecond

// Finisher is the way in which connections end as planned: at a stop, a drain, a rebalance or a leave, and with their listener. It
// closes each connection when that has no open exchange, or after Config.FinishTimeout. advanceFinish has the steps.
//
// A caller cannot cancel it, because a connection that has begun to finish does not serve its client any more.
type Finisher struct {
	m      *Manager
	reason closeReason
	done   chan struct{}

	mu         sync.Mutex // guards the fields below
	left       map[*conn]*finishing
	isComplete bool // no connection is added any more
	unfinished int
}

// BeginFinish returns a Finisher without connections. The caller must call Wait. serverReference, if not empty, names another server
// to MQTT 5 clients.
func (m *Manager) BeginFinish(reason packet.Reason, serverReference string) *Finisher {
	return m.beginFinish(context.Background(), reason, serverReference)
}

func (m *Manager) beginFinish(ctx context.Context, reason packet.Reason, serverReference string) *Finisher {
	f := &Finisher{
		m: m, reason: closeReason{code: reason, notify: true, serverReference: serverReference},
		done: make(chan struct{}), left: map[*conn]*finishing{},
	}
	if m.cfg.AnnounceClosing != nil {
		announcing, cancel := context.WithTimeout(ctx, m.cfg.FinishTimeout)
		defer cancel()
		m.cfg.AnnounceClosing(announcing)
	}
	go func() {
		defer close(f.done)
		for !f.advance(ctx.Err() != nil) {
			cadence.Sleep(context.WithoutCancel(ctx), finishPoll)
		}
	}()
	return f
}

// AddSession begins to finish the connections of a session that have the given epoch, and reports whether there was one.
func (f *Finisher) AddSession(id message.SessionID, epoch message.Epoch) (isAdded bool) {
	for _, c := range f.m.connsOf(id) {
		if *c.epoch.Load() == epoch && !c.closed.Load() {
			f.add(c)
			isAdded = true
		}
	}
	return isAdded
}

func (f *Finisher) add(conns ...*conn) {
	now := time.Now()
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, c := range conns {
		f.left[c] = &finishing{changedAt: now, deadline: now.Add(f.m.cfg.FinishTimeout)}
	}
}

// Wait returns when all connections have ended.
func (f *Finisher) Wait() {
	f.mu.Lock()
	f.isComplete = true
	f.mu.Unlock()
	<-f.done
	if f.unfinished > 0 {
		f.m.log.Warn("some clients did not finish their messages in flight within a third of shutdown_timeout; "+
			"raise it, or lower max_inflight_messages", "clients", f.unfinished)
	}
}

// advance takes the next step for each connection, and reports whether the Finisher is done. isLate ends all waits.
func (f *Finisher) advance(isLate bool) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(f.left, func(c *conn, progress *finishing) bool {
		isOverdue := isLate || !now.Before(progress.deadline)
		switch {
		case c.closed.Load(): // the end of its session may be waiting for a disk that has failed
			return isOverdue || !f.m.hasConn(c)
		case c.advanceFinish(progress):
		case isOverdue:
			f.unfinished++
			f.m.log.Debug("closing a connection with open exchanges", "peer", c.listener.Peer,
				"owed_acknowledgements", progress.open.Outbound, "owed_pubrels", progress.open.Inbound)
		default:
			return false
		}
		c.terminate(f.reason)
		progress.deadline = now.Add(f.m.cfg.FinishTimeout + 2*closeTimeout)
		return false
	})
	return f.isComplete && len(f.left) == 0
}

// Scope selects the connections that Finish ends.
type Scope int

const (
	// ClientConns are all connections except for those within the process.
	ClientConns Scope = iota
	// AllConns include those within the process.
	AllConns
	// WholeNode is AllConns at a planned stop. The queues also stop sending, and new connections are refused. Shutdown has to follow.
	WholeNode
)

// Finish lets the clients of a scope complete their open exchanges, disconnects them, and waits until they are gone. When ctx ends, it
// stops waiting for the exchanges. Except for WholeNode, the listeners must be closed meanwhile. serverReference is as for BeginFinish.
func (m *Manager) Finish(ctx context.Context, scope Scope, reason packet.Reason, serverReference string) {
	f := m.beginFinish(ctx, reason, serverReference)
	if scope == WholeNode {
		m.cfg.Queues.StopSending()
		m.refuseConns()
	}
	f.add(m.listConns(func(c *conn) bool { return scope != ClientConns || !c.listener.IsTrusted })...)
	f.Wait()
}

// FinishListener finishes the connections of a listener that accepts no new ones.
func (m *Manager) FinishListener(l *Listener) {
	isOpen := func(c *conn) bool { return c.listener.Listener == l && !c.closed.Load() }
	for conns := m.listConns(isOpen); len(conns) > 0; conns = m.listConns(isOpen) { // a handshake may have ended meanwhile
		f := m.BeginFinish(packet.AdministrativeAction, "")
		f.add(conns...)
		f.Wait()
	}
}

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

// EvictClients tells all clients to use another server. Their sockets are closed even if the end of their sessions waits for the disk.
func (m *Manager) EvictClients(cause string) { m.evict(cause, isAnyConn) }

// EvictMovableClients is EvictClients for network clients, and for those within the process that have Traits.IsMovable. The others
// cannot choose another server.
func (m *Manager) EvictMovableClients(cause string) {
	m.evict(cause, func(c *conn) bool { return !c.listener.IsTrusted || c.listener.IsMovable })
}

func (m *Manager) evict(cause string, matches func(*conn) bool) {
	conns := m.listConns(matches)
	for _, c := range conns {
		c.terminate(closeReason{code: packet.UseAnotherServer, notify: true, cause: cause})
	}
	time.AfterFunc(evictTimeout, func() {
		for _, c := range conns {
			c.NetConn().Close()
		}
	})
}

// evictTimeout is the time for sending the DISCONNECT packets.
const evictTimeout = time.Second
