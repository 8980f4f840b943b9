package session

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// slot has the connections of a client id on this node. Manager.mu guards all slots. The two fields
// define the state:
//
//	state      conns  lock
//	vacant     none   nil  the slot is deleted from Manager.slots
//	reserved   none   set  a CONNECT or an administrative change runs for a session without a connection here
//	connected  some   nil  the connections serve the session, or are ending
//	changing   some   set  a CONNECT replaces or joins them, or completes; or an administrative change runs
//
// Only the holder of the lock adds a connection. A connection removes itself, without the lock.
type slot struct {
	// conns are the connections of the session, the newest first. Each is here from its registration until the
	// Registrar has the end of the session, or until it detaches while others remain.
	conns []*conn
	lock  *slotLock // nil while no caller holds or awaits the lock
}

// slotLock serializes the CONNECTs of a client id and the administrative changes of its session. It stays locked for
// as long as the cluster takes to answer.
type slotLock struct {
	taken   chan struct{} // full while it is locked; callers that wait get it in their order
	callers int           // the holder and those that wait
	latest  *conn         // connection of the latest CONNECT, which supersedes those that wait
	// isOutdated is set when another node registers the session. It reports whether that was after the
	// registration with the given epoch.
	isOutdated func(message.Epoch) bool
}

// errSuperseded: the same client has sent a newer CONNECT.
var errSuperseded = errors.New("the client has opened a newer connection")

// lockSession locks the slot of a client id and returns the function that unlocks it. c is the
// connection to register, nil for plugins and administrators. It fails when ctx ends, and with
// errSuperseded when a newer CONNECT waits, since that would take the session from c at once.
// Otherwise clients that reconnect faster than sessions can be registered would accumulate here.
func (m *Manager) lockSession(ctx context.Context, id message.SessionID, c *conn) (unlock func(), err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.slots[id]
	if s == nil {
		s = &slot{}
		m.slots[id] = s
	}
	if s.lock == nil {
		s.lock = &slotLock{taken: make(chan struct{}, 1)}
	}
	l := s.lock
	l.callers++
	if c != nil {
		l.latest = c
	}
	m.mu.Unlock()
	select {
	case l.taken <- struct{}{}:
	case <-ctx.Done():
		err = fmt.Errorf("an earlier CONNECT of client %s has not finished: %w", id, ctx.Err())
	}
	m.mu.Lock()
	switch {
	case err != nil:
		if l.latest == c {
			l.latest = nil // a CONNECT that has given up supersedes no other
		}
		m.removeLockCaller(id, s)
		return nil, err
	case c != nil && l.latest != nil && l.latest != c:
		<-l.taken
		m.removeLockCaller(id, s)
		return nil, errSuperseded
	}
	return func() {
		<-l.taken
		m.mu.Lock()
		defer m.mu.Unlock()
		m.removeLockCaller(id, s)
	}, nil
}

// removeLockCaller is called when a caller has released the lock, or has given up. The caller has locked m.mu.
func (m *Manager) removeLockCaller(id message.SessionID, s *slot) {
	s.lock.callers--
	if s.lock.callers == 0 {
		s.lock = nil
		m.deleteIfVacant(id, s)
	}
}

func (m *Manager) deleteIfVacant(id message.SessionID, s *slot) {
	if len(s.conns) == 0 && s.lock == nil {
		delete(m.slots, id)
	}
}

// addRegistered makes c, which has registered its session with epoch e and locked the slot, the newest connection
// of the session. It closes c if another node has registered the session since.
func (m *Manager) addRegistered(c *conn, e message.Epoch) {
	c.epoch.Store(&e)
	m.mu.Lock()
	s := m.slots[c.client.ID]
	s.conns = slices.Insert(s.conns, 0, c)
	isOutdated := s.lock.isOutdated
	m.mu.Unlock() // isOutdated reads the metadata, whose store calls this manager
	if isOutdated != nil && isOutdated(e) {
		c.Close(packet.SessionTakenOver)
	}
}

// removeUnlessLast removes a connection that has detached from the queue from its session. The last one stays, and
// removeLast has to follow.
func (m *Manager) removeUnlessLast(c *conn) (isLast bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.slots[c.client.ID]
	if len(s.conns) == 1 {
		return true
	}
	s.conns = slices.DeleteFunc(s.conns, func(o *conn) bool { return o == c })
	return false
}

// removeLast removes the last connection of a session, when the Registrar has the end of the session.
func (m *Manager) removeLast(c *conn) {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.slots[c.client.ID]
	s.conns = nil
	m.deleteIfVacant(c.client.ID, s)
}

// connsOf returns the connections of a session, the newest first.
func (m *Manager) connsOf(id message.SessionID) []*conn {
	m.mu.Lock()
	defer m.mu.Unlock()
	if s := m.slots[id]; s != nil {
		return slices.Clone(s.conns)
	}
	return nil
}

// newestConn returns the newest connection of a session, nil if it has none.
func (m *Manager) newestConn(id message.SessionID) *conn {
	if list := m.connsOf(id); len(list) > 0 {
		return list[0]
	}
	return nil
}
