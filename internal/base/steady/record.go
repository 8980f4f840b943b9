package steady

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"time"
)

// Record is the state of a clock that a process leaves to the next one.
type Record struct {
	Time      time.Time
	WallAhead time.Duration
	Origin    Origin
	SetBack   time.Duration
}

// Record returns the present state of the clock.
func (c *Clock) Record() Record {
	c.mu.Lock()
	defer c.mu.Unlock()
	return Record{Time: c.Now(), WallAhead: c.WallAhead(), Origin: c.origin, SetBack: time.Duration(c.setBack.Load())}
}

// estimateTime returns the steady time at the start of a process. Only the wall clock can tell how long the node was down. If
// that clock was behind, it may have been corrected meanwhile, so the time in which it has caught up does not count.
func (r Record) estimateTime(wall time.Time) time.Time {
	if estimate := wall.Add(-max(r.WallAhead, 0)); estimate.After(r.Time) {
		return estimate
	}
	return r.Time
}

// An encoded Record is the format byte, its fields as big-endian integers, and a CRC-32 of all that.
const (
	recordFormat = 1
	recordSize   = 1 + 4*8 + crc32.Size
)

var errRecord = errors.New("the record of the clock is damaged or has an unknown format")

// Encode returns the stored form of r.
func (r Record) Encode() []byte {
	b := []byte{recordFormat}
	for _, n := range [...]uint64{uint64(r.Time.UnixNano()), uint64(r.WallAhead), uint64(r.Origin), uint64(r.SetBack)} {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	return binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(b))
}

// DecodeRecord is the inverse of Record.Encode.
func DecodeRecord(b []byte) (Record, error) {
	const end = recordSize - crc32.Size
	if len(b) != recordSize || b[0] != recordFormat || crc32.ChecksumIEEE(b[:end]) != binary.BigEndian.Uint32(b[end:]) {
		return Record{}, errRecord
	}
	field := func(i int) int64 { return int64(binary.BigEndian.Uint64(b[1+8*i:])) }
	return Record{Time: time.Unix(0, field(0)), WallAhead: time.Duration(field(1)), Origin: Origin(field(2)), SetBack: time.Duration(field(3))}, nil
}
