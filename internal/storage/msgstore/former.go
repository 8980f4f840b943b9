package msgstore

import (
	"fmt"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
	"github.com/mqadmin/mqadmin/internal/storage/writebuf"
)

// The files whose names begin with "former" have the write path of release 0.9, on package writebuf. A store uses it until its cluster is
// finalized, so that the node can go back, and so that a holder of that release can follow it.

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
