package peer

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/backoff"
	"github.com/mqadmin/mqadmin/internal/base/fifo"
	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/netio"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

const (
	// maxBatch is the approximate size of a batch, in bytes.
	maxBatch = 128 << 10
	// minWindow is how many bytes of QoS ≥ 1 frames a connected link takes, however small Config.BufferSize is. A
	// publisher that is refused sends the same messages again, so it would never get past a buffer that they do not fit into.
	minWindow = 1 << 20
	// quietStart is how long the failures of a new link are not logged. A node that joins is refused until the others have
	// learned of it, and then reconnects with a new incarnation.
	quietStart = 2 * time.Second
)

// link is the sending end of the traffic to one member. It keeps a connection open, and buffers each frame until the member has
// acknowledged it. The buffer outlives connections.
//
// Each frame has a sequence number. For example, frames 1 to 9 are queued, 1 to 7 are written, and 1 to 4 are acknowledged. nextSeq is
// then 10, sentSeq and writtenSeq are 7, and ackedSeq is 4. The buffer has 5 to 9, and cursor is 3. The connection breaks, and on the
// next one the member reports that it has received 6. sentSeq goes back to 6, so 7 is sent again. writtenSeq stays 7, which records
// that the member may have seen that frame.
//
// Invariant: ackedSeq <= sentSeq < nextSeq. ackedSeq, writtenSeq and nextSeq never fall.
type link struct {
	p        *Port
	node     message.NodeID
	ctx      context.Context // ends when the member is removed or the port closed
	cancel   context.CancelFunc
	retryNow chan struct{} // the member may be reachable again
	// checkSource wakes followSource.
	checkSource chan struct{}

	writer       currentWriter
	watch        watch
	lastReceived lastData    // from the member
	readRound    netio.Round // of the goroutine that reads answers

	label            metrics.Label // of the member in metrics
	otherGeneration  atomic.Bool   // in the last handshake; see Port.OtherGeneration
	hasEnded         atomic.Bool   // see liveness.Signs.IsRefusing
	hasAnnouncedStop atomic.Bool
	dialState        atomic.Uint32         // see Port.IsOneWay
	lastFailure      atomic.Pointer[error] // see Port.ExplainLink
	isConnected      atomic.Bool           // changed with mu locked; routing reads it for each message

	mu     sync.Mutex
	member Member // as in the metadata
	route  route
	bytes  int          // the sum of the sizes in buffer
	sent   sentPayloads // on the current connection
	// compressor has the history of the current connection.
	compressor compressor
	// buffer holds frames until they are acknowledged. Those before cursor were written to the
	// current connection.
	buffer          fifo.Queue[queuedFrame]
	cursor          int
	nextSeq         uint64    // next sequence to assign
	sentSeq         uint64    // highest sequence that the member has, or was sent on this connection
	writtenSeq      uint64    // highest sequence ever written
	ackedSeq        uint64    // highest cumulative acknowledgement
	ackWaitSince    time.Time // last progress of acknowledgements, or first unacknowledged write after it
	ackRequested    bool      // by a ping, because the buffer is half full
	peerIncarnation uint32    // of the member on the last connection, 0 before the first

	// timedSeq is the sequence whose acknowledgement is being timed, since timedFrom; 0 for none.
	timedSeq      uint64
	timedFrom     time.Time
	ackTimes      *metrics.Histogram
	lastAckMicros atomic.Int64 // last measured time
}

func newLink(p *Port, m Member, next uint64) *link {
	l := &link{p: p, node: m.ID, member: m, route: route{address: m.Address, source: p.savedSources[m.ID]}, nextSeq: next, writtenSeq: next - 1}
	l.retryNow, l.checkSource = make(chan struct{}, 1), make(chan struct{}, 1)
	l.watch.wanted = make(chan struct{}, 1)
	l.route.renew()
	l.ctx, l.cancel = context.WithCancel(p.ctx)
	return l
}

// setMember updates the record of the member. A new address in the metadata is that of the last
// handshake, or a later one.
func (l *link) setMember(m Member) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if m.Address != l.member.Address {
		l.setAddress(m.Address)
	}
	l.member = m
}

// updateAddress records the address that the member sent in its handshake, and dials the member
// there at once if it has changed. The metadata cannot be corrected before there is a leader, and
// electing one may need this link.
func (l *link) updateAddress(address string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if address != "" && address != l.route.address {
		l.p.log.Info("a member has a new address", "node", l.member.Name, "from", l.route.address, "to", address)
		l.setAddress(address)
	}
}

func (l *link) dialAddress() string { return l.readRoute().address }

// retire closes the link of a removed member and returns its next sequence.
func (l *link) retire() uint64 {
	l.cancel()
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.nextSeq
}

func (l *link) isUp() bool { return l.isConnected.Load() }

