// Package jobkey decides whether a job repeats an earlier one with the same key. It has no locks, clock or I/O.
//
// Each node stores a Record for the keys of the jobs that it has admitted. No node is responsible for a key, so a node admits a job only
// after each other node has answered that it has no such record. While it waits for those answers, it claims the key, which keeps two
// nodes from admitting it at once. Claims are only in memory, because a node that has lost one simply asks again.
//
// The tests search all orders of these steps in a model with crashes and lost notes. See also ../DESIGN.md.
package jobkey

import (
	"crypto/sha256"
	"encoding/binary"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// Hash stands for a key and a topic. It is long enough that no publisher can find another key with the same hash.
type Hash struct{ High, Low uint64 }

// HashOf returns the hash of a key on a topic.
func HashOf(topic, key string) Hash {
	var memory [256]byte
	sum := sha256.Sum256(append(append(append(memory[:0], topic...), 0), key...)) // no topic has a NUL
	return Hash{binary.BigEndian.Uint64(sum[:]), binary.BigEndian.Uint64(sum[8:])}
}

// Use is the key of one job.
type Use struct {
	Hash Hash
	// Since is the time at which the group has accepted the job.
	Since ticket.Time
}

// Repeats reports whether two jobs have the same key, and have arrived less than a window apart. It does not matter when they are
// compared, or which one was first, so a job that waits for a silent node gets the same answer as any other.
func (u Use) Repeats(other Use, window ticket.Time) bool {
	return u.Hash == other.Hash && max(u.Since, other.Since)-min(u.Since, other.Since) < window
}

// AppendBinary appends the encoding that ReadUse reads.
func (u Use) AppendBinary(b []byte) []byte {
	return fields.AppendNumbers(b, u.Hash.High, u.Hash.Low, uint64(u.Since))
}

// ReadUse reverses AppendBinary.
func ReadUse(r *fields.Reader) Use { return Use{Hash{r.Number(), r.Number()}, ticket.Time(r.Number())} }

// Record says that a job with a key was admitted.
type Record struct {
	Use
	Job message.JobID
}

// AppendValue appends all of a record but Hash.High, under which it is stored. Its times count from base, which makes them short, and
// lets a backup shift them all at once.
func (r Record) AppendValue(b []byte, base ticket.Time) []byte {
	b = binary.AppendVarint(fields.AppendNumbers(b, r.Hash.Low), int64(r.Since-base))
	return fields.AppendNumbers(b, uint64(r.Job.UnixMicro), r.Job.Digest)
}

// ReadValue reverses AppendValue.
func ReadValue(r *fields.Reader, high uint64, base ticket.Time) Record {
	hash := Hash{high, r.Number()}
	zigzag := r.Number()
	since := base + ticket.Time(int64(zigzag>>1)^-int64(zigzag&1))
	return Record{Use{hash, since}, message.JobID{UnixMicro: int64(r.Number()), Digest: r.Number()}}
}
