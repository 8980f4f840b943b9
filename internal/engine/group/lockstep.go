package group

import (
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// One member of a sink is always between two batches. The index would pass the whole backlog to find jobs for it, so each job would be read
// twice, and deleted out of turn. As long as its oldest job keeps changing, such a sink therefore gets the jobs in the order of their age. If a
// member or a topic stops, the others pass it at a later tick.

// lockstepLookAhead is the number of jobs in the index while the members are in lockstep.
const lockstepLookAhead = 2048

// lockstep is the state of that rule in one partition.
type lockstep struct {
	isOn bool
	// oldest has been the time of the oldest waiting job at least since oldestSince.
	oldest, oldestSince ticket.Time
}

func (p *partition) reviewLockstep(tx *txn.Tx) {
	l := &p.lockstep
	if !p.declared.BatchesInOrder() {
		l.isOn = false
		return
	}
	if oldest := p.findOldestHead((*segment).isWaiting); oldest != l.oldest || p.topics.Len() == 0 {
		l.oldest, l.oldestSince = oldest, tx.Time()
	}
	l.isOn = tx.Time()-l.oldestSince < toTicketTime(tickInterval)
}

// isAheadOfLockstep reports whether the index has enough jobs for now, or would have to read some that do not fit into the memory.
func (p *partition) isAheadOfLockstep(s *segment) bool {
	if !p.lockstep.isOn {
		return false
	}
	isBeyondFront := !s.CanLoad() && len(s.Front()) > 0 && len(s.FrontAfter(s.indexed)) == 0
	return p.topics.Len() >= lockstepLookAhead || isBeyondFront
}
