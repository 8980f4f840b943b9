package group

import (
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// A sink that writes batches has one member on each node, and each topic belongs to one of them. At almost any moment, one member has
// just written a batch and has room, while another is still writing. With the usual rule, the topic index would search the whole backlog
// for jobs of the free member. Each job would then be read from the disk twice, once for the index and once for its dispatch, and the
// jobs would be deleted out of order.
//
// In "lockstep", the partition instead dispatches its jobs in the order of their age, and a free member waits while the oldest job waits
// for a busy one. If the oldest job has not changed for a second, its member or its topic is taken to be stuck. Lockstep is then
// suspended, so that the other members can pass that job.

// lockstepLookAhead is the number of jobs in the index while the members are in lockstep.
const lockstepLookAhead = 2048

// lockstep is the state of that rule in one partition.
type lockstep struct {
	// isOn says that the partition is in lockstep at present. It is always false unless the group is such a sink.
	isOn bool
	// oldest is the Job.Since of the oldest waiting job. It has had that value at least since the time oldestSince.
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
