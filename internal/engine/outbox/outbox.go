// Package outbox keeps the entries that this node has accepted for queues elsewhere, and offers them until their owner has them.
// Operators know the stored entries as the spool.
//
// Manager.Add appends an entry to the box for its Target. At the end of the transaction, box.advance offers it to the node that owns the
// target at present. When that node has answered Accepted, the entry is deleted. The receiver recognizes a repeated offer by its ticket,
// so a box may offer an entry as often as it needs to. See ../DESIGN.md.
package outbox

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"strings"
	"sync/atomic"
	"time"
	"unicode"

	"github.com/mqadmin/mqadmin/internal/base/budget"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/diskshare"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// Manager has the outboxes in one store. Methods without a transaction must be called outside of one.
type Manager struct {
	cfg    Config
	groups Groups
	counters
	woken         chan struct{}
	hasOldEntries bool // a previous process has left entries
	// waitingForClean counts the outboxes of the kind ToCleanSessions that have unsent entries.
	waitingForClean atomic.Int32
	// pacing counts those of them whose schedule has begun.
	pacing atomic.Int32
	// hasResent is false if no outbox has an attempt without an answer.
	hasResent atomic.Bool
	// flushedDeletions is the number of deletions that are known to be durable.
	flushedDeletions atomic.Uint64

	// Guarded by the transaction lock.
	memory      *disklist.Memory
	boxes       map[Target]*box
	busy        map[*box]struct{} // those with entries
	resentBoxes map[*box]struct{} // those with Target.IsResent
	due         []*box            // are sent at the end of the transaction
	parcels     []*Parcel         // the offers of this transaction
	offer       Offer             // memory for sendParcel
	usage       map[message.NodeID]*usage
	deletions   uint64 // counts the stored entries for sessions that were deleted
	isRunning   bool
}

// New returns the outboxes that a store has. They are sent once Run is called.
func New(cfg Config) (*Manager, error) {
	m := &Manager{
		cfg: cfg, woken: make(chan struct{}, 1), memory: disklist.NewOutboxMemory(cfg.Txns, cfg.Budget),
		boxes: map[Target]*box{}, busy: map[*box]struct{}{}, resentBoxes: map[*box]struct{}{}, usage: map[message.NodeID]*usage{},
	}
	if cfg.Failover == nil {
		m.cfg.Failover = noFailover{}
	}
	m.registerMetrics(cfg.Metrics)
	var failure error
	err := cfg.Store.Queues(func(name message.SessionID, on msgstore.QueueInfo) bool {
		if t, ok := ParseName(name); ok {
			failure = m.newBox(t, on).restore()
		}
		return failure == nil
	})
	if err = errors.Join(err, failure); err != nil {
		return nil, fmt.Errorf("could not read the messages that wait for other nodes: %w", err)
	}
	for b := range m.resentBoxes {
		b.followFirstOutbox()
	}
	m.hasOldEntries = len(m.busy) > 0
	return m, nil
}

// Has reports whether entries for a target are left, which a new one must not overtake.
func (m *Manager) Has(_ *txn.Tx, t Target) bool {
	if len(m.busy) == 0 {
		return false
	}
	b := m.boxes[t]
	return b != nil && b.list.Len() > 0
}

// HasUnanswered is Has without the entries that wait only for Settle.
func (m *Manager) HasUnanswered(_ *txn.Tx, t Target) bool {
	b := m.boxes[t]
	return b != nil && (b.unanswered > 0 || b.list.Len() > len(b.dispatched))
}

// HasUnsentForClean reports whether a message for the clean sessions of any node has not reached its link yet.
func (m *Manager) HasUnsentForClean() bool { return m.waitingForClean.Load() > 0 }

// Add gives an item its ticket and appends it to an outbox. Item.Done is called when the owner has the item, or when it is stored
// here and the owner cannot take it. sharers is the number of outboxes that get the same message.
func (m *Manager) Add(tx *txn.Tx, t Target, it *disklist.Item, sharers int) {
	b := m.openBox(t)
	isFlowing := b.canSend() && !b.isStuck()
	if t.Kind == ToCleanSessions && !isFlowing && b.isUnwanted(tx, it) {
		tx.Answer(it.Done)
		return
	}
	isForSession := t.Kind == ToSession && it.Entry.Job.Since == 0
	mayDrop := isForSession && (!isFlowing || b.list.HasUnread())
	if mayDrop && m.checkFull(tx, b.node) && m.cfg.Settings.DropsWhenSpoolIsFull() {
		m.dropped.Inc()
		m.recordLoss(loss.SpoolFull, t, it.Message)
		tx.Reply(it.Done)
		return
	}
	switch {
	case t.IsResent:
		it.Entry.Ticket = tx.Issuer().IssueAside(b.list.Name, tx.WallTime())
		b.resent.recordFollower(it.Message)
	case t.Kind == ToSession:
		it.Entry.Ticket = tx.Issue(t.Session) // the same series as for the queue, when that is on this node
	default:
		it.Entry.Ticket = tx.Issue(b.list.Name)
	}
	if isFlowing {
		b.list.Append(tx, it)
	} else {
		b.list.Spill(tx, it)
		m.timeAppend(tx)
	}
	b.countNew(tx, it, sharers)
}

