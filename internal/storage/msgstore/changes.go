package msgstore

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
	"github.com/mqadmin/mqadmin/internal/storage/young"
)

// Position is the number of a commit in a store that has a replica. Positions rise, also across restarts, and have gaps. Two copies of a
// store that are at the same position have the same commits. Records that were written before the store first had a Log have position 0.
type Position uint64

// StoreID distinguishes a store from all others. A replica has the id of its original.
type StoreID uint64

// Lineage identifies the content of a store.
type Lineage struct {
	Store StoreID
	// Position is that of the last commit.
	Position Position
	// Copied is the last position that a replica is known to have had. It reveals a store that was restored from an old disk image. Position
	// cannot do that, because such a store soon passes its replica when it is written alone. Copied does not advance then, so it stays below
	// the value that the replica has seen.
	Copied Position
}

const lineageSize = 24

func (l Lineage) appendBinary(b []byte) []byte {
	return appendNumbers(b, uint64(l.Store), uint64(l.Position), uint64(l.Copied))
}

func appendNumbers(b []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	return b
}

// numberAt returns the i-th number that appendNumbers has written to b.
func numberAt(b []byte, i int) uint64 { return binary.BigEndian.Uint64(b[8*i:]) }

// readLineage returns the lineage in a database, which is zero if the store has never had a Log.
func readLineage(db pebbledb.Reader) (Lineage, error) {
	v, err := value(db, appendName(nil, keyStore, storeLineage))
	switch {
	case err != nil || v == nil:
		return Lineage{}, err
	case len(v) != lineageSize:
		return Lineage{}, fmt.Errorf("the position of the store: %w", ErrCorrupt)
	}
	return decodeLineage(v), nil
}

func decodeLineage(v []byte) Lineage {
	return Lineage{StoreID(numberAt(v, 0)), Position(numberAt(v, 1)), Position(numberAt(v, 2))}
}

// Changes are all writes of one commit:
//
//	journalKind | young.Writes | the number of the next write | Lineage.Copied | the three numbers that the methods return
//
// The former write path has a Pebble batch before the last three numbers. Such a batch begins with 0.
type Changes []byte

const (
	journalKind    = 1
	journalTrailer = 16
	changesTrailer = 24
)

// IsOfJournal reports whether the changes are those of a store with a journal, which no earlier release can apply.
func (c Changes) IsOfJournal() bool {
	return len(c) > journalTrailer+changesTrailer && c[0] == journalKind
}

// split returns the other parts of the changes of a journal.
func (c Changes) split() (writes []byte, next uint64, copied Position) {
	end := len(c) - journalTrailer - changesTrailer
	return c[1:end], numberAt(c[end:], 0), Position(numberAt(c[end:], 1))
}

// EachBody calls fn with each encoded message that the changes of a journal have as a body, and with its offset in them.
func (c Changes) EachBody(fn func(offset int, encoded []byte)) {
	writes, _, _ := c.split()
	at := 1
	_ = eachWrite(writes, func(w *young.Write) error { // the replica reports an error
		for offset, encoded := range w.Bodies() {
			fn(at+offset, encoded)
		}
		at += len(w.Encoded)
		return nil
	})
}

func (c Changes) number(i int) Position { return Position(numberAt(c[len(c)-changesTrailer:], i)) }

// Position returns the position of the commit.
func (c Changes) Position() Position { return c.number(0) }

// Previous returns the position of the commit before it. It is 0 if other writes may have happened in between.
func (c Changes) Previous() Position { return c.number(1) }

// copied returns Lineage.Copied as it was on the disk of the original before the commit.
func (c Changes) copied() Position { return c.number(2) }

// ErrNoCopy is the error of a batch that adds messages while no second disk can store them.
var ErrNoCopy = fmt.Errorf("%w: no other node can keep a second copy (message_store.without_copy = refuse)", ErrUnavailable)

