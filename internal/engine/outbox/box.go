package outbox

import (
	"errors"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/backoff"
	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// box is one outbox. It offers its entries in order, and many offers can be open at once. An entry is in one of these places:
//
//	list (front or disk)   waits to be offered
//	taken from the list    is offered, and counts in unanswered
//	failed                 was refused, or its answer is unknown
//	dispatched             has the kind ToGroups, and waits for Settle after its answer
//	hold.jobs              is a job that waits for ReleaseJobs
//
// After a failure, the box offers nothing until all open offers are answered. It then returns the failed entries to the front, pauses,
// and begins again with its first entry. So no entry overtakes another. Guarded by the transaction lock.
type box struct {
	m      *Manager
	target Target
	list   *disklist.List
	node   message.NodeID // the owner, as last located
	bytes  int64          // its share of the limit for node

	// offeredTo is the node of the last offer. All open offers have gone to it, because the box waits for their answers if the owner
	// changes.
	offeredTo message.NodeID

	unanswered, unansweredBytes int
	// lastOffered is the ticket of the last offer. The next offer names it while it is open; see Offered.Follows.
	lastOffered ticket.ID
	// answered is the sequence number up to which all entries have been accepted, given up or held back.
	answered uint64

	failed     []*disklist.Item
	dispatched map[ticket.ID]dispatchedJob // the offered entries of the kind ToGroups
	settled    ticket.Set                  // see SettleAll
	hold       hold
	resent     *resent // nil unless target.IsResent

	// These are only for the kind ToCleanSessions, and usually zero.
	pace                     *pace
	missed                   *Missed
	isGivingWay, isReporting bool

	jobs           map[ticket.ID]listedJob // see CountJobs
	hasUnknownJobs bool                    // a previous process may have stored further ones

	// doubtSeq is the sequence number up to which entries may have reached their receiver without this node knowing it. It covers the
	// entries of a previous process, and those with the answer Unknown. Their offers have InDoubt set. That matters even if the owner is
	// still the same node, because the session may have been elsewhere meanwhile.
	doubtSeq uint64

	// pause is the length of the pause after the last failure, which grows with each one. It is 0 after a success.
	pause time.Duration

	resumption txn.Alarm // set during a pause

	// isDue and isBusy say that the box is in Manager.due and in Manager.busy, and hasUnsent that it counts in Manager.waitingForClean.
	// isIdle says that it has been empty since the last deleteIfIdle.
	isDue, isIdle, isBusy, hasUnsent bool
}

// dispatchedJob is an entry of the kind ToGroups that has been offered. A clean member has no disk, so this node keeps the job even
// after the answer, until the member's node has settled it.
type dispatchedJob struct {
	item       *disklist.Item
	isAnswered bool
}

// The limits for the unanswered offers of one outbox.
const (
	maxUnanswered      = 2048
	maxUnansweredBytes = 4 << 20
)

// The pause after a failure. Most are refusals by a node that is about to open the queue.
const (
	firstPause = time.Millisecond
	maxPause   = 500 * time.Millisecond
)

func (m *Manager) newBox(t Target, on msgstore.QueueInfo) *box {
	b := &box{m: m, target: t}
	b.list = disklist.New(m.cfg.Store, m.memory, t.Name(), on, b.schedule)
	if t.Kind == ToGroups {
		b.dispatched = map[ticket.ID]dispatchedJob{}
	}
	if t.IsResent {
		b.resent, m.resentBoxes[b] = newResent(), struct{}{}
	}
	b.doubtSeq, m.boxes[t] = b.list.Last(), b
	return b
}

// restore reads the size of a stored outbox, and makes new tickets later than its entries.
func (b *box) restore() error {
	if b.list.Len() == 0 {
		return nil
	}
	bytes, store := b.list.Bytes(), b.m.cfg.Store
	err := store.Notes(b.list.Name, func(key uint64, r *fields.Reader) {
		switch {
		case key == sizeNote:
			bytes = int64(r.Number()) * int64(b.list.Len())
		case key == missedNote:
			b.missed = ReadMissed(r)
		case b.resent != nil:
			b.resent.add(key, queue.ReadAttempt(r), r.Text())
			b.m.hasResent.Store(true)
		}
	})
	last, failure := store.ListQueue(b.list.Name, b.list.Last(), 1)
	for _, s := range last {
		b.m.cfg.Txns.Observe(s.Entry.Ticket.Time)
	}
	b.addBytes(bytes)
	b.hasUnknownJobs = true
	if b.target.Kind == ToCleanSessions {
		b.pace = &pace{}
	}
	b.updateIndexes()
	return errors.Join(err, failure)
}

// locate updates the owner, and reports whether entries can be offered to it.
func (b *box) locate() bool {
	node, isReachable := b.m.cfg.Network.Locate(b.target)
	if node != b.node {
		bytes := b.bytes
		b.addBytes(-bytes)
		b.node = node
		b.pause = 0
		b.resumption.Stop()
		b.addBytes(bytes)
	}
	return isReachable
}

// canSend is locate, and is also false while the next entry waits for the answer to an attempt.
func (b *box) canSend() bool { return b.locate() && !b.isHeadWaiting() }

// isStuck reports whether the owner has refused for so long that publishers no longer wait for it.
func (b *box) isStuck() bool { return b.pause >= maxPause }

// schedule has the outbox sent at the end of the transaction.
func (b *box) schedule(tx *txn.Tx) {
	if b.isDue {
		return
	}
	if len(b.m.due) == 0 {
		tx.Defer(b.m)
	}
	b.isDue, b.m.due = true, append(b.m.due, b)
	b.updateIndexes()
}

func (b *box) updateIndexes() {
	if isBusy := b.list.Len() > 0; isBusy != b.isBusy {
		b.isBusy = isBusy
		if isBusy {
			b.m.busy[b] = struct{}{}
		} else {
			delete(b.m.busy, b)
		}
	}
	if has := b.target.Kind == ToCleanSessions && b.resent == nil && b.list.Len() > b.unanswered; has != b.hasUnsent {
		b.hasUnsent = has
		if has {
			b.m.waitingForClean.Add(1)
		} else {
			b.m.waitingForClean.Add(-1)
		}
	}
}

// advance offers as many entries as it may, and gives up those whose receiver has ended. If the entries cannot leave soon, it stores
// those that are only in memory, so that their publishers get their acknowledgements.
func (b *box) advance(tx *txn.Tx) {
	areAllOffered := b.unanswered > 0 && len(b.list.Front()) == 0 && !b.list.HasUnread()
	if b.list.Len() == 0 || areAllOffered {
		return
	}
	isReachable := b.canSend() && b.m.isRunning
	isInterrupted := len(b.failed) > 0 || b.offeredTo != b.node || !isReachable
	if isInterrupted && b.unanswered > 0 { // a new offer could overtake one that is still to fail
		return
	}
	if len(b.failed) > 0 {
		b.restart()
	}
	if !isReachable {
		b.recallDispatched()
	}
	if !isReachable || b.isStuck() || b.pace != nil {
		b.list.SecureAll(tx)
	}
	if !b.m.isRunning || b.resumption.IsSet() {
		return
	}
	if b.target.Kind == ToCleanSessions && !b.advanceForClean(tx, isReachable) {
		return
	}
	if b.needsPage() && (isReachable || b.isHeadObsolete()) {
		_, err := b.list.Load()
		b.m.logRead(err)
	}
	for len(b.list.Front()) > 0 && b.advanceOne(tx, b.list.Front()[0], isReachable) {
	}
}

// returnMemory follows advance. An outbox that cannot send leaves the memory to the others.
func (b *box) returnMemory(tx *txn.Tx) {
	if len(b.list.Front()) > 0 {
		hasTooMuch := b.isStuck() && !b.list.IsBelowItsPart()
		if hasTooMuch || !b.canSend() {
			b.list.Unload()
		}
	}
	b.list.Trim(tx)
}

// advanceOne offers the first entry, holds it back or gives it up, and reports whether it has left the front.
func (b *box) advanceOne(tx *txn.Tx, it *disklist.Item, isReachable bool) (hasLeft bool) {
	switch {
	case !it.IsReady():
		if tx.HasFailedBatch() { // the publishers get the error instead of waiting for the disk
			b.list.SecureAll(tx)
		}
		return false
	case b.hold.taken.Has(it.Entry.Ticket.ID):
		b.skip(tx, it)
		b.remove(tx, it)
	case b.isHeld(it):
		b.holdBack(tx, it)
	case b.m.cfg.Network.HasEnded(b.target, it.Entry.To):
		if it.Entry.Job.Since != 0 && b.m.cfg.Failover.AwaitsOutcome(b.target.Kind, b.node, it.Message) {
			return false
		}
		b.giveUp(tx, it)
	case !isReachable || b.isWindowFull() || b.isWaiting(it.Seq), b.waitsForReader():
		return false
	case b.isMisdirected(it):
		b.giveUp(tx, it)
	default:
		b.offer(it)
	}
	return true
}

// isMisdirected reports whether a job should return to its group instead of following its member to another node. A job that may have
// arrived never does, because only the session's queue can recognize it.
func (b *box) isMisdirected(it *disklist.Item) bool {
	isJobForSession := b.target.Kind == ToSession && it.Entry.Job.Since != 0
	return isJobForSession && it.Seq > b.doubtSeq && b.m.groups.IsMisdirected(&it.Stored, b.node)
}

// isWindowFull reports whether the next offer has to wait for an answer. After a failure, only one offer is open at a time.
func (b *box) isWindowFull() bool {
	if b.pause > 0 {
		return b.unanswered > 0
	}
	return b.unanswered >= maxUnanswered || b.unansweredBytes >= maxUnansweredBytes
}

// needsPage reports whether the next entry is on disk only.
func (b *box) needsPage() bool { return len(b.list.Front()) == 0 && b.list.HasUnread() }

// isHeadObsolete reports whether the first unread entry has to be given up.
func (b *box) isHeadObsolete() bool {
	head, err := b.list.Head()
	b.m.logRead(err)
	return head != nil && b.m.cfg.Network.HasEnded(b.target, head.Entry.To)
}

// skip takes an entry from the front without offering it.
func (b *box) skip(tx *txn.Tx, it *disklist.Item) {
	b.list.Take(it)
	b.answered = max(b.answered, it.Seq)
	if b.needsPage() {
		tx.Sync()
		tx.OnDurable(b.schedule) // the next page
	}
}

// giveUp deletes an entry that will not be offered. A message counts as lost. A job returns to its group, unless its member's node has
// settled it.
func (b *box) giveUp(tx *txn.Tx, it *disklist.Item) {
	b.skip(tx, it)
	if it.Entry.Job.Since == 0 {
		b.m.recordLoss(loss.SessionEnded, b.target, it.Message)
		b.m.ended.Inc()
	} else if !b.settled.Has(it.Entry.Ticket.ID) {
		// The holder of this node's replica may have offered a stored job. QoS 0 may be lost, but must not arrive twice.
		isRisky := b.target.Kind == ToGroups && it.IsStored && it.Message.QoS == 0 && it.Entry.To.ClientID != ""
		b.m.groups.OnUndelivered(tx, b.target, &it.Stored, it.Seq <= b.doubtSeq || isRisky)
	}
	b.remove(tx, it)
}

// remove deletes an entry that has left the front.
func (b *box) remove(tx *txn.Tx, it *disklist.Item) {
	b.addBytes(-b.bytes / int64(b.list.Len()))
	if it.IsStored && b.target.Kind == ToSession {
		b.m.deletions++
	}
	b.list.Delete(tx, it)
	if b.list.Len() == 0 && b.target.Kind == ToCleanSessions {
		b.updatePace(true)
		if b.missed != nil { // its readers have ended
			b.forgetMissed(tx)
		}
	}
	if b.hasJob(it) {
		delete(b.jobs, it.Entry.Ticket.ID)
		b.m.groups.OnJobLeft(tx, &it.Stored, b.offeredTo, true)
	}
	tx.Answer(it.TakeDone())
}

func (b *box) offer(it *disklist.Item) {
	b.list.Take(it)
	if b.hasUnknownJobs {
		b.recordJob(it)
	}
	s := sender{box: b, item: it, inDoubt: it.Seq <= b.doubtSeq}
	if b.unanswered > 0 {
		s.follows = b.lastOffered
	}
	if b.pause > 0 {
		b.m.retried.Inc()
	}
	if b.pace != nil {
		b.pace.recordOffer(it, b.bytes)
	}
	b.offeredTo, b.lastOffered = b.node, it.Entry.Ticket.ID
	b.unanswered++
	b.unansweredBytes += it.Message.Size()
	if b.dispatched != nil {
		b.dispatched[b.lastOffered] = dispatchedJob{item: it}
	}
	b.m.addToParcel(s)
}

// onAnswer applies the answer to one offer. For the kind ToGroups, Settle may have come first and deleted the entry.
func (b *box) onAnswer(tx *txn.Tx, it *disklist.Item, a Answer) {
	defer b.schedule(tx)
	b.unanswered--
	b.unansweredBytes -= it.Message.Size()
	id := it.Entry.Ticket.ID
	_, isDispatched := b.dispatched[id]
	switch isSettled := b.dispatched != nil && !isDispatched; {
	case a != Accepted && !isSettled:
		delete(b.dispatched, id)
		b.failed = append(b.failed, it)
		if a == Unknown {
			b.doubtSeq = max(b.doubtSeq, it.Seq)
		} else if it.IsStored {
			b.m.rejected.Inc()
		}
		return
	case isDispatched:
		b.dispatched[id] = dispatchedJob{it, true}
		b.list.Release(it) // the window of its member limits it from now on
		if b.hasJob(it) {
			b.m.groups.OnJobLeft(tx, &it.Stored, b.offeredTo, false)
		}
		tx.Reply(it.TakeDone())
	case !isSettled:
		tx.Reply(it.TakeDone()) // regardless of what other outboxes write in this transaction
		b.remove(tx, it)
	}
	b.pause = 0
	if len(b.failed) == 0 {
		b.answered = max(b.answered, it.Seq)
	}
}

// restart returns the failed entries to the front, and offers them again after a pause.
func (b *box) restart() {
	b.list.PutBack(b.failed)
	b.failed = nil
	if b.offeredTo != b.node {
		return
	}
	b.pause = backoff.Next(b.pause, firstPause, maxPause)
	b.resumption.Set(b.m.cfg.Txns, b.pause, b.schedule)
}

// recallDispatched returns the jobs that were accepted but not settled to the front, because their node may have lost them. They are in
// doubt from then on.
func (b *box) recallDispatched() {
	var list []*disklist.Item
	for id, l := range b.dispatched {
		if l.isAnswered {
			delete(b.dispatched, id)
			b.doubtSeq = max(b.doubtSeq, l.item.Seq)
			list = append(list, l.item)
			if b.hasJob(l.item) {
				b.m.groups.OnJobUnderway(&l.item.Stored, b.node)
			}
		}
	}
	if len(list) > 0 {
		b.list.PutBack(list)
	}
}

// deleteIfIdle deletes an outbox that has been empty since the previous call.
func (b *box) deleteIfIdle(tx *txn.Tx) {
	if wasIdle := b.isIdle; !wasIdle {
		b.isIdle = b.list.Len() == 0 && b.unanswered == 0
		return
	}
	delete(b.m.boxes, b.target)
	if b.resent != nil {
		delete(b.m.resentBoxes, b)
		tx.Issuer().Forget(b.list.Name)
	}
	b.list.Drop(tx)
}
