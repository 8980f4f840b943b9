package group

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"sort"
	"strings"
	"time"
	"unsafe"

	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/diskshare"
	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// A delayed message is a job with a due time in a built-in group, so it has a second copy, fails over, moves and is saved like any other
// job. This file accepts, lists and deletes such messages. wheel.go stores them, and release.go passes them on when they are due.

// Wheel has the delayed messages of a node. Methods without a transaction must be called outside of one.
type Wheel struct {
	m       *Manager
	changed chan struct{}

	// The state between two turns of ReleaseDue. Guarded by the transaction lock.
	isInTurn bool
	// lag is the distance to the horizon in the last turn.
	lag ticket.Time
	// Messages that were due before missedUntil, and those in lines, are paced: none of them leaves before pacedUntil.
	missedUntil ticket.Time
	pacedUntil  time.Time
	// retryAt has the lines whose first message was refused last time.
	retryAt map[bucket]time.Time

	// For listings; see dueIndex. Guarded by the transaction lock.
	indexes listings[groupinfo.DelayedSelection, dueIndex]
}

func newWheel(m *Manager) *Wheel {
	w := &Wheel{m: m, changed: make(chan struct{}, 1), retryAt: map[bucket]time.Time{}, indexes: listings[groupinfo.DelayedSelection, dueIndex]{}}
	w.registerMetrics(m.cfg.Metrics)
	return w
}

// listSegments looks the partition up each time, because the Manager deletes an empty one.
func (w *Wheel) listSegments() []*segment {
	if p := w.m.partitions[delayedKey()]; p != nil {
		return p.segments
	}
	return nil
}

func delayedKey() Key { return Key{Name: groupinfo.DelayedGroup} }

func isDelayed(e *msgstore.Entry) bool { return groupinfo.IsDelayedGroup(e.Group, e.Filter) }

func (p *partition) isDelayed() bool { return p.key == delayedKey() }

func (s *segment) isDelayed() bool { return s.class == classDelayed || s.class == classBlocked }

func (s *segment) isBlocked() bool { return s.class == classBlocked }

// HasRoom reports whether the limits admit another delayed message. Those of a node that is down do not count.
func (w *Wheel) HasRoom(*txn.Tx) bool {
	load, limits := w.m.findPartition(delayedKey()).measure((*segment).isOwn), w.m.cfg.Settings.GroupSettings()
	hasTooMany := limits.MaxDelayed > 0 && load.count >= int64(limits.MaxDelayed)
	isTooLarge := limits.MaxDelayedBytes > 0 && load.bytes >= limits.MaxDelayedBytes
	return !hasTooMany && !isTooLarge && !w.m.cfg.Disk.IsReached(diskshare.Active, load.bytes)
}

// Add stores a message until a time of the steady clock. resent is as in Arrival.
func (w *Wheel) Add(tx *txn.Tx, msg *message.Message, due ticket.Time, policy dispatch.Policy, resent *queue.Attempt) {
	job := msgstore.Stored{Message: msg, Entry: msgstore.Entry{Job: msgstore.Job{Since: tx.Time(), Policy: string(policy), Due: due}}}
	if w.m.mayBeRepeat(resent) {
		job.Entry.Group = groupinfo.DelayedGroup
		w.m.findPartition(delayedKey()).addResent(tx, classReturned, &disklist.Item{Stored: job}, *resent)
		return
	}
	w.store(tx, &job, w.m.cfg.Txns.Run())
}

func (w *Wheel) measure(isSelected func(*segment) bool) (sum amount) {
	w.m.cfg.Txns.Do(func(*txn.Tx) {
		if p := w.m.partitions[delayedKey()]; p != nil {
			sum = p.measure(isSelected)
		}
	})
	return sum
}

// CountDelayed returns the number of delayed messages, including those that this node releases for another.
func (w *Wheel) CountDelayed() int64 { return w.measure((*segment).isDelayed).count }

