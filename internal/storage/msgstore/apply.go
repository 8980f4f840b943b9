package msgstore

import (
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// maxWriteBytes limits the batches that become one write, by Batch.Bytes. A larger batch is written alone.
const maxWriteBytes = 4 << 20

// applyGroup passes the batches of a group to Pebble, and stores their results in errs. If sync is set, the last write waits for the disk.
func (in *instance) applyGroup(batches []Batch, errs []error, sync bool) {
	for len(batches) > 0 {
		n, size := 1, batches[0].bytes
		for ; n < len(batches) && size+batches[n].bytes <= maxWriteBytes; n++ {
			size += batches[n].bytes
		}
		in.apply(batches[:n], errs[:n], sync && n == len(batches))
		batches, errs = batches[n:], errs[n:]
	}
}

// apply makes one write of several batches. If one of them fails, it writes them one by one, so that the others succeed.
func (in *instance) apply(batches []Batch, errs []error, sync bool) {
	err := in.build(batches, errs)
	if err == nil {
		in.write(sync)
		return
	}
	in.reset()
	switch {
	case len(batches) > 1:
		for i := range batches {
			in.apply(batches[i:i+1], errs[i:i+1], false)
		}
	case errors.Is(err, ErrCorrupt) || errors.Is(err, ErrFormat):
		errs[0] = err
	case batches[0].isSubmitted: // no later batch may succeed before it
		in.db.Fail(err)
	default:
		errs[0] = unavailable(err)
	}
}

// build translates batches into writes of records. It skips those that the store refuses, and sets their errs.
func (in *instance) build(batches []Batch, errs []error) error {
	defer in.records.EndFinds()
	queues := in.nextQueue
	for i := range batches {
		b := &batches[i]
		if errs[i] == nil && b.grows && !b.isSubmitted {
			errs[i] = in.checkRoom()
		}
		if errs[i] != nil {
			continue
		}
		if b.flushes {
			in.records.RequestFlush()
		}
		for k := range b.ops {
			if err := in.operation(&b.ops[k]); err != nil {
				in.nextQueue = queues
				return err
			}
		}
	}
	in.buildHeaders()
	in.deleteReleased()
	if in.nextQueue != queues {
		in.records.Set(appendName(in.key[:0], keyStore, storeQueue), binary.BigEndian.AppendUint64(nil, in.nextQueue))
	}
	return nil
}

// checkRoom returns the error for a batch that adds data, or nil if the store accepts such batches.
func (in *instance) checkRoom() error {
	switch {
	case in.s.loadDiskState() >= diskFull:
		in.s.n.refused.Inc()
		return ErrDiskFull
	case in.refuses:
		return ErrNoCopy
	}
	return nil
}

// buildHeaders writes the headers that changed.
func (in *instance) buildHeaders() {
	for _, h := range in.touched {
		in.writeNote(h)
		in.catchUp(h)
		if in.key = appendSessionKey(in.key[:0], keyHeader, h.sid); h.exists {
			in.val = h.appendBinary(in.val[:0])
			in.records.Set(in.key, in.val)
		} else {
			in.records.Delete(in.key)
		}
	}
}

// write passes the built records to Pebble and updates the caches. A failure shows in db.Err.
func (in *instance) write(sync bool) {
	commit := in.records.Commit
	if in.format < formatTickets {
		commit = in.records.Flush
	}
	if commit(func(pb *pebble.Batch) error { return in.writeBatch(pb, sync) }) == nil {
		in.finishWrite()
	}
}

// flushRecords leaves no record in the write buffer. A failure shows in db.Err.
func (in *instance) flushRecords() {
	_ = in.records.Flush(func(pb *pebble.Batch) error { return in.writeBatch(pb, false) })
}

// maxEarlyChanges limits the bytes that are collected for a Log that is not set yet.
const maxEarlyChanges = 32 << 20

// writeBatch applies a batch to the database, and adds it to the changes for the replica.
func (in *instance) writeBatch(pb *pebble.Batch, sync bool) error {
	if err := in.markChanged(pb); err != nil {
		in.db.Fail(err)
	}
	if in.changes != nil {
		if err := in.collectChanges(pb); err != nil {
			in.db.Fail(err)
		}
		if in.changes.Len() > maxEarlyChanges && in.s.isAwaitingLog() { // the replica gets a snapshot instead
			in.previous, in.changes = 0, nil
		}
	}
	in.s.n.written.Add(pb.Len())
	in.s.CountWritten(pb.Len())
	if in.isSynced = sync; sync {
		defer in.recordSyncTime(time.Now())
	}
	return in.db.Write(pb, &pebble.WriteOptions{Sync: sync})
}

// collectChanges leaves room after a large write, because appending the end of the group would otherwise copy all changes again.
func (in *instance) collectChanges(pb *pebble.Batch) error {
	const groupEndBytes = 256
	if pb.Len() > groupEndBytes {
		if err := in.changes.SetRepr(slices.Grow(in.changes.Repr(), pb.Len()+groupEndBytes)); err != nil {
			return err
		}
	}
	return in.changes.Apply(pb, nil)
}
