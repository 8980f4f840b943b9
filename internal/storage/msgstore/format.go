package msgstore

import (
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
)

// The formats of the store as a whole. Format 2 has no tickets, and format 1 no redo records either. A version refuses to open a
// store with a higher format than its own.
const (
	formatTickets = 3
	formatJournal = 4
)

// upgradeKey exists from the first write to a store of an older format until FinishUpgrade.
const upgradeKey = string(keyStore) + "upgrade"

// records are the keys as the committer sees them, with the writes that it has built so far. The methods that write copy their arguments.
// They are described at pebbledb.Draft.
type records interface {
	pebbledb.Reader
	Find(key []byte) (value []byte, exists bool, err error)
	Count(lower, upper []byte) (int, error)
	EndFinds()
	Set(key, value []byte)
	Insert(key, value []byte)
	Delete(key []byte)
	DeleteSized(key []byte, size int)
	ClearRange(lower, upper []byte)
	Discard()
}

// writePath is the way in which the writes of the committer become durable. A failure shows in db.Err.
type writePath interface {
	records
	// write ends the write that has been built, and shows it to the readers. With sync it may also wait for the disk.
	write(sync bool)
	// flush is write, after which Pebble has everything under its own keys.
	flush()
	// requestFlush makes the next write give Pebble what it needs to free space.
	requestFlush()
	// endCommit records the end of a commit, and returns its Changes without their last three numbers.
	endCommit(l Lineage, mayDefer bool) ([]byte, error)
	// countUnsent returns the size of the writes that were collected for the next Changes, and dropUnsent forgets them.
	countUnsent() int
	dropUnsent()
	// reader returns the Reader for other goroutines.
	reader() pebbledb.Reader
}

// readFormat returns 0 for a new store.
func readFormat(db *pebbledb.DB) (byte, error) {
	format, err := value(pebbledb.Direct{Reader: db}, appendName(nil, keyStore, storeFormat))
	switch {
	case format == nil:
		return 0, err
	case len(format) != 1 || format[0] > formatJournal:
		return 0, ErrFormat
	}
	return format[0], err
}

// openPath checks the format, and opens the write path that the store has. A new or a rebuilt store gets a new journal.
func (in *instance) openPath() (path writePath, s summary, err error) {
	if in.format, err = readFormat(in.db); err != nil {
		return nil, s, err
	}
	mark, hasJournal, err := readMark(in.db)
	if err != nil {
		return nil, s, err
	}
	if hasJournal {
		p, err := in.openJournalPath(mark)
		if err != nil {
			return nil, s, err
		}
		return p, p.summary, nil
	}
	if err := in.applyTailFile(in.applyFormerTail); err != nil {
		return nil, s, err
	}
	if in.format != 0 && in.format != formatJournal {
		if in.changedAtOpening, _, err = readCommitEnd(pebbledb.Direct{Reader: in.db}, storeChanged); err != nil {
			return nil, s, err
		}
		return in.openFormerPath()
	}
	d, err := convertToJournal(in.db, in.s.chooseSegmentBytes)
	if err != nil {
		return nil, s, err
	}
	in.format, d.summary.progress = formatJournal, Progress{}
	return newJournalPath(in, d), d.summary, nil
}

// setPath waits for the readers of the previous path, if there is one.
func (in *instance) setPath(path writePath) {
	in.s.mu.Lock()
	defer in.s.mu.Unlock()
	in.path, in.reader = path, path.reader()
	in.journaled.Store(nil)
	if in.journal, _ = path.(*journalPath); in.journal != nil {
		in.journaled.Store(in.journal.journaled)
	}
	in.reset()
}

// updateFormat runs before each commit. It flushes the format, because other versions read it before any redo record.
func (in *instance) updateFormat() {
	if in.format >= formatTickets {
		return
	}
	in.format = formatTickets
	in.path.Set([]byte(upgradeKey), nil)
	in.path.Set(appendName(nil, keyStore, storeFormat), []byte{formatTickets})
	in.path.flush()
}

// The remaining methods give the access that package upgrade needs to convert a store of an older format.

// NeedsUpgrade reports whether the store may have entries of an older format.
func (s *Store) NeedsUpgrade() (isNeeded bool, err error) {
	err = s.read("reading the format of the message store", func(db pebbledb.Reader) error {
		format, err := value(db, appendName(nil, keyStore, storeFormat))
		mark, markErr := value(db, []byte(upgradeKey))
		isNeeded = mark != nil || len(format) > 0 && format[0] < formatTickets
		return firstError(err, markErr)
	})
	return isNeeded, err
}

// FinishUpgrade makes NeedsUpgrade false.
func (b *Batch) FinishUpgrade() { b.PutRecord([]byte(upgradeKey), nil) }

// Reinsert is Enqueue for a message that the store has already. It keeps the Position, and is accepted on a nearly full disk.
func (b *Batch) Reinsert(sid message.SessionID, s Stored) {
	b.add(op{kind: opReinsert, sid: sid, seq: s.Seq, msg: s.Message, entry: b.addEntry(&s.Entry), at: s.Position}, s.Message.Size(), false)
}

// PutRecord writes a record that this package does not interpret. A nil value deletes it.
func (b *Batch) PutRecord(key, value []byte) {
	b.add(op{kind: opPutRecord, name: string(key), data: value}, len(key)+len(value), false)
}

// Records calls fn with each record whose key has a prefix, in order. It leaves out those that are young. fn may keep the slices and use the store.
func (s *Store) Records(prefix []byte, fn func(key, value []byte) error) error {
	return s.scan("reading the records of an older version", prefix, func(key, v []byte) (bool, error) { return true, fn(key, v) })
}

// DescribeOld returns the number in the keys of a queue, or 0. keptAt is the position at which an older version last dropped a
// duplicate of one of its messages.
func (s *Store) DescribeOld(sid message.SessionID) (number uint64, keptAt Position, err error) {
	err = s.read("reading a queue header", func(db pebbledb.Reader) error {
		h, _, err := readHeader(db, sid)
		number, keptAt = h.queue, h.keptAt
		return err
	})
	return number, keptAt, err
}
