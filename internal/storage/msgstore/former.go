package msgstore

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
	"github.com/mqadmin/mqadmin/internal/storage/writebuf"
)

// This file has the write path of release 0.9, which builds on package writebuf. A store uses it until its cluster is finalized, so that
// the node can go back to that release, and so that a holder of that release can follow it.

// formerPath is a writePath that keeps all records in a write buffer, and uses Pebble's own log.
type formerPath struct {
	*writebuf.Buffer
	in *instance
	// changes are the writes for the next Changes.
	changes *pebble.Batch
	// isMarked: storeChanged names lastCommit.
	isMarked   bool
	lastCommit commitEnd
}

// openFormerPath reads the redo records. It changes no record, so the store stays equal to its replica.
func (in *instance) openFormerPath() (*formerPath, summary, error) {
	p := &formerPath{Buffer: writebuf.New(in.db.DB, keyRedo), in: in, changes: new(pebble.Batch)}
	s, err := readFormerSummary(in.db)
	_, exists, changedErr := readCommitEnd(pebbledb.Direct{Reader: in.db}, storeChanged)
	if err = firstError(err, changedErr, p.Load()); err != nil {
		return nil, s, err
	}
	p.lastCommit, p.isMarked = commitEnd{s.lineage.Position, p.LastRedo()}, exists && !s.isComplete
	return p, s, nil
}

// readFormerSummary reads records that are never buffered.
func readFormerSummary(stored *pebbledb.DB) (s summary, err error) {
	db := pebbledb.Direct{Reader: stored}
	if s.lineage, err = readLineage(db); err != nil {
		return s, err
	}
	after, exists, err := readCommitEnd(db, storeChanged)
	s.isComplete = exists && after.position != s.lineage.Position
	progress, progressErr := value(db, appendName(nil, keyStore, storeProgress))
	if len(progress) == progressSize {
		s.progress = decodeProgress(progress)
	} else if progress != nil {
		progressErr = ErrCorrupt
	}
	return s, firstError(err, progressErr)
}

func (p *formerPath) reader() pebbledb.Reader { return p.Committed() }
func (p *formerPath) requestFlush()           { p.RequestFlush() }
func (p *formerPath) countUnsent() int        { return len(p.changes.Repr()) - emptyBatchBytes }
func (p *formerPath) dropUnsent()             { p.changes = new(pebble.Batch) }

// emptyBatchBytes is the size of the header of a batch.
const emptyBatchBytes = 12

func (p *formerPath) write(sync bool) {
	write := p.Commit
	if p.in.format < formatTickets {
		write = p.Flush
	}
	if write(func(pb *pebble.Batch) error { return p.writeBatch(pb, sync) }) == nil {
		p.in.finishWrite()
	}
}

func (p *formerPath) flush() {
	_ = p.Flush(func(pb *pebble.Batch) error { return p.writeBatch(pb, false) }) // db.Err has the error
}

// writeBatch applies a batch to the database, and adds it to the changes for the replica.
func (p *formerPath) writeBatch(pb *pebble.Batch, sync bool) error {
	in := p.in
	if err := firstError(p.markChanged(pb), p.collectChanges(pb)); err != nil {
		in.db.Fail(err)
	}
	in.countWrite(pb.Len())
	if in.isSynced = sync; sync {
		defer in.recordSyncTime(time.Now())
	}
	return in.db.Write(pb, &pebble.WriteOptions{Sync: sync})
}

// markChanged adds storeChanged to the first write after a commit.
func (p *formerPath) markChanged(pb *pebble.Batch) error {
	if p.isMarked || p.in.position == 0 {
		return nil
	}
	p.isMarked = true
	return setCommitEnd(pb, storeChanged, p.lastCommit)
}

// collectChanges leaves room after a large write, because appending the end of the commit would otherwise copy all changes again.
func (p *formerPath) collectChanges(pb *pebble.Batch) error {
	const commitEndBytes = 256
	if !p.in.isCollecting {
		return nil
	}
	if pb.Len() > commitEndBytes {
		if err := p.changes.SetRepr(slices.Grow(p.changes.Repr(), pb.Len()+commitEndBytes)); err != nil {
			return err
		}
	}
	return p.changes.Apply(pb, nil)
}

func (p *formerPath) endCommit(l Lineage, mayDefer bool) ([]byte, error) {
	defer p.dropUnsent()
	pb := p.in.db.NewBatch()
	defer func() { _ = pb.Close() }()
	err := pb.Set(appendName(nil, keyStore, storeLineage), l.appendBinary(nil), nil)
	if mayDefer {
		err = firstError(err, setCommitEnd(pb, storeDeferred, p.lastCommit))
	}
	err = firstError(err, p.writeBatch(pb, false))
	p.lastCommit, p.isMarked = commitEnd{l.Position, p.LastRedo()}, false
	return p.changes.Repr(), err
}

