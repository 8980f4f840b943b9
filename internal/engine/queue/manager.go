package queue

import (
	"cmp"
	"fmt"
	"hash/maphash"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/mqadmin/mqadmin/internal/base/budget"
	"github.com/mqadmin/mqadmin/internal/base/steady"
	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

const defaultPageSize = 256

// Manager has the queues of a node: one for each session that the node owns, and those that wait for their new owner to fetch them. Its
// methods may be called from any goroutine.
type Manager struct {
	cfg      Config
	groups   Groups // may be nil
	pageSize int    // bounds the messages that a durable queue has in memory behind the window
	yields   metrics.DisorderCounters
	log      *slog.Logger
	counters

	// The table of the queues, by a hash of the session.
	seed  maphash.Seed
	shard [shards]shard
	// removals counts the queues that have left the table. A change makes every Place invalid.
	removals atomic.Uint64

	closed atomic.Bool
	// creating counts the calls of createQueue for each stored session. Guarded by the transaction lock.
	creating map[message.SessionID]int

	waitingCache waitingCache

	jobHolders   sync.Map // its keys are the queues that may have jobs to return; see ReturnJobs
	workers      sync.Map // its keys are the queues that may have jobs; see CountJobs
	holding      sync.Map // its keys are the queues that may have held messages; see CountHeldMessages
	reoffered    sync.Map // from a queue to its reoffered entries, if it has had any
	full         fullQueues
	evictions    dueEvictions
	lastPosition atomic.Uint64 // see listUnstored

	subscriptionsEdition atomic.Uint64           // incremented by OutdateSubscriptions
	lastOptions          atomic.Pointer[Options] // see shareOptions

	wills     willKeeper
	abandoned abandoned

	defaultExpiry atomic.Uint32 // see SetDefaultExpiry; 0 before its first call

	isStopping  atomic.Bool // see StopSending
	hasExpiring atomic.Bool

	quotaLimits atomic.Pointer[map[message.SessionID]int64] // see ApplyStoredQuota

	windows         *budget.Pool // nil without a budget
	maxBacklogBytes atomic.Int64 // limits the waiting messages in the memory of each queue while memory is short; otherwise 0
	lastByteWarning atomic.Int64 // when a limit in bytes was last logged, Unix seconds
}

// New returns a Manager with the durable sessions of the store. Their queues are read when
// they are needed. Start begins their timers.
func New(cfg Config) (*Manager, error) {
	m := &Manager{cfg: cfg, pageSize: defaultPageSize, seed: maphash.MakeSeed()}
	m.yields = metrics.NewDisorderCounters(cfg.Metrics)
	m.creating = map[message.SessionID]int{}
	m.evictions.added = make(chan struct{}, 1)
	m.wills = willKeeper{m: m, publisher: Standalone{}, stored: map[message.SessionID]*Will{}}
	m.log = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	if cfg.Txns == nil {
		m.cfg.Txns = txn.New(cfg.Store)
	}
	if cfg.Budget != nil {
		m.windows = &cfg.Budget.Windows
	}
	if cfg.Settings == nil {
		m.cfg.Settings = Standalone{}
	}
	if cfg.Observer == nil {
		m.cfg.Observer = Standalone{}
	}
	if cfg.Cluster == nil {
		m.cfg.Cluster = Standalone{}
	}
	if cfg.Failover == nil {
		m.cfg.Failover = Standalone{}
	}
	for i := range m.shard {
		m.shard[i].queues = map[message.SessionID]*Queue{}
	}
	m.registerMetrics(cfg.Metrics)
	if cfg.Store == nil {
		return m, nil
	}
	m.subscriptionsEdition.Store(1)
	return m, m.restore()
}

// restore reads sessions, queue lengths, and wills from the store, but no
// messages.
func (m *Manager) restore() error {
	var branches []message.SessionID
	err := m.cfg.Store.Sessions(func(r *message.SessionRecord) bool {
		if SessionOfStored(r.ID) != r.ID {
			branches = append(branches, r.ID)
			return true
		}
		q := m.newStoredQueue(r)
		q.packIfIdle()
		m.shardOf(r.ID).queues[r.ID] = q
		m.setup.Inc()
		m.initialized.Inc()
		return true
	})
	if err != nil {
		return fmt.Errorf("could not read the sessions of this node: %w", err)
	}
	err = m.cfg.Store.Queues(func(id message.SessionID, on msgstore.QueueInfo) bool {
		if q := m.Get(id); q != nil && on.Messages > 0 {
			q.packed.onDisk = on.Messages // nothing has unpacked the queue yet
			q.meanSize = float32(on.Bytes/int64(on.Messages) + disklist.DecodedBytes)
			if q.subs.inGroups {
				m.jobHolders.Store(q, nil)
			}
		}
		return true
	})
	if err != nil {
		return fmt.Errorf("could not read the queue lengths of this node: %w", err)
	}
	if err := m.mergeConnQueues(branches); err != nil {
		return err
	}
	return m.wills.restore()
}

// Start begins the timers of the restored sessions and wills. Call it once the dependencies can be called.
func (m *Manager) Start() {
	m.wills.resumeAll()
	for _, q := range m.allQueues() {
		q.mu.Lock()
		if q.att == nil {
			q.dateCrash()
			q.startExpiryTimer()
		}
		q.mu.Unlock()
	}
}

// clock returns the clock that measures expiry and delays.
func (m *Manager) clock() *steady.Clock { return m.cfg.Txns.Clock() }

// Close stops the timers, closes the connections and removes all queues from memory. Durable
// ones stay on disk.
func (m *Manager) Close() {
	m.closed.Store(true)
	for _, q := range m.everyQueue() {
		q.saveChanges()
		a, first := q.close()
		if first {
			m.removeQueue(q)
			q.unregistered.Close()
		}
		a.close(packet.ServerShuttingDown)
	}
	m.wills.awaitPublished()
}

// close closes a queue that stays on disk. It returns the connection, and false if the queue was closed
// already.
func (q *Queue) close() (a *Attachment, first bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	a, first = q.att, !q.closed
	q.att, q.closed = nil, true
	q.stopTimers()
	return a, first
}

// Delete ends a session on this node: its queue, inbound identifiers and record are deleted,
// its connection is closed with reason 0x98, and a delayed will is published. It reports
// whether there was one.
func (m *Manager) Delete(id message.SessionID) bool {
	return m.DeleteIf(id, func(message.Epoch) bool { return true })
}

// DeleteIf is Delete on the condition that accepted returns true for the session's epoch.
func (m *Manager) DeleteIf(id message.SessionID, accepted func(message.Epoch) bool) bool {
	q := m.Get(id)
	return q != nil && q.endSessionIf(func() bool { return accepted(q.epoch) }, packet.AdministrativeAction, endDeleted)
}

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
