package outbox

import (
	"maps"
	"slices"

	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/engine/waits"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// A job whose member has ended returns to its group, where it gets a new ticket. If two nodes did that with the same job, nothing would
// recognize the two results as one job. That can happen in two ways:
//
//   - This node has restarted, and the holder of its replica may have returned the job meanwhile. HoldJobs makes such jobs wait for the
//     holder's report, and DeleteTaken deletes those that the report names.
//   - The outboxes are in the replica of a node that may still be running. That node takes back a job that it has not offered, as if no
//     member had it. HoldSelected makes the jobs wait that must not repeat.
//
// Later entries pass the jobs that wait.

// hold has the jobs of one outbox that wait for ReleaseJobs.
type hold struct {
	// until is the sequence number of the last entry that has to wait, or 0.
	until uint64
	// selects is nil unless HoldSelected has begun the hold.
	selects func(job *message.Message) bool
	// jobs have left the front. The windows of their members limit their number.
	jobs []*disklist.Item
	// taken has the tickets of the jobs that the holder has returned to their groups.
	taken ticket.Set
}

// HoldJobs keeps the stored jobs from returning to their groups until ReleaseJobs. It has to precede Run.
func (m *Manager) HoldJobs() { m.HoldSelected(nil) }

// HoldSelected is HoldJobs for a replica. The selected jobs are not offered to their members either, and the others do not wait.
func (m *Manager) HoldSelected(selects func(job *message.Message) bool) {
	txn.Visit(m.cfg.Txns, maps.Keys(m.busy), func(b *box, _ *txn.Tx) { b.hold.until, b.hold.selects = b.list.Last(), selects })
}

// ListWithJobs returns the outboxes from whose replicas the holder may have taken a job, and whether any of them holds jobs back.
func (m *Manager) ListWithJobs(*txn.Tx) (targets []Target, isHeld bool) {
	for b := range m.busy {
		if b.target.Kind == ToGroups || b.hasJobsForEndedSession() {
			targets, isHeld = append(targets, b.target), isHeld || b.hold.until != 0
		}
	}
	return targets, isHeld
}

func (b *box) hasJobsForEndedSession() bool {
	return b.target.Kind == ToSession && (len(b.hold.jobs) > 0 || b.isHeadObsolete())
}

// DeleteTaken has some jobs deleted instead of offered or returned.
func (m *Manager) DeleteTaken(tx *txn.Tx, t Target, jobs ticket.Set) {
	if b := m.boxes[t]; b != nil {
		b.hold.taken.AddAll(jobs)
		b.schedule(tx)
	}
}

// ReleaseJobs ends HoldJobs, and reports whether an outbox of the kind ToGroups has waited for that.
func (m *Manager) ReleaseJobs() (hasWaited bool) {
	txn.Visit(m.cfg.Txns, maps.Keys(m.busy), func(b *box, tx *txn.Tx) {
		if b.hold.until == 0 {
			return
		}
		hasWaited = hasWaited || b.target.Kind == ToGroups
		if len(b.hold.jobs) > 0 {
			b.answered = min(b.answered, b.hold.jobs[0].Seq-1)
			b.list.PutBack(b.hold.jobs)
		}
		b.hold.until, b.hold.jobs = 0, nil
		b.schedule(tx)
	})
	return hasWaited
}

// isHeld reports whether an entry has to wait for ReleaseJobs. After HoldJobs, a job need not wait if its receiver would recognize the
// holder's version by its ticket. A durable session that still exists does, and so does a partition.
func (b *box) isHeld(it *disklist.Item) bool {
	e := &it.Entry
	if it.Seq > b.hold.until || e.Job.Since == 0 {
		return false
	}
	isForCleanMember := b.target.Kind == ToGroups && e.To.ClientID != "" && !e.To.IsSearch()
	mayReturn := isForCleanMember || b.m.cfg.Network.HasEnded(b.target, e.To)
	if b.hold.selects != nil {
		return b.hold.selects(it.Message) && (mayReturn || b.target.Kind == ToSession)
	}
	return mayReturn
}

func (b *box) holdBack(tx *txn.Tx, it *disklist.Item) {
	b.skip(tx, it)
	b.recordJob(it)
	b.list.Release(it)
	b.hold.jobs = append(b.hold.jobs, it)
}

// DoubtEntries treats the present entries for sessions as offered. The holder of this node's replica has offered them, or may do so
// without its knowledge.
func (m *Manager) DoubtEntries() {
	txn.Visit(m.cfg.Txns, maps.Keys(m.busy), func(b *box, _ *txn.Tx) {
		if b.target.Kind == ToSession {
			b.doubtSeq = b.list.Last()
		}
	})
}

// DescribeDispatched returns the jobs that an unreachable node has yet to settle for its clean members.
func (m *Manager) DescribeDispatched(node message.NodeID) waits.Wait {
	w := waits.Wait{Kind: waits.DispatchedJobs, For: node}
	m.cfg.Txns.Do(func(*txn.Tx) {
		b := m.boxes[Target{Kind: ToGroups, Node: node}]
		if b == nil || !b.awaitsSettlement() {
			return
		}
		if b.hasUnknownJobs {
			b.findStoredJobs()
		}
		for _, j := range b.jobs {
			w.AddGroup(j.group, 1)
		}
	})
	return w
}

// ListSpool returns the other entries for some unreachable nodes, and the entries that a reachable node keeps refusing.
func (m *Manager) ListSpool(unreachable []message.NodeID) (list waits.List) {
	txn.Visit(m.cfg.Txns, maps.Keys(m.busy), func(b *box, _ *txn.Tx) {
		isStranded := slices.Contains(unreachable, b.node) && !b.awaitsSettlement()
		if isStranded || b.isRefused() {
			list.Add(waits.Wait{Kind: waits.Spool, For: b.node, Count: int64(b.list.Len())})
		}
	})
	return list
}

func (b *box) isRefused() bool {
	if !b.isStuck() {
		return false
	}
	node, isReachable := b.m.cfg.Network.Locate(b.target)
	return isReachable && node == b.node
}

// awaitsSettlement reports whether the outbox continues when its clean members have ended. It does not if its first job is for the
// partitions of the node, because that job waits for the node itself.
func (b *box) awaitsSettlement() bool {
	if b.target.Kind != ToGroups {
		return false
	}
	head, err := b.list.Head()
	b.m.logRead(err)
	return head == nil || head.Entry.To.ClientID != "" && !head.Entry.To.IsSearch()
}

// AddHeldJobs adds the jobs that wait for ReleaseJobs to a wait.
func (m *Manager) AddHeldJobs(_ *txn.Tx, w *waits.Wait) {
	for b := range m.busy {
		for _, it := range b.hold.jobs {
			if j, ok := b.jobs[it.Entry.Ticket.ID]; ok {
				w.AddGroup(j.group, 1)
			}
		}
	}
}
