package group

import (
	"github.com/mqadmin/mqadmin/internal/base/feature"
	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/engine/group/order"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// This file lets the claims of by_topic follow a durable member to another node.

// OnJobMerged implements queue.Groups. The job enters the member's account, because its claim ends when the account closes it.
func (m *Manager) OnJobMerged(tx *txn.Tx, member message.SessionID, job *msgstore.Stored, source message.NodeID, token uint64) {
	k, j := keyOf(job), &job.Entry.Job
	if findPolicy(m.findDeclaration(k), j) != dispatch.ByTopic || !m.supports(feature.MovingClaims) {
		return
	}
	p, topic := m.findPartition(k), dispatch.HashTopic(job.Message.Topic)
	m.findAccount(tx, member, k).Adopt(j.DispatchID, dispatch.Job{Dispatcher: m.cfg.Self, Since: tx.Time(), Bytes: job.Message.Size(), Topic: topic})
	h := order.Handover{From: source, To: m.cfg.Self, Member: dispatch.Hash(member.ClientID), Token: token}
	p.topics.RecordMerge(topic, identify(job.Message, j), j.DispatchID, h)
	p.schedule(tx)
}

// OnJobOutdated implements queue.Groups.
func (m *Manager) OnJobOutdated(tx *txn.Tx, member message.SessionID, job *msgstore.Stored) {
	m.closeJob(tx, m.findAccount(tx, member, keyOf(job)), job.Entry.Job.DispatchID)
}

// OnHandedOver implements queue.Groups.
func (m *Manager) OnHandedOver(tx *txn.Tx, member message.SessionID, owner message.NodeID, token uint64) {
	if !m.supports(feature.MovingClaims) {
		return
	}
	h := order.Handover{From: m.cfg.Self, To: owner, Member: dispatch.Hash(member.ClientID), Token: token}
	for k, a := range m.accounts[member] {
		for id, job := range a.Jobs() {
			if job.Topic != 0 {
				m.findPartition(k).topics.RecordHandover(job.Topic, id, h)
				m.closeJob(tx, a, id)
				m.settle(tx, id, true)
			}
		}
	}
}

// IsMisdirected implements outbox.Groups.
func (m *Manager) IsMisdirected(job *msgstore.Stored, to message.NodeID) bool {
	p, j := m.partitions[keyOf(job)], &job.Entry.Job
	return p != nil && p.isByTopic(j) && p.topics.IsMisdirected(dispatch.HashTopic(job.Message.Topic), j.DispatchID, to)
}
