package msgstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"

	"github.com/cockroachdb/pebble/v2"

	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
	"github.com/mqadmin/mqadmin/internal/storage/writebuf"
)

// After a crash, a store and its replica may differ in their last writes, the tail. This file detects that, and gives the store
// the tail of the replica.

const (
	// storeChanged is written with the first write after a group, and has the position of that group. While this is the last
	// position, the store has writes that no position describes, such as the first half of a group.
	storeChanged = "changed"
	// tailFile has a Tail that the next Open applies.
	tailFile = "tail"
)

// OpenedAt returns the position that described the whole content of the store when it was opened, or 0 if none did. It requires
// Config.ContinuesLog. The first Changes of this process follow that position.
func (s *Store) OpenedAt() Position { return s.openedAt }

// Halt fails all batches that the committer has not begun with err, and writes none of them.
func (s *Store) Halt(err error) { s.halted.Store(&err) }

// groupEnd is the value of storeChanged: the position of a group, and the number of the last redo record up to it.
type groupEnd struct {
	position Position
	lastRedo uint64
}

const groupEndSize = 16

func setGroupEnd(pb *pebble.Batch, name string, after groupEnd) error {
	return pb.Set(appendName(nil, keyStore, name), appendNumbers(nil, uint64(after.position), after.lastRedo), nil)
}

// readGroupEnd returns false for a store that only older versions have written.
func readGroupEnd(db writebuf.Reader, name string) (after groupEnd, exists bool, err error) {
	v, err := value(db, appendName(nil, keyStore, name))
	if len(v) != groupEndSize {
		return groupEnd{}, false, err
	}
	return groupEnd{Position(numberAt(v, 0)), numberAt(v, 1)}, true, err
}

// markChanged adds storeChanged to the first write after a group.
func (in *instance) markChanged(pb *pebble.Batch) error {
	if in.isMarked || in.position == 0 {
		return nil
	}
	in.isMarked = true
	return setGroupEnd(pb, storeChanged, in.lastGroup)
}

// isAwaitingLog reports whether the store has just been opened, and may get a Log that continues the previous one.
func (s *Store) isAwaitingLog() bool { return s.c.ContinuesLog && s.changeLog.Load() == nil }

// resumeChanges begins to collect the changes of a store whose last write was the end of a group.
func (in *instance) resumeChanges() error {
	last := in.s.Lineage().Position
	after, exists, err := readGroupEnd(in.records, storeChanged)
	in.changedAtOpening, in.lastGroup = after, groupEnd{last, in.records.LastRedo()}
	in.isMarked = exists && after.position == last
	if exists && !in.isMarked && in.s.isAwaitingLog() && !in.s.isOpen.Load() {
		in.s.openedAt, in.previous, in.changes = last, last, new(pebble.Batch)
	}
	return err
}

// Tail makes a store equal to its replica if both have the same writebuf.Base. It consists of a checksum, that base, and a Pebble
// batch with the redo records and the lineage. Its size does not depend on that of the store.
type Tail []byte

const tailHeader = 16

func (t Tail) checksum() uint64 { return uint64(crc32.ChecksumIEEE(t[8:])) }

// fits reports whether the tail is intact and can be applied to a database.
func (t Tail) fits(db writebuf.Reader) (bool, error) {
	base, err := writebuf.ReadBase(db, keyRedo)
	return base != 0 && len(t) > tailHeader && numberAt(t, 0) == t.checksum() && numberAt(t, 1) == uint64(base), err
}

// newTail completes a batch that changes the redo records.
func newTail(pb *pebble.Batch, base writebuf.Base, l Lineage) (Tail, error) {
	err := firstError(pb.Set(appendName(nil, keyStore, storeLineage), l.appendBinary(nil), nil), setGroupEnd(pb, storeChanged, groupEnd{}))
	t := Tail(append(appendNumbers(nil, 0, uint64(base)), pb.Repr()...))
	binary.BigEndian.PutUint64(t, t.checksum())
	return t, err
}