func (w *Wheel) registerMetrics(r *metrics.Registry) {
	r.Gauge("delayed_messages", "Delayed messages that wait on this node.", w.CountDelayed)
	r.Gauge("delayed_bytes", "Approximate size of the delayed messages that wait on this node, in bytes.", func() int64 {
		return w.measure((*segment).isDelayed).bytes
	})
	r.Gauge("delayed_blocked", "Delayed messages that are due, but wait for room in a destination or for subscribers to reconnect.", func() int64 {
		return w.measure((*segment).isBlocked).count
	})
}

// listStages returns selectors for all segments with delayed messages, in the order in which a message passes through them. A search
// that selects each stage after it has read the previous one therefore misses no message that moves meanwhile.
func listStages() (stages []func(*segment) bool) {
	for level := topLevel; level >= 0; level-- {
		stages = append(stages, func(s *segment) bool { return s.class == classDelayed && s.bucket.level == level })
	}
	return append(stages, (*segment).isBlocked)
}

// selectStage waits for the disk only if it has to, so that messages can be listed while the store takes no writes.
func (w *Wheel) selectStage(ctx context.Context, isInStage func(*segment) bool, selection groupinfo.DelayedSelection) (cursors []cursor, err error) {
	due, hasID := groupinfo.ParseDelayedID(selection.ID)
	isSelected := func(s *segment) bool {
		mayHaveID := !hasID || s.isBlocked() || s.bucket.contains(due)
		return isInStage(s) && mayHaveID
	}
	isWriting := false
	w.m.cfg.Txns.Do(func(*txn.Tx) {
		cursors = w.m.selectSegments(delayedKey(), isSelected, "")
		isWriting = slices.ContainsFunc(cursors, func(c cursor) bool { return !c.segment.IsReadable() })
	})
	if isWriting {
		err = w.m.cfg.Txns.Flush(ctx)
	}
	return cursors, err
}

func isSelectedBy(s groupinfo.DelayedSelection, it *disklist.Item) bool {
	return it.Entry.Job.Due != wasRouted && s.Matches(it.Entry.Job.Due, it.Message)
}

// visitMessages calls visit inside of a transaction with the selected messages. It may skip those that cannot be on the page. A message
// that moves meanwhile may be visited twice.
func (w *Wheel) visitMessages(ctx context.Context, s groupinfo.DelayedSelection, page *delayedPage, visit func(*segment, *disklist.Item)) error {
	for _, stage := range listStages() {
		cursors, err := w.selectStage(ctx, stage, s)
		if err != nil {
			return err
		}
		for _, c := range cursors {
			if !c.segment.isBlocked() && !page.overlaps(c.segment.bucket) {
				continue
			}
			visitSelected := func(it *disklist.Item) {
				if isSelectedBy(s, it) {
					visit(c.segment, it)
				}
			}
			if page.from != "" {
				if err := w.visitIndexed(ctx, &c, s, page, visitSelected); err != nil {
					return err
				}
			}
			if err := c.visitRest(ctx, visitSelected); err != nil {
				return err
			}
		}
	}
	return nil
}

// delayedPage collects the messages with the lowest IDs from a given one on.
type delayedPage struct {
	from  string
	limit int
	// Messages that are due outside of this range cannot be on the page.
	earliest, latest ticket.Time
	rows             []groupinfo.Delayed
}

func newDelayedPage(from string, limit int) *delayedPage {
	earliest, _ := groupinfo.ParseDelayedID(from)
	return &delayedPage{from: from, limit: limit, earliest: earliest, latest: ^ticket.Time(0)}
}

func (page *delayedPage) overlaps(b bucket) bool {
	return b.start <= page.latest && b.end() > page.earliest
}

