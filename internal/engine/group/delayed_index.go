package group

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"sort"
	"time"
	"unsafe"

	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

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
