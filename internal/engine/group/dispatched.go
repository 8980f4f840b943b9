package group

import (
	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/engine/group/order"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// This file tells the topic indexes about the jobs in the outboxes and queues of this node.

// findOrdered returns a partition whose topic index is about to change.
func (m *Manager) findOrdered(tx *txn.Tx, k Key) *partition {
	p := m.findPartition(k)
	if !p.isDue { // advance does that only if jobs wait
		p.updateMembers(tx, m.cfg.Cluster.FindRoster(k))
	}
	p.useOrder()
	p.schedule(tx)
	return p
}

func (m *Manager) mayBeByTopic(k Key) bool {
	return findPolicy(m.findDeclaration(k), &msgstore.Job{Policy: string(dispatch.ByTopic)}) == dispatch.ByTopic
}

func (m *Manager) describeReceiver(member message.SessionID) order.Receiver {
	return order.Receiver{Member: dispatch.Hash(member.ClientID), Node: m.cfg.Self}
}

// OnJobUnderway implements outbox.Groups.
func (m *Manager) OnJobUnderway(job *msgstore.Stored, to message.NodeID) {
	e := &job.Entry
	if !m.peers.isUsed || !isBacklog(job) || isTally(e) {
		return
	}
	if p := m.findPartition(keyOf(job)); p.isByTopic(&e.Job) {
		d := order.Dispatched{ID: e.Ticket.ID, Since: e.Job.Since, To: order.Receiver{Node: to}, Stage: order.Underway}
		if e.To.ClientID != "" && !e.To.IsSearch() {
			d.To.Member, d.Worker = dispatch.Hash(e.To.ClientID), p.pool.Find(e.To.ClientID)
		}
		p.useOrder()
		p.topics.Record(dispatch.HashTopic(job.Message.Topic), d)
	}
}

// OnJobLeft implements outbox.Groups. It records that a job has reached its node, or has been removed from the outbox.
func (m *Manager) OnJobLeft(tx *txn.Tx, job *msgstore.Stored, to message.NodeID, isRemoved bool) {
	if !m.peers.isUsed {
		return
	}
	p, topic := m.findPartition(keyOf(job)), dispatch.HashTopic(job.Message.Topic)
	d, ok := p.topics.RecordLeft(topic, job.Entry.Ticket.ID)
	if !ok {
		return
	}
	if d.Stage == order.Underway && to != m.cfg.Self {
		p.recordDeparture(tx, topic, d.Since, order.Receiver{Member: d.To.Member, Node: to})
	}
	if isRemoved { // if a crash brings it back, its receiver recognizes it
		p.topics.Forget(topic, d.ID)
	}
	p.schedule(tx)
}

func (p *partition) recordDeparture(tx *txn.Tx, topic uint64, since ticket.Time, to order.Receiver) {
	g := p.describeRules()
	p.topics.RecordDeparture(&g, topic, since, to, tx.NewID().Time)
}

// IsMisdirected implements outbox.Groups. With by_topic, it returns a job to its partition if the member has reconnected or moved since
// the dispatch. The grant for the job was valid only for that earlier connection, because older jobs of the topic can have returned when
// it ended.
func (m *Manager) IsMisdirected(job *msgstore.Stored, to message.NodeID) bool {
	p, e := m.partitions[keyOf(job)], &job.Entry
	if p == nil || !p.isByTopic(&e.Job) {
		return false
	}
	w := p.pool.Find(e.To.ClientID)
	return w == nil || w.Node != to || w.Stamp != e.To.Stamp()
}

// topicArrival is a job that has reached the node of its member. It is zero unless the policy is by_topic.
type topicArrival struct {
	order.Dispatched
	p         *partition
	topic     uint64
	isInDoubt bool
}

func (m *Manager) describeArrival(tx *txn.Tx, a *account, d *queue.Delivery) topicArrival {
	if findPolicy(a.declared, &d.Job) != dispatch.ByTopic {
		return topicArrival{}
	}
	return topicArrival{
		p: m.findOrdered(tx, a.key), topic: dispatch.HashTopic(d.Message.Topic), isInDoubt: d.IsOfferInDoubt,
		Dispatched: order.Dispatched{ID: d.Job.DispatchID, Since: d.Job.Since, To: m.describeReceiver(a.id), Stage: order.Queued},
	}
}

// wouldOvertake reports whether the job has to return to the partition, because this node may have an older job of its topic.
func (in *topicArrival) wouldOvertake() bool {
	switch {
	case in.p == nil:
		return false
	case in.isInDoubt: // its grant is from before a failure
		return true
	}
	g := in.p.describeGroup()
	return g.Horizon == 0 || in.p.topics.WouldOvertake(&g, in.topic, in.Since, in.To)
}

// record is called once this node is responsible for the job. A refused or repeated offer must leave the index as it is.
func (in *topicArrival) record(a *account) {
	if in.p == nil {
		return
	}
	if a.Has(in.ID) { // otherwise it has returned at once
		in.p.topics.Record(in.topic, in.Dispatched)
	}
}

// leftJob has left the queue of a member in the present transaction.
type leftJob struct {
	p     *partition
	topic uint64
	id    ticket.ID
}

func (p *partition) recordLeft(tx *txn.Tx, topic uint64, id ticket.ID) {
	if _, ok := p.topics.RecordLeft(topic, id); ok {
		p.m.leftJobs = append(p.m.leftJobs, leftJob{p, topic, id})
		p.schedule(tx)
	}
}

// forgetLeftJobs removes the jobs that have left their members from the topic indexes, once the transaction is durable. Until then a
// crash would bring the jobs back, so the next job of such a topic must not go to another member.
func (m *Manager) forgetLeftJobs(tx *txn.Tx) {
	jobs := m.leftJobs
	m.leftJobs = nil
	forget := func(tx *txn.Tx) {
		for _, j := range jobs {
			j.p.topics.Forget(j.topic, j.id)
			j.p.schedule(tx)
		}
	}
	if tx.HasWrites() {
		tx.OnDurable(forget)
	} else {
		forget(tx)
	}
}

// OnJobMerged implements queue.Groups. The job enters the member's account, which notices its end.
func (m *Manager) OnJobMerged(tx *txn.Tx, member message.SessionID, job *msgstore.Stored) {
	k, j := keyOf(job), &job.Entry.Job
	if findPolicy(m.findDeclaration(k), j) != dispatch.ByTopic {
		return
	}
	p, topic := m.findOrdered(tx, k), dispatch.HashTopic(job.Message.Topic)
	m.findAccount(tx, member, k).Adopt(j.DispatchID, dispatch.Job{Dispatcher: m.cfg.Self, Since: tx.Time(), Bytes: job.Message.Size(), Topic: topic})
	d := order.Dispatched{ID: j.DispatchID, Since: j.Since, To: m.describeReceiver(member), Stage: order.Inherited}
	p.topics.Record(topic, d)
}

// recordStoredJob is OnJobMerged for a job that a previous process may have stored.
func (m *Manager) recordStoredJob(tx *txn.Tx, member message.SessionID, job *msgstore.Stored) {
	if !m.findAccount(tx, member, keyOf(job)).Has(job.Entry.Job.DispatchID) {
		m.OnJobMerged(tx, member, job)
	}
}

// OnJobOutdated implements queue.Groups.
func (m *Manager) OnJobOutdated(tx *txn.Tx, member message.SessionID, job *msgstore.Stored) {
	k, j := keyOf(job), &job.Entry.Job
	if dispatched, _ := m.closeJob(tx, m.findAccount(tx, member, k), j.DispatchID); dispatched.Topic != 0 {
		m.findPartition(k).recordDeparture(tx, dispatched.Topic, j.Since, order.Receiver{})
	}
}

// OnHandedOver implements queue.Groups.
func (m *Manager) OnHandedOver(tx *txn.Tx, member message.SessionID) {
	for k, a := range m.accounts[member] {
		for id, job := range a.Jobs() {
			if job.Topic == 0 {
				continue
			}
			p := m.findPartition(k)
			if d, ok := p.topics.RecordLeft(job.Topic, id); ok {
				p.recordDeparture(tx, job.Topic, d.Since, order.Receiver{})
			}
			m.closeJob(tx, a, id)
			m.settle(tx, id, true)
		}
	}
}
