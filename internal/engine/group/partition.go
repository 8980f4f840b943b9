package group

import (
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/group/lending"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// partition has the waiting jobs of one group on this node. Guarded by the transaction lock.
type partition struct {
	m     *Manager
	key   Key
	lanes []*lane // in the order in which their jobs are lent

	pool                 lending.Pool
	roster               Roster // from which pool was filled
	version, linkEdition uint64
	declared             *groupinfo.Declaration // as of updateMembers; may be nil
	// isDeleted: the group has ended by losing its declaration.
	isDeleted bool
	// endedAt is the time since which the group has had neither members nor a declaration, or zero.
	endedAt  time.Time
	mustTrim bool // see makeRoom

	counters     groupinfo.Counters
	countersName message.SessionID // in the store
	// inherited has the counters of removed nodes, and adopted those in the replicas of nodes that are down.
	inherited           tallies
	adopted             map[message.NodeID]tallies
	isUnsaved, isStored bool // about the counters
	isDue, hasTimer     bool
}

const (
	// memoryTime is how long a job may wait in memory, and its publisher for the acknowledgement. Members that are nearly as fast
	// as the publishers thus need no disk.
	memoryTime = 20 * time.Millisecond
	// localTime is how long a job waits for a member on this node with the policy prefer_local.
	localTime = 100 * time.Millisecond
	// lookAhead is the number of jobs that may wait for a particular member while later ones are lent to others.
	lookAhead = 1000
)

func (m *Manager) findPartition(k Key) *partition {
	if p := m.recent; p != nil && p.key == k {
		return p
	}
	p := m.partitions[k]
	if p == nil {
		p = &partition{m: m, key: k, adopted: map[message.NodeID]tallies{}, countersName: nameOf(prefixCounters, k), pool: lending.Pool{Self: m.cfg.Self}}
		m.partitions[k] = p
	}
	m.recent = p
	return p
}

func keyOf(job *msgstore.Stored) Key {
	return Key{Mountpoint: job.Message.Mountpoint, Name: job.Entry.Group, Filter: job.Entry.Filter}
}

// count returns the counters for a change.
func (p *partition) count(tx *txn.Tx) *groupinfo.Counters {
	p.isUnsaved = true
	p.schedule(tx)
	return &p.counters
}

func (p *partition) measure() (count, bytes int64) {
	for _, l := range p.lanes {
		if l.class != classDead {
			count, bytes = count+int64(l.Len()), bytes+l.Bytes()
		}
	}
	return count, bytes
}

func (p *partition) hasStoredJobs() bool {
	return slices.ContainsFunc(p.lanes, func(l *lane) bool { return l.class != classDead && l.CountStored() > 0 })
}

// hasBacklog reports whether a new job would probably wait for longer than memoryTime. Stored jobs alone do not show that: after
// one short delay, a group that is never quite empty would keep using the disk.
func (p *partition) hasBacklog(tx *txn.Tx) bool {
	return slices.ContainsFunc(p.lanes, func(l *lane) bool {
		return l.class != classDead && l.CountStored() > 0 && (len(l.Front()) == 0 || hasWaited(tx, l.Front()[0], memoryTime))
	})
}

// schedule has advance called at the end of the transaction.
func (p *partition) schedule(tx *txn.Tx) {
	if !p.isDue {
		p.isDue, p.m.duePartitions = true, append(p.m.duePartitions, p)
		p.m.deferWork(tx)
	}
}

// startTimer looks at the jobs again after memoryTime.
func (p *partition) startTimer() {
	if p.hasTimer {
		return
	}
	p.hasTimer = true
	time.AfterFunc(memoryTime, func() {
		p.m.cfg.Txns.Do(func(tx *txn.Tx) {
			p.hasTimer = false
			for _, l := range p.lanes {
				l.secureIfOverdue(tx)
			}
			p.schedule(tx)
		})
	})
}

// updateMembers brings the pool up to date with a roster, which may be nil.
func (p *partition) updateMembers(tx *txn.Tx, r Roster) {
	var version uint64
	if r != nil {
		version, p.declared, p.isDeleted, p.endedAt = r.Version(), r.Declaration(), false, time.Time{}
	} else if p.declared != nil {
		p.declared, p.isDeleted = nil, true
	}
	edition := p.m.linkEdition.Load()
	if r == p.roster && version == p.version && edition == p.linkEdition {
		return
	}
	p.roster, p.version, p.linkEdition = r, version, edition
	var members []lending.Member
	if r != nil {
		members = r.Members()
	}
	for i := range members {
		m := &members[i]
		m.IsOnline = m.IsOnline && (m.Node == p.m.cfg.Self || p.m.cfg.Cluster.CanLendTo(m.Node))
	}
	for _, b := range p.pool.Replace(members) {
		p.m.askForRoom(tx, p.key, b)
	}
}

// advance lends jobs while members have room, and drops those that nobody will get.
func (p *partition) advance(tx *txn.Tx) {
	defer func() { p.isDue = false }()
	if !p.m.isRunning || !slices.ContainsFunc(p.lanes, func(l *lane) bool { return l.Len() > 0 }) {
		return
	}
	p.updateMembers(tx, p.m.cfg.Cluster.FindRoster(p.key))
	hasEnded := p.hasEnded()
	mayLend := !p.isPaused()
	for _, l := range p.lanes {
		switch {
		case l.Len() == 0:
		case !l.sweepGone(tx):
			mayLend = false
		case l.class == classDead:
			p.trimDeadLetters(tx, l)
		case l.isHeld:
			mayLend = mayLend && p.m.hold.isLong
		default:
			mayLend = p.advanceLane(tx, l, mayLend, hasEnded && l.isOwn())
		}
	}
}

// advanceLane reports whether the jobs of later lanes may be lent.
func (p *partition) advanceLane(tx *txn.Tx, l *lane, mayLend, hasEnded bool) bool {
	for i, pages := 0, 0; i < lookAhead; {
		if i == len(l.Front()) {
			if pages++; pages > maxPages {
				p.continueLater(tx)
				return false
			}
			if !l.readPage() {
				return mayLend && !l.HasUnread()
			}
			continue
		}
		it := l.Front()[i]
		if l.mayFork && it.Message.QoS == 0 && !p.m.cfg.Limits().UpgradeQoS {
			l.Take(it) // it must not arrive twice, so it counts as waiting until its node returns or is removed
			continue
		}
		if why, ok := p.findDropReason(tx, it, hasEnded); ok {
			p.discard(tx, l.take(tx, it), why)
			continue
		}
		if !mayLend || !p.pool.HasRoom() {
			return false
		}
		if b := p.choose(tx, it); b != nil {
			p.lend(tx, b, l.take(tx, it), false)
			continue
		}
		if !hasWaited(tx, it, localTime) {
			p.startTimer()
		}
		if p.policyOf(it) != lending.ByTopic && len(it.Entry.Job.Refusers) == 0 {
			return false
		}
		i++
	}
	return false
}

// maxPages limits the pages that one transaction reads from a lane.
const maxPages = 4

func (p *partition) findDropReason(tx *txn.Tx, it *disklist.Item, hasEnded bool) (loss.Reason, bool) {
	p.mustTrim = p.mustTrim && p.isSurplus(it)
	switch refusers := it.Entry.Job.Refusers; {
	case it.Message.Expired(tx.Now().UnixMilli()) || p.isOverdue(tx, it):
		return loss.Expired, true
	case p.mustTrim:
		return loss.QueueFull, true
	case len(refusers) > 0 && p.pool.HaveAllRefused(refusers):
		return loss.NotAuthorized, true
	}
	// After a wipe of the metadata, the members may still arrive with the nodes that have their sessions.
	return loss.NoMember, hasEnded && it.Entry.To.Cluster == p.m.cfg.Cluster.ClusterID()
}

// continueLater divides long work among transactions.
func (p *partition) continueLater(tx *txn.Tx) {
	tx.Sync()
	tx.OnDurable(p.schedule)
}

// hasWaited is true as well if the clock has been set back.
func hasWaited(tx *txn.Tx, it *disklist.Item, d time.Duration) bool {
	return tx.Time()-it.Entry.Job.Since >= ticket.Time(d.Microseconds())
}

func (p *partition) choose(tx *txn.Tx, it *disklist.Item) *lending.Borrower {
	j := &it.Entry.Job
	return p.pool.Choose(lending.Request{
		Policy: p.policyOf(it), Topic: it.Message.Topic, Refusers: j.Refusers, HasWaited: hasWaited(tx, it, localTime),
	})
}

// lend moves a job into the queue of a member, or into the outbox that leads there. A stored job stays on disk.
// isOwned is as in Arrival.
func (p *partition) lend(tx *txn.Tx, b *lending.Borrower, it *disklist.Item, isOwned bool) {
	m, e := p.m, it.Entry
	e.QoS, e.Retain, e.SubscriptionIDs = b.QoS, it.Message.Retain && b.RetainAsPublished, b.SubscriptionIDs
	e.Job.Loan, e.To = tx.Issuer().NewID(tx.Time()), msgstore.Address{ClientID: b.ClientID, Stamp: b.Stamp}
	p.pool.RecordLoan(b, e.Job.Loan)
	// No queue stores QoS 0, so the lender keeps such a job as it does for a clean member.
	isKept := b.IsDurable && b.QoS > 0 && (it.Message.QoS > 0 || m.cfg.Limits().UpgradeQoS)
	target := p.targetOf(b, isKept)
	if m.cfg.Cluster.CountLoan(b.Node); m.cfg.OnLent != nil {
		m.cfg.OnLent(b.Member, it.Message)
	}
	if b.Node == m.cfg.Self && (isKept && !m.cfg.Outboxes.Has(tx, target) || !isKept && !it.IsStored && !m.cfg.Outboxes.HasUnanswered(tx, target)) {
		d := queue.DeliveryOf(it.Message, &e)
		if d.Clean, d.Owned = !b.IsDurable, isOwned; m.Borrow(tx, m.cfg.Self, p.sessionOf(b), &d) == nil {
			tx.Answer(it.TakeDone())
			return
		}
	}
	if e.To.Cluster = m.cfg.Cluster.ClusterID(); !isKept {
		e.To.Stamp = uint64(b.Run)
	}
	if it.IsStored {
		tx.Answer(it.TakeDone())
	}
	m.cfg.Outboxes.Add(tx, target, &disklist.Item{Stored: msgstore.Stored{Message: it.Message, Entry: e}, IsStored: it.IsStored, Done: it.TakeDone()}, 1)
}

func (p *partition) sessionOf(b *lending.Borrower) message.SessionID {
	return message.SessionID{Mountpoint: p.key.Mountpoint, ClientID: b.ClientID}
}

func (p *partition) targetOf(b *lending.Borrower, isKept bool) outbox.Target {
	if isKept {
		return outbox.Target{Kind: outbox.ToSession, Session: p.sessionOf(b)}
	}
	return outbox.Target{Kind: outbox.ToGroups, Node: b.Node}
}

// tick repeats the questions whose answers may be lost, saves the counters, and deletes what is no longer used.
func (p *partition) tick(tx *txn.Tx) {
	p.updateMembers(tx, p.m.cfg.Cluster.FindRoster(p.key))
	p.lanes = slices.DeleteFunc(p.lanes, func(l *lane) bool { return l.dropIfUnused(tx) })
	if p.forgetIfEnded(tx) && len(p.lanes) == 0 {
		delete(p.m.partitions, p.key)
		p.m.recent = nil
		return
	}
	for b := range p.pool.Members() {
		if b.IsOnline && !b.HasRoom() {
			if !p.m.cfg.Outboxes.HasUnanswered(tx, p.targetOf(b, b.IsDurable)) {
				b.ForgetUnderway()
			}
			p.m.askForRoom(tx, p.key, b)
		}
	}
	p.save(tx)
	p.schedule(tx)
}
