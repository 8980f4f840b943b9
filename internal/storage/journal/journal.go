// Package journal is a write-ahead log. It stores a sequence of records in files, so that they can be read again after a crash. The
// caller gives each record a key, and releases the oldest records when it has stored their content elsewhere.
//
// A record passes three stages. Append queues it in memory. Write passes it to the operating system, after which it survives a crash of
// the process. Sync waits for the disk, after which it survives a power failure.
//
// The package keeps these invariants:
//
//   - A crash keeps a prefix of the records, which includes all that were synced. Each record is kept whole or not at all.
//   - If a synced record cannot be read, the journal is damaged. That is never mistaken for its end; see syncedName.
//   - A record that was released, truncated or torn never comes back, although files are reused; see segment.
//   - After a failed write, the Journal writes nothing more.
package journal

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// ErrDamaged means that a file is missing or does not have the content that was written. Unlike an I/O error, it will not go away on
// another attempt.
var ErrDamaged = errors.New("a file is damaged")

// ErrClosed is the error of a Journal after Close.
var ErrClosed = errors.New("the journal is closed")

// Options of a Journal.
type Options struct {
	// FS holds Dir. The caller keeps other processes out of it.
	FS  vfs.FS
	Dir string
	// SegmentBytes returns the size at which a new segment begins.
	SegmentBytes func() int64
	// IsDirect bypasses the page cache where the system allows that. It saves CPU time only if nearly every write is synced.
	IsDirect bool
	// Guard runs each operation that writes, and may refuse it. It may be nil.
	Guard func(write func() error) error
}

// Record is one record of a journal.
type Record struct {
	// Key is the caller's number. The keys of a journal never fall, but may repeat.
	Key uint64
	// Data is the content. The journal never changes or reuses this memory, so the caller may keep it.
	Data []byte
	// end is the place after the record, at which Truncate cuts the journal.
	end place
}

// Journal is an open journal. Its methods may be called from any goroutine.
type Journal struct {
	o     Options
	bytes atomic.Int64 // see Bytes

	// mu guards the three fields below. It is never locked during I/O, so Append does not wait for a sync.
	mu sync.Mutex
	// queued has the records that have been appended but not written, and queuedBytes is their size.
	queued      []queuedRecord
	queuedBytes int
	isEnding    bool // see EndSegment

	// turn is locked during each operation on the files, and guards the fields below. It is a channel because a goroutine that waits
	// for a mutex would stop the virtual time of a test.
	turn chan struct{}
	// segments are the files with the records that have not been released, oldest first. An open journal has at least one. Only the last is
	// written, and all others are completely on the disk.
	segments []segment
	// from is the lowest key that has not been released. The first segment may still have older records, which Read skips.
	from uint64
	// lastKey is the key of the last record that has been written.
	lastKey uint64
	// lastNumber is the highest number that any segment has had, including discarded ones. A number is never used twice.
	lastNumber uint64
	// spares are released segments whose files can be written again.
	spares []segment
	// pins counts the calls of Pin that are still in force. While it is above 0, Release does nothing, so a reader can use the files without
	// the turn.
	pins   int
	writer writer
	synced syncedFile
	// writing is empty. writeQueued swaps it with queued, so that the two slices are reused.
	writing []queuedRecord
	// err is the first failure of a write, or ErrClosed. Once it is set, every operation that writes returns it.
	err error
}

// queuedRecord has the arguments of one call of Append.
type queuedRecord struct {
	key           uint64
	head, rest    []byte
	beginsSegment bool
}

func newJournal(o Options) *Journal {
	if o.Guard == nil {
		o.Guard = func(write func() error) error { return write() }
	}
	return &Journal{o: o, turn: make(chan struct{}, 1)}
}

// Create begins an empty journal in place of any that the directory has.
func Create(o Options) (*Journal, error) {
	j := newJournal(o)
	return j.finishOpening(func() error {
		if err := Remove(o.FS, o.Dir); err != nil {
			return err
		}
		return j.continueInNewSegment()
	})
}

// Open continues the journal in a directory, which must still have all records whose key is at least from. It ignores a torn record at
// the end, makes the intact ones durable, and begins a new segment. Open finds missing files and damage in the newest segment. Damage
// within the other segments is found by Read.
func Open(o Options, from uint64) (*Journal, error) {
	found, err := survey(o.FS, o.Dir, from)
	if err != nil {
		return nil, err
	}
	if found.damage != nil {
		return nil, found.damage
	}
	j := newJournal(o)
	j.segments, j.from, j.lastNumber = found.segments, from, found.lastNumber
	unsynced, err := j.findEnd()
	if err != nil {
		return nil, err
	}
	return j.finishOpening(func() error {
		if err := j.rewriteEnd(unsynced); err != nil {
			return err
		}
		if err := j.continueInNewSegment(); err != nil {
			return err
		}
		j.removeSegments(found.unused)
		return nil
	})
}

func (j *Journal) finishOpening(write func() error) (*Journal, error) {
	if err := j.change(write); err != nil {
		j.Close()
		return nil, err
	}
	return j, nil
}

// lock takes the turn, and returns the function that releases it.
func (j *Journal) lock() (unlock func()) {
	j.turn <- struct{}{}
	return func() { <-j.turn }
}

// change runs an operation that writes, while it has the turn. An error is final, and all later operations fail with it. Trying again
// would not be safe, because a sync that has failed once may later succeed without writing anything.
func (j *Journal) change(write func() error) error {
	defer j.lock()()
	if j.err == nil {
		j.err = j.o.Guard(write)
		j.bytes.Store(sumFileBytes(j.segments) + sumFileBytes(j.spares))
	}
	return j.err
}

