package writebuf

import (
	"encoding/binary"
	"fmt"
	"math/bits"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"

	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
)

// Base identifies the flush that the redo records of a database follow. A database and a copy of it that have the same
// Base differ only in their redo records. It is the number of the first redo record, or 0 if it is unknown.
type Base uint64

// ReadBase returns the Base of a database.
func ReadBase(db pebbledb.Reader, prefix byte) (base Base, err error) {
	err = db.Scan([]byte{prefix}, []byte{prefix + 1}, false, func(key, _ []byte) (bool, error) {
		if n := binary.BigEndian.Uint64(key[1:]); n > 1 { // older versions begin with 1 after every flush
			base = Base(n)
		}
		return false, nil
	})
	return base, err
}

// nextRedoKey returns the key for a new redo record. The clock keeps a later process from using a Base again.
func (b *Buffer) nextRedoKey() []byte {
	if b.lastRedo++; !b.hasRedo {
		b.hasRedo, b.lastRedo = true, max(b.lastRedo, uint64(time.Now().UnixNano()))
	}
	return binary.BigEndian.AppendUint64([]byte{b.prefix}, b.lastRedo)
}

// needsRedo is false for a record that has come and gone since the last commit.
func (r *record) needsRedo() bool {
	return r.latest.state == present || r.committed.state == present || !r.isNew
}

// appendRedo adds a redo record with the latest versions of records to pb. Its value has the format of a Pebble batch, and is
// encoded in place, because a second batch would copy every payload once more.
func (b *Buffer) appendRedo(pb *pebble.Batch, records []*record) {
	key := b.nextRedoKey()
	op := pb.SetDeferred(len(key), batchrepr.HeaderLen+sumRedoBytes(records))
	copy(op.Key, key)
	redo, count := op.Value[:batchrepr.HeaderLen], uint32(0)
	for _, r := range records {
		switch {
		case r.latest.state == present:
			redo = appendField(append(redo, byte(pebble.InternalKeyKindSet)), r.key)
			redo = appendField(redo, r.latest.value)
			count++
		case r.needsRedo():
			redo = appendField(append(redo, byte(pebble.InternalKeyKindDelete)), r.key)
			count++
		}
	}
	// The header is written last, when the count is known. A replay assigns its own sequence numbers.
	batchrepr.SetSeqNum(redo, 0)
	batchrepr.SetCount(redo, count)
}

func appendField[T string | []byte](b []byte, field T) []byte {
	return append(binary.AppendUvarint(b, uint64(len(field))), field...)
}

// sumRedoBytes returns exactly the number of bytes that appendRedo writes after the header.
func sumRedoBytes(records []*record) (sum int) {
	fieldBytes := func(n int) int { return (bits.Len(uint(n)|1)+6)/7 + n }
	for _, r := range records {
		switch {
		case r.latest.state == present:
			sum += 1 + fieldBytes(len(r.key)) + fieldBytes(len(r.latest.value))
		case r.needsRedo():
			sum += 1 + fieldBytes(len(r.key))
		}
	}
	return sum
}

// Load reads the redo records of the database into an empty buffer. Unlike Recover, it writes nothing.
func (b *Buffer) Load() error {
	defer b.publish()
	return pebbledb.Direct{Reader: b.db}.Scan([]byte{b.prefix}, []byte{b.prefix + 1}, false, func(key, value []byte) (bool, error) {
		b.hasRedo, b.lastRedo = true, binary.BigEndian.Uint64(key[1:])
		if err := b.replay(value); err != nil {
			return false, fmt.Errorf("redo record %x: %w", key[1:], err)
		}
		return true, nil
	})
}

func (b *Buffer) replay(redo []byte) error {
	var writes pebble.Batch
	if err := writes.SetRepr(redo); err != nil {
		return err
	}
	for r := writes.Reader(); ; {
		switch kind, key, value, ok, err := r.Next(); {
		case !ok:
			return err
		case kind == pebble.InternalKeyKindSet:
			b.Set(key, value)
		case kind == pebble.InternalKeyKindDelete:
			b.Delete(key)
		default:
			return pebble.ErrInvalidBatch
		}
	}
}

// LastRedo returns the number of the last redo record. It is below the Base once that record has been flushed.
func (b *Buffer) LastRedo() uint64 { return b.lastRedo }
