package msgstore

import "sync"

// commit has the batches that share one fsync. It copies their operations into two arrays of its own. A writer can thus reuse its batch
// at once, while that is still in the processor's cache, and the committer reads memory in order.
type commit struct {
	// batches are copies, in the order of their arrival. Their operations are slices of ops, and point to the elements of entries.
	batches []Batch
	ops     []op
	entries []Entry
}

var unusedCommits = sync.Pool{New: func() any { return new(commit) }}

func newCommit() *commit { return unusedCommits.Get().(*commit) }

// add appends a copy of b.
func (c *commit) add(b *Batch) {
	first := len(c.ops)
	c.ops = append(c.ops, b.ops...)
	c.batches = append(c.batches, *b)
	added := &c.batches[len(c.batches)-1]
	added.ops, added.entries = c.ops[first:], nil
	for i := range added.ops {
		if o := &added.ops[i]; o.entry != nil {
			c.entries = append(c.entries, *o.entry)
			o.entry = &c.entries[len(c.entries)-1]
		}
	}
}

// maxCommitOps limits the memory that an unused commit keeps.
const maxCommitOps = 8192

// free lets newCommit return the commit again.
func (c *commit) free() {
	if cap(c.ops) > maxCommitOps {
		return
	}
	clear(c.batches)
	clear(c.ops)
	clear(c.entries)
	*c = commit{c.batches[:0], c.ops[:0], c.entries[:0]}
	unusedCommits.Put(c)
}

// countUrgent returns the number of batches that are not lazy.
func (c *commit) countUrgent() (n int) {
	for i := range c.batches {
		if !c.batches[i].isLazy {
			n++
		}
	}
	return n
}