// Append adds a record whose data is head followed by rest, so that the caller need not join them. The data must not be empty. Append
// does no I/O and does not copy the bytes, so they must not change until the next Write or Sync has returned.
func (j *Journal) Append(key uint64, head, rest []byte) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.queued = append(j.queued, queuedRecord{key, head, rest, j.isEnding})
	j.queuedBytes += len(head) + len(rest)
	j.isEnding = false
}

// EndSegment makes the next record the first of a segment, so that the files of all earlier records can be released.
func (j *Journal) EndSegment() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.isEnding = true
}

// QueuedBytes returns the size of the records that wait for Write.
func (j *Journal) QueuedBytes() int {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.queuedBytes
}

// Write passes the appended records to the operating system, so that they outlive the process.
func (j *Journal) Write() error { return j.change(j.writeQueued) }

// Sync waits until the appended records are on the disk.
func (j *Journal) Sync() error {
	return j.change(func() error {
		if err := j.writeQueued(); err != nil {
			return err
		}
		return j.syncSegment()
	})
}

func (j *Journal) writeQueued() error {
	j.mu.Lock()
	list := j.queued
	j.queued, j.queuedBytes = j.writing, 0
	j.mu.Unlock()
	defer func() {
		clear(list)
		j.writing = list[:0]
	}()
	for _, r := range list {
		if r.beginsSegment || j.newest().size >= j.o.SegmentBytes() {
			if err := j.beginSegment(); err != nil {
				return err
			}
		}
		if err := j.writeFrame(r.key, r.head, r.rest); err != nil {
			return err
		}
	}
	return j.writer.flush()
}

func (j *Journal) newest() *segment { return &j.segments[len(j.segments)-1] }

func (j *Journal) writeFrame(key uint64, head, rest []byte) error {
	s := j.newest()
	header := s.makeFrameHeader(key, head, rest)
	s.size += int64(len(header) + len(head) + len(rest))
	j.lastKey = key
	return j.writer.add(header[:], head, rest)
}

// syncSegment brings the newest segment to the disk.
func (j *Journal) syncSegment() error {
	end := j.newest().end()
	if j.synced.last == end {
		return nil
	}
	if err := j.writer.sync(); err != nil {
		return err
	}
	return j.synced.record(end)
}

// Truncate discards the records after one that Read has returned, and waits for the disk. No record may be queued.
//
// It overwrites nothing. It begins a new segment whose link names the end of that record, and readers follow the links. A crash therefore
// keeps either all of the discarded records or none.
func (j *Journal) Truncate(after Record) error {
	return j.change(func() error {
		if err := j.finishSegment(); err != nil {
			return err
		}
		kept := 1 + slices.IndexFunc(j.segments, func(s segment) bool { return s.number == after.end.Segment })
		discarded := slices.Clone(j.segments[kept:])
		j.segments, j.lastKey = j.segments[:kept], after.Key
		j.newest().size = int64(after.end.Offset)
		if err := j.continueInNewSegment(); err != nil {
			return err
		}
		j.removeSegments(discarded)
		return nil
	})
}

// Close closes the files. It does not write the queued records.
func (j *Journal) Close() {
	_ = j.change(j.synced.sync) // an outdated file is valid
	defer j.lock()()
	j.err = ErrClosed
	j.bytes.Store(0)
	_ = j.writer.close() // it has nothing left to write
	j.synced.close()
}

// spareSegments is the size of the files that are kept for reuse, as a multiple of Options.SegmentBytes.
const spareSegments = 6

// Release gives up the records below a key. They must never be needed again, even after a power failure, because their files may be
// overwritten at once. It does nothing while the journal is pinned, so the caller should repeat it from time to time.
func (j *Journal) Release(below uint64) error {
	return j.change(func() error {
		if j.pins > 0 {
			return nil
		}
		j.from = max(j.from, below)
		n := j.countReleasable(j.from)
		var unwanted []segment
		for _, s := range j.segments[:n] {
			if s.isReusable {
				j.spares = append(j.spares, s)
			} else {
				unwanted = append(unwanted, s)
			}
		}
		j.segments = slices.Delete(j.segments, 0, n)
		for limit := spareSegments * j.o.SegmentBytes(); sumFileBytes(j.spares) > limit; {
			unwanted, j.spares = append(unwanted, j.spares[0]), j.spares[1:]
		}
		j.removeSegments(unwanted)
		return nil
	})
}

// countReleasable returns the number of segments that have only keys below a key. A segment is needed until the link of its successor
// is on the disk, because the journal would otherwise have no segment after a crash.
func (j *Journal) countReleasable(below uint64) (n int) {
	for n+1 < len(j.segments) && j.segments[n+1].previousKey < below && j.segments[n+1].number <= j.synced.last.Segment {
		n++
	}
	return n
}

func sumFileBytes(list []segment) (sum int64) {
	for _, s := range list {
		sum += max(s.fileBytes, s.size)
	}
	return sum
}

// Bytes returns the size of all files, including the spare ones. It does not wait for the disk.
func (j *Journal) Bytes() int64 { return j.bytes.Load() }

// Usage describes the files of a journal.
type Usage struct {
	// Kept is the part of the journal that a start would read, and Releasable the part of that which Release would give up. Their unit
	// is a segment of full size. A short segment counts as an eighth at least, so that the files of many short openings add up.
	Kept, Releasable float64
}

// Measure returns the usage with regard to a call of Release.
func (j *Journal) Measure(below uint64) Usage {
	defer j.lock()()
	var u Usage
	releasable, full := j.countReleasable(below), float64(j.o.SegmentBytes())
	for i, s := range j.segments {
		share := max(float64(s.size)/full, 1.0/8)
		if u.Kept += share; i < releasable {
			u.Releasable += share
		}
	}
	return u
}
