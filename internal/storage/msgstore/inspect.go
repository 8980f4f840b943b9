package msgstore

import (
	"errors"
	"fmt"
	"math"

	"github.com/cockroachdb/pebble/v2"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
)

// Inspection limits the memory that InspectQueue uses.
type Inspection struct {
	// MaxPayload is the number of bytes of each payload that are returned.
	MaxPayload int
	// MaxMessage is the encoded size of the largest message that may be read; 0 is no limit.
	// Pebble loads a value as a whole, even if only its first bytes are needed.
	MaxMessage int
	// BeforeRead, if set, is called with the total size of the messages that are read next. It may block,
	// and its error ends the inspection.
	BeforeRead func(size int) error
}

// Inspected is a stored message without its properties. Its payload may be truncated.
type Inspected struct {
	Stored
	// PayloadSize is the size of the whole payload.
	PayloadSize int
}

// ErrMessageTooLarge is returned by InspectQueue when it reaches a message above Inspection.MaxMessage.
var ErrMessageTooLarge = errors.New("the message is too large to inspect")

// inspectedRecords is the number of queue records that InspectQueue lists at a time.
const inspectedRecords = 256

// listedRecord is a queue record that no longer refers to Pebble's memory.
type listedRecord struct {
	record
	key []byte
}

// InspectQueue calls fn with the messages of the session's queue from sequence from on, oldest first, until fn
// returns false. Nothing is locked during fn. It is meant for the admin API: unlike ReadQueue, it copies only
// the parts that the caller asks for, and does not let the block cache grow.
func (s *Store) InspectQueue(sid message.SessionID, from uint64, how Inspection, fn func(Inspected) bool) error {
	var records []listedRecord
	for {
		if len(records) == 0 {
			var err error
			if records, err = s.listRecords(sid, from); err != nil || len(records) == 0 {
				return err
			}
			from = keySeq(records[len(records)-1].key) + 1
		}
		n, size := how.nextChunk(records)
		if n == 0 {
			return fmt.Errorf("%w: it has %d bytes", ErrMessageTooLarge, records[0].size)
		}
		if how.BeforeRead != nil {
			if err := how.BeforeRead(size); err != nil {
				return err
			}
		}
		chunk, err := s.inspectRecords(records[:n], how.MaxPayload)
		if err != nil {
			return err
		}
		for _, m := range chunk {
			if !fn(m) {
				return nil
			}
		}
		records = records[n:]
	}
}

// nextChunk returns the number and total size of the messages that are read together: those that fit into
// PageBytes, or one larger message. The number is 0 if the first message exceeds MaxMessage.
func (how Inspection) nextChunk(records []listedRecord) (n, size int) {
	for _, r := range records {
		if how.MaxMessage > 0 && r.size > how.MaxMessage || n > 0 && size+r.size > PageBytes {
			break
		}
		n, size = n+1, size+r.size
	}
	return n, size
}

// readOnce is read for data that will not be needed again.
func (s *Store) readOnce(doing string, fn func(db pebbledb.Reader) error) error {
	return s.read(doing, func(db pebbledb.Reader) error {
		cached := s.cache.Size()
		err := fn(db)
		if s.cache.Size() > max(cached, smallCache) {
			s.shrinkCache(cached)
		}
		return err
	})
}

// listRecords returns the next records of a queue without reading their shared messages.
func (s *Store) listRecords(sid message.SessionID, from uint64) (records []listedRecord, err error) {
	err = s.readOnce("inspecting queue", func(db pebbledb.Reader) error {
		h, ok, err := readHeader(db, sid)
		if err != nil || !ok {
			return err
		}
		size := 0
		return each(db, appendQueueKey(nil, h.queue, max(from, h.head)), appendQueueKey(nil, h.queue, math.MaxUint64), func(key, v []byte) (bool, error) {
			r, err := decodeRecord(append([]byte{}, v...))
			records, size = append(records, listedRecord{r, append([]byte{}, key...)}), size+len(v)
			return len(records) < inspectedRecords && size < PageBytes, err
		})
	})
	return records, err
}

// inspectRecords reads the messages of records. It skips those that were dequeued after they were listed.
func (s *Store) inspectRecords(records []listedRecord, maxPayload int) (out []Inspected, err error) {
	err = s.readOnce("inspecting queue", func(db pebbledb.Reader) error {
		for _, r := range records {
			m, err := r.inspect(db, maxPayload)
			if err != nil {
				return fmt.Errorf("sequence %d: %w", m.Seq, err)
			}
			if m.Message != nil {
				out = append(out, m)
			}
		}
		return nil
	})
	return out, err
}

func (r *listedRecord) inspect(db pebbledb.Reader, maxPayload int) (m Inspected, err error) {
	m.Seq, m.Entry = keySeq(r.key), r.entry
	body, splitBytes := r.body, 0
	if r.shared {
		v, closer, err := db.Get(appendMessageKey(nil, r.id))
		if errors.Is(err, pebble.ErrNotFound) {
			return m, checkDequeued(db, r.key, r.id)
		}
		if err != nil {
			return m, err
		}
		defer closer.Close()
		if body, splitBytes, err = parseBody(v); err != nil {
			return m, err
		}
	}
	if m.Message, m.PayloadSize, err = message.DecodePreview(body, maxPayload); err != nil {
		return m, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	if splitBytes == 0 {
		return m, nil
	}
	m.PayloadSize = splitBytes
	if m.Message.Payload, err = readParts(db, r.id, min(splitBytes, max(maxPayload, 0))); m.Message.Payload == nil {
		m.Message = nil
		return m, firstError(err, checkDequeued(db, r.key, r.id))
	}
	return m, nil
}
