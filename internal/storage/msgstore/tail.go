package msgstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"os"
	"slices"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
	"github.com/mqadmin/mqadmin/internal/storage/journal"
	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
)

// After a crash, a store and its replica may differ in their last writes, which are called the tail. If the holder has used the replica
// meanwhile, the store has to become equal to it. Fetching the whole replica would take long, so the store replaces only its tail.
//
// For example, both copies have commit 41, and the power fails while the store alone has written 42. No client has had an answer for that
// commit, so the store may cut its journal after 41. If only the replica has 42, the store appends that commit instead. The change is
// prepared in a file, and the next Open applies it before the replay.

// tailFile has a Tail that the next Open applies.
const tailFile = "tail"

// OpenedAt returns the position that described the whole content of the store when it was opened, or 0 if none did. It requires
// Config.ContinuesLog. The first Changes of this process follow that position.
func (s *Store) OpenedAt() Position { return s.openedAt }

// Halt fails all batches that the committer has not begun with err, and writes none of them.
func (s *Store) Halt(err error) { s.halted.Store(&err) }

// Tail makes a store equal to its replica if the two have the end of a recent commit in common. It consists of a checksum, tailOfJournal,
// and the last records of the replica's journal, each after its key and its size. Its size does not depend on that of the store.
type Tail []byte

const (
	tailHeader = 16
	// tailOfJournal takes the place of the writebuf.Base in the tail of the former write path.
	tailOfJournal = math.MaxUint64
	// maxTailBytes limits the writes in a tail.
	maxTailBytes = 6 << 20
)

// ErrOtherBase means that a store and its replica differ in more than their tails.
var ErrOtherBase = errors.New("the store and its second copy differ in more than their last writes")

func (t Tail) checksum() uint64 { return uint64(crc32.ChecksumIEEE(t[8:])) }

// hasBase reports whether the tail is intact, and has some number after its checksum.
func (t Tail) hasBase(base uint64) bool {
	return len(t) > tailHeader && numberAt(t, 0) == t.checksum() && numberAt(t, 1) == base
}

func newTail(base uint64, content []byte) Tail {
	t := Tail(append(appendNumbers(nil, 0, base), content...))
	binary.BigEndian.PutUint64(t, t.checksum())
	return t
}

// tailRecord is a record of a journal.
type tailRecord struct {
	key     uint64
	summary summary
	writes  []byte
}

func encodeTail(records []tailRecord) Tail {
	var b []byte
	for _, r := range records {
		b = append(append(fields.AppendNumbers(b, r.key, uint64(summarySize+len(r.writes))), r.summary.encode()...), r.writes...)
	}
	return newTail(tailOfJournal, b)
}

// decode returns nil unless the tail is an intact one of a journal.
func (t Tail) decode() (records []tailRecord) {
	if !t.hasBase(tailOfJournal) {
		return nil
	}
	for r := (fields.Reader{Rest: t[tailHeader:]}); len(r.Rest) > 0; {
		key, size := r.Number(), r.Count()
		s, writes, err := splitRecord(r.Rest[:size])
		if err != nil {
			return nil
		}
		records, r.Rest = append(records, tailRecord{key, s, writes}), r.Rest[size:]
	}
	return records
}

// readRecords is journal.Journal.Read for decoded records.
func (d *journaled) readRecords(fn func(journal.Record, tailRecord)) error {
	return d.journal.Read(func(r journal.Record) error {
		s, writes, err := splitRecord(r.Data)
		fn(r, tailRecord{r.Key, s, writes})
		return err
	})
}

// readTail returns the last records. Only the summary of the first one matters.
func (d *journaled) readTail() (Tail, error) {
	var records []tailRecord
	size := 0
	err := d.readRecords(func(_ journal.Record, r tailRecord) {
		if len(records) > 0 {
			size += summarySize + len(r.writes)
		}
		for records = append(records, r); size > maxTailBytes; records = records[1:] {
			size -= summarySize + len(records[1].writes)
		}
	})
	if err != nil || len(records) == 0 {
		return nil, firstError(err, ErrCorrupt)
	}
	records[0].writes = nil
	return encodeTail(records), nil
}

// commonEnd is the end of a commit in the journal of a store, with the records that follow it in a tail.
type commonEnd struct {
	record journal.Record
	rest   []tailRecord
}

