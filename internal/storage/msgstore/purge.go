package msgstore

import (
	"fmt"

	"github.com/cockroachdb/pebble/v2"
)

// purgeChunk is the number of records of a deleted queue that are deleted between two groups, so
// that a long queue delays no batch.
const purgeChunk = 256

// purge deletes the next records of the first deleted queue. After a crash the purge record of the
// queue continues it.
func (in *instance) purge() {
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
func (in *instance) purgeQueue(queue uint64) (int, error) {
	pb := in.db.NewBatch()
	defer func() { _ = pb.Close() }()
	prefix := appendQueueRange(nil, keyQueue, queue)
	it, err := in.db.NewIter(&pebble.IterOptions{LowerBound: prefix, UpperBound: after(prefix)})
	if err != nil {
		return 0, err
	}
	n, end := 0, after(prefix)
	for ok := it.First(); ok; ok = it.Next() {
		if n == purgeChunk {
			end = append([]byte(nil), it.Key()...)
			break
		}
		n++
		r, derr := decodeRecord(it.Value())
		if derr != nil {
			in.s.log.Error("skipping an unreadable record in the queue of a deleted session", "queue", queue, "sequence", keySeq(it.Key()), "error", derr)
			continue
		}
		if err = in.letGo(pb, &r, queue, keySeq(it.Key())); err != nil {
			break
		}
	}
	more := it.Valid() && err == nil
	if err = firstError(err, it.Close()); err != nil {
		return 0, err
	}
	if err := in.purgeRanges(pb, prefix, end, queue, !more); err != nil {
		return 0, err
	}
	return n, in.write(pb, false)
}

func (in *instance) purgeRanges(pb *pebble.Batch, start, end []byte, queue uint64, last bool) error {
	if err := pb.DeleteRange(start, end, nil); err != nil {
		return fmt.Errorf("dropping records: %w", err)
	}
	if !last {
		return nil
	}
	for _, kind := range []byte{keyInbound, keyDedup, keyFilter} {
		keys := appendQueueRange(nil, kind, queue)
		if err := pb.DeleteRange(keys, after(keys), nil); err != nil {
			return fmt.Errorf("could not delete the stored state of a session: %w", err)
		}
	}
	return pb.Delete(appendQueueRange(nil, keyPurge, queue), nil)
}
