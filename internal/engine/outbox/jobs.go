package outbox

import (
	"maps"
	"slices"

	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// listedJob has what CountJobs reports about a job.
type listedJob struct {
	group       groupinfo.Key
	isUncounted bool
}

// recordJob reports whether an entry is a job, and if so includes it in CountJobs.
func (b *box) recordJob(it *disklist.Item) bool {
	e := &it.Entry
	if e.Job.Since == 0 || e.Job.Death != nil {
		return false
	}
	if b.jobs == nil {
		b.jobs = map[ticket.ID]listedJob{}
	}
	mountpoint := b.target.Session.Mountpoint
	if it.Message != nil {
		mountpoint = it.Message.Mountpoint
	}
	b.jobs[e.Ticket.ID] = listedJob{groupinfo.Key{Mountpoint: mountpoint, Name: e.Group, Filter: e.Filter}, e.Job.IsUncounted}
	return true
}

// findStoredJobs stops at the first page without a job. Jobs are dispatched only while an outbox is flowing, so they are near its front.
func (b *box) findStoredJobs() {
	peek := b.list.PeekEntries
	if b.target.Kind != ToSession { // only the messages have their mountpoints
		peek = b.list.Peek
	}
	for after, hasJobs := uint64(0), true; hasJobs; {
		page, err := peek(after, disklist.PageSize)
		b.m.logRead(err)
		hasJobs, b.hasUnknownJobs = false, err != nil
		for _, it := range page {
			after, hasJobs = it.Seq, b.recordJob(it) || hasJobs
		}
	}
}

// CountJobs calls count for each job that its receiver has not accepted yet. isMember selects the sessions for which a previous
// process may have stored jobs.
func (m *Manager) CountJobs(_ *txn.Tx, isMember func(message.SessionID) bool, count func(k groupinfo.Key, isUncounted bool)) {
	for b := range m.busy {
		if b.hasUnknownJobs && (b.target.Kind == ToGroups || isMember(b.target.Session)) {
			b.findStoredJobs()
		}
		for id, j := range b.jobs {
			if !b.dispatched[id].isAnswered {
				count(j.group, j.isUncounted)
			}
		}
	}
}

func (b *box) hasJob(it *disklist.Item) bool {
	_, ok := b.jobs[it.Entry.Ticket.ID]
	return ok
}

// FindInheritedJobs calls found for each job of another process that is still to reach its receiver, or to return to its group. It omits
// the jobs that wait for the return of a node.
func (m *Manager) FindInheritedJobs(givenUp []message.NodeID, found func(groupinfo.Key)) {
	txn.Visit(m.cfg.Txns, maps.Keys(m.busy), func(b *box, _ *txn.Tx) {
		if b.hasUnknownJobs && b.target.Kind != ToCleanSessions {
			b.findStoredJobs()
		}
		if len(b.jobs) == 0 || b.isStranded(givenUp) {
			return
		}
		for id, j := range b.jobs {
			if id.Run != m.cfg.Txns.Run() && !b.dispatched[id].isAnswered {
				found(j.group)
			}
		}
	})
}

// isStranded reports whether neither a takeover nor the end of a hold would let the outbox continue.
func (b *box) isStranded(givenUp []message.NodeID) bool {
	if b.locate() || len(b.hold.jobs) > 0 || b.isHeadObsolete() {
		return false
	}
	head, _ := b.list.Head() // isHeadObsolete has logged an error
	hasNoMember := head != nil && (head.Entry.To.ClientID == "" || head.Entry.To.IsSearch())
	isForPartition := b.target.Kind == ToGroups && hasNoMember
	return isForPartition || b.node == 0 || slices.Contains(givenUp, b.node)
}
