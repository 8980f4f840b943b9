package msgstore

import (
	"encoding/binary"
	"errors"
)

// maxWriteBytes limits the batches that become one write, by Batch.Bytes. A larger batch is written alone.
const maxWriteBytes = 4 << 20

// applyCommit writes the batches of a commit, and stores their results in errs. If sync is set, the last write may wait for the disk.
func (in *instance) applyCommit(batches []Batch, errs []error, sync bool) {
	for len(batches) > 0 {
		n, size := 1, batches[0].bytes
		for ; n < len(batches) && size+batches[n].bytes <= maxWriteBytes; n++ {
			size += batches[n].bytes
		}
		if in.journal != nil {
			in.journal.promoteBeforeHuge(&batches[0])
		}
		in.apply(batches[:n], errs[:n], sync && n == len(batches))
		batches, errs = batches[n:], errs[n:]
	}
}

// apply makes one write of several batches. If one of them fails, it writes them one by one, so that the others succeed.
func (in *instance) apply(batches []Batch, errs []error, sync bool) {
	err := in.build(batches, errs)
	if err == nil {
		in.path.write(sync)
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
	defer in.path.EndFinds()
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
			in.path.requestFlush()
		}
		for k := range b.ops {
			if err := in.operation(&b.ops[k]); err != nil {
				in.nextQueue = queues
				return err
			}
		}
	}
	in.finishBuild()
	if in.nextQueue != queues {
		in.path.Set(appendName(in.key[:0], keyStore, storeQueue), binary.BigEndian.AppendUint64(nil, in.nextQueue))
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

// finishBuild adds the writes that the operations have left for the end.
func (in *instance) finishBuild() {
	for _, h := range in.used {
		in.writeNote(h)
		if !h.isChanged {
			continue
		}
		in.catchUp(h)
		if in.key = appendSessionKey(in.key[:0], keyHeader, h.sid); h.exists {
			in.val = h.appendBinary(in.val[:0])
			in.path.Set(in.key, in.val)
		} else {
			in.path.Delete(in.key)
		}
	}
	in.deleteReleased()
}

// countWrite is called by the writePath for each write.
func (in *instance) countWrite(size int) {
	in.s.n.written.Add(size)
	in.s.CountWritten(size)
	if in.s.isAwaitingLog() && in.path.countUnsent() > maxEarlyChanges { // the replica gets a snapshot instead
		in.stopCollecting()
	}
}

// maxEarlyChanges limits the bytes that are collected for a Log that is not set yet.
const maxEarlyChanges = 32 << 20
