package group

import (
	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/group/lending"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// Arrival is a message for a group, from a publisher on this node.
type Arrival struct {
	Key     Key
	Roster  Roster
	Message *message.Message
	Policy  lending.Policy
	// MustStore: the publisher will not send the message again, because the transaction has its packet identifier.
	MustStore bool
	// Done is called when the job is on disk or with a member.
	Done txn.Done
}

// Check returns the reason why a message has to be refused, or nil.
func (m *Manager) Check(tx *txn.Tx, a *Arrival) error {
	p := m.findPartition(a.Key)
	if p.updateMembers(tx, a.Roster); p.pool.Durable > 0 || p.hasStoredJobs() {
		return m.cfg.Txns.Admit()
	}
	return nil
}

// Accept adds a job to a group, after Check in the same transaction. It returns false if the group has no member for the job.
func (m *Manager) Accept(tx *txn.Tx, a *Arrival) bool {
	p := m.findPartition(a.Key)
	p.count(tx).Accepted++
	it := disklist.Item{Done: a.Done, IsStored: a.MustStore}
	it.Message = a.Message
	it.Entry = msgstore.Entry{Group: a.Key.Name, Filter: a.Key.Filter, Job: msgstore.Job{Since: tx.Time(), Policy: string(a.Policy)}}
	if a.Policy == lending.LocalOnly && p.pool.Local == 0 || p.pool.Online == 0 && m.cfg.OnlineOnlyTopic != nil && m.cfg.OnlineOnlyTopic(a.Message.Topic) {
		p.drop(tx, &it, loss.NoMember)
		return false
	}
	if waiting, _ := p.measure(); waiting == 0 && m.isRunning {
		if b := p.choose(tx, &it); b != nil {
			p.lend(tx, b, &it)
			return true
		}
	}
	if p.makeRoom(tx) {
		it.IsStored = it.IsStored || p.pool.Online == 0 || p.hasStoredJobs()
		p.add(tx, classNew, new(it))
	} else {
		p.drop(tx, &it, loss.QueueFull)
	}
	return true
}

// makeRoom reports whether the limits admit one more job. With queue_type = lifo it drops the oldest jobs for it.
func (p *partition) makeRoom(tx *txn.Tx) bool {
	limits := p.m.cfg.Limits()
	for p.isFull(&limits) {
		if !limits.LIFO || !p.dropOldest(tx) {
			return false
		}
	}
	return true
}

// isFull compares the waiting jobs with what the queues of all members could hold together.
func (p *partition) isFull(o *queue.Options) bool {
	count, bytes := p.measure()
	c := p.pool.Census
	offline := c.All - c.Online
	hasByteLimit := c.OnlineDurable == 0 && (c.Online == 0 || o.MaxOnlineBytes > 0) && (offline == 0 || o.MaxOfflineBytes > 0)
	if hasByteLimit && count > 0 && bytes >= int64(c.Online)*o.MaxOnlineBytes+int64(offline)*o.MaxOfflineBytes {
		return true
	}
	limit := int64(c.Online)*int64(o.MaxOnline) + int64(offline)*int64(o.MaxOffline)
	if c.Online > 0 && o.MaxOnline < 0 || offline > 0 && o.MaxOffline < 0 || count < limit {
		return false
	}
	for b := range p.pool.Members() {
		isUnknown := b.IsOnline && b.Run == 0 || b.Node != p.m.cfg.Self && !p.m.cfg.Cluster.CanLendTo(b.Node) && p.m.cfg.Outboxes.HasRoomFor(bytes)
		if limit += int64(b.Spare + max(b.Room, 0)); count < limit || isUnknown {
			return false
		}
	}
	return true
}

func (p *partition) dropOldest(tx *txn.Tx) bool {
	for _, l := range p.lanes {
		if !l.isOwn() || l.isHeld {
			continue
		}
		if l.refill(tx, 1); len(l.Front()) > 0 {
			p.drop(tx, l.take(tx, 0), loss.QueueFull)
			return true
		}
	}
	return false
}

// drop counts the loss of a job that is in no lane.
func (p *partition) drop(tx *txn.Tx, it *disklist.Item, why loss.Reason) {
	p.count(tx).Dropped++
	p.m.RecordDrop(it.Message, why)
	tx.Answer(it.TakeDone())
}

// RecordDrop counts a message of a group that no member gets. It may be called inside a transaction.
func (m *Manager) RecordDrop(msg *message.Message, why loss.Reason) {
	if why == loss.NoMember || why == loss.QueueFull {
		m.noMember.Inc()
	}
	m.cfg.Queues.CountGroupDrop(why)
	m.cfg.Losses.Add(loss.Loss{Reason: why, Client: message.SessionID{Mountpoint: msg.Mountpoint}, Topic: msg.Topic, Message: msg})
}

// CountRefusal counts a member that has refused a QoS 0 message.
func (m *Manager) CountRefusal() { m.returned.Inc() }
