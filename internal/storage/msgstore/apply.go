package msgstore

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/young"
)

// Bounds of the committer's caches, in entries. A miss costs a read.
const (
	maxHeaders = 16384
	// seekAfter is how many dequeues may leave the head of a queue where it is
	// before the committer looks where the queue begins by now.
	seekAfter = 256
	// maxScratch is the size up to which the memory for encoding is used again.
	maxScratch = 1 << 20
)

// state is the part of an instance that belongs to the committer, and has no lock. Its caches may include the write that is being built,
// so reset empties them whenever a write is discarded.
type state struct {
	path     writePath
	journal  *journalPath  // path, if the store has a journal
	format   byte          // of the store
	isSynced bool          // all writes are on the disk
	syncTime time.Duration // of the last write that waited for the disk
	// nextQueue is the number that the next new queue gets. Numbers are never used again, so a new session cannot meet the records of a
	// deleted one.
	nextQueue uint64
	headers   map[message.SessionID]*cachedHeader
	bodies    bodies
	// purges has the numbers of deleted queues whose records are still to be removed, a few between two commits.
	purges []uint64
	// busy is a closed channel. The committer selects on it while it has a purge to do.
	busy    chan struct{}
	deleted atomic.Int64 // bytes deleted since Pebble's last flush

	// These two fields belong to the write that is being built. used has the headers that it has touched, and dropped the queues that it
	// deletes.
	used    []*cachedHeader
	dropped []uint64 // queues to purge
	// key, val and body are memory for encoding.
	key, val, body []byte
}

// cachedHeader is the committer's copy of a queue's header. It describes only the part of the queue that is in Pebble.
type cachedHeader struct {
	header
	sid message.SessionID
	// exists is false if the queue is known not to exist.
	exists bool
	// stray counts the dequeues that have not moved head, because they were out of order. When it reaches seekAt, catchUp searches for the
	// first record that is left.
	stray  int
	seekAt int // how many of them make the committer look
	// storedInbound has the packet identifiers of the inbound records in Pebble. It is nil until they are needed.
	storedInbound map[uint16]struct{}

	// The other fields belong to the write that is being built, and are zero unless the header is in state.used.
	isUsed, isChanged bool
	note              pendingNote
	// ref names the queue in the operations of a journalPath, and hasNewItem says that those have added a message.
	ref        young.Ref
	hasNewItem bool
}

// reset discards the write that is being built, and the caches.
func (in *instance) reset() {
	in.path.Discard()
	in.headers = map[message.SessionID]*cachedHeader{}
	in.bodies = newBodies()
	in.used = nil
	in.dropped = nil
}

// load reads the state of the committer.
func (in *instance) load() (err error) {
	path, stored, err := in.openPath()
	if err != nil {
		return err
	}
	in.setPath(path)
	in.isSynced = true
	in.busy = make(chan struct{})
	close(in.busy)
	if in.nextQueue, err = in.loadNextQueue(); err != nil {
		return err
	}
	in.resumeCopying(stored)
	if err := in.unseal(); err != nil {
		return err
	}
	return each(in.path, []byte{keyPurge}, []byte{keyPurge + 1}, func(key, _ []byte) (bool, error) {
		in.purges = append(in.purges, keySeq(key))
		return true, nil
	})
}

func (in *instance) loadNextQueue() (uint64, error) {
	switch v, err := value(in.path, appendName(nil, keyStore, storeQueue)); {
	case err != nil:
		return 0, err
	case v == nil:
		return 1, nil
	case len(v) != 8:
		return 0, ErrCorrupt
	default:
		return binary.BigEndian.Uint64(v), nil
	}
}

// header returns the header of the session, making one if create is set; else
// nil for none.
func (in *instance) header(sid message.SessionID, create bool) (*cachedHeader, error) {
	h, ok := in.headers[sid]
	if !ok {
		h = &cachedHeader{sid: sid, seekAt: seekAfter}
		in.key = appendSessionKey(in.key[:0], keyHeader, sid)
		v, closer, err := in.path.Get(in.key)
		switch {
		case err == nil:
			h.header, err = decodeHeader(v)
			if err = firstError(err, closer.Close()); err != nil {
				return nil, fmt.Errorf("session %q: %w", sid, err)
			}
			h.exists = true
		case !errors.Is(err, pebble.ErrNotFound):
			return nil, err
		}
		in.headers[sid] = h
	}
	if !h.exists {
		if !create {
			return nil, nil //nolint:nilnil // none is no error
		}
		h.header = header{queue: in.nextQueue}
		h.exists, h.stray, h.seekAt, h.storedInbound = true, 0, seekAfter, nil
		in.nextQueue++
		in.touch(h)
	}
	return h, nil
}

