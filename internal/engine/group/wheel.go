package group

import (
	"fmt"
	"strconv"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// The due times of delayed messages are arbitrary, so sorted segments like those for retries could need one segment for each message. The
// segments of classDelayed form a hierarchical timing wheel instead. Each has the messages of one span of time, in the order of their
// arrival. Later spans are longer, and a span is split into shorter ones before it begins. A process thus needs at
// most about 70 segments on each level, and moves a message once for each level.

const (
	// finestWidth is the length of a span on level 0. A message waits for at most this time behind one that is due later.
	finestWidth = 125 * time.Millisecond
	// Each level has spans that are 1<<levelShift times as long as those of the level below. The longest have 48 days.
	levelShift = 5
	topLevel   = 5
)

// bucket is the span of time of a segment. In classBlocked, start is the number of a line instead.
type bucket struct {
	start ticket.Time
	level int
}

func widthOf(level int) ticket.Time { return toTicketTime(finestWidth) << (levelShift * level) }

func bucketOf(due ticket.Time, level int) bucket { return bucket{due - due%widthOf(level), level} }

func (b bucket) end() ticket.Time { return b.start + widthOf(b.level) }

func (b bucket) contains(due ticket.Time) bool { return b.start <= due && due < b.end() }

// The id of a segment consists of its bucket, the time of its creation, and a run. Names therefore sort by start, and a span precedes
// its own parts.
const (
	startDigits  = 16
	bucketDigits = startDigits + 1
	timeDigits   = 14
)

func (b bucket) formatID(id ticket.ID) string {
	return fmt.Sprintf("%0*x%d%0*x%x", startDigits, b.start, topLevel-b.level, timeDigits, id.Time, id.Run)
}

// parseBucket reverses formatID.
func parseBucket(id string) (bucket, ticket.Run) {
	start, _ := strconv.ParseUint(id[:startDigits], 16, 64)
	run, _ := strconv.ParseUint(id[bucketDigits+timeDigits:], 16, 64)
	return bucket{ticket.Time(start), topLevel - int(id[startDigits]-'0')}, ticket.Run(run)
}

// store adds a message from outside of the wheel. run is that of this process, or of a Restorer.
func (w *Wheel) store(tx *txn.Tx, job *msgstore.Stored, run ticket.Run) {
	if due := job.Entry.Job.Due; due == wasRouted {
		w.appendTo(tx, classBlocked, retainingLine, run, job)
	} else {
		w.appendTo(tx, classDelayed, w.chooseBucket(tx.Time(), due), run, job)
	}
}

// chooseBucket returns the longest span that need not be split at once. The distance to the horizon counts too, so that new messages
// do not collect in ever more short spans while the node is behind.
func (w *Wheel) chooseBucket(now, due ticket.Time) bucket {
	for _, s := range w.listSegments() {
		// A message must not overtake an older one with the same due time. Closer to its start, the segment has to become empty.
		if s.isInWheel() && s.isOwn() && s.bucket.contains(due) && s.bucket.start > now+widthOf(s.bucket.level)/2 {
			return s.bucket
		}
	}
	distance := max(due, now) - min(due, w.findHorizon(now))
	level := 0
	for level < topLevel && distance >= 2*widthOf(level+1) {
		level++
	}
	return bucketOf(due, level)
}

// isInWheel reports whether the segment has messages that this node may release when they are due.
func (s *segment) isInWheel() bool { return s.class == classDelayed && s.isReleasable() }

// isReleasable does not use Len, which includes the messages that are withheld.
func (s *segment) isReleasable() bool { return !s.isHeld && (s.HasUnread() || len(s.Front()) > 0) }

// findHorizon returns the time up to which the wheel is empty, or now if that is earlier.
func (w *Wheel) findHorizon(now ticket.Time) ticket.Time {
	for _, s := range w.listSegments() {
		if s.isInWheel() {
			return min(s.bucket.start, now)
		}
	}
	return now
}

// appendTo stores a message, and returns its segment.
func (w *Wheel) appendTo(tx *txn.Tx, c class, b bucket, run ticket.Run, job *msgstore.Stored) *segment {
	s, j := w.openBucket(tx, c, b, run), &job.Entry.Job
	entry := msgstore.Entry{Group: groupinfo.DelayedGroup, Job: msgstore.Job{Since: j.Since, Policy: j.Policy, Due: j.Due}}
	s.isIdle = false
	s.Spill(tx, &disklist.Item{Stored: msgstore.Stored{Message: job.Message, Entry: entry}})
	return s
}

func (w *Wheel) openBucket(tx *txn.Tx, c class, b bucket, run ticket.Run) *segment {
	for _, s := range w.listSegments() {
		if s.bucket == b && s.isOpen && s.class == c && s.run == run {
			return s
		}
	}
	id := b.formatID(ticket.ID{Run: run, Time: tx.NewID().Time})
	s := w.m.findPartition(delayedKey()).addSegment(w.m.cfg.Store, nameOf(prefixSegment+string(rune(c))+id, delayedKey()), msgstore.QueueInfo{})
	s.isOpen = true
	return s
}

// move moves a message to another segment. Restored messages keep their run, by which BeginRestore finds them.
func (w *Wheel) move(tx *txn.Tx, s *segment, it *disklist.Item, c class, b bucket) *segment {
	run := w.m.cfg.Txns.Run()
	if isRestored := s.run%2 == 0; isRestored {
		run = s.run
	}
	return w.appendTo(tx, c, b, run, &w.take(tx, s, it).Stored)
}

func (w *Wheel) take(tx *txn.Tx, s *segment, it *disklist.Item) *disklist.Item {
	if tracer := w.m.cfg.Tracer; tracer != nil {
		tracer.OnReleased(it.Message)
	}
	return s.take(tx, it)
}

// needsSplit reports whether a span is near. The time until its start is enough to split it, even if it has very many messages.
//
// A span in a replica is split later. Its node may be serving behind a cut, and messages that both nodes have moved are published twice.
func (s *segment) needsSplit(horizon ticket.Time) bool {
	lead := widthOf(s.bucket.level)
	if !s.isOwn() {
		lead /= 4
	}
	return s.isInWheel() && s.bucket.level > 0 && s.bucket.start <= horizon+lead
}

// splitNear moves some messages one level down, the earliest spans first, and returns their number.
func (w *Wheel) splitNear(tx *txn.Tx, horizon ticket.Time) (moved int) {
	for _, s := range w.listSegments() {
		for s.needsSplit(horizon) {
			if moved == maxMoves {
				return moved
			}
			it := s.loadFirst(tx)
			if it == nil {
				return moved
			}
			if !s.withhold(it) {
				w.move(tx, s, it, classDelayed, bucketOf(it.Entry.Job.Due, s.bucket.level-1))
			}
			moved++
		}
	}
	return moved
}
