package jobkey

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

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
