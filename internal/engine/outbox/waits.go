package outbox

import (
	"maps"
	"slices"

	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/engine/waits"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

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
