package group

import (
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/group/lending"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// advance lends jobs while members have room, and drops those that nobody will get.
func (p *partition) advance(tx *txn.Tx) {
	defer func() { p.isDue = false }()
	if !p.m.isRunning {
		return
	}
	if slices.ContainsFunc(p.lanes, func(l *lane) bool { return l.Len() > 0 }) {
		p.updateMembers(tx, p.m.cfg.Cluster.FindRoster(p.key))
		// A job that is due joins a lane of classReturned, and these precede the new jobs.
		mayLend := p.advanceClass(tx, classRetry, !p.isPaused())
		mayLend = p.advanceClass(tx, classReturned, mayLend)
		if mayLend || !p.isPaused() && p.isLookAheadFull() {
			mayLend = p.lendIndexed(tx) && mayLend
		}
		p.advanceClass(tx, classNew, mayLend)
		p.advanceClass(tx, classDead, false)
		p.trimLanes(tx)
	}
	p.reviewFlows(tx)
}

// advanceClass reports whether the jobs of later lanes may be lent.
func (p *partition) advanceClass(tx *txn.Tx, c class, mayLend bool) bool {
	for _, l := range p.lanes {
		switch {
		case l.class != c || l.Len() == 0:
		case !l.sweepGone(tx):
			mayLend = false
		case l.isDead():
			p.trimDeadLetters(tx, l)
		case l.isHeld:
			mayLend = mayLend && p.m.hold.isLong
		case l.isRetrying():
			p.releaseDue(tx, l, l.isOwn() && p.hasEnded())
			if it := l.findHead(); it != nil && p.isByTopic(&it.Entry.Job) {
				mayLend = p.scanLane(tx, l, false) && mayLend
			}
		default:
			mayLend = p.advanceLane(tx, l, mayLend)
		}
	}
	return mayLend
}

// advanceLane reports whether the jobs of later lanes may be lent.
func (p *partition) advanceLane(tx *txn.Tx, l *lane, mayLend bool) bool {
	hasEnded, length := l.isOwn() && p.hasEnded(), l.Len()
	for i, read := 0, 0; i < lookAhead; {
		if i == len(l.Front()) {
			limit := disklist.PageSize
			if i == 0 && l.HasUnread() {
				limit = p.countWanted(tx, l, mayLend, l.Len() < length)
			}
			if limit == 0 {
				head := l.findHead()
				return head != nil && p.isByTopic(&head.Entry.Job) && p.advanceByTopic(tx, l, mayLend)
			}
			if read >= maxMoves {
				p.continueLater(tx)
				return false
			}
			if !l.readJobs(tx, limit) {
				return mayLend && !l.HasUnread()
			}
			read += len(l.Front()) - i
			continue
		}
		it := l.Front()[i]
		if l.isWithheld(it) {
			l.Take(it)
			l.Release(it)
			continue
		}
		if l.isOwn() && p.displace(it) {
			p.drop(tx, l.take(tx, it), loss.QueueFull)
			continue
		}
		if why, ok := p.findDropReason(tx, it, hasEnded); ok {
			p.discard(tx, l.take(tx, it), why)
			continue
		}
		if p.isByTopic(&it.Entry.Job) {
			return p.advanceByTopic(tx, l, mayLend)
		}
		if !mayLend || !p.pool.HasRoom() {
			return false
		}
		if b := p.choose(tx, it); b != nil {
			p.lend(tx, b, l.take(tx, it), origin{})
			continue
		}
		if !hasWaited(tx, it, localTime) {
			p.startTimer()
		}
		if len(it.Entry.Job.Refusers) == 0 {
			return false
		}
		i++
	}
	return false
}

// countWanted returns the number of jobs to read into the empty front of a lane: none, unless the first may be lent or dropped now. With
// by_topic it may have to wait while later jobs are lent, so scanLane decides. isShrinking says that jobs have just left the lane.
func (p *partition) countWanted(tx *txn.Tx, l *lane, mayLend, isShrinking bool) int {
	head := l.findHead()
	if head == nil {
		return 0
	}
	_, isDropped := p.findDropReason(tx, head, l.isOwn() && p.hasEnded())
	mayBeDisplaced := l.isOwn() && p.displaced != amount{}
	mayBeLent := mayLend && p.pool.HasRoom() && !p.isByTopic(&head.Entry.Job)
	switch {
	case isDropped || mayBeDisplaced || mayBeLent, l.HidesExpiry() && isShrinking:
		return disklist.PageSize
	case l.HidesExpiry(): // only the message itself has its expiry
		return 1
	}
	return 0
}

// isWithheld reports whether a job must not arrive twice, although its node may be lending it too. It counts as waiting until that
// node returns or is removed.
func (l *lane) isWithheld(it *disklist.Item) bool {
	return l.mayFork && it.Message.QoS == 0 && !l.p.m.cfg.Limits().UpgradeQoS
}

// maxPages limits the pages that one transaction reads from a lane.
const maxPages = 4

func (p *partition) findDropReason(tx *txn.Tx, it *disklist.Item, hasEnded bool) (loss.Reason, bool) {
	switch j := &it.Entry.Job; {
	case it.Message.Expired(tx.Millis()) || p.isOverdue(tx, it):
		return loss.Expired, true
	case len(j.Refusers) > 0 && p.pool.HaveAllRefused(j.Refusers):
		if j.IsTooLarge {
			return loss.TooLarge, true
		}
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
	if p.isByTopic(j) {
		return p.chooseByTopic(it)
	}
	return p.pool.Choose(lending.Request{
		Policy: p.policyOf(j), Refusers: j.Refusers, HasWaited: hasWaited(tx, it, localTime), Waiting: p.measure((*lane).isWaiting).count,
	})
}

// origin describes where a job comes from.
type origin struct {
	isOwned      bool // see Arrival
	wasAttempted bool // see claim
}

// lend moves a job into the queue of a member, or into the outbox that leads there. A stored job stays on disk.
func (p *partition) lend(tx *txn.Tx, b *lending.Borrower, it *disklist.Item, from origin) {
	m, job := p.m, it.Stored
	e := &job.Entry
	e.QoS, e.Retain, e.SubscriptionIDs = b.QoS, it.Message.Retain && b.RetainAsPublished, b.SubscriptionIDs
	e.Job.Loan, e.To = tx.NewID(), msgstore.Address{ClientID: b.ClientID, Stamp: b.Stamp}
	p.pool.RecordLoan(b, e.Job.Loan)
	e.Job.LeavesRoom = b.HasRoom()
	var c *claim
	if p.isByTopic(&e.Job) {
		c = p.addClaim(b, &job, from.wasAttempted)
	}
	// No queue stores QoS 0, so the lender keeps such a job as it does for a clean member.
	isKept := b.IsDurable && b.QoS > 0 && (it.Message.QoS > 0 || m.cfg.Limits().UpgradeQoS)
	target := p.targetOf(b, isKept)
	if m.cfg.Cluster.CountLoan(b.Node); m.cfg.OnLent != nil {
		m.cfg.OnLent(b.Member, it.Message)
	}
	if b.Node == m.cfg.Self && (isKept && !m.cfg.Outboxes.Has(tx, target) || !isKept && !it.IsStored && !m.cfg.Outboxes.HasUnanswered(tx, target)) {
		d := queue.DeliveryOf(it.Message, e)
		if d.Clean, d.Owned = !b.IsDurable, from.isOwned; m.Borrow(tx, m.cfg.Self, p.sessionOf(b), &d) == nil {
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
	offered := &disklist.Item{Stored: msgstore.Stored{Message: it.Message, Entry: *e}, IsStored: it.IsStored, Done: it.TakeDone()}
	m.cfg.Outboxes.Add(tx, target, offered, 1)
	if c != nil {
		c.target, c.ticket = target, offered.Entry.Ticket.ID
	}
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