// makeRoom returns the place for an ID, or false if it does not belong on the page.
func (page *delayedPage) makeRoom(id string) (*groupinfo.Delayed, bool) {
	i, isKnown := slices.BinarySearchFunc(page.rows, id, func(d groupinfo.Delayed, id string) int { return strings.Compare(d.ID, id) })
	if isKnown || id < page.from || i == page.limit {
		return nil, false
	}
	page.rows = slices.Insert(page.rows[:min(len(page.rows), page.limit-1)], i, groupinfo.Delayed{ID: id})
	if len(page.rows) == page.limit {
		page.latest, _ = groupinfo.ParseDelayedID(page.rows[page.limit-1].ID)
	}
	return &page.rows[i], true
}

// ListDelayed returns up to limit messages whose ID is at least from, in the order of their IDs. Each has at most maxPayload bytes of its payload.
func (w *Wheel) ListDelayed(ctx context.Context, s groupinfo.DelayedSelection, from string, limit, maxPayload int) ([]groupinfo.Delayed, error) {
	page := newDelayedPage(from, limit)
	err := w.visitMessages(ctx, s, page, func(seg *segment, it *disklist.Item) {
		if due := it.Entry.Job.Due; page.earliest <= due && due <= page.latest {
			if row, ok := page.makeRoom(groupinfo.FormatDelayedID(due, it.Message.ID)); ok {
				seg.describeDelayed(row, it, maxPayload)
			}
		}
	})
	return page.rows, err
}

func (s *segment) describeDelayed(row *groupinfo.Delayed, it *disklist.Item, maxPayload int) {
	m, msg := s.p.m, *it.Message
	msg.Payload, msg.Properties = slices.Clone(msg.Payload[:min(len(msg.Payload), maxPayload)]), nil
	row.Message, row.PayloadSize = &msg, len(it.Message.Payload)
	row.Accepted, row.Due = m.toWall(it.Entry.Job.Since), m.toWall(it.Entry.Job.Due)
	switch {
	case s.isHeld:
		row.State = groupinfo.DelayedHeld
	case s.isBlocked():
		row.State = groupinfo.DelayedBlocked
	default:
		row.State = groupinfo.DelayedWaiting
	}
}

// DeleteDelayed deletes messages, and returns when that is on disk. The count is valid after an error too.
func (w *Wheel) DeleteDelayed(ctx context.Context, s groupinfo.DelayedSelection, isDryRun bool) (n int, err error) {
	if isDryRun {
		err = w.visitMessages(ctx, s, newDelayedPage("", 0), func(*segment, *disklist.Item) { n++ })
		return n, err
	}
	isSelected := func(_ *segment, it *disklist.Item) bool { return isSelectedBy(s, it) }
	err = w.takeEach(ctx, listStages(), s, isSelected, func(_ *txn.Tx, it *disklist.Item) {
		w.recordLoss(it, loss.Purged)
		n++
	})
	return n, err
}

