package group

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// Dead letters are jobs in lanes of their own, so they fail over and move like waiting jobs.

// bury makes a dead letter of a job that no other member may get.
func (p *partition) bury(tx *txn.Tx, member string, job *msgstore.Stored, o queue.Outcome) {
	death, why := &msgstore.Death{Member: member, At: tx.Time()}, loss.DeadLetter
	switch o {
	case queue.JobRejected:
		death.Reason = "rejected"
	case queue.JobFailed:
		death.Reason = "delivery_limit"
	case queue.JobGivenUp:
		death.Reason = "operator"
	case queue.JobTooLarge:
		death.Reason = "too_large"
	case queue.JobForbidden:
		death.Reason, why = "not_authorized", loss.NotAuthorized
	default:
		death.Reason, why = "session_ended", loss.SessionEnded
	}
	dead := *job
	if dead.Entry.Job.Death = death; o == queue.JobRejected {
		dead.Entry.Job.Failures++
	}
	p.count(tx).Dead++
	if p.addStored(tx, classDead, &dead); o == queue.JobTooLarge {
		return
	}
	p.m.cfg.Losses.Add(loss.Loss{
		Reason: why, Client: message.SessionID{Mountpoint: p.key.Mountpoint, ClientID: member}, Topic: job.Message.Topic, Message: job.Message,
	})
}

// discard is drop, except that a declared group keeps a job that no member may read.
func (p *partition) discard(tx *txn.Tx, it *disklist.Item, why loss.Reason) {
	if why == loss.NotAuthorized && p.declared != nil {
		p.bury(tx, "", &it.Stored, queue.JobForbidden)
	} else {
		p.drop(tx, it, why)
	}
}

// countDeadLetters returns the number of all dead letters, and of those in this node's store.
func (p *partition) countDeadLetters() (all, own int) {
	for _, l := range p.lanes {
		if l.class != classDead {
			continue
		}
		if all += l.Len(); l.isOwn() {
			own += l.Len()
		}
	}
	return all, own
}

// maxEvictions limits the dead letters that one transaction deletes.
const maxEvictions = 1024

// trimDeadLetters deletes dead letters beyond the limit, if l has the oldest ones.
func (p *partition) trimDeadLetters(tx *txn.Tx, l *lane) {
	_, surplus := p.countDeadLetters()
	if !p.isForgettable(tx) {
		surplus -= p.m.cfg.Settings().MaxDeadLetters
	}
	oldest := slices.IndexFunc(p.lanes, func(l *lane) bool { return l.class == classDead && l.isOwn() && l.Len() > 0 })
	if surplus <= 0 || l.isHeld || p.lanes[oldest] != l {
		return
	}
	for n := 0; n < surplus && l.findFirst() != nil; n++ {
		if n == maxEvictions {
			p.continueLater(tx)
			return
		}
		l.take(tx, l.Front()[0])
		p.m.evicted.Inc()
	}
}

// DeadLetters implements groupinfo.Reader.
func (m *Manager) DeadLetters(k Key, from string, visit func(groupinfo.DeadLetter) bool) (err error) {
	var cursors []cursor
	m.cfg.Txns.Do(func(*txn.Tx) { cursors = m.selectLanes(k, true, "") })
	laneID, seq := parseID(from)
	for _, c := range cursors {
		if c.lane.id() == laneID {
			c.after = max(seq, 1) - 1
		}
		for c.lane.id() >= laneID && c.after < c.last {
			var page []groupinfo.DeadLetter
			m.cfg.Txns.Do(func(*txn.Tx) {
				err = c.visitPage(func(it *disklist.Item) error {
					d := it.Entry.Job.Death
					page = append(page, groupinfo.DeadLetter{Job: c.lane.describe(it), Reason: d.Reason, Member: d.Member, Died: timeOf(d.At)})
					return nil
				})
			})
			if err != nil || slices.ContainsFunc(page, func(d groupinfo.DeadLetter) bool { return !visit(d) }) {
				return err
			}
		}
	}
	return nil
}