// Log carries the changes of a store to its replica. The committer calls it in this order for each commit. Admit calls Begin too.
type Log interface {
	// Begin returns the last position that the replica has, and whether batches that add messages are refused.
	Begin() (copied Position, refuses bool)
	// Append receives the changes before they are on the local disk. It must not wait for an answer of another node.
	Append(c Changes)
	// Await returns when the commit, which is on the local disk now, may be answered. ErrNoCopy fails the batches
	// that add messages, and any other error fails all. Await calls onStalled if it has to wait for more than the replica.
	// Commit then stops blocking, because whatever ends the wait may need a lock that a caller of Commit holds.
	Await(p Position, onStalled func()) error
}

// SetLog passes the changes of all later commits to l. With nil it stops doing so.
func (s *Store) SetLog(l Log) { s.changeLog.Store(&l) }

// Lineage returns the lineage on the disk. A store that has never had a Log has an id, but no positions.
func (s *Store) Lineage() Lineage { return *s.lineage.Load() }

// copying is the part of the committer's state that concerns the Log.
type copying struct {
	position Position // of the commit that is being written; 0 if the store has never had a Log
	previous Position // see Changes.Previous
	refuses  bool     // see Log.Begin
	deferred int      // the number of waiting batches that a deferred commit has written already
	// isCollecting says that the writePath keeps all writes since the commit at previous, for the next Changes. If it is false, the replica
	// can catch up only with a snapshot.
	isCollecting bool
}

// isAwaitingLog reports whether the store has just been opened, and may get a Log that continues the previous one.
func (s *Store) isAwaitingLog() bool { return s.c.ContinuesLog && s.changeLog.Load() == nil }

// resumeCopying chooses a position above all that a replica or a record may have. It begins to collect the changes of a store whose
// last write was the end of a commit.
func (in *instance) resumeCopying(stored summary) {
	l := stored.lineage
	if l.Store != 0 {
		in.position = firstPosition(l.Position)
	} else if known := in.s.lineage.Load(); known != nil {
		l.Store = known.Store
	} else {
		l.Store = StoreID(rand.Uint64() | 1)
	}
	in.s.lineage.Store(&l)
	if stored.isComplete && in.s.isAwaitingLog() && !in.s.isOpen.Load() {
		in.s.openedAt, in.previous, in.isCollecting = l.Position, l.Position, true
	}
}

// stopCollecting ends the log of the replica, which needs a snapshot then.
func (in *instance) stopCollecting() {
	in.previous, in.isCollecting = 0, false
	in.path.dropUnsent()
}

// firstPosition returns the position of a process's first commit. The replica may have two commits that this store has lost, a deferred
// one and the one after it, so their positions are skipped. The result is also at least the present time in microseconds, so that a store
// that was restored from an old image does not use a position again.
func firstPosition(stored Position) Position { return max(stored+3, Position(time.Now().UnixMicro())) }

// beginCommit returns the Log of the next commit, or nil, and the position that its replica has.
func (in *instance) beginCommit() (log Log, copied Position) {
	l := in.s.changeLog.Load()
	if l == nil { // the changes since the opening are kept for the first Log
		return nil, 0
	}
	if log = *l; log == nil {
		in.stopCollecting()
		in.refuses = false
		return nil, 0
	}
	if in.position == 0 {
		in.position = firstPosition(0)
	}
	in.isCollecting = true
	copied, in.refuses = log.Begin()
	return log, copied
}

