package writebuf

import (
	"bytes"
	"iter"
	"slices"
	"strings"
	"sync"

	"github.com/mqadmin/mqadmin/internal/base/sorted"
)

// index finds the buffered records. Most of them are only looked up by key and deleted, so they are sorted only when
// somebody scans. The writer alone changes byKey and the records, and so may read them without the lock.
type index struct {
	// mu guards byKey, sorted, unsorted, deleted, and the committed version and slot of each record.
	mu sync.Mutex
	// byKey has every record. A key that it lacks has not been written since the last flush, or has come and gone.
	byKey map[string]*record
	// Each record is either in sorted or in unsorted.
	sorted   sorted.Map[string, sortedRecord]
	unsorted []*record
	// deleted are the committed ranges that hide the keys in Pebble, but not those in byKey.
	deleted keyRanges

	// unused has zeroed records that add can take. Like scans, it belongs to the writer.
	unused []*record
	// scans counts the calls of listLatest.
	scans int
}

// record has the writes to one key that Pebble does not know yet.
type record struct {
	key string
	// latest is the version that the writer sees, and committed is the one for all others. They differ only while isChanged is set.
	latest, committed version
	// slot is the place in index.unsorted, or isSorted.
	slot int
	// isNew says that Pebble does not have the key, so a flush need not write its deletion. If in doubt, it is false.
	isNew bool
	// isChanged says that the record has been written since the last commit.
	isChanged bool
	// wasKept says that the record has stayed in the buffer during a flush. The next one writes it.
	wasKept bool
}

const isSorted = -1

// version is the result of a write. Its value never changes.
type version struct {
	value []byte
	// size is that of the value which a deletion has removed, if that is known.
	size  uint32
	state state
}

type state byte

const (
	unwritten state = iota // Pebble decides
	present
	deleted
)

// sortedRecord repeats the committed version, so that a copy of the tree shows one moment.
type sortedRecord struct {
	committed version
	record    *record // only for the writer
}

type keyRange struct{ lower, upper []byte }

type keyRanges []keyRange

func (ranges keyRanges) contain(key []byte) bool {
	return slices.ContainsFunc(ranges, func(r keyRange) bool {
		return bytes.Compare(r.lower, key) <= 0 && bytes.Compare(key, r.upper) < 0
	})
}

// keepOnly removes all records but the given ones.
func (x *index) keepOnly(kept []*record) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.byKey, x.sorted = make(map[string]*record, min(len(x.byKey), maxRecords)), sorted.NewMap[string, sortedRecord]()
	x.unsorted, x.deleted = kept, nil
	for i, r := range kept {
		r.slot, r.wasKept = i, true
		x.byKey[r.key] = r
	}
}

// add returns a new record that has no version yet.
func (x *index) add(key string, isNew bool) *record {
	var r *record
	if n := len(x.unused); n > 0 {
		r, x.unused = x.unused[n-1], x.unused[:n-1]
	} else {
		r = new(record)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	*r = record{key: key, isNew: isNew, slot: len(x.unsorted)}
	x.byKey[key], x.unsorted = r, append(x.unsorted, r)
	return r
}

// remove forgets a record. The caller has locked x.mu.
func (x *index) remove(r *record) {
	delete(x.byKey, r.key)
	if r.slot == isSorted {
		x.sorted.Delete(r.key)
	} else {
		last := x.unsorted[len(x.unsorted)-1]
		x.unsorted[r.slot], last.slot = last, r.slot
		x.unsorted = x.unsorted[:len(x.unsorted)-1]
	}
	if *r = (record{}); len(x.unused) < maxRecords {
		x.unused = append(x.unused, r)
	}
}

// commit shows the latest versions of records, and the deleted ranges, to all readers at once.
func (x *index) commit(changed []*record, ranges keyRanges) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.deleted = ranges
	for _, r := range changed {
		if r.isNew && r.latest.state == deleted { // there is nothing in Pebble for the deletion to hide
			x.remove(r)
			continue
		}
		r.committed, r.isChanged = r.latest, false
		if r.slot == isSorted {
			x.sorted.Set(r.key, sortedRecord{r.committed, r})
		}
	}
}

// undo returns records to their committed versions.
func (x *index) undo(changed []*record) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, r := range changed {
		if r.latest, r.isChanged = r.committed, false; r.committed.state == unwritten {
			x.remove(r)
		}
	}
}

// sort adds the remaining records to the tree. The caller has locked x.mu.
func (x *index) sort() {
	for _, r := range x.unsorted {
		r.slot = isSorted
		x.sorted.Set(r.key, sortedRecord{r.committed, r})
	}
	x.unsorted = x.unsorted[:0]
}

// entry is a version with its key.
type entry struct {
	key string
	version
}

// scansPerSort is about how many passes over the unsorted records cost as much as sorting them.
const scansPerSort = 16

// listLatest returns the writer's versions in a range, including the deletions.
func (x *index) listLatest(lower, upper []byte, backwards bool) (list []entry) {
	x.mu.Lock()
	defer x.mu.Unlock()
	// A rare scan is cheaper without the tree, because most unsorted records are deleted before the next one.
	if x.scans++; x.scans%scansPerSort == 0 {
		x.sort()
	}
	for key, s := range walk(x.sorted, lower, upper, false) {
		list = append(list, entry{key, s.record.latest})
	}
	for _, r := range x.unsorted {
		if r.key >= string(lower) && r.key < string(upper) {
			list = append(list, entry{r.key, r.latest})
		}
	}
	slices.SortFunc(list, func(a, b entry) int { return strings.Compare(a.key, b.key) })
	if backwards {
		slices.Reverse(list)
	}
	return list
}

// viewCommitted returns the committed versions in a range, including the deletions. The result needs no lock, and does not
// show later commits. The caller has locked x.mu.
func (x *index) viewCommitted(lower, upper []byte, backwards bool) iter.Seq[entry] {
	x.sort()
	tree := x.sorted.Copy() // takes constant time: both trees share their nodes until they change them
	return func(yield func(entry) bool) {
		for key, s := range walk(tree, lower, upper, backwards) {
			if s.committed.state != unwritten && !yield(entry{key, s.committed}) {
				return
			}
		}
	}
}

func walk(tree sorted.Map[string, sortedRecord], lower, upper []byte, backwards bool) iter.Seq2[string, sortedRecord] {
	return func(yield func(string, sortedRecord) bool) {
		if backwards {
			tree.Descend(string(upper), func(key string, s sortedRecord) bool {
				return key == string(upper) || key >= string(lower) && yield(key, s)
			})
			return
		}
		tree.Ascend(string(lower), func(key string, s sortedRecord) bool { return key < string(upper) && yield(key, s) })
	}
}

// chunkBytes is the size of one allocation of an arena.
const chunkBytes = 32 << 10

// arena copies many small keys and values into few allocations. It never uses memory twice, so readers may keep the copies.
type arena struct {
	keys   strings.Builder
	values []byte
}

func (a *arena) copyKey(key []byte) string {
	if a.keys.Cap()-a.keys.Len() < len(key) {
		a.keys.Reset()
		a.keys.Grow(chunkBytes)
	}
	start := a.keys.Len()
	a.keys.Write(key)
	return a.keys.String()[start:]
}

func (a *arena) copyValue(value []byte) []byte {
	if len(value) > chunkBytes/8 {
		return bytes.Clone(value)
	}
	if cap(a.values)-len(a.values) <= len(value) {
		a.values = make([]byte, 0, chunkBytes)
	}
	start := len(a.values)
	a.values = append(a.values, value...)
	return a.values[start:len(a.values):len(a.values)]
}
