package group

import (
	"errors"
	"hash/crc32"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
)

// This file releases the delayed messages that are due, in turns. A message that the router cannot take moves to the line for its obstacle,
// a segment of classBlocked. Only the first message of a line is tried again, so a full group neither stops other messages nor costs
// CPU time for each of its own.

const (
	// clockMargin is added to each due time. The steady clocks of two nodes, or of two processes, may differ by this much.
	clockMargin = 100 * time.Millisecond
	// outageLag is the step by which the node has to fall behind the due times, so that it paces the messages that it has missed.
	outageLag = 2 * time.Second
	// pacedTurns is the number of turns among which the messages of one second are divided.
	pacedTurns = 20
	// linePoll is the time after which the first message of a line is tried again.
	linePoll = 100 * time.Millisecond
	// maxLines limits the segments. Beyond that, obstacles share lines.
	maxLines = 255
	// wasRouted is the due time of a message that has left, but is not known to be retained yet. It waits in retainingLine.
	wasRouted ticket.Time = 0
	// NoTurnNeeded is the result of ReleaseDue if nothing is to be done before the next signal of Changes.
	NoTurnNeeded = time.Hour
)

var retainingLine = bucket{}

func lineOf(obstacle string) bucket {
	return bucket{start: 1 + ticket.Time(crc32.ChecksumIEEE([]byte(obstacle))%maxLines)}
}

var errNotWaiting = errors.New("the delayed message has been deleted or taken over")

// Changes has a signal when ReleaseDue may have work, and at least once a second while delayed messages wait.
func (w *Wheel) Changes() <-chan struct{} { return w.changed }

// Release is a delayed message that is due.
type Release struct {
	Message *message.Message
	Policy  dispatch.Policy
	Due     ticket.Time
	// Lateness is the time since the message was due.
	Lateness time.Duration
	// IsRouted: only retaining the message is left. The caller calls FinishRetaining instead of Take.
	IsRouted bool

	wheel            *Wheel
	segment          *segment
	seq              uint64
	isPaced, isTaken bool
}

// find returns nil if this node may no longer release the message.
func (r *Release) find() *disklist.Item {
	s := r.segment
	if !r.wheel.m.isRunning || s.isHeld || s.gone.Has(ticket.Time(r.seq)) || !slices.Contains(s.p.segments, s) {
		return nil
	}
	it, err := s.Find(r.seq)
	s.logRead(err)
	return it
}

// Take deletes the message, in the transaction that routes it. After an error it must not be routed.
//
// Retained messages are in the metadata, which no transaction covers. A message for which NeedsRetaining is true therefore stays until
// FinishRetaining, marked as routed.
func (r *Release) Take(tx *txn.Tx) error {
	it := r.find()
	if it == nil {
		return errNotWaiting
	}
	r.isTaken = true
	tx.Sync()
	if r.segment.isBlocked() {
		delete(r.wheel.retryAt, r.segment.bucket)
	}
	if !r.NeedsRetaining() {
		r.wheel.take(tx, r.segment, it)
		return nil
	}
	it.Entry.Job.Due = wasRouted
	r.segment = r.wheel.move(tx, r.segment, it, classBlocked, retainingLine)
	r.seq = r.segment.Last()
	return nil
}

// IsTaken reports whether Take has succeeded.
func (r *Release) IsTaken() bool { return r.isTaken }

// NeedsRetaining reports whether FinishRetaining has to follow Take, before the next turn.
func (r *Release) NeedsRetaining() bool { return r.Message.Retain && r.Message.QoS > 0 }

// FinishRetaining deletes a routed message. After a failure it is offered again instead.
func (r *Release) FinishRetaining(failure error) {
	r.wheel.m.cfg.Txns.Do(func(tx *txn.Tx) {
		if failure != nil {
			r.wheel.retryAt[retainingLine] = tx.Now().Add(tickInterval)
		} else if it := r.find(); it != nil {
			delete(r.wheel.retryAt, retainingLine)
			r.segment.take(tx, it)
		}
	})
}

// block puts the message into a line, and reports whether it was there already.
func (r *Release) block(tx *txn.Tx, line bucket) (wasInLine bool) {
	s, it := r.segment, r.find()
	if it == nil {
		return false
	}
	r.wheel.retryAt[line] = tx.Now().Add(linePoll)
	if s.isBlocked() && s.bucket == line {
		return true
	}
	r.wheel.move(tx, s, it, classBlocked, line)
	return false
}

// ReleaseDue releases some of the messages that are due, which is one "turn". It calls route for each, outside of a transaction and in
// the order of their due times. route either calls Release.Take, or returns a name for the obstacle, such as the group that is full. The
// result is the time until the next turn. Two turns must not overlap.
func (w *Wheel) ReleaseDue(route func(*Release) (obstacle string)) time.Duration {
	t := turn{w: w, pause: NoTurnNeeded}
	w.m.cfg.Txns.Do(func(tx *txn.Tx) {
		if len(w.listSegments()) > 0 && w.m.isRunning && w.m.cfg.Txns.Admit() == nil {
			t.begin(tx)
		}
	})
	if len(t.due) == 0 {
		return t.pause
	}
	paced, stuck := 0, map[*segment]bool{}
	t.repeatAfter(linePoll)
	for _, r := range t.due {
		if stuck[r.segment] {
			continue
		}
		if obstacle := route(r); !r.isTaken && !r.IsRouted {
			w.m.cfg.Txns.Do(func(tx *txn.Tx) { stuck[r.segment] = r.block(tx, lineOf(obstacle)) })
		}
		if stuck[r.segment] {
			continue
		}
		t.repeatAfter(0)
		if r.isPaced {
			paced++
		}
	}
	w.m.cfg.Txns.Do(func(*txn.Tx) {
		t.w.isInTurn = false
		if paced > 0 && t.rate > 0 {
			t.w.pacedUntil = t.began.Add(time.Duration(paced) * time.Second / time.Duration(t.rate))
		}
	})
	return t.pause
}