// AddInDoubt appends an entry from another store, regardless of the limit. It keeps its ticket, because its receiver may have it.
func (m *Manager) AddInDoubt(tx *txn.Tx, t Target, s msgstore.Stored) {
	b, it := m.openBox(t), &disklist.Item{Stored: s}
	b.locate()
	b.list.Spill(tx, it)
	b.doubtSeq = it.Seq
	b.countNew(tx, it, 1)
}

func (m *Manager) openBox(t Target) *box {
	if b := m.boxes[t]; b != nil {
		return b
	}
	return m.newBox(t, msgstore.QueueInfo{})
}

// Settle deletes an entry of the kind ToGroups, because the node is done with it. It reports whether there was such an entry.
func (m *Manager) Settle(tx *txn.Tx, node message.NodeID, id ticket.ID) bool {
	b := m.boxes[Target{Kind: ToGroups, Node: node}]
	if b == nil {
		return false
	}
	l, ok := b.dispatched[id]
	if ok {
		delete(b.dispatched, id)
		b.remove(tx, l.item)
		b.schedule(tx)
	}
	return ok
}

// SettleAll is Settle for a node that is down or was removed, with the tickets that its replica has.
func (m *Manager) SettleAll(_ *txn.Tx, node message.NodeID, settled ticket.Set) {
	if b := m.boxes[Target{Kind: ToGroups, Node: node}]; b != nil {
		b.settled = settled
	}
}

// OnLink offers the dispatched jobs to a node again, because it may have restarted.
func (m *Manager) OnLink(node message.NodeID) {
	m.cfg.Txns.Do(func(tx *txn.Tx) {
		if b := m.boxes[Target{Kind: ToGroups, Node: node}]; b != nil {
			b.recallDispatched()
			b.schedule(tx)
		}
	})
	m.Wake()
}

// Wake reports that the answers of the Network may have changed. It does not block.
func (m *Manager) Wake() { latch.Signal(m.woken) }

const (
	sweepInterval = time.Second
	// restPerBox lengthens the pause between two sweeps, so that very many waiting outboxes do not keep a core busy.
	restPerBox = 20 * time.Microsecond
	// idleTime is the time after which an unused outbox is deleted.
	idleTime = time.Minute
)

// Run sends the outboxes until ctx ends.
func (m *Manager) Run(ctx context.Context) {
	if m.hasOldEntries && !cadence.Await(ctx, maxPause, func() bool { return m.cfg.Txns.ConfirmStore(ctx) == nil }) {
		return
	}
	m.cfg.Txns.Do(func(*txn.Tx) { m.isRunning = true })
	defer m.cfg.Txns.Do(func(*txn.Tx) { m.isRunning = false })
	for cleanedAt := time.Now(); ctx.Err() == nil; {
		if n := txn.Visit(m.cfg.Txns, maps.Keys(m.busy), (*box).schedule); n > txn.VisitsPerTx {
			cadence.Pause(ctx, time.Duration(n)*restPerBox)
		}
		if time.Since(cleanedAt) >= idleTime {
			cleanedAt = time.Now()
			txn.Visit(m.cfg.Txns, maps.Values(m.boxes), (*box).deleteIfIdle)
		}
		select {
		case <-m.woken:
		case <-cadence.After(ctx, sweepInterval):
		case <-ctx.Done():
		}
	}
}

// LeaveBudget is called for outboxes that end before the process does.
func (m *Manager) LeaveBudget() { m.cfg.Txns.Do(func(*txn.Tx) { m.memory.LeaveBudget() }) }

// Stop ends the offers, and stores the entries that are only in memory.
func (m *Manager) Stop() {
	m.cfg.Txns.Do(func(tx *txn.Tx) {
		m.isRunning = false
		for b := range m.busy {
			b.recallDispatched()
			b.list.SecureAll(tx)
		}
	})
}

// Kind distinguishes the receivers of outboxes. The numbers are stored.
type Kind byte

// The kinds.
const (
	// ToSession is for the queue of a durable session, on whichever node owns it.
	ToSession Kind = 's'
	// ToCleanSessions is for the matching clean sessions of a node.
	ToCleanSessions Kind = 'c'
	// ToGroups has jobs for the clean members on a node, or for its partitions. They stay in the outbox until Settle.
	ToGroups Kind = 'g'
)

// Target identifies an outbox.
type Target struct {
	Kind    Kind
	Session message.SessionID // for ToSession
	Node    message.NodeID    // for the other kinds
	// IsResent selects the second outbox of a session, or of the clean sessions of a node; see resent.go.
	IsResent bool
}