// use notes that the write which is being built has data in a header.
func (in *instance) use(h *cachedHeader) {
	if !h.isUsed {
		h.isUsed = true
		in.used = append(in.used, h)
	}
}

// touch notes that the header must be written with the batch.
func (in *instance) touch(h *cachedHeader) {
	in.use(h)
	h.isChanged = true
}

// findRecord returns the record at seq of a queue, whose entry may be incomplete. Its body is valid until the next call of
// findRecord or place.
func (in *instance) findRecord(queue, seq uint64) (r record, exists bool, err error) {
	in.key = appendQueueKey(in.key[:0], queue, seq)
	v, exists, err := in.path.Find(in.key)
	if !exists {
		return r, false, err
	}
	in.body = append(in.body[:0], v...)
	r, err = (&decoder{Rest: in.body, skipsText: true}).record()
	if err != nil {
		return r, false, fmt.Errorf("queue %d, sequence %d: %w", queue, seq, err)
	}
	return r, true, nil
}

// finishWrite trims the caches after a write.
func (in *instance) finishWrite() {
	if cap(in.body) > maxScratch || cap(in.val) > maxScratch {
		in.body, in.val = nil, nil
	}
	for _, h := range in.used {
		h.isUsed, h.isChanged, h.ref, h.hasNewItem = false, false, 0, false
		if !h.exists {
			delete(in.headers, h.sid)
		}
	}
	in.used = in.used[:0]
	in.purges = append(in.purges, in.dropped...)
	in.dropped = in.dropped[:0]
	for sid := range in.headers {
		if len(in.headers) <= maxHeaders {
			break
		}
		delete(in.headers, sid)
	}
	in.bodies.trim(cmp.Or(in.s.c.cachedBodies, maxBodies))
}

// catchUp moves the head of a queue that was dequeued out of order. While the head stays where it is, it looks ever less often.
func (in *instance) catchUp(h *cachedHeader) {
	if !h.exists || h.stray < h.seekAt {
		return
	}
	lower := appendQueueKey(nil, h.queue, h.head)
	h.stray, h.seekAt = 0, 2*h.seekAt
	_ = each(in.path, lower, after(lower[:9]), func(key, _ []byte) (bool, error) { // an error shows again where it matters
		if keySeq(key) > h.head {
			h.head, h.seekAt = keySeq(key), seekAfter
		}
		return false, nil
	})
}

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

// purgeChunk is the number of records of a deleted queue that are deleted between two commits, so
// that a long queue delays no batch.
const purgeChunk = 256

// purge deletes the next records of the first deleted queue. After a crash the purge record of the
// queue continues it.
func (in *instance) purge() {
	in.shortenJournal()
	queue := in.purges[0]
	n, err := in.purgeQueue(queue)
	if in.db.Err() != nil {
		return
	}
	if err != nil {
		in.reset()
		in.s.log.Error("message store cannot remove the queue of a deleted session", "queue", queue, "error", err)
	}
	in.s.n.purged.Add(n)
	if err != nil || n < purgeChunk {
		in.purges = in.purges[1:]
	}
}

// purgeQueue drops up to purgeChunk records in one batch, and all that is left
// with the last of them.
func (in *instance) purgeQueue(queue uint64) (n int, err error) {
	defer in.path.EndFinds()
	prefix := appendQueueRange(nil, keyQueue, queue)
	end, isLast := after(prefix), true
	err = each(in.path, prefix, end, func(key, v []byte) (bool, error) {
		if n == purgeChunk {
			end, isLast = bytes.Clone(key), false
			return false, nil
		}
		n++
		r, err := decodeRecord(v)
		if err != nil {
			in.s.log.Error("skipping an unreadable record in the queue of a deleted session", "queue", queue, "sequence", keySeq(key), "error", err)
			return true, nil
		}
		return true, in.letGo(&r, queue, keySeq(key))
	})
	if err != nil {
		return 0, err
	}
	in.deleteReleased()
	in.path.ClearRange(prefix, end)
	if isLast {
		for _, kind := range []byte{keyInbound, keyDedup, keyFilter, keyNote} {
			keys := appendQueueRange(nil, kind, queue)
			in.path.ClearRange(keys, after(keys))
		}
		in.path.Delete(appendQueueRange(nil, keyPurge, queue))
	}
	in.path.write(false)
	return n, nil
}