// turn collects the messages of one call of ReleaseDue.
type turn struct {
	w     *Wheel
	began time.Time
	rate  int
	// pacedRoom is the number of paced messages that may still be added.
	pacedRoom int
	due       []*Release
	pause     time.Duration
}

func (t *turn) repeatAfter(d time.Duration) { t.pause = min(t.pause, max(d, 0)) }

func (t *turn) begin(tx *txn.Tx) {
	for _, s := range t.w.listSegments() {
		awaitsReport := s.isHeld && s.Len() > 0 && !t.w.m.hold.isLong
		if !s.sweepGone(tx) || awaitsReport {
			return
		}
	}
	horizon := t.w.findHorizon(tx.Time())
	t.setPace(tx, horizon, t.w.m.cfg.Settings.GroupSettings().CatchUpRate)
	if t.w.splitNear(tx, horizon) > 0 {
		t.repeatAfter(0)
	}
	t.collectLines(tx)
	t.collectWheel(tx)
	t.w.isInTurn = len(t.due) > 0
}

// setPace limits the rate at which missed messages are released after an outage. It recognizes an outage by a sudden rise of the lag, so
// it does not matter whether the node was down, could not route, or has taken over from another. A lag that rises gradually means
// overload instead, and the node would never catch up if it slowed down then.
func (t *turn) setPace(tx *txn.Tx, horizon ticket.Time, rate int) {
	lag := tx.Time() - horizon
	if lag > t.w.lag+toTicketTime(outageLag) {
		t.w.missedUntil = tx.Time()
	}
	t.w.lag = lag
	t.began, t.rate = tx.Now(), rate
	switch {
	case rate == 0:
		t.pacedRoom = disklist.PageSize
	case !t.began.Before(t.w.pacedUntil):
		t.pacedRoom = min(max(rate/pacedTurns, 1), disklist.PageSize)
	}
}

func (t *turn) collectLines(tx *txn.Tx) {
	var previous *segment
	for _, s := range t.w.listSegments() {
		isNewLine := previous == nil || previous.bucket != s.bucket
		if !s.isBlocked() || !s.isReleasable() || !isNewLine {
			continue
		}
		previous = s
		switch retryAt, wasRefused := t.w.retryAt[s.bucket]; {
		case !wasRefused:
			t.collect(tx, s, disklist.PageSize)
		case t.began.Before(retryAt):
			t.repeatAfter(retryAt.Sub(t.began))
		default:
			t.collect(tx, s, 1)
		}
	}
}

func (t *turn) collectWheel(tx *txn.Tx) {
	goal := len(t.due) + disklist.PageSize
	for _, s := range t.w.listSegments() {
		if !s.isInWheel() {
			continue
		}
		// Messages in a longer span may be due before those of the segments that follow it.
		if !t.isReached(tx, s.bucket.start) || s.bucket.level > 0 || !t.collect(tx, s, goal-len(t.due)) {
			return
		}
	}
}

// isReached reports whether a due time has come. If not, it arranges for a turn at that time.
func (t *turn) isReached(tx *txn.Tx, due ticket.Time) bool {
	wait := timeOf(due).Add(clockMargin).Sub(timeOf(tx.Time()))
	if wait > 0 {
		t.repeatAfter(wait)
	}
	return wait <= 0
}

// collect adds up to limit messages from the front of a segment, and reports whether it has no others.
func (t *turn) collect(tx *txn.Tx, s *segment, limit int) (isExhausted bool) {
	if len(s.Front()) == 0 && limit > 0 {
		s.readJobs(tx, limit)
	}
	for i := 0; i < len(s.Front()); {
		it := s.Front()[i]
		due := it.Entry.Job.Due
		isPaced := s.isBlocked() || due < t.w.missedUntil
		switch {
		case s.withhold(it):
			t.repeatAfter(0)
		case i == limit || !t.isReached(tx, due):
			return false
		case due != wasRouted && it.Message.Expired(tx.Millis()):
			t.w.recordLoss(s.take(tx, it), loss.Expired)
			t.repeatAfter(0)
		case isPaced && t.pacedRoom == 0:
			t.repeatAfter(t.w.pacedUntil.Sub(t.began))
			return false
		default:
			t.add(tx, s, it, isPaced)
			i++
		}
	}
	return !s.HasUnread()
}

func (t *turn) add(tx *txn.Tx, s *segment, it *disklist.Item, isPaced bool) {
	if isPaced {
		t.pacedRoom--
	}
	j := &it.Entry.Job
	t.due = append(t.due, &Release{
		Message: it.Message, Policy: dispatch.Policy(j.Policy), Lateness: timeOf(tx.Time()).Sub(timeOf(j.Due)), IsRouted: j.Due == wasRouted,
		Due: j.Due, wheel: t.w, segment: s, seq: it.Seq, isPaced: isPaced,
	})
}