// namePrefix cannot begin a client id [MQTT-1.5.4-2].
const namePrefix = "\x00out"

// Name returns the name of the outbox in the message store.
func (t Target) Name() message.SessionID {
	name := t.Session
	if t.Kind != ToSession {
		name.ClientID = t.Node.String()
	}
	letter := rune(t.Kind)
	if t.IsResent {
		letter = unicode.ToUpper(letter)
	}
	name.ClientID = namePrefix + string(letter) + name.ClientID
	return name
}

// ParseName reverses Target.Name. It returns false for any other queue.
func ParseName(name message.SessionID) (Target, bool) {
	rest, ok := strings.CutPrefix(name.ClientID, namePrefix)
	if !ok || rest == "" {
		return Target{}, false
	}
	letter := rune(rest[0])
	t := Target{Kind: Kind(unicode.ToLower(letter)), IsResent: unicode.IsUpper(letter)}
	if t.Kind == ToSession {
		t.Session = message.SessionID{Mountpoint: name.Mountpoint, ClientID: rest[1:]}
		return t, true
	}
	node, err := message.ParseNodeID(rest[1:])
	t.Node = node
	return t, err == nil
}

// Config has the dependencies and limits of a Manager. The groups need the Manager themselves, and are passed later, to SetGroups.
type Config struct {
	Txns    *txn.Manager
	Store   disklist.Store
	Network Network
	// Failover is nil if the Manager waits for no replica. It is not called before Run.
	Failover Failover
	// Budget limits the entries in memory. It may be nil.
	Budget *budget.Budget
	// Disk limits the largest backlogs when room runs out. It may be nil.
	Disk *diskshare.Limits
	// MaxBytes limits the entries for one node (cluster_spool_max_bytes); 0 means no limit.
	MaxBytes int64
	// Settings may be nil if MaxBytes is 0.
	Settings LiveSettings
	Losses   *loss.Ledger
	Metrics  *metrics.Registry
	Logger   *slog.Logger
}

// Network reaches the receivers. It is called inside a transaction. Implemented by router.Router.
type Network interface {
	Readers
	// Locate returns the node that owns a target at present, which may be this one, or 0.
	Locate(t Target) (node message.NodeID, isReachable bool)
	// HasEnded reports whether it is certain that the receiver of an entry no longer exists.
	HasEnded(t Target, to msgstore.Address) bool
	// SendOffer keeps the order of its calls. Unless it returns false, another goroutine answers p once. o is valid only until
	// SendOffer returns.
	SendOffer(node message.NodeID, o *Offer, w wake.Waker, p *Parcel) bool
}

// Readers knows the clean sessions of the nodes. Only outboxes of the kind ToCleanSessions use it.
type Readers interface {
	// HasReaders is false if the metadata shows no clean session on a node.
	HasReaders(node message.NodeID) bool
	// IsReaderBehind reports whether a node has announced a clean session without room.
	IsReaderBehind(node message.NodeID) bool
	// FindRoutes returns the routes to a node that match a message.
	FindRoutes(node message.NodeID, m *message.Message) []Route
	// ReportMissed has a node end some clean sessions. Unless it returns false, another goroutine calls done once.
	ReportMissed(node message.NodeID, missed *Missed, w wake.Waker, done func(hasArrived bool)) bool
}

// LiveSettings are the settings that can change at any time.
type LiveSettings interface {
	// DropsWhenSpoolIsFull reports whether messages beyond Config.MaxBytes are dropped instead of refused.
	DropsWhenSpoolIsFull() bool
}

// Groups owns the jobs of shared groups. Implemented by group.Manager.
type Groups interface {
	// OnUndelivered takes back a job whose member no longer exists, or that is misdirected.
	OnUndelivered(tx *txn.Tx, from Target, job *msgstore.Stored, mayHaveArrived bool)
	// IsMisdirected reports whether a job should return to its group instead of following its member to a node.
	IsMisdirected(job *msgstore.Stored, to message.NodeID) bool
	// OnJobUnderway is called for a job that enters an outbox, and for an accepted one that has to be offered again.
	OnJobUnderway(job *msgstore.Stored, to message.NodeID)
	// OnJobLeft is called when a node has accepted a job that stays in the outbox, and with isRemoved when any job is removed.
	OnJobLeft(tx *txn.Tx, job *msgstore.Stored, to message.NodeID, isRemoved bool)
}

// Failover reads the replicas of other nodes. It is called inside a transaction.
type Failover interface {
	// AwaitsOutcome reports whether a job whose receiver has ended has to stay, because that node or its replica may yet show that it was done.
	AwaitsOutcome(kind Kind, node message.NodeID, job *message.Message) bool
}

// SetGroups has to precede Run, unless the outboxes never have a job.
func (m *Manager) SetGroups(g Groups) { m.groups = g }

type noFailover struct{}

func (noFailover) AwaitsOutcome(Kind, message.NodeID, *message.Message) bool { return false }