// applyFormer is Apply for a replica without a journal, and for changes that are Pebble batches.
func (r *Replica) applyFormer(list []Changes, p Progress) error {
	next := r.summary
	size := 4 * progressSize // with its key and framing; a batch that grows is copied
	for _, c := range list {
		size += len(c)
	}
	pb := pebbledb.NewBatch(r.db.DB, size)
	defer func() { _ = pb.Close() }()
	for _, c := range list {
		next.lineage.Position, next.isComplete, p.Copied = c.Position(), true, max(p.Copied, c.copied())
		if err := addEncodedBatch(pb, c[:len(c)-changesTrailer]); err != nil {
			return fmt.Errorf("an entry for the replica: %w", err)
		}
	}
	r.countWritten(pb.Len())
	defer r.written.Add(int64(pb.Len()) + estimateDeleted(pb.Repr())) // a flush before the write would miss it
	if err := pb.Set(appendName(nil, keyStore, storeProgress), appendNumbers(nil, p.Log, p.Index, uint64(p.Copied)), nil); err != nil {
		return err
	}
	if err := r.db.Write(pb, pebble.Sync); err != nil {
		return err
	}
	next.progress = p
	r.summary = next
	return nil
}

func (r *Replica) markFormerComplete() error {
	pb := r.db.NewBatch()
	defer func() { _ = pb.Close() }()
	err := pb.Delete(appendName(nil, keyStore, storeProgress), nil)
	return firstError(err, setCommitEnd(pb, storeChanged, commitEnd{}), r.db.Write(pb, pebble.Sync))
}

// Changing between the two write paths changes no record, so each copy does it by itself: the store between two commits, and the replica
// before the first Changes of a journal.

// pathRequest is the last argument of UseJournal.
type pathRequest int32

const (
	requestNone pathRequest = iota
	requestJournal
	requestFormer
)

// UseJournal chooses between the journal and the write path of the previous release. A store keeps its path until then, and a new one
// has a journal. No commit after a call with false uses the journal, and the replica then needs a snapshot. That is for a node that joins a
// cluster which is not finalized.
func (s *Store) UseJournal(on bool) {
	request := requestFormer
	if on {
		request = requestJournal
	}
	if pathRequest(s.pathRequest.Swap(int32(request))) != request && s.HasJournal() != on {
		s.Submit(s.NewBatch(), func(error) {}) // the store may be idle
	}
}

// HasJournal reports whether the store uses its journal at present.
func (s *Store) HasJournal() bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.in != nil && s.in.journaled.Load() != nil
}

// convertToJournal gives the redo records their own keys, and begins a journal.
func convertToJournal(db *pebbledb.DB, segmentBytes func() int64) (*journaled, error) {
	pb := db.NewBatch()
	defer func() { _ = pb.Close() }()
	s, err := readFormerSummary(db)
	if err = firstError(err, writebuf.Recover(db.DB, keyRedo, pb), pb.Delete(appendName(nil, keyStore, storeProgress), nil)); err != nil {
		return nil, err
	}
	return createJournal(db, segmentBytes, s, pb)
}

// beginJournalAfter applies the last changes of the former write path to a replica, and gives it a journal.
func (r *Replica) beginJournalAfter(former []Changes) error {
	if err := r.applyFormer(former, r.Progress()); err != nil {
		return err
	}
	d, err := convertToJournal(r.db, r.chooseSegmentBytes)
	if err == nil {
		r.journaled.Store(d)
	}
	return err
}

// beginJournalIfRequested follows a commit that has been answered. It waits for a later one while there are unsent writes, because one
// Changes cannot have both kinds.
func (in *instance) beginJournalIfRequested() {
	isRequested := pathRequest(in.s.pathRequest.Load()) == requestJournal && in.journal == nil
	if !isRequested || in.path.countUnsent() > 0 || in.s.isSealed.Load() || in.s.loadDiskState() >= diskExhausted {
		return
	}
	d, err := convertToJournal(in.db, in.s.chooseSegmentBytes)
	if err != nil {
		in.db.Fail(err)
		return
	}
	in.format, d.summary.progress = formatJournal, Progress{}
	in.setPath(newJournalPath(in, d))
}

// endJournalIfRequested precedes a commit.
func (in *instance) endJournalIfRequested() {
	if pathRequest(in.s.pathRequest.Load()) != requestFormer || in.journal == nil {
		return
	}
	in.stopCollecting()
	in.path.flush()
	if err := in.endJournal(); err != nil {
		in.db.Fail(err)
	}
}

