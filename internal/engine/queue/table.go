package queue

import (
	"hash/maphash"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// shards is the number of parts of the table with a lock each, to reduce contention between cores.
const shards = 64

// shard is one part of the table of queues. Its lock guards only the map.
type shard struct {
	sync.RWMutex
	queues map[message.SessionID]*Queue
}

func (m *Manager) shardOf(id message.SessionID) *shard {
	return &m.shard[maphash.Comparable(m.seed, id)%shards]
}

// Get returns the queue of a session, or nil if this node has none.
func (m *Manager) Get(id message.SessionID) *Queue {
	s := m.shardOf(id)
	s.RLock()
	defer s.RUnlock()
	return s.queues[id]
}

// Place is a cache for the queue of one session, so that the next delivery need not search the table. It is valid as long as no queue at
// all has left the table. The zero value is empty. A Place belongs to one goroutine.
type Place struct {
	queue    *Queue
	removals uint64 // of the manager, when the queue was found
}

// find returns the queue of a session, or nil. at is the session's Place.
func (m *Manager) find(id message.SessionID, at *Place) *Queue {
	if n := m.removals.Load(); at.queue == nil || at.removals != n {
		at.queue, at.removals = m.Get(id), n
	}
	return at.queue
}

// Len returns the number of queues.
func (m *Manager) Len() int {
	n := 0
	for i := range m.shard {
		m.shard[i].RLock()
		n += len(m.shard[i].queues)
		m.shard[i].RUnlock()
	}
	return n
}

func (m *Manager) allQueues() []*Queue {
	out := make([]*Queue, 0, m.Len())
	for i := range m.shard {
		m.shard[i].RLock()
		for _, q := range m.shard[i].queues {
			out = append(out, q)
		}
		m.shard[i].RUnlock()
	}
	return out
}

// removeQueue removes q from the table.
func (m *Manager) removeQueue(q *Queue) {
	s := m.shardOf(q.id)
	s.Lock()
	defer s.Unlock()
	if s.queues[q.id] == q {
		delete(s.queues, q.id)
		m.removals.Add(1)
	}
}

// Each calls fn with every queue until it returns false.
func (m *Manager) Each(fn func(Info) bool) {
	for _, q := range m.allQueues() {
		if !fn(q.Info()) {
			return
		}
	}
}

// Info describes the queue of a session.
func (m *Manager) Info(id message.SessionID) (Info, bool) {
	q := m.Get(id)
	if q == nil {
		return Info{}, false
	}
	return q.Info(), true
}

// Info describes the queue together with those of further connections. It reads nothing from
// disk, so it is cheap enough for a list of all sessions.
func (q *Queue) Info() Info {
	i := q.ownInfo()
	i.OfflineSince = q.m.clock().ToWall(i.OfflineSince)
	for _, further := range q.queues()[1:] {
		b := further.ownInfo()
		i.Pending += b.Pending
		i.Inflight += b.Inflight
		i.Inbound += b.Inbound
		i.InflightBytes += b.InflightBytes
		if b.State == Online && i.State == Offline {
			i.State = Online
			i.OfflineSince, i.OfflineReason = time.Time{}, ""
		}
	}
	return i
}

// ownInfo describes the queue without those of further connections.
func (q *Queue) ownInfo() Info {
	q.mu.Lock()
	defer q.mu.Unlock()
	n := q.readLengths()
	i := Info{
		ID: q.id, Epoch: q.epoch, State: Online, Durable: q.expiry > 0, Expiry: q.expiry,
		Pending: n.waiting, Inflight: n.inflight, InflightBytes: n.inflightBytes, Inbound: n.inbound,
		StartedAt: time.Unix(0, q.startedAt), History: q.history(),
	}
	if q.contents != nil {
		i.SetAside = q.backlog.blocked.countSetAside()
	}
	switch {
	case q.isBeingDrained():
		i.State = Drain
	case q.att == nil:
		i.State = Offline
	}
	return i
}

// HasQueue reports whether this node has a queue of the session.
func (m *Manager) HasQueue(id message.SessionID) bool { return m.Get(id) != nil }

// registerQueue enters q into the table. It returns false if the session has another queue already.
func (m *Manager) registerQueue(q *Queue) bool {
	s := m.shardOf(q.id)
	s.Lock()
	defer s.Unlock()
	if s.queues[q.id] == nil {
		s.queues[q.id] = q
	}
	return s.queues[q.id] == q
}

// queuesOf returns the queues of all connections of a session, or none.
func (m *Manager) queuesOf(id message.SessionID) []*Queue {
	if q := m.Get(id); q != nil {
		return q.queues()
	}
	return nil
}

// everyQueue is allQueues with the queues of further connections.
func (m *Manager) everyQueue() []*Queue {
	list := m.allQueues()
	for _, q := range list {
		list = append(list, q.shared.Load().connQueues()...)
	}
	return list
}