func (l *link) buffered() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return int64(l.bytes)
}

// send queues a frame, and has it written.
func (l *link) send(e *queuedFrame, w wake.Waker) error {
	l.mu.Lock()
	err := l.enqueue(e)
	if err == nil && !l.isUp() && e.msg.QoS > 0 {
		defer reportFailures(l.buffer.At(l.buffer.Len() - 1).answerEarly())
	}
	l.mu.Unlock()
	l.writer.wake(w)
	return err
}

// enqueue puts a frame into the buffer, unless a limit refuses it. The caller has
// locked mu.
func (l *link) enqueue(e *queuedFrame) error {
	l.omitSentPayload(e)
	switch {
	case l.ctx.Err() != nil:
		return ErrClosed
	case !l.isUp() && !e.mayWait:
		return ErrLinkDown
	case e.size > l.p.cfg.MaxFrame:
		return ErrTooLarge
	case !l.hasRoom(e):
		if !e.needsConnection() && e.msg.QoS == 0 {
			l.p.counters.dropped.Add(e.size)
		}
		return ErrBufferFull
	}
	l.bytes += e.size
	e.seq = l.nextSeq
	l.nextSeq++
	l.buffer.Push(*e)
	if e.hasReusablePayload() {
		l.sent.add(e.msg.ID, e.seq)
	}
	return nil
}

// hasRoom reports whether the buffer takes a frame. The caller has locked mu.
func (l *link) hasRoom(e *queuedFrame) bool {
	if l.bytes+e.size <= l.p.BufferSize() {
		return true
	}
	mustArrive := e.msg.QoS > 0 || e.isEnvelope() || e.msg.Topic == ""
	return mustArrive && l.isUp() && l.bytes < minWindow
}

// run keeps the link connected until the member is removed or the port closed.
func (l *link) run() {
	defer l.failAll()
	pause, lastError, lost, created := minBackoff, "", false, time.Now()
	for l.ctx.Err() == nil {
		began := time.Now()
		l.dialState.CompareAndSwap(dialWorks, dialPending)
		c, answers, err := l.connect()
		l.recordAttempt(err)
		if err != nil && lost {
			// Calls fail at once, and not at the timeout of TCP.
			l.p.closeConns(func(c *conn) bool { return c.kind == KindGRPC && c.peer.Node == l.node })
			lost = false
		}
		if err == nil {
			lastError = ""
			l.p.log.Debug("link to a node is up", slog.Any("node", c.peer))
			err = l.exchangeFrames(c, answers)
			lost = true
			if time.Since(began) >= keepAlive {
				pause = minBackoff
			}
		}
		if l.ctx.Err() != nil {
			return
		}
		l.lastFailure.Store(&err)
		if text := err.Error(); text != lastError && time.Since(created) >= quietStart { // once per cause, not per attempt
			lastError = text
			l.p.log.Warn("the link to a node is down", slog.String("node", l.name()), slog.String("error", text))
		}
		l.waitToRetry(pause)
		pause = backoff.Next(pause, minBackoff, maxBackoff)
	}
}

func (l *link) name() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.member.Name
}

// waitToRetry waits for d ± 25 %, so that nodes which lost the same member do not reconnect at the
// same moment. It returns early when the member may be reachable.
func (l *link) waitToRetry(d time.Duration) {
	select {
	case <-time.After(backoff.Jitter(d)):
	case <-l.retryNow:
	case <-l.ctx.Done():
	}
}

// connect dials the member, exchanges hello and welcome, and marks the link as up.
func (l *link) connect() (*conn, *frameReader, error) {
	l.mu.Lock()
	r, confirmed := l.route, l.ackedSeq
	l.mu.Unlock()
	if r.findSourceAddress() != "" {
		latch.Signal(l.checkSource)
	}
	c, err := l.p.dialNode(l.ctx, KindLink, r.address, l.node, false)
	if err != nil {
		return nil, nil, err
	}
	var receivedSeq uint64
	answers := newFrameReader(c, l.p.cfg.MaxFrame, l.p.cfg.HandshakeTimeout, l.p.counters.received)
	if _, err = c.Write(appendNumbers(nil, typeHello, l.p.start, confirmed)); err == nil {
		err = answers.readNumbers(typeWelcome, &receivedSeq)
	}
	if err != nil {
		c.abort()
		return nil, nil, err
	}
	answers.maxSilence, answers.lastReceived = keepAlive, &l.lastReceived
	c.below.Start(&l.readRound, nil)
	l.checkRestart(c.peer.Incarnation)
	l.hasAnnouncedStop.Store(false)
	l.markUp(receivedSeq)
	if !c.isPreviousRelease { // that release accepts no watch
		latch.Signal(l.watch.wanted)
	}
	return c, answers, nil
}

