package group

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/engine/waits"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// This file reports the jobs that wait for other nodes.

// DescribeHeldJobs returns the jobs that wait for the end of a Hold.
func (m *Manager) DescribeHeldJobs() waits.Wait {
	w := waits.Wait{Kind: waits.HeldWork}
	m.cfg.Txns.Do(func(tx *txn.Tx) {
		for _, p := range m.partitions {
			w.AddGroup(p.key, p.countHeld())
		}
		m.cfg.Outboxes.AddHeldJobs(tx, &w)
	})
	return w
}

// DescribeDoubtful returns the resent and the unchecked jobs, and those that wait in the queues of members because a former node may have delivered them.
func (m *Manager) DescribeDoubtful() waits.Wait {
	w := waits.Wait{Kind: waits.DoubtfulJobs}
	m.cfg.Txns.Do(func(*txn.Tx) {
		for _, p := range m.partitions {
			unchecked := p.measure(func(s *segment) bool { return s.isUnchecked() && s.isOwn() && s.resent == nil }).count
			w.Unchecked += unchecked
			w.AddGroup(p.key, unchecked+p.measure(func(s *segment) bool { return s.resent != nil }).count)
		}
		m.cfg.Queues.CountJobsInDoubt(func(member message.SessionID, name, filter string) {
			w.AddGroup(Key{Mountpoint: member.Mountpoint, Name: name, Filter: filter}, 1)
		})
	})
	return w
}

// CountAdopted returns the jobs of each group that are still in the replica of a node. ok is false unless that replica is adopted.
func (m *Manager) CountAdopted(node message.NodeID) (jobs map[Key]int64, ok bool) {
	jobs = map[Key]int64{}
	m.cfg.Txns.Do(func(*txn.Tx) {
		_, ok = m.peers.adopted[node]
		for _, p := range m.partitions {
			jobs[p.key] = p.measure(func(s *segment) bool {
				isFromNode := !s.isOwn() && s.taken.node == node
				return isFromNode && (s.hasJobs() || s.isDelayed())
			}).count
		}
	})
	return jobs, ok
}

func (p *partition) countHeld() int64 {
	return p.measure(func(s *segment) bool { return s.isHeld && s.hasJobs() }).count
}

// ListOrderWaits returns the jobs that a node without a link stops, as partition.isStopped decides.
func (m *Manager) ListOrderWaits() (list waits.List) {
	m.cfg.Txns.Do(func(*txn.Tx) {
		for _, peer := range m.peers.list {
			if peer.State == Awaited {
				list.Add(m.describeStopped(peer))
			}
		}
	})
	return list
}

func (m *Manager) describeStopped(peer Peer) waits.Wait {
	w := waits.Wait{Kind: waits.TopicOrder, For: peer.Node}
	isCovered := slices.Contains(m.peers.covered, peer.Node)
	for _, p := range m.partitions {
		if isStopped := !isCovered || p.awaitsQueues; isStopped && p.isOrdered {
			w.AddGroup(p.key, p.measure((*segment).waitsInOrder).count)
		}
	}
	return w
}

// waitsInOrder reports whether the segment has waiting jobs with the policy by_topic.
func (s *segment) waitsInOrder() bool {
	if !s.isWaiting() {
		return false
	}
	head := s.findHead()
	return head != nil && s.p.isByTopic(&head.Entry.Job)
}

// requestMarks finds the requests for grants that have waited for long. Requests are numbered in order, so it is enough to remember the
// number of the last one every quietWait. A request needs no time of its own then.
type requestMarks struct {
	// last is the number of the last request at peers.markedAt.
	last uint64
	// late is last as it was quietWait earlier. It is 0 if all requests up to it had their answers at peers.markedAt.
	late uint64
}

func (ps *peers) markRequests(tx *txn.Tx) {
	if tx.Now().Sub(ps.markedAt) < quietWait {
		return
	}
	ps.markedAt = tx.Now()
	for _, p := range ps.m.partitions {
		marks := requestMarks{last: p.topics.LastRequest()}
		if len(p.topics.CountUnanswered(p.marks.last)) > 0 {
			marks.late = p.marks.last
		}
		p.marks = marks
	}
}

// ListGrantWaits returns the topics for which a node with a link has not granted a job for at least quietWait.
func (m *Manager) ListGrantWaits() (list waits.List) {
	m.cfg.Txns.Do(func(*txn.Tx) {
		for _, p := range m.partitions {
			if p.marks.late == 0 {
				continue
			}
			for node, topics := range p.topics.CountUnanswered(p.marks.late) {
				w := waits.Wait{Kind: waits.TopicGrant, For: node}
				w.AddGroup(p.key, topics)
				list.Add(w)
			}
		}
	})
	return list
}