// findCommonEnd returns the latest commit whose end the journal and a tail both have. It returns ErrOtherBase if there is none, or if
// the tables have the keys of a later write, which cannot be undone.
func (d *journaled) findCommonEnd(records []tailRecord, flushed journalMark) (end commonEnd, err error) {
	type commitEnd struct {
		store    StoreID
		position Position
		key      uint64
	}
	ends := map[commitEnd]int{}
	for i, r := range records {
		if l := r.summary.lineage; r.summary.isComplete {
			ends[commitEnd{l.Store, l.Position, r.key}] = i
		}
	}
	err = d.readRecords(func(stored journal.Record, r tailRecord) {
		l := r.summary.lineage
		if i, ok := ends[commitEnd{l.Store, l.Position, r.key}]; ok && r.summary.isComplete {
			end = commonEnd{stored, records[i+1:]}
		}
	})
	if err == nil && (end.record.Data == nil || flushed.applied > end.record.Key+1) {
		err = ErrOtherBase
	}
	return end, err
}

func (d *journaled) checkTail(t Tail) error {
	v, err := d.db.GetFlushed([]byte(journalMarkKey))
	flushed, markErr := decodeMark(v)
	if err = firstError(err, markErr); err == nil {
		_, err = d.findCommonEnd(t.decode(), flushed)
	}
	return err
}

// makeOwnTail returns a tail that consists of the end of one of the journal's commits.
func (d *journaled) makeOwnTail(after Position) (Tail, error) {
	var found []tailRecord
	err := d.readRecords(func(_ journal.Record, r tailRecord) {
		if r.summary.isComplete && r.summary.lineage.Position == after {
			r.writes, r.summary.lineage.Copied = nil, after
			found = []tailRecord{r}
		}
	})
	return encodeTail(found), err
}

// applyTail changes the journal before its replay. It can be repeated after a crash.
func (d *journaled) applyTail(t Tail, flushed journalMark) error {
	records := t.decode()
	end, err := d.findCommonEnd(records, flushed)
	if errors.Is(err, ErrOtherBase) {
		return nil
	}
	if err == nil {
		err = d.journal.Truncate(end.record)
	}
	if err != nil {
		return err
	}
	last := records[len(records)-1]
	last.writes, last.summary.isComplete = nil, true
	for _, r := range append(slices.Clip(end.rest), last) {
		r.summary.progress = Progress{}
		d.appendRecord(r.summary, r.writes, r.key+1)
	}
	return d.journal.Sync()
}

// ReadTail returns the tail of the replica.
func (r *Replica) ReadTail() (t Tail, err error) {
	if d := r.journaled.Load(); d != nil {
		t, err = d.readTail()
	} else {
		t, err = r.readFormerTail()
	}
	if err != nil {
		return nil, fmt.Errorf("reading the last writes of the replica: %w", err)
	}
	return t, nil
}

const readingTail = "reading the last writes of the message store"

// ReplaceTail makes the next Open apply the tail of the replica, which undoes all writes that the replica lacks. If one of those
// reaches a table until then, Open ignores the tail, and OpenedAt still differs from the position of the replica.
func (s *Store) ReplaceTail(t Tail) error {
	err := s.read(readingTail, func(db pebbledb.Reader) error {
		if d := s.in.journaled.Load(); d != nil {
			return d.checkTail(t)
		}
		return checkFormerTail(db, t)
	})
	if err != nil {
		return err
	}
	return atomicfile.Replace(s.c.FS, s.path(tailFile), t)
}

// DropTail is ReplaceTail for a replica at an earlier position, and needs nothing from that replica.
func (s *Store) DropTail(after Position) error {
	var t Tail
	err := s.read(readingTail, func(db pebbledb.Reader) (err error) {
		if d := s.in.journaled.Load(); d != nil {
			t, err = d.makeOwnTail(after)
		} else {
			t, err = s.in.makeOwnFormerTail(db, after)
		}
		return err
	})
	if err != nil {
		return err
	}
	return s.ReplaceTail(t)
}

// applyTailFile applies tailFile and deletes it, before anything else is written.
func (in *instance) applyTailFile(apply func(Tail) error) error {
	fs, path := in.s.c.FS, in.s.path(tailFile)
	t, err := atomicfile.Read(fs, path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = apply(t)
	}
	if err != nil {
		return err
	}
	return firstError(fs.Remove(path), atomicfile.SyncDir(fs, in.s.c.Dir))
}
