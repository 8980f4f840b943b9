package steady

import (
	"encoding/binary"
	"math"
	"time"
)

// Origin identifies an uninterrupted measurement of time. Clocks with the same Origin were equal once, and at least one process has
// been running ever since. It is never 0.
type Origin uint64

// anyOrigin is Reading.Resumes of a node that has no stored times.
const anyOrigin Origin = math.MaxUint64

// Reading is the state of a clock that one node sends to another.
type Reading struct {
	Time   int64 // Unix nanoseconds
	Origin Origin
	// Resumes is 0 once the clock is confirmed. Until then Time is an estimate, and the node takes the time of any confirmed clock
	// with this Origin, because that clock has measured how long the node was down.
	Resumes Origin
	// SetBack is the sum of the corrections that clocks of the cluster have made after they were confirmed.
	SetBack time.Duration
}

// AppendTo appends the encoding of r.
func (r Reading) AppendTo(b []byte) []byte {
	for _, n := range [...]uint64{uint64(r.Time), uint64(r.Origin), uint64(r.Resumes), uint64(r.SetBack)} {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	return b
}

// DecodeReading decodes the beginning of b. It returns the zero Reading if b is too short.
func DecodeReading(b []byte) (r Reading) {
	if _, err := binary.Decode(b, binary.BigEndian, &r); err != nil {
		return Reading{}
	}
	return r
}

// follows reports whether the node of r takes the time of other, even if that is later.
func (r Reading) follows(other Reading) bool {
	return other.Resumes == 0 && (r.Resumes == anyOrigin || r.Resumes == other.Origin)
}

// Read returns the present state of the clock.
func (c *Clock) Read() Reading {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.readLocked()
}

func (c *Clock) readLocked() Reading {
	return Reading{Time: c.Now().UnixNano(), Origin: c.origin, Resumes: c.resumes, SetBack: time.Duration(c.setBack.Load())}
}

// Compare adjusts the clock to that of another member, which was read at most maxAge ago. Both nodes have to call it. Unless one of them
// resumes the measurement of the other, the clock that is ahead is set back.
func (c *Clock) Compare(node string, other Reading, maxAge time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	own := c.readLocked()
	if other.Origin == 0 || other.follows(own) {
		return
	}
	behind := time.Duration(other.Time - own.Time) // at least
	ahead := -behind - maxAge                      // at least
	switch {
	case own.follows(other):
		c.origin = other.Origin
		if behind > tolerance {
			c.adjust(node, behind)
		} else if ahead > tolerance {
			c.adjust(node, -ahead)
		}
	case ahead > tolerance:
		c.origin = other.Origin
		c.adjust(node, -ahead)
		c.setBack.Add(int64(ahead))
	case behind <= tolerance:
		c.origin = min(c.origin, other.Origin)
	}
	c.setBack.Store(max(c.setBack.Load(), int64(other.SetBack)))
	if other.Resumes == 0 {
		c.resumes = 0
	}
}

// adjust sets the clock. The caller has locked mu.
func (c *Clock) adjust(node string, by time.Duration) {
	c.base.Add(int64(by))
	c.setLead(c.lastLead - by)
	if by.Abs() > minReported {
		c.log.Warn("the clocks of two nodes differ; this node now measures expiry with the time of the other one, so that nothing expires early; "+
			"synchronize the system clocks with NTP", "node", node, "difference", by.Round(tolerance))
	}
}

// Confirm ends the time in which the clock may be set forward. It has to precede the first use of the clock for a time that is stored.
func (c *Clock) Confirm() { c.setResumes(0) }

// Yield makes the clock take the time of the next member that it is compared with, until Confirm is called. It is for a node that
// joins a cluster and has no stored times, so that its wrong clock does not set the cluster back.
func (c *Clock) Yield() { c.setResumes(anyOrigin) }

func (c *Clock) setResumes(o Origin) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.resumes = o
}

// IsConfirmed reports whether the clock can no longer be set forward.
func (c *Clock) IsConfirmed() bool { return c.Read().Resumes == 0 }
