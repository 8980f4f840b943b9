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
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// Config has the settings and dependencies of a Manager.
type Config struct {
	// Store stores durable sessions; with nil they are in memory only.
	Store Store
	// Txns writes to Store. With nil the Manager has its own.
	Txns *txn.Manager
	// MayExpire reports whether this node can be sure that the client of an offline session has not resumed it on
	// another node. The session is kept until it can. nil is always sure.
	MayExpire func(id message.SessionID) bool
	// HasMoved reports whether another node owns a session. It is called under the lock of the queue. nil means that
	// no session moves.
	HasMoved func(id message.SessionID) bool
	// IsSettled reports whether this node is certain to have the latest state of a queue. With exceptSources, former owners may
	// still be missing. It is called under the lock of the queue; nil is always certain.
	IsSettled func(id message.SessionID, exceptSources bool) bool
	// HadSplitBrain reports whether a session was fetched from a replica of this store that may have been outdated. It is called
	// under the lock of the queue; may be nil.
	HadSplitBrain func(id message.SessionID) bool
	// WasFetched reports whether another node has fetched a job from the replica before its session ended, and so accounts for it.
	// It is called under the lock of the queue; may be nil.
	WasFetched func(job ticket.ID) bool
	// OnExpired is called after a durable session has been deleted because its
	// expiry passed, from a goroutine of its own.
	OnExpired func(id message.SessionID, epoch message.Epoch)
	// PublishWill publishes a will that is due. done is called once, when every destination
	// has the message or it was refused.
	PublishWill func(id message.SessionID, w Will, done func(error))
	// OnMerged is like OnAccepted, for a message that a merge adds, or that has to wait for a merge.
	OnMerged func(id message.SessionID, m *message.Message, isWaiting bool)
	// OnAccepted, if not nil, is called under a queue's lock for each message that is routed into it.
	OnAccepted func(id message.SessionID, m *message.Message)
	// OnDropped is called for each message that a limit or an expiry dropped ("queue_full", "expired"), or an operator
	// deleted ("purged"). OnStored is called for each message that was queued for an offline session. Each may be nil.
	// Neither may block or call back into the queue.
	OnDropped func(id message.SessionID, m *message.Message, qos byte, reason string)
	OnStored  func(id message.SessionID, m *message.Message, qos byte)
	// Groups takes back the jobs of shared groups; may be nil if there are none.
	Groups Groups
	// Defaults are the options of sessions that have not connected since the
	// start; nil means no limits.
	Defaults func() Options
	// BridgeOptions replaces the options of a bridge's session whenever its queue is opened, also at the start
	// and when the session moves here. It must not block or call back into the queue; may be nil.
	BridgeOptions func(id message.SessionID, o Options) Options
	// OnlineOnlyTopic reports whether messages of a topic are not kept for sessions that are
	// offline. It is asked for each message for such a session; nil means for none.
	OnlineOnlyTopic func(name string) bool
	// Refuses reports whether publishers are refused for a full queue, which then drops no QoS 1 or 2 message. It may be nil.
	Refuses func() bool
	// FindDeclaration returns nil unless the group of a job is declared. It is called under any lock, and may be nil.
	FindDeclaration func(job *Stored) *groupinfo.Declaration
	// OfflineRules keep unreadable messages from filling the queues of offline sessions, while RunEvictions runs. They may be nil.
	OfflineRules OfflineRules
	// Budget is the memory budget of the node; nil means no limit.
	Budget *budget.Budget
	// Losses counts every message that a client does not get; may be nil.
	Losses  *loss.Ledger
	Metrics *metrics.Registry
	Logger  *slog.Logger
}

const defaultPageSize = 256

// Manager has the queues of a node. Its methods may be called from any goroutine.
type Manager struct {
	cfg      Config
	pageSize int // bounds the messages that a durable queue has in memory behind the window
	log      *slog.Logger
	counters

	// The table of the queues, by a hash of the session.
	seed     maphash.Seed
	shard    [shards]shard
	removals atomic.Uint64 // queues that were removed from shard

	closed atomic.Bool

	waitingCache waitingCache

	jobHolders   sync.Map // its keys are the queues that may have jobs to return; see ReturnJobs
	workers      sync.Map // its keys are the queues that may have jobs; see CountJobs
	full         fullQueues
	evictions    dueEvictions
	lastPosition atomic.Uint64 // see listUnstored

	subscriptionsEdition atomic.Uint64           // incremented by OutdateSubscriptions
	lastOptions          atomic.Pointer[Options] // see shareOptions

	wills willKeeper

	defaultExpiry atomic.Uint32 // see SetDefaultExpiry; 0 before its first call

	isStopping  atomic.Bool // see StopSending
	hasExpiring atomic.Bool

	windows         *budget.Pool // nil without a budget
	maxBacklogBytes atomic.Int64 // limits the waiting messages in the memory of each queue while memory is short; otherwise 0
	lastByteWarning atomic.Int64 // when a limit in bytes was last logged, Unix seconds
}

// New returns a Manager with the durable sessions of the store. Their queues are read when
// they are needed. Start begins their timers.
func New(cfg Config) (*Manager, error) {
	m := &Manager{cfg: cfg, pageSize: defaultPageSize, seed: maphash.MakeSeed()}
	m.evictions.added = make(chan struct{}, 1)
	m.wills = willKeeper{m: m, stored: map[message.SessionID]*Will{}}
	m.log = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	if cfg.Txns == nil {
		m.cfg.Txns = txn.New(cfg.Store)
	}
	if cfg.Budget != nil {
		m.windows = &cfg.Budget.Windows
	}
	if m.cfg.Defaults == nil {
		m.cfg.Defaults = func() Options { return Options{MaxOnline: -1, MaxOffline: -1} }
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

// SetGroups sets Config.Groups, which needs the Manager itself. It has to precede Start.
func (m *Manager) SetGroups(g Groups) { m.cfg.Groups = g }

// Start begins the timers of the restored sessions and wills. Call it once the functions in Config are ready.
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