// exchangeFrames writes frames and reads answers until the connection fails.
func (l *link) exchangeFrames(c *conn, answers *frameReader) error {
	l.p.callbacks.Add(func() { l.p.cfg.OnLink(l.node, true) })
	w := newLinkWriter(c, l.encodeBatch)
	w.Gathers = true
	l.writer.Store(w)
	err := w.exchangeFrames(func() error { return l.readAnswers(answers) })
	l.writer.Store(nil)
	l.readRound.Flush()
	l.markDown()
	l.p.changes.Wake()
	select {
	case <-l.retryNow: // signalled during the connection
	default:
	}
	if l.watch.readState() == finished {
		latch.Signal(l.retryNow)
	}
	l.p.callbacks.Add(func() { l.p.cfg.OnLink(l.node, false) })
	return err
}

// markUp starts sending behind last, the highest sequence that the member has received.
func (l *link) markUp(last uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.nextSeq = max(l.nextSeq, last+1)
	l.sentSeq = max(last, l.ackedSeq)
	l.ackWaitSince = time.Now()
	l.timedSeq, l.ackRequested = 0, false
	l.cursor = 0
	for l.cursor < l.buffer.Len() && l.buffer.At(l.cursor).seq <= last {
		l.cursor++
	}
	l.isConnected.Store(true)
}

// markDown ends the use of a connection. Unacknowledged frames fail, or stay in the buffer for the next connection.
func (l *link) markDown() {
	var early []failure
	l.mu.Lock()
	l.isConnected.Store(false)
	l.cursor = 0
	l.sent, l.compressor = sentPayloads{}, compressor{}
	failed := l.filterBuffer(func(e *queuedFrame) (keep bool, err error) {
		switch {
		case e.keepsPlace:
			early = append(early, failure{reply: e.answerEarly().reply, err: ErrUnknownOutcome})
		case e.needsConnection() && e.seq > l.writtenSeq:
			return false, ErrLinkDown
		case e.needsConnection():
			return false, ErrUnknownOutcome
		case e.msg.QoS > 0 && l.ctx.Err() == nil:
			early = append(early, e.answerEarly())
		}
		return true, nil
	})
	l.mu.Unlock()
	reportFailures(append(failed, early...)...)
}

// needsConnection reports whether the frame fails with its connection, because its sender has another way for it.
func (e *queuedFrame) needsConnection() bool {
	return e.frameType == typeDirect || e.isEnvelope()
}

// answerEarly detaches the reply from a frame that waits for the next connection, and returns it with a nil error, which stands for
// CodeAccepted. The frame stays in the buffer. Its publisher would otherwise wait for as long as the member is down.
func (e *queuedFrame) answerEarly() failure {
	f := failure{reply: e.reply}
	e.reply = ReplyFunc(nil)
	return f
}

// checkRestart fails the written frames if the member has restarted since: it may have
// delivered them, but has no record of that.
func (l *link) checkRestart(incarnation uint32) {
	l.mu.Lock()
	var failed []failure
	if l.peerIncarnation != incarnation {
		l.peerIncarnation = incarnation
		failed = l.filterBuffer(func(e *queuedFrame) (bool, error) {
			return e.seq > l.writtenSeq, ErrUnknownOutcome
		})
	}
	l.mu.Unlock()
	reportFailures(failed...)
}

// filterBuffer keeps the frames for which fate returns keep. Other frames fail with the error of fate. Refused frames, which wait
// only for their acknowledgement, are dropped. The caller has locked mu.
func (l *link) filterBuffer(fate func(*queuedFrame) (keep bool, err error)) (failed []failure) {
	var kept fifo.Queue[queuedFrame]
	for l.buffer.Len() > 0 {
		e := l.buffer.PopFront()
		if e.reply == nil {
			l.bytes -= e.size
			continue
		}
		if keep, err := fate(&e); keep {
			kept.Push(e)
		} else {
			l.bytes -= e.size
			failed = append(failed, failure{e.reply, e.msg, err})
		}
	}
	l.buffer = kept
	return failed
}

// failure is a Reply that has to be called once the locks are released. err is nil for the result of answerEarly.
type failure struct {
	reply Reply
	msg   *message.Message
	err   error
}

func reportFailures(failed ...failure) {
	for _, f := range failed {
		if r, ok := f.reply.(FailedReply); ok {
			r.Fail(f.msg, f.err)
		} else {
			f.reply.Answer(0, f.err, wake.Waker{})
		}
	}
}

// failAll fails all frames. ctx has ended, so no further one is queued.
func (l *link) failAll() {
	l.mu.Lock()
	failed := l.filterBuffer(func(*queuedFrame) (bool, error) { return false, ErrClosed })
	l.mu.Unlock()
	reportFailures(failed...)
}