// copyCommit ends a commit whose batches are applied. It writes to the local disk while the replica does the same.
//
// A deferred commit leaves Store.Lineage as it is, because that describes the disk. It does not raise Lineage.Copied either. The next
// commit has to raise it, or the holder could not tell that a restored store lacks that commit.
func (in *instance) copyCommit(log Log, copied Position, mayDefer bool) (isDeferred bool, err error) {
	deferring, canDefer := log.(DeferringLog)
	mayDefer = mayDefer && canDefer
	stored := in.s.Lineage()
	next := Lineage{Store: stored.Store, Position: in.position, Copied: stored.Copied}
	if !mayDefer {
		next.Copied = max(copied, stored.Copied)
	}
	changes, err := in.path.endCommit(next, mayDefer)
	if err != nil {
		in.db.Fail(err)
		return false, err
	}
	changes = appendNumbers(changes, uint64(in.position), uint64(in.previous), uint64(stored.Copied))
	in.previous = in.position
	in.position++
	if mayDefer && deferring.Defer(changes) {
		return true, in.db.PassWrites()
	}
	log.Append(changes)
	if err := in.syncLog(); err != nil {
		return false, err
	}
	in.s.lineage.Store(&next)
	defer in.s.pending.setStalled(false)
	return false, log.Await(next.Position, func() { in.s.pending.setStalled(true) })
}

// refuseUncopied applies the result of copyCommit to the results of the batches.
func refuseUncopied(batches []Batch, errs []error, result error) {
	for i := range batches {
		if errs[i] == nil && (batches[i].grows || !errors.Is(result, ErrNoCopy)) {
			errs[i] = result
		}
	}
}

// Checkpoint writes the present content to dir, which must not exist, and must be on the same file system. The large
// files are hard links. The content may include the first batches of the commit after its Lineage.Position.
func (s *Store) Checkpoint(dir string) error {
	var in *instance
	err := s.read("taking a checkpoint of the message store", func(pebbledb.Reader) error {
		in = s.in
		in.wg.Add(1) // instead of the lock, which a checkpoint on a failing disk would hold for too long
		return nil
	})
	if err != nil {
		return err
	}
	defer in.wg.Done()
	return s.repairJournal(in.db, func() error { return firstError(s.c.FS.RemoveAll(dir), in.db.Checkpoint(dir)) })
}

// A seal is the last commit that a process writes at a planned stop. It reaches the replica through the Log like any other commit. A
// replica whose last commit is a seal is therefore known to be equal to the store, and its holder can use it without any doubt.

// storeSealed is the record with the position of the seal. It applies only while that is the last position.
const storeSealed = "sealed"

// Seal writes a last commit and waits for it. All later batches fail with ErrClosed. The store must have a Log.
func (s *Store) Seal(ctx context.Context) error {
	b := s.NewBatch()
	b.seals = true
	return s.CommitAndWait(ctx, b)
}

// SealedAt returns the position at which the previous process sealed the store, or 0. It requires Config.ContinuesLog. The
// first Changes of this process then follow that position.
func (s *Store) SealedAt() Position { return s.sealedAt }

// sealIfRequested adds the seal to a commit that asks for it. It leaves nothing young, so the next start has little to do.
func (in *instance) sealIfRequested(batches []Batch) {
	if !slices.ContainsFunc(batches, func(b Batch) bool { return b.seals }) {
		return
	}
	in.s.isSealed.Store(true)
	in.purges = nil
	if in.isCollecting {
		in.path.Set(appendName(nil, keyStore, storeSealed), appendNumbers(nil, uint64(in.position)))
	}
	in.path.flush()
}

// unseal deletes the seal of a store that has just been opened, before anything else is written.
func (in *instance) unseal() error {
	position := in.s.Lineage().Position
	if isSealed, err := hasSeal(in.path, position); !isSealed {
		return err
	}
	if !in.s.isOpen.Load() {
		in.s.sealedAt = in.s.openedAt
	}
	in.path.Delete(appendName(nil, keyStore, storeSealed))
	in.path.flush()
	return in.db.Err()
}

// IsSealed reports whether the replica has the last commit that a process of the original has written.
func (r *Replica) IsSealed() (bool, error) {
	return hasSeal(pebbledb.Direct{Reader: r.db}, r.Position())
}

func hasSeal(db pebbledb.Reader, last Position) (bool, error) {
	v, err := value(db, appendName(nil, keyStore, storeSealed))
	return bytes.Equal(v, appendNumbers(nil, uint64(last))), err
}
