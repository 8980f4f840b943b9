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
	"slices"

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

// Verdict is what a node knows about the key of one job.
type Verdict uint8

// The verdicts. Where the answers of several nodes differ, the highest one applies.
const (
	// New means that no answer so far stands against the job.
	New Verdict = iota
	// Contested means that another node may be about to admit the key. The job has to take part in a later round.
	Contested
	// Repeat means that a job with the key was admitted.
	Repeat
)

// Finding is the verdict on one job of a round.
type Finding struct {
	Verdict Verdict
	// First is the job that a Repeat repeats.
	First message.JobID
}

// Round has the jobs about which a node is asking the others, and claims their keys until Reset. The zero value claims nothing.
type Round struct {
	uses     []Use
	findings []Finding
	// claims has true for a key that was given up to another node.
	claims map[Hash]bool
	// answered are the nodes whose records have been looked at during the round, by themselves or by the holder of their replica.
	answered []message.NodeID
}

// Reset ends the round.
func (r *Round) Reset() {
	clear(r.claims)
	*r = Round{r.uses[:0], r.findings[:0], r.claims, r.answered[:0]}
}

// Add claims the key of one more job, before the round's question is sent.
func (r *Round) Add(u Use) {
	if r.claims == nil {
		r.claims = map[Hash]bool{}
	}
	r.claims[u.Hash] = false
	r.uses, r.findings = append(r.uses, u), append(r.findings, Finding{})
}

// Uses returns the question: the keys in the order of Add.
func (r *Round) Uses() []Use { return r.uses }

// Defend decides about a key that another node asks for, and for which this node has no record. It returns Contested if this round keeps
// its claim. The node with the lower ID wins, so one of two rounds always goes ahead.
func (r *Round) Defend(key Hash, self, asker message.NodeID) Verdict {
	hasYielded, isClaimed := r.claims[key]
	switch {
	case !isClaimed || hasYielded:
		return New
	case self < asker:
		return Contested
	}
	r.claims[key] = true
	return New
}

// Record adds the finding of another node about the job at an index.
func (r *Round) Record(index uint64, f Finding) {
	if index < uint64(len(r.findings)) && f.Verdict > r.findings[index].Verdict {
		r.findings[index] = f
	}
}

// RecordAnswer follows all findings from the records of a node.
func (r *Round) RecordAnswer(node message.NodeID) {
	if !r.HasAnswer(node) {
		r.answered = append(r.answered, node)
	}
}

// HasAnswer reports whether RecordAnswer was called for a node.
func (r *Round) HasAnswer(node message.NodeID) bool { return slices.Contains(r.answered, node) }

// Judge returns the result for the job at an index, once all other nodes have answered. The caller then looks at its own records. If they
// lack the key too, it stores one and admits the job, before it answers any further question.
func (r *Round) Judge(index int) Finding {
	f := r.findings[index]
	if f.Verdict == New && r.claims[r.uses[index].Hash] {
		f.Verdict = Contested
	}
	return f
}

// Filter is a Bloom filter for keys, which spares most new keys a search in the store. Each key sets a few bits in two words, and most
// tests read only the first one. With as many keys as it was made for, it is wrong about one new key in 3,000. That has to be so rare
// because a key is tested against all filters of its window, and a search takes as long as several jobs.
type Filter []uint64

const (
	bitsPerKey    = 20
	probesPerWord = 5
)

// SizeFilter returns the memory of a filter for some keys, in bytes.
func SizeFilter(keys int) int { return 8 * (keys*bitsPerKey/64 + 1) }

// NewFilter returns an empty filter for some keys.
func NewFilter(keys int) Filter { return make(Filter, SizeFilter(keys)/8) }

// locate uses one half of a hash.
func (f Filter) locate(half uint64) (word *uint64, mask uint64) {
	for i := range probesPerWord {
		mask |= 1 << (half >> (6 * i) % 64)
	}
	return &f[(half>>32)*uint64(len(f))>>32], mask
}

// Add adds a key to a filter that is not nil.
func (f Filter) Add(key Hash) {
	for _, half := range [...]uint64{key.High, key.Low} {
		word, mask := f.locate(half)
		*word |= mask
	}
}

// MayHave returns false only for a key that was not added. The nil filter may have any key.
func (f Filter) MayHave(key Hash) bool { return f == nil || f.has(key.High) && f.has(key.Low) }

func (f Filter) has(half uint64) bool {
	word, mask := f.locate(half)
	return *word&mask == mask
}