// takeEach removes the messages for which isSelected is true, and passes them to count. s only narrows the search.
func (w *Wheel) takeEach(
	ctx context.Context, stages []func(*segment) bool, s groupinfo.DelayedSelection, isSelected func(*segment, *disklist.Item) bool,
	count func(*txn.Tx, *disklist.Item),
) error {
	remove := func(tx *txn.Tx, seg *segment, it *disklist.Item) error {
		switch {
		case !isSelected(seg, it):
			return ctx.Err()
		case it.Message.Retain && w.isInTurn: // the router retains a message before it calls Release.Take
			return errNoRoomYet
		}
		count(tx, seg.take(tx, it))
		return nil
	}
	for _, stage := range stages {
		cursors, err := w.selectStage(ctx, stage, s)
		if err == nil && len(cursors) > 0 {
			_, err = w.m.changeEach(ctx, cursors, remove)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (w *Wheel) recordLoss(it *disklist.Item, why loss.Reason) {
	msg := it.Message
	w.m.cfg.Losses.Add(loss.Loss{Reason: why, Client: message.SessionID{Mountpoint: msg.Mountpoint}, Topic: msg.Topic, Message: msg})
}

// A segment has its delayed messages in the order of their arrival, and a listing shows them by due time. From its second page on, a listing
// therefore uses a temporary index of each segment, so that it does not read the whole segment for every page.

// abandonedAfter is the pause after which a listing gives up its indexes to another one that is short of room.
const abandonedAfter = 5 * time.Second

// dueIndex lists the selected messages of a segment up to the sequence number last, by due time. Some may have left since. Listings with
// the same selection share places, and never change it.
type dueIndex struct {
	places []duePlace
	last   uint64
}

type duePlace struct {
	due ticket.Time
	seq uint64
}

// visitIndexed visits the messages of a segment that its index selects for a page, and moves the cursor to the end of the index.
func (w *Wheel) visitIndexed(ctx context.Context, c *cursor, s groupinfo.DelayedSelection, page *delayedPage, visit func(*disklist.Item)) error {
	index, err := w.extendIndex(ctx, *c, s, page.earliest)
	first := sort.Search(len(index.places), func(i int) bool { return index.places[i].due >= page.earliest })
	for _, place := range index.places[first:] {
		if err != nil || place.due > page.latest {
			break
		}
		one := cursor{segment: c.segment, after: place.seq - 1, last: place.seq}
		err = one.visitRest(ctx, visit)
	}
	c.after = index.last
	return err
}

// extendIndex returns the index of a segment, after it has added the new messages that fit into the memory budget. A few new messages
// are not worth sorting the index again.
func (w *Wheel) extendIndex(ctx context.Context, c cursor, s groupinfo.DelayedSelection, earliest ticket.Time) (dueIndex, error) {
	var index dueIndex
	room := 0
	w.m.cfg.Txns.Do(func(*txn.Tx) {
		index = w.keepIndexesFrom(s, earliest)[c.segment]
		room = w.countFreePlaces()
	})
	if c.last <= index.last+disklist.PageSize || room < disklist.PageSize {
		return index, nil
	}
	var added []duePlace
	var err error
	c.after = index.last
	for c.after < c.last && len(added)+disklist.PageSize <= room {
		c.withPage(func(*txn.Tx) {
			err = c.visitPage(func(it *disklist.Item) error {
				if isSelectedBy(s, it) {
					added = append(added, duePlace{it.Entry.Job.Due, it.Seq})
				}
				return ctx.Err()
			})
		})
		if err != nil {
			return index, err
		}
	}
	index = dueIndex{places: slices.Concat(index.places, added), last: min(c.after, c.last)}
	slices.SortFunc(index.places, func(a, b duePlace) int { return cmp.Compare(a.due, b.due) })
	w.m.cfg.Txns.Do(func(*txn.Tx) {
		if len(added) <= w.countFreePlaces() { // another listing may have taken the room
			w.indexes.renew(w.m.cfg.Txns, s)[c.segment] = index
		}
	})
	return index, nil
}

// keepIndexesFrom returns the indexes of a selection, without those of empty segments. If room is short, it also deletes those of the
// spans that end before a due time, and those of abandoned listings.
func (w *Wheel) keepIndexesFrom(selection groupinfo.DelayedSelection, earliest ticket.Time) map[*segment]dueIndex {
	indexes := w.indexes.renew(w.m.cfg.Txns, selection)
	lacksIndex := func(s *segment) bool { return indexes[s].last < s.Last() }
	isShort := w.countFreePlaces() < int(w.m.findPartition(delayedKey()).measure(lacksIndex).count)
	if isShort {
		w.indexes.forgetIdle(abandonedAfter)
	}
	maps.DeleteFunc(indexes, func(s *segment, _ dueIndex) bool {
		isPassed := !s.isBlocked() && s.bucket.end() <= earliest
		return s.Len() == 0 || isShort && isPassed
	})
	return indexes
}

func (w *Wheel) countFreePlaces() int {
	free := math.MaxInt32
	if b := w.m.cfg.Budget; b != nil {
		free = int(min(b.BufferBytes()/int64(unsafe.Sizeof(duePlace{})), math.MaxInt32))
	}
	for _, l := range w.indexes {
		for _, index := range l.segments {
			free -= len(index.places)
		}
	}
	return free
}
