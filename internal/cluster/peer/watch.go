package peer

import (
	"context"
	"errors"
	"io"
	"net"
	"runtime"
	"strings"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/backoff"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/base/platform"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// A node must find out when the process of a member has ended. A refused connection does not prove that, because a proxy that has
// stopped and a firewall refuse in the same way while the member works. Each link therefore has a second connection, the watch, on
// which nothing is sent. The member has ended if all of the following is true:
//
//  1. Both ends of the watch have seen the same addresses and ports, so no proxy was between them.
//  2. The watch has ended with FIN. The member never closes it while it runs, so its operating system has done that. A firewall
//     sends a reset instead. The link itself would not do, because a process that dies with unread data also causes a reset.
//  3. The member's host refuses new connections, and has not been silent since the FIN.

// watchState is what the watch has shown about one process of a member.
type watchState uint8

const (
	// unwatched: there is no watch, or it has broken.
	unwatched watchState = iota
	// watched: the watch is open, and direct.
	watched
	// indirect: the ends of the last watch have seen different addresses, so it was closed.
	indirect
	// finished: a direct watch has ended with FIN.
	finished
)

// watch is the dialer's side of the watch of one link.
type watch struct {
	// wanted is signalled when the link comes up.
	wanted chan struct{}

	mu    sync.Mutex
	state watchState
	// process is hello.process in the last handshake with the member. The state applies only to that process.
	process uint64
	conn    *conn // in the state watched
}

func (w *watch) readState() watchState {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.state
}

// recordProcess follows each handshake with the member, in either direction. A new process voids what is known about the former one.
func (w *watch) recordProcess(process uint64) {
	w.mu.Lock()
	var former *conn
	if w.process != process {
		former, w.conn = w.conn, nil
		w.process, w.state = process, unwatched
	}
	w.mu.Unlock()
	if former != nil { // it is still open after a power failure
		former.abort()
	}
}

// enter sets the state, and reports false if c leads to a process that has been replaced.
func (w *watch) enter(state watchState, c *conn) (isSameProcess bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if c.peerProcess != w.process {
		return false
	}
	w.state, w.conn = state, nil
	if state == watched {
		w.conn = c
	}
	return true
}

// recordSilence voids a FIN, because the member may have started again while its host did not answer.
func (w *watch) recordSilence() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.state == finished {
		w.state = unwatched
	}
}

// keepWatch opens a watch whenever the link is up without one, until the member is removed or the port closed.
func (l *link) keepWatch() {
	for {
		select {
		case <-l.watch.wanted:
		case <-l.ctx.Done():
			return
		}
		for pause := minBackoff; l.isUp() && l.watchOnce() == unwatched; pause = backoff.Next(pause, minBackoff, maxBackoff) {
			cadence.Sleep(l.ctx, pause)
			if l.ctx.Err() != nil {
				return
			}
		}
	}
}

// watchOnce opens a watch, waits for its end, and returns what it has shown.
func (l *link) watchOnce() watchState {
	c, err := l.p.dialNode(l.ctx, KindWatch, l.dialAddress(), l.node, false)
	if err != nil {
		return unwatched
	}
	defer c.abort()
	defer context.AfterFunc(l.ctx, c.abort)()
	isDirect, err := readAddresses(c, l.p.cfg.HandshakeTimeout)
	switch {
	case err != nil:
		return unwatched
	case !isDirect:
		l.watch.enter(indirect, c)
		return indirect
	case !l.watch.enter(watched, c):
		return unwatched
	}
	// TLS would report a connection without its closing record as damaged, so the socket is read directly.
	state := unwatched
	if _, err := c.below.Conn.Read(make([]byte, 1)); errors.Is(err, io.EOF) {
		state = finished
	}
	if !l.watch.enter(state, c) {
		return unwatched
	}
	latch.Signal(l.retryNow) // the refusal completes the evidence
	return state
}

// serveWatch tells the dialer the addresses of a watch, and keeps it open until the dialer or this port closes it.
func (p *Port) serveWatch(c *conn) {
	defer c.abort()
	defer context.AfterFunc(p.ctx, c.abort)()
	addresses := formatAddresses(c.RemoteAddr(), c.LocalAddr())
	if runtime.GOOS == "windows" { // it resets even the idle connections of a process that has died
		addresses = ""
	}
	if _, err := c.Write(append([]byte{byte(len(addresses))}, addresses...)); err == nil {
		_, _ = c.below.Conn.Read(make([]byte, 1)) // the dialer sends nothing, so this returns at the end of the connection
	}
}

// readAddresses reports whether the acceptor of a watch sees the same addresses as this node.
func readAddresses(c *conn, timeout time.Duration) (areEqual bool, _ error) {
	_ = c.SetReadDeadline(time.Now().Add(timeout)) // these calls fail only on a closed connection, as the reads then do
	defer func() { _ = c.SetReadDeadline(time.Time{}) }()
	var size [1]byte
	if _, err := io.ReadFull(c, size[:]); err != nil {
		return false, err
	}
	addresses := make([]byte, size[0])
	_, err := io.ReadFull(c, addresses)
	return string(addresses) == formatAddresses(c.LocalAddr(), c.RemoteAddr()), err
}

// formatAddresses omits the zones of IPv6 addresses, which name the interfaces of one host.
func formatAddresses(dialer, acceptor net.Addr) string {
	var texts []string
	for _, a := range []net.Addr{dialer, acceptor} {
		if tcp, ok := a.(*net.TCPAddr); ok {
			a = &net.TCPAddr{IP: tcp.IP, Port: tcp.Port}
		}
		texts = append(texts, a.String())
	}
	return strings.Join(texts, " ")
}

// recordAttempt follows each attempt to connect the link.
func (l *link) recordAttempt(err error) {
	if isSilence(err) {
		l.watch.recordSilence()
	}
	hasEnded := isRefused(err) && l.watch.readState() == finished
	hadEnded := l.hasEnded.Swap(hasEnded)
	l.p.changes.Wake()
	if hasEnded && !hadEnded && l.p.cfg.OnEnded != nil {
		l.p.callbacks.Add(func() { l.p.cfg.OnEnded(l.node) })
	}
}

// isRefused reports whether the host, or something in between, has answered that no process listens at the address.
func isRefused(err error) bool { return errors.Is(err, platform.ErrRefused) }

// isSilence reports whether an attempt to connect has failed without an answer from the other host, or was not made at all.
func isSilence(err error) bool {
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "dial" {
		return !isRefused(err) && !errors.Is(err, platform.ErrReset)
	}
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, errIsolated) || errors.Is(err, errWithdrawn)
}

// ListIndirect returns the running members whose crash this node could not tell from a cut, because it reaches them through a proxy or
// through address translation, or because they run on Windows.
func (p *Port) ListIndirect() []message.NodeID {
	return p.findMembers(func(l *link) bool { return l.isUp() && l.watch.readState() == indirect })
}
