package message

import (
	"encoding/binary"
	"encoding/hex"
	"time"
)

// JobID identifies a job for ever. It needs the time, because a node that starts from an old copy of its disk can use the ID of a
// message again. The clock can repeat too, but both would have to do so in the same microsecond.
type JobID struct {
	// UnixMicro is on the wall clock.
	UnixMicro int64
	Digest    uint64
}

// FindJobID returns the ID of a message that a group has first received at a time in Unix microseconds.
func (m *Message) FindJobID(receivedAt int64) JobID {
	if m.Origin != nil && m.Origin.Due != 0 {
		return JobID{m.Origin.Due, m.Origin.Digest}
	}
	return JobID{receivedAt, m.ID.Digest()}
}

// CopiedAt returns the ID of the job's copy from a history, which began at a time in Unix microseconds. With 0 it returns id.
func (id JobID) CopiedAt(unixMicro int64) JobID {
	if unixMicro != 0 {
		id.UnixMicro = unixMicro
	}
	return id
}

// Time returns the time in the ID.
func (id JobID) Time() time.Time { return time.UnixMicro(id.UnixMicro) }

// String returns 32 hexadecimal digits. The time comes first, so that an index grows at its end.
func (id JobID) String() string {
	var b [16]byte
	binary.BigEndian.PutUint64(b[:], uint64(id.UnixMicro))
	binary.BigEndian.PutUint64(b[8:], id.Digest)
	return hex.EncodeToString(b[:])
}

// ParseJobID reads the result of JobID.String, in either case.
func ParseJobID(text string) (id JobID, ok bool) {
	b, err := hex.DecodeString(text)
	if err != nil || len(b) != 16 {
		return id, false
	}
	return JobID{int64(binary.BigEndian.Uint64(b)), binary.BigEndian.Uint64(b[8:])}, true
}

// JobKeyProperty is the user property with the key that a publisher has given its job.
const JobKeyProperty = "job-key"

// FindJobKey returns the value of the first JobKeyProperty, or "". p may be nil.
func (p *Properties) FindJobKey() string {
	if p == nil {
		return ""
	}
	for _, u := range p.User {
		if u.Name == JobKeyProperty {
			return u.Value
		}
	}
	return ""
}

// KeyResult collects what the groups of a message have found out about its key.
type KeyResult struct {
	// Repeats counts the groups that have had the job before. First is the ID that it has got in one of them.
	Repeats int
	First   JobID
	// IsUnchecked says that the job is stored, but is not known yet to be new or a repeat.
	IsUnchecked bool
	// IsIgnored says that a group has taken the job without regard to its key.
	IsIgnored bool
}