func (in *instance) endJournal() error {
	if err := in.db.ResumeLog(); err != nil {
		return err
	}
	pb, l := in.db.NewBatch(), in.journal.summary.lineage
	defer func() { _ = pb.Close() }()
	err := firstError(pb.Set(appendName(nil, keyStore, storeFormat), []byte{formatTickets}, nil), pb.Delete([]byte(journalMarkKey), nil))
	if l.Store != 0 {
		err = firstError(err, pb.Set(appendName(nil, keyStore, storeLineage), l.appendBinary(nil), nil),
			setCommitEnd(pb, storeChanged, commitEnd{position: l.Position}))
	}
	if err = firstError(err, in.db.Write(pb, pebble.Sync), in.db.SyncLogs(), in.db.RemoveJournal()); err != nil {
		return err
	}
	path, _, err := in.openFormerPath()
	if err == nil {
		in.format = formatTickets
		in.setPath(path)
	}
	return err
}

// The remaining functions are the counterpart of tail.go. A Tail of the former write path fits if the store and its replica have the same
// writebuf.Base. It consists of that base, and of a Pebble batch with the redo records and the lineage.

const (
	// storeChanged is written with the first write after a commit, and has the position of that commit. While this is the last
	// position, the store has writes that no position describes, such as the first half of a commit.
	storeChanged = "changed"
	// storeDeferred has the commitEnd that precedes the last deferred commit. The next commit overwrites that in storeChanged, although
	// the replica may lack both commits.
	storeDeferred = "deferred"
)

// commitEnd is the value of storeChanged: the position of a commit, and the number of the last redo record up to it.
type commitEnd struct {
	position Position
	lastRedo uint64
}

const commitEndSize = 16

func setCommitEnd(pb *pebble.Batch, name string, after commitEnd) error {
	return pb.Set(appendName(nil, keyStore, name), appendNumbers(nil, uint64(after.position), after.lastRedo), nil)
}

// readCommitEnd returns false for a store that only older versions have written.
func readCommitEnd(db pebbledb.Reader, name string) (after commitEnd, exists bool, err error) {
	v, err := value(db, appendName(nil, keyStore, name))
	if len(v) != commitEndSize {
		return commitEnd{}, false, err
	}
	return commitEnd{Position(numberAt(v, 0)), numberAt(v, 1)}, true, err
}

func checkFormerTail(db pebbledb.Reader, t Tail) error {
	base, err := writebuf.ReadBase(db, keyRedo)
	if err == nil && (base == 0 || !t.hasBase(uint64(base))) {
		return ErrOtherBase
	}
	return err
}

// newFormerTail completes a batch that changes the redo records.
func newFormerTail(pb *pebble.Batch, base writebuf.Base, l Lineage) (Tail, error) {
	err := firstError(pb.Set(appendName(nil, keyStore, storeLineage), l.appendBinary(nil), nil), setCommitEnd(pb, storeChanged, commitEnd{}))
	return newTail(uint64(base), pb.Repr()), err
}

func (r *Replica) readFormerTail() (Tail, error) {
	db, lower, upper := pebbledb.Direct{Reader: r.db}, []byte{keyRedo}, []byte{keyRedo + 1}
	var pb pebble.Batch
	base, err := writebuf.ReadBase(db, keyRedo)
	lineage, lineageErr := readLineage(db)
	err = firstError(err, lineageErr, pb.DeleteRange(lower, upper, nil),
		each(db, lower, upper, func(key, v []byte) (bool, error) { return true, pb.Set(key, v, nil) }))
	if err != nil {
		return nil, err
	}
	return newFormerTail(&pb, base, lineage)
}

// makeOwnFormerTail returns nil unless the position is that before the last write of this process or of the previous one, or before
// the last deferred commit.
func (in *instance) makeOwnFormerTail(db pebbledb.Reader, after Position) (Tail, error) {
	end, _, err := readCommitEnd(db, storeChanged)
	if end.position != after && err == nil {
		end, _, err = readCommitEnd(db, storeDeferred)
	}
	if end.position != after {
		end = in.changedAtOpening
	}
	base, baseErr := writebuf.ReadBase(db, keyRedo)
	if err = firstError(err, baseErr); err != nil || end.position != after || end.lastRedo < uint64(base) {
		return nil, err
	}
	var pb pebble.Batch
	if err := pb.DeleteRange(appendNumbers([]byte{keyRedo}, end.lastRedo+1), []byte{keyRedo + 1}, nil); err != nil {
		return nil, err
	}
	return newFormerTail(&pb, base, Lineage{Store: in.s.Lineage().Store, Position: after, Copied: after})
}

func (in *instance) applyFormerTail(t Tail) error {
	if err := checkFormerTail(pebbledb.Direct{Reader: in.db}, t); errors.Is(err, ErrOtherBase) {
		return nil
	} else if err != nil {
		return err
	}
	pb := in.db.NewBatch()
	defer func() { _ = pb.Close() }()
	if err := pb.SetRepr(t[tailHeader:]); err != nil {
		return err
	}
	return in.db.Write(pb, pebble.Sync)
}
