package group

import (
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// findDeclaration returns nil unless the group is declared. It needs no transaction.
func (m *Manager) findDeclaration(k Key) *groupinfo.Declaration {
	if r := m.cfg.Cluster.FindRoster(k); r != nil {
		return r.Declaration()
	}
	return nil
}

// FindDeclaration implements queue.Groups.
func (m *Manager) FindDeclaration(job *msgstore.Stored) *groupinfo.Declaration {
	d := m.findDeclaration(keyOf(job))
	if d != nil && d.BuriesUnconfirmed && m.cfg.Settings.GroupSettings().MaxDeadLetters == 0 {
		// The dead letter of an interrupted job would be deleted at once, so the queue has to send the job again.
		d = new(*d)
		d.BuriesUnconfirmed = false
	}
	return d
}

func (p *partition) isPaused() bool { return p.declared != nil && p.declared.Paused }

func (p *partition) policyOf(j *msgstore.Job) dispatch.Policy { return findPolicy(p.declared, j) }

func findPolicy(declared *groupinfo.Declaration, j *msgstore.Job) dispatch.Policy {
	return dispatch.Policy(declared.ChoosePolicy(j.Policy))
}

// isOverdue applies the message expiry of the group. A job may come from a node whose clock is ahead.
func (p *partition) isOverdue(tx *txn.Tx, it *disklist.Item) bool {
	return p.declared != nil && p.declared.MessageExpiry > 0 && tx.Time() > it.Entry.Job.Since && hasWaited(tx, it, p.declared.MessageExpiry)
}

// hasEnded reports whether the group has neither members nor a declaration, and no member is expected to return. After an operator has
// deleted the group, it does not wait for the members that a failed node may have had.
func (p *partition) hasEnded() bool {
	if p.roster != nil {
		return false
	}
	return p.m.cfg.Cluster.KnowsAllMembers() || p.isDeleted && p.m.cfg.Cluster.HasCurrentView()
}

// isUnused reports whether a group without members can be forgotten although some may still return: the partition is empty, and the
// counters of the group add up without it. Otherwise such groups would pile up while another node is silent or keeps restarting.
func (p *partition) isUnused() bool {
	if p.roster != nil || len(p.segments) > 0 {
		return false
	}
	c := p.sumCounters()
	isBalanced := c.Accepted == c.Completed+c.Dead+c.Dropped+c.Moved+c.Cancelled+c.Repeated
	return isBalanced && (p.m.cfg.Cluster.HasCurrentView() || p.m.cfg.Failover.IsLastNode())
}

// onGroupsChanged forgets a deleted group at once, because it may be declared again before the next tick.
func (p *partition) onGroupsChanged(tx *txn.Tx) {
	if p.declared != nil && p.m.cfg.Cluster.FindRoster(p.key) == nil {
		p.updateMembers(tx, nil)
		p.forgetIfEnded(tx) // sets endedAt, which advance needs
		p.advance(tx)
		p.forgetIfEnded(tx)
		p.expireKeys(tx)
	}
	p.keys.isStalled = false
	p.schedule(tx)
}

// afterlife is how long the counters and the expired dead letters of an undeclared group outlive its last member. The nodes notice the
// end of a group at slightly different times. If one of them reset its counters at once and a member then returned, the sums would no
// longer add up.
const afterlife = 10 * time.Minute

// isForgettable reports whether the group has ended for long enough that its counters may be deleted.
func (p *partition) isForgettable(tx *txn.Tx) bool {
	if p.endedAt.IsZero() {
		return false
	}
	return p.isDeleted || tx.Now().Sub(p.endedAt) >= afterlife || p.sumCounters() == groupinfo.Counters{}
}

// forgetIfEnded deletes the counters of a group that has ended, and reports whether it did.
func (p *partition) forgetIfEnded(tx *txn.Tx) (isForgotten bool) {
	if !p.hasEnded() && !p.isUnused() {
		return false
	}
	if p.endedAt.IsZero() {
		p.endedAt = tx.Now()
	}
	if p.measure((*segment).isCounted).count > 0 || !p.isForgettable(tx) {
		return false
	}
	p.clearCounters(tx)
	return true
}
