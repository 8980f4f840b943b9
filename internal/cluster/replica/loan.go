package replica

import (
	"errors"
	"net"
	"os"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/latch"
)

// At a light load, waking a goroutine costs more than sending a group. While the holder has all groups, the stream's goroutine therefore
// lends its connection to the committer, which sends a group before its own sync and reads the answer after it. Whatever the
// committer does not finish, it leaves to that goroutine.

// maxLoanBytes is the size of the largest request that the committer sends itself. An empty socket takes that much without
// waiting, and the stream's goroutine encrypts larger groups while the committer syncs.
const maxLoanBytes = 15 << 10

// loan is the connection to the holder while the stream's goroutine is idle. Only the goroutine that has received it from
// stream.lent may use it.
type loan struct {
	sender *frameSender
	// unanswered is the end of the request whose answer has not been read, or zero.
	unanswered mark
	// err is why the connection cannot be used any more.
	err error
}

func (l *loan) isAwaitingAnswer() bool { return l.err == nil && l.unanswered != mark{} }

// lend offers the connection to the committer, and returns the function that takes it back.
func (s *stream) lend(frames *frameSender) (reclaim func() error) {
	s.lent <- &loan{sender: frames}
	return func() error {
		l := <-s.lent
		if l.isAwaitingAnswer() {
			frames.conn.SetDeadline(time.Now().Add(frames.timeout))
			s.recordAnswer(l, frames.readAnswer())
		}
		return l.err
	}
}

// borrow returns the loan, which the caller puts back into lent, or nil.
func (s *stream) borrow() *loan {
	select {
	case l := <-s.lent:
		return l
	default:
		return nil
	}
}

// trySend writes the waiting entries to a borrowed connection, and reports whether it could.
func (s *stream) trySend(deadline time.Time) bool {
	l := s.borrow()
	if l == nil {
		return false
	}
	defer func() { s.lent <- l }()
	if l.err != nil || l.isAwaitingAnswer() || !s.log.hasAtMost(maxLoanBytes) {
		return false
	}
	after, list, ok := s.log.read()
	if !ok {
		return false
	}
	l.sender.conn.SetWriteDeadline(deadline)
	l.err = l.sender.writeEntries(after.index, list)
	l.unanswered = after.advance(list)
	return l.err == nil
}

// tryReceive reads the answer to trySend until the deadline, or until the gate changes.
func (s *stream) tryReceive(deadline time.Time) {
	l := s.borrow()
	if l == nil {
		return
	}
	defer func() { s.lent <- l }()
	if !l.isAwaitingAnswer() {
		return
	}
	err := s.primary.gate.readUntilChange(s, l.sender.conn, deadline, l.sender.readAnswer)
	if errors.Is(err, os.ErrDeadlineExceeded) || !s.recordAnswer(l, err) {
		latch.Signal(s.appended)
	}
}

// recordAnswer records the answer to the request of a loan. It reports whether the holder has all groups.
func (s *stream) recordAnswer(l *loan, answer error) (hasAll bool) {
	end := l.unanswered
	l.unanswered, l.err = mark{}, answer
	if answer != nil {
		return false
	}
	hasAll = s.log.trim(end.index)
	s.primary.gate.accept(s, end.position)
	return hasAll
}

// readUntilChange calls read, which fails with os.ErrDeadlineExceeded as soon as the gate may answer a group without the stream.
func (g *gate) readUntilChange(s *stream, c net.Conn, deadline time.Time, read func() error) error {
	g.mu.Lock()
	if g.isOpen || g.isStopping || g.stream != s {
		g.mu.Unlock()
		return os.ErrDeadlineExceeded
	}
	c.SetReadDeadline(deadline)
	g.reading = c
	g.mu.Unlock()

	err := read()

	g.mu.Lock()
	defer g.mu.Unlock()
	g.reading = nil
	return err
}