// ReadTail returns the tail of the replica.
func (r *Replica) ReadTail() (Tail, error) {
	db, lower, upper := writebuf.Direct{Reader: r.db}, []byte{keyRedo}, []byte{keyRedo + 1}
	var pb pebble.Batch
	base, err := writebuf.ReadBase(db, keyRedo)
	err = firstError(err, r.load(), pb.DeleteRange(lower, upper, nil),
		each(db, lower, upper, func(key, v []byte) (bool, error) { return true, pb.Set(key, v, nil) }))
	if err != nil {
		return nil, fmt.Errorf("reading the last writes of the replica: %w", err)
	}
	return newTail(&pb, base, r.lineage)
}

// IsComplete reports whether the replica is known to have no write after its position. A checkpoint may have some.
func (r *Replica) IsComplete() bool {
	after, exists, _ := readGroupEnd(writebuf.Direct{Reader: r.db}, storeChanged)
	return exists && after.position != r.lineage.Position
}

// MarkComplete prepares a checkpoint of a replica for replacing the store, whose OpenedAt is then the position of the replica.
func (r *Replica) MarkComplete() error {
	pb := r.db.NewBatch()
	defer func() { _ = pb.Close() }()
	err := pb.Delete(appendName(nil, keyStore, storeProgress), nil) // a store follows no log
	return firstError(err, setGroupEnd(pb, storeChanged, groupEnd{}), r.db.Write(pb, pebble.Sync))
}

// ErrOtherBase means that a store and its replica differ in more than their tails.
var ErrOtherBase = errors.New("the store and its second copy differ in more than their redo records")

// ReplaceTail makes the next Open apply the tail of the replica, which undoes all writes that the replica lacks. If the write
// buffer is flushed until then, Open ignores the tail, and OpenedAt still differs from the position of the replica.
func (s *Store) ReplaceTail(t Tail) error {
	var fits bool
	err := s.read("reading the last writes of the message store", func(db writebuf.Reader) (err error) {
		fits, err = t.fits(db)
		return err
	})
	if err != nil || !fits {
		return firstError(err, ErrOtherBase)
	}
	return atomicfile.Replace(s.c.FS, s.path(tailFile), t)
}

// DropTail is ReplaceTail for a replica at an earlier position, and needs nothing from that replica. It returns ErrOtherBase
// unless the position is that before the last write of this process or of the previous one, or before the last deferred group.
func (s *Store) DropTail(after Position) error {
	var t Tail
	err := s.read("reading the last writes of the message store", func(db writebuf.Reader) error {
		end, _, err := readGroupEnd(db, storeChanged)
		if end.position != after && err == nil {
			end, _, err = readGroupEnd(db, storeDeferred)
		}
		if end.position != after {
			end = s.in.changedAtOpening
		}
		base, baseErr := writebuf.ReadBase(db, keyRedo)
		if err = firstError(err, baseErr); err != nil || end.position != after || end.lastRedo < uint64(base) {
			return err
		}
		var pb pebble.Batch
		if err := pb.DeleteRange(appendNumbers([]byte{keyRedo}, end.lastRedo+1), []byte{keyRedo + 1}, nil); err != nil {
			return err
		}
		t, err = newTail(&pb, base, Lineage{Store: s.Lineage().Store, Position: after, Copied: after})
		return err
	})
	if err != nil {
		return err
	}
	return s.ReplaceTail(t)
}

// applyTail applies tailFile and deletes it, before anything else is written.
func (in *instance) applyTail() error {
	fs, path := in.s.c.FS, in.s.path(tailFile)
	t, err := atomicfile.Read(fs, path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	fits, err := Tail(t).fits(writebuf.Direct{Reader: in.db})
	if fits && err == nil {
		pb := in.db.NewBatch()
		defer func() { _ = pb.Close() }()
		if err = pb.SetRepr(t[tailHeader:]); err == nil {
			err = in.db.Write(pb, pebble.Sync)
		}
	}
	if err != nil {
		return err
	}
	return firstError(fs.Remove(path), atomicfile.SyncDir(fs, in.s.c.Dir))
}
