// Package steady provides the clock that measures all lifetimes and delays that are stored or sent to another node.
//
// A steady clock begins at the time of the wall clock, and then advances with the monotonic clock, so setting the wall clock does not
// change it. It continues across restarts, and the nodes of a cluster keep theirs equal (compare.go). Where two sources
// disagree, it takes the earlier time, because a time that is too late deletes data. Its times can therefore differ from the
// wall clock for good, and have to pass through ToWall before a user sees them.
package steady

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// tolerance is the difference between two clocks that is ignored.
	tolerance = 100 * time.Millisecond
	// minReported is the smallest step or difference that is reported to operators.
	minReported = time.Second
)

// Clock is the steady clock of a node. Its methods may be called from any goroutine. A nil Clock follows the wall clock, and
// supports the methods in this file, except for Check and Record.
type Clock struct {
	wall  func() time.Time
	log   *slog.Logger
	began time.Time    // for its monotonic reading
	base  atomic.Int64 // the time at began, in Unix nanoseconds
	// wallAhead is the lead of the wall clock in nanoseconds. It ignores changes within the tolerance, so that conversions are stable.
	wallAhead atomic.Int64
	setBack   atomic.Int64 // see Reading.SetBack

	mu       sync.Mutex // guards the fields below, and all changes to those above
	origin   Origin
	resumes  Origin        // see Reading.Resumes
	lastLead time.Duration // of the wall clock, at the last check
	lastStep Step
}

// Step is a sudden change of the wall clock.
type Step struct {
	By time.Duration // negative if the clock was set back
	At time.Time     // when it was noticed; it has a monotonic reading
}

// New returns a clock that continues from the record of the previous process, which is zero if there is none. wall may be nil for time.Now.
func New(previous Record, wall func() time.Time, log *slog.Logger) *Clock {
	if wall == nil {
		wall = time.Now
	}
	c := &Clock{wall: wall, log: log, origin: Origin(rand.Uint64()>>1 | 1), resumes: previous.Origin}
	now := wall().Round(0)
	c.began = time.Now()
	start := previous.estimateTime(now)
	c.base.Store(start.UnixNano())
	c.setBack.Store(int64(previous.SetBack))
	c.setLead(now.Sub(start))
	if by := now.Sub(previous.Time.Add(previous.WallAhead)); !previous.Time.IsZero() && by < -minReported {
		c.reportStep(by)
	}
	return c
}

// Now returns the present time. Like a stored time, it has no monotonic reading.
func (c *Clock) Now() time.Time {
	if c == nil {
		return time.Now().Round(0)
	}
	return time.Unix(0, c.base.Load()+int64(time.Since(c.began)))
}

// At returns the time of this clock at t, a result of time.Now.
func (c *Clock) At(t time.Time) time.Time {
	if c == nil {
		return t.Round(0)
	}
	return time.Unix(0, c.base.Load()+int64(t.Sub(c.began)))
}

// Millis is Now in Unix milliseconds.
func (c *Clock) Millis() int64 { return c.Now().UnixMilli() }

// Until returns the duration until a time of this clock.
func (c *Clock) Until(t time.Time) time.Duration { return t.Sub(c.Now()) }

// Wall returns the time of the wall clock.
func (c *Clock) Wall() time.Time {
	if c == nil {
		return time.Now()
	}
	return c.wall()
}

// WallAhead returns the lead of the wall clock over this clock. It is 0 unless a clock has been wrong.
func (c *Clock) WallAhead() time.Duration {
	if c == nil {
		return 0
	}
	return time.Duration(c.wallAhead.Load())
}

// ToWall converts a time of this clock to the wall clock. The zero time stays as it is.
func (c *Clock) ToWall(t time.Time) time.Time {
	if t.IsZero() {
		return t
	}
	return t.Add(c.WallAhead())
}

// MillisToWall is ToWall for Unix milliseconds.
func (c *Clock) MillisToWall(ms int64) int64 {
	if ms == 0 {
		return 0
	}
	return ms + c.WallAhead().Milliseconds()
}

// CorrectDue returns the time at which a pause really ends. A due time that is further away than the length of the pause was
// computed before the clock was set back for another node, and would stall the work that waits for it.
func (c *Clock) CorrectDue(due time.Time, pause time.Duration) time.Time {
	if !c.WasSetBack() || c.Until(due) <= pause+tolerance {
		return due
	}
	return due.Add(-time.Duration(c.setBack.Load()))
}

// WasSetBack reports whether CorrectDue can change a time.
func (c *Clock) WasSetBack() bool { return c != nil && c.setBack.Load() != 0 }

// LastStep returns the latest step of the wall clock that this process has noticed, or the zero Step.
func (c *Clock) LastStep() Step {
	if c == nil {
		return Step{}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.lastStep
}

// Check compares the clock with the wall clock, and logs a step. The caller repeats it about every second.
func (c *Clock) Check() {
	c.mu.Lock()
	defer c.mu.Unlock()
	before, wall, after := c.Now(), c.wall(), c.Now()
	if after.Sub(before) > tolerance/2 { // the goroutine was interrupted between the readings
		return
	}
	lead := wall.Sub(after)
	if by := lead - c.lastLead; by.Abs() > minReported {
		c.reportStep(by)
	}
	c.setLead(lead)
}

// setLead records the lead of the wall clock. The caller has locked mu.
func (c *Clock) setLead(lead time.Duration) {
	switch c.lastLead = lead; {
	case lead.Abs() <= tolerance:
		c.wallAhead.Store(0)
	case (lead - c.WallAhead()).Abs() > tolerance:
		c.wallAhead.Store(int64(lead.Round(time.Millisecond)))
	}
}

// reportStep records and logs a step. The caller has locked mu.
func (c *Clock) reportStep(by time.Duration) {
	c.lastStep = Step{By: by, At: time.Now()}
	c.log.Warn("the system clock has been set; sessions, messages and delays keep their remaining time, "+
		"but bans, API keys, tokens and certificates follow the new time", "by", by.Round(tolerance))
}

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
