package peer

import (
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/fifo"
	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/base/wake"
)

// sender is what this node knows about the frames that it has received from one other node. It is the counterpart of that node's link,
// and outlives connections, so that it recognizes a frame that is sent again.
//
// The Receiver may answer frames in any order, but an acknowledgement covers all earlier frames. If it has answered 5 and 7 but not 6,
// ackedSeq is 5, and pending has 6 and 7.
type sender struct {
	writer      currentWriter // of answers
	windowFreed chan struct{}
	receivedSeq uint64 // highest received; frames up to it are duplicates. Only the reader uses it

	// ackTimer requests postponed acknowledgements.
	ackTimer        *time.Timer
	ackTimerStarted atomic.Bool

	// Guarded by Port.mu.

	start       uint64 // Port.start of the node's process
	incarnation uint32
	current     *inboundLink

	mu       sync.Mutex // guards the fields below
	ackedSeq uint64     // all frames up to it are answered
	// pending has the frames above ackedSeq.
	pending    fifo.Queue[*receivedFrame]
	unanswered int // bytes of pending frames without an answer
	// refusals are those that the node has not confirmed.
	refusals     []refusal
	isAwaited    bool             // the node waits for one of the answers that were not yet written
	unackedBytes int              // received since answers were last written
	spare        []*receivedFrame // answered ones, whose memory is used again
}

// receivedFrame is a frame that cannot be acknowledged yet, because it or an earlier frame has no answer.
type receivedFrame struct {
	sender     *sender
	seq        uint64
	size       int
	isAwaited  bool // the node waits for the answer
	answered   bool
	answerFunc func(Code) // the method answer, as a value that is reused
}

// refusal is the answer to a frame that was not accepted. It does not wait for the acknowledgement.
type refusal struct {
	seq  uint64
	code Code
}

// assignSender sets the sender of a new connection. If the previous connection of the node has not finished, it returns that
// instead. A restarted node continues above the sequences of its former process, because they begin
// with the incarnation, and receives the refusals that the former process may have missed. If its
// incarnation did not grow, it gets a new record.
func (p *Port) assignSender(in *inboundLink, start uint64) (former *inboundLink) {
	p.mu.Lock()
	defer p.mu.Unlock()
	node := in.conn.peer
	s := p.senders[node.Node]
	if s != nil && !s.current.finished.IsClosed() {
		return s.current
	}
	if s == nil || start != s.start && node.Incarnation <= s.incarnation {
		if s != nil {
			p.log.Warn("another node restarted without telling the cluster; messages may arrive twice", slog.Any("node", node))
		}
		s = newSender()
		p.senders[node.Node] = s
	}
	s.start = start
	s.incarnation = node.Incarnation
	s.current = in
	in.sender = s
	return nil
}

func newSender() *sender {
	s := &sender{windowFreed: make(chan struct{}, 1)}
	s.ackTimer = time.AfterFunc(ackDelay, func() {
		s.ackTimerStarted.Store(false)
		s.writer.wake(wake.Waker{})
	})
	return s
}

// delayAck requests an acknowledgement after ackDelay, unless one is requested already.
func (s *sender) delayAck() {
	if !s.ackTimerStarted.Load() && s.ackTimerStarted.CompareAndSwap(false, true) {
		s.ackTimer.Reset(ackDelay)
	}
}

// maxSpareFrames limits sender.spare.
const maxSpareFrames = 4096

// addFrame records a received frame.
func (s *sender) addFrame(seq uint64, size int) (at *receivedFrame, isWindowFull bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if last := len(s.spare) - 1; last >= 0 {
		at, s.spare = s.spare[last], s.spare[:last]
	} else {
		at = &receivedFrame{sender: s}
		at.answerFunc = at.answer
	}
	at.seq = seq
	at.size = size
	at.answered = false
	s.pending.Push(at)
	s.unanswered += size
	s.unackedBytes += size
	return at, s.unanswered > receiveWindow
}

// answer records the answer of the Receiver, and has it written at the end of the reader's round, if there is one. It must be called
// only once, because at is afterwards reused for another frame.
func (at *receivedFrame) answer(code Code) {
	s := at.sender
	s.mu.Lock()
	defer s.mu.Unlock()
	if at.answered {
		return
	}
	at.answered = true
	if s.unanswered > receiveWindow {
		latch.Signal(s.windowFreed)
	}
	s.unanswered -= at.size
	hasAnswers := code != CodeAccepted
	if hasAnswers {
		s.refusals, s.isAwaited = append(s.refusals, refusal{at.seq, code}), true
	}
	for s.pending.Len() > 0 && s.pending.Front().answered {
		acked := s.pending.PopFront()
		s.ackedSeq, hasAnswers = acked.seq, true
		s.isAwaited = s.isAwaited || acked.isAwaited
		if len(s.spare) < maxSpareFrames {
			s.spare = append(s.spare, acked)
		}
	}
	switch {
	case !hasAnswers:
	case s.isAwaited, s.unackedBytes >= ackBytes:
		s.writer.wake(wake.Waker{})
	default:
		s.delayAck()
	}
}

func (s *sender) isWindowFull() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.unanswered > receiveWindow
}
