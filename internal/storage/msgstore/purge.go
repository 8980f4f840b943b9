package msgstore

import "bytes"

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
