package netio

import "sync/atomic"

// Idle is the state of one socket in a Poll.
type Idle struct {
	// Reader is resumed when the idle socket has data, or its connection has ended. Resume must not
	// block. Set it before the first Await.
	Reader interface{ Resume() }
	waits  atomic.Bool
	// Poll.mu guards the fields below.
	watch watch
	fd    int32 // descriptor of the socket, 0 before the first Await
}

// watch is the state of a socket in the Poll. The system reports each arrival of data once, also while the reader runs.
type watch uint8

const (
	// unwatched: the system does not report the socket.
	unwatched watch = iota
	// watched: the reader has been resumed for each report.
	watched
	// missed: a report may stand for something that the reader has not read, so the system has to look at the socket again.
	missed
)

// endWait reports whether the socket was waiting. Only one caller gets true for each Await.
func (s *Idle) endWait() bool { return s.waits.CompareAndSwap(true, false) }
