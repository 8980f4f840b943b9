package group

import (
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/fifo"
	"github.com/mqadmin/mqadmin/internal/base/jsonfield"
	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/group/jobkey"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// A declared group drops a job whose key it has recently seen. Each node knows only the keys that it has admitted itself, so it has to
// ask the others.
//
// A job with a key is first stored in a segment of classUnchecked. The partition then asks all other nodes about the first jobs of that
// segment, which is one "round". A repeat is deleted. A new job moves to the waiting ones, in the same batch that records its key. An
// unchecked job fails over, moves and is saved like any other, and the node that has it then does the check.

// keyCheck is the state of that check in one partition. At most one round runs at a time.
type keyCheck struct {
	// field is the parsed Declaration.KeyField, or nil.
	field jsonfield.Path

	// generations include those in adopted replicas. open gets the new records, and may be nil.
	generations []*generation
	open        *generation
	// keptUntil delays the expiry of all generations while old jobs may still be checked.
	keptUntil time.Time

	// round asks about the jobs with the sequence numbers seqs in segment, which is nil between two rounds.
	round   jobkey.Round
	roundID ticket.ID
	askedAt time.Time
	segment *segment
	seqs    []uint64
	// edition is that of keyPeers for which the round was begun.
	edition uint64
	// pause is set after a round that could not decide about all its jobs.
	pause txn.Alarm
	// isStalled: a node could not be asked. No round begins before the next tick, or a change of the links or the replicas.
	isStalled bool

	// publishers wait for the verdicts on their jobs, oldest first.
	publishers fifo.Queue[keyPublisher]
}

// keyPublisher is a publisher whose acknowledgement waits for the verdict on its job.
type keyPublisher struct {
	segment *segment
	job     *disklist.Item
	since   time.Time
	done    txn.Done
	result  *message.KeyResult
}

const (
	// maxRoundKeys limits the time for which a round holds the transaction lock. A round trip of 50 ms still allows 20,000 keys a second.
	maxRoundKeys = 1024
	// contestPause is about the time in which the node that has won a key admits it.
	contestPause = 5 * time.Millisecond
	// verdictPatience is how long a publisher waits for a node that has a link, but does not answer.
	verdictPatience = time.Second
)

func (s *segment) isUnchecked() bool { return s.class == classUnchecked }

func (p *partition) findJobKey(m *message.Message) string {
	return groupinfo.FindJobKey(m, p.keys.field)
}

func (p *partition) findKeyWindow() ticket.Time { return toTicketTime(p.declared.ChooseKeyWindow()) }

// needsKeyCheck is false until the cluster is finalized, because the previous release can neither answer nor hold such a job.
func (p *partition) needsKeyCheck(m *message.Message) bool {
	mayHaveKey := m.Properties != nil || p.keys.field != nil
	return mayHaveKey && p.declared != nil && p.findJobKey(m) != "" && p.m.isFinalized()
}

// addUnchecked stores a new job with a key. Its publisher waits for the verdict, unless that would take long.
func (p *partition) addUnchecked(tx *txn.Tx, it *disklist.Item, result *message.KeyResult) {
	done := it.TakeDone()
	p.keys.publishers.Push(keyPublisher{p.add(tx, classNew, it), it, tx.Now(), done, result})
}

func (w keyPublisher) answer(tx *txn.Tx, f *jobkey.Finding) {
	switch {
	case w.result == nil:
	case f == nil:
		w.result.IsUnchecked = true
	case f.Verdict == jobkey.Repeat:
		w.result.Repeats++
		w.result.First = f.First
	}
	if w.job.IsReady() { // a crash can undo only the verdict, which is then found again
		tx.Reply(w.done)
	} else {
		tx.Sync()
		tx.Answer(w.done)
	}
}

// answerPublisher gives the publisher of a job its verdict. Publishers that still wait for earlier jobs of the segment are answered
// without one, because their jobs have expired or were deleted.
func (k *keyCheck) answerPublisher(tx *txn.Tx, s *segment, seq uint64, f jobkey.Finding) {
	for k.publishers.Len() > 0 && k.publishers.Front().segment == s && k.publishers.Front().job.Seq <= seq {
		if w := k.publishers.PopFront(); w.job.Seq == seq {
			w.answer(tx, &f)
		} else {
			w.answer(tx, nil)
		}
	}
}

// releasePublishers acknowledges the jobs that have arrived until some time, although they are not checked yet.
func (k *keyCheck) releasePublishers(tx *txn.Tx, until time.Time) {
	for k.publishers.Len() > 0 && !k.publishers.Front().since.After(until) {
		k.publishers.PopFront().answer(tx, nil)
	}
}

// checkKeys is the first step of advance.
func (p *partition) checkKeys(tx *txn.Tx) {
	k, peers := &p.keys, &p.m.keyPeers
	if k.segment == nil && p.measure((*segment).isUnchecked).count == 0 {
		return
	}
	peers.followLinks()
	if !p.m.mayAdmitKeys() {
		k.endRound()
		k.releasePublishers(tx, tx.Now())
		p.trimUnchecked(tx)
		return
	}
	if k.edition != peers.edition { // records may have moved from a node that has not answered to one that has
		k.endRound()
	}
	for rounds := 0; k.segment != nil || p.beginRound(tx); rounds++ {
		switch peers.judge(&k.round) {
		case answersExpected:
			return
		case answersMissing:
			k.endRound()
			k.isStalled = true
		case answersComplete:
			p.finishRound(tx)
		}
		if rounds == maxPages {
			p.continueLater(tx)
			return
		}
	}
	if k.isStalled {
		k.releasePublishers(tx, tx.Now())
		p.trimUnchecked(tx)
	}
}

// mayAdmitKeys is false while the store may be outdated, and while the node passes its records on to leave.
func (m *Manager) mayAdmitKeys() bool {
	return m.cfg.Failover.AcceptsOffers() && !m.cfg.Txns.IsRefusing()
}

func (k *keyCheck) endRound() {
	k.round.Reset()
	k.segment, k.seqs = nil, k.seqs[:0]
}

// beginRound reports whether it has found jobs, and has asked about them.
func (p *partition) beginRound(tx *txn.Tx) (hasBegun bool) {
	k := &p.keys
	isKnown := p.declared != nil || p.m.cfg.Cluster.HasCurrentView() // only the declaration has the field and the window
	if k.isStalled || k.pause.IsSet() || !isKnown {
		return false
	}
	s := p.chooseUnchecked(tx)
	if s == nil {
		return false
	}
	front := s.Front()
	for _, it := range front[:min(len(front), maxRoundKeys)] {
		k.seqs = append(k.seqs, it.Seq)
		k.round.Add(jobkey.Use{Hash: jobkey.HashOf(it.Message.Topic, p.findJobKey(it.Message)), Since: it.Entry.Job.Since})
	}
	k.segment = s
	k.roundID, k.edition = tx.NewID(), p.m.keyPeers.edition
	k.keepRecordsFor(tx, front[0].Entry.Job.Since)
	p.askAboutKeys(tx)
	return true
}

// chooseUnchecked returns the segment with the oldest job that can be checked now, or nil. That job is in its front.
func (p *partition) chooseUnchecked(tx *txn.Tx) (oldest *segment) {
	for _, s := range p.segments {
		if !s.isUnchecked() || s.Len() == 0 || s.isHeld || s.mayBeSplitBrain || !s.sweepGone(tx) {
			continue
		}
		if first := s.loadFirst(tx); first != nil && (oldest == nil || first.Entry.Job.Since < oldest.Front()[0].Entry.Job.Since) {
			oldest = s
		}
	}
	return oldest
}

// keepRecordsFor is called for each question about keys, with the time at which its first job has arrived. If that was long ago, a
// backlog of old jobs is being checked, and the expired records have to stay for the jobs that follow.
func (k *keyCheck) keepRecordsFor(tx *txn.Tx, since ticket.Time) {
	if since+toTicketTime(keyGrace/2) < tx.Time() {
		k.keptUntil = tx.Now().Add(keyGrace)
	}
}

// finishRound carries out the verdicts in the order of the jobs, up to the first one that has none.
func (p *partition) finishRound(tx *txn.Tx) {
	k, s := &p.keys, p.keys.segment
	defer k.endRound()
	if !slices.Contains(p.segments, s) || s.isHeld || !s.sweepGone(tx) {
		return
	}
	for i, seq := range k.seqs {
		it, err := s.Find(seq)
		if it == nil && err == nil && s.CanFind(seq) { // it has expired, or was deleted
			continue
		}
		s.logRead(err)
		if it == nil || !p.carryOut(tx, it, k.round.Uses()[i], k.round.Judge(i)) {
			k.pause.Set(p.m.cfg.Txns, contestPause, p.schedule)
			return
		}
	}
}

// carryOut admits or deletes a job of the round. f has the answers of the other nodes. It returns false if the job has to stay.
func (p *partition) carryOut(tx *txn.Tx, it *disklist.Item, u jobkey.Use, f jobkey.Finding) (isDecided bool) {
	s := p.keys.segment
	hasKey := p.declared != nil && u.Hash != jobkey.HashOf(it.Message.Topic, "") // the declaration may have changed since Accept
	if !hasKey {
		f = jobkey.Finding{}
	} else if f.Verdict == jobkey.New {
		own, err := p.findKey(u, p.findKeyWindow())
		if err != nil {
			s.logRead(err)
			return false
		}
		f = own
	}
	if f.Verdict == jobkey.Contested {
		return false
	}
	job := s.take(tx, it).Stored
	if f.Verdict == jobkey.Repeat {
		p.count(tx).Repeated++
		p.m.cfg.Queues.CountJobOut()
	} else {
		if hasKey {
			p.storeKey(tx, jobkey.Record{Use: u, Job: job.Entry.Job.FindID(job.Message)})
		}
		job.Entry.Job.IsUnchecked = false
		p.addAdmitted(tx, &disklist.Item{Stored: job, IsStored: true})
	}
	p.keys.answerPublisher(tx, s, job.Seq, f)
	return true
}

// addAdmitted skips the segment if a member can take the job at once, as Accept does.
func (p *partition) addAdmitted(tx *txn.Tx, it *disklist.Item) {
	_, isDropped := p.findDropReason(tx, it, false)
	if !isDropped && !p.isByTopic(&it.Entry.Job) && p.dispatchAtOnce(tx, it, false) {
		return
	}
	if p.overflow() == groupinfo.DropOld {
		load := p.measure(func(s *segment) bool { return s.isLimited() && !s.isUnchecked() })
		if p.isFull(load.count, load.bytes) {
			p.displaceFor(it.Message)
		}
	}
	p.add(tx, classNew, it)
}

// trimUnchecked applies the limits of a group with DropOld to the jobs that cannot be checked. They displace no others, because they
// may be repeats.
func (p *partition) trimUnchecked(tx *txn.Tx) {
	for p.overflow() == groupinfo.DropOld {
		s := p.chooseUnchecked(tx)
		if s == nil || !s.isOwn() {
			return
		}
		oldest, load := s.Front()[0], p.measure(func(s *segment) bool { return s.isLimited() && s.isUnchecked() })
		if !p.isFull(load.count-1, load.bytes-int64(oldest.Message.Size())) {
			return
		}
		p.drop(tx, s.take(tx, oldest), loss.QueueFull)
	}
}

// keepKey records the key of an unchecked job that is cancelled, so that no repeat takes its place. That needs no round, because no
// worker gets the job.
func (p *partition) keepKey(tx *txn.Tx, job *msgstore.Stored) {
	key := p.findJobKey(job.Message)
	u := jobkey.Use{Hash: jobkey.HashOf(job.Message.Topic, key), Since: job.Entry.Job.Since}
	if f, _ := p.findKey(u, p.findKeyWindow()); key != "" && f.Verdict != jobkey.Repeat { // after an error, a second record does no harm
		p.storeKey(tx, jobkey.Record{Use: u, Job: job.Entry.Job.FindID(job.Message)})
	}
}

// tickKeys repeats the question of a round, because it or an answer may have been lost.
func (p *partition) tickKeys(tx *txn.Tx) {
	k := &p.keys
	k.isStalled = false
	k.releasePublishers(tx, tx.Now().Add(-verdictPatience))
	if k.segment != nil && tx.Now().Sub(k.askedAt) > tickInterval/2 {
		p.askAboutKeys(tx)
	}
	p.expireKeys(tx)
}
