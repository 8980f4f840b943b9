package replica

import (
	"bufio"
	"context"
	"encoding/binary"
	"io"
	"net"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// While the holder has all earlier groups, the committer sends a small group itself, on a connection of its own: the size
// in four bytes, and then the changes. The holder answers with one byte when they are on its disk. Through Raft the group would
// pass five more goroutines, which at low load costs about as much CPU time as the syncs. After any failure the group goes through Raft,
// and the replica skips it if it has it already.

const (
	// maxShortcutBytes limits the time for which sending delays the local sync.
	maxShortcutBytes = 256 << 10
	shortcutHeader   = 4
)

// shortcutID returns the number with which the connection of a shortcut begins. The ids of logs are odd.
func shortcutID(log uint64) uint64 { return log - 1 }

// shortcut is the owner's side. Only the goroutine that has taken the connection out of a field uses it.
type shortcut struct {
	idle, awaited atomic.Pointer[shortcutConn]
}

type shortcutConn struct {
	net.Conn
	buffer []byte
	sent   msgstore.Changes
}

// dialShortcut replaces the connection. Without one, all groups go through Raft.
func (s *stream) dialShortcut() {
	ctx, cancel := context.WithTimeout(s.layer.ctx, callTimeout)
	defer cancel()
	var next *shortcutConn
	if c, err := s.dialWithID(ctx, shortcutID(s.id)); err == nil {
		next = &shortcutConn{Conn: s.layer.adopt(c)}
	}
	if old := s.shortcut.idle.Swap(next); old != nil {
		old.Close()
	}
}

// sendShortcut reports whether it has sent the changes. If so, awaitShortcut has to follow.
func (s *stream) sendShortcut(changes msgstore.Changes) bool {
	if len(changes) > maxShortcutBytes || !s.hasSnapshot.Load() {
		return false
	}
	c := s.shortcut.idle.Swap(nil)
	if c == nil {
		return false
	}
	c.sent, c.buffer = changes, append(binary.BigEndian.AppendUint32(c.buffer[:0], uint32(len(changes))), changes...)
	c.SetWriteDeadline(time.Now().Add(callTimeout))
	if _, err := c.Write(c.buffer); err != nil {
		s.dropShortcut(c)
		return false
	}
	s.shortcut.awaited.Store(c)
	return true
}

// awaitShortcut reads the answer to sendShortcut, if one is due, or passes the group to Raft.
func (s *stream) awaitShortcut(limit time.Duration) {
	c := s.shortcut.awaited.Swap(nil)
	if c == nil {
		return
	}
	c.SetReadDeadline(time.Now().Add(min(limit, callTimeout))) // the gate may open meanwhile
	if _, err := io.ReadFull(c, c.buffer[:1]); err != nil {
		s.dropShortcut(c)
		s.raft.Apply(c.sent, 0)
		return
	}
	s.gate.accept(c.sent.Position())
	if !s.shortcut.idle.CompareAndSwap(nil, c) {
		c.Close()
	}
}

// dropShortcut has the next request of Raft call Hold, which is followed by dialShortcut.
func (s *stream) dropShortcut(c *shortcutConn) {
	s.transport.isHeld.Store(false)
	c.Close()
}

// serveShortcut is the holder's side. It returns after the first error, or when the follower stops.
func (f *follower) serveShortcut(c net.Conn) {
	c = f.layer.adopt(c)
	defer c.Close()
	r, answer := bufio.NewReaderSize(c, shortcutHeader+maxShortcutBytes), []byte{1}
	for {
		header, err := r.Peek(shortcutHeader)
		if err != nil || binary.BigEndian.Uint32(header) > maxShortcutBytes {
			return
		}
		frame, err := r.Peek(shortcutHeader + int(binary.BigEndian.Uint32(header)))
		if err != nil || !f.applyShortcut(frame[shortcutHeader:]) {
			return
		}
		if _, err := c.Write(answer); err != nil {
			return
		}
		_, _ = r.Discard(len(frame)) // the bytes are in the buffer
	}
}

// applyShortcut reports whether the replica has the changes now. A replica that waits for a snapshot takes none.
func (f *follower) applyShortcut(c msgstore.Changes) bool {
	defer lock(f.applying)()
	last := f.last.Load()
	return f.layer.ctx.Err() == nil && last > 0 && f.held.apply([]msgstore.Changes{c}, f.id, last) == nil
}
