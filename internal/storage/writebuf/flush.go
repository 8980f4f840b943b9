package writebuf

import (
	"encoding/binary"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2"

	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
)

// The limits for the records that stay in the buffer after a flush.
const (
	maxKeptBytes   = maxBytes / 3
	maxKeptRecords = maxRecords / 2
	// keptPerRedo keeps their redo records small. These reach a table, and Pebble holds each in memory several times.
	keptPerRedo = 64
)

// Flush is Commit, after which Pebble has all records under their own keys, and no redo record.
func (b *Buffer) Flush(write func(*pebble.Batch) error) error { return b.flush(write, false) }

// RequestFlush makes the next Commit flush as if the buffer were full.
func (b *Buffer) RequestFlush() { b.isFlushRequested = true }

// flush replaces all redo records in one atomic batch, which has three parts:
//
//  1. The deleted ranges, and then the records under their own keys.
//  2. The deletion of the redo records.
//  3. With setsBase, an empty redo record that is the new Base, and redo records with the young records, which stay in the buffer.
//
// Under load, most young records are about to be deleted. Under its own key, each would cost an insertion, a search and a deletion in Pebble.
func (b *Buffer) flush(write func(*pebble.Batch) error, setsBase bool) error {
	b.EndFinds()
	b.publish() // before the write, because an older version would hide a part of the batch
	flushed, kept := b.splitByAge()
	if !setsBase || b.isBacklog(kept) {
		flushed, kept = append(flushed, kept...), nil
	}
	pb := pebbledb.NewBatch(b.db, estimateFlushBytes(flushed, kept))
	defer func() { _ = pb.Close() }()
	b.appendRecords(pb, flushed)
	// The new redo records follow this deletion in the batch, so it does not affect them.
	if b.hasRedo {
		_ = pb.DeleteRange([]byte{b.prefix}, []byte{b.prefix + 1}, nil)
	}
	if b.hasRedo = false; setsBase {
		b.appendRedo(pb, nil)
	}
	for part := range slices.Chunk(kept, keptPerRedo) {
		b.appendRedo(pb, part)
	}
	if !pb.Empty() {
		if err := write(pb); err != nil {
			return err
		}
	}
	// Pebble now has the flushed records. Until this moment, readers had to find them in the buffer.
	b.index.keepOnly(kept)
	b.deleted = nil
	b.writtenBytes, b.freedBytes, b.isFlushRequested = 0, 0, false
	return nil
}

// isBacklog reports whether so many of the recent writes still exist that they will probably outlive the next flush too. Keeping
// them would only write them once more.
func (b *Buffer) isBacklog(young []*record) bool {
	return len(young) > maxKeptRecords || sumRedoBytes(young) > min(b.writtenBytes/2, maxKeptBytes)
}

// estimateFlushBytes errs on the high side, because a batch that grows is copied into twice the memory.
func estimateFlushBytes(flushed, kept []*record) int {
	const rangeBytes = 1 << 10
	return sumRedoBytes(flushed) + sumRedoBytes(kept) + (len(flushed)+len(kept))*binary.MaxVarintLen32 + rangeBytes
}

// splitByAge returns all records. A record is young if it was inserted after the last flush, and still exists.
func (b *Buffer) splitByAge() (others, young []*record) {
	for _, r := range b.index.byKey {
		if r.isNew && !r.wasKept && r.committed.state == present {
			young = append(young, r)
		} else {
			others = append(others, r)
		}
	}
	return others, young
}

// appendRecords adds the deleted ranges and committed records to a batch, in the order in which Pebble inserts them fastest.
func (b *Buffer) appendRecords(pb *pebble.Batch, records []*record) {
	// The ranges come first, because a record in such a range was written after its deletion.
	for _, r := range b.deleted {
		_ = pb.DeleteRange(r.lower, r.upper, nil)
	}
	slices.SortFunc(records, func(a, b *record) int { return strings.Compare(a.key, b.key) })
	var key []byte
	for _, r := range records {
		switch key = append(key[:0], r.key...); {
		case r.committed.state == present:
			_ = pb.Set(key, r.committed.value, nil)
		case r.committed.size > 0:
			_ = pb.DeleteSized(key, r.committed.size, nil)
		default:
			_ = pb.Delete(key, nil)
		}
	}
}
