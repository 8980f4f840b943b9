package group

import (
	"math"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// aliveShare decides whether a member that has exceeded the ack timeout is still working. It is if it has completed some job during the
// last third of that time.
const aliveShare = 3

// reviewAccounts runs once a second. It applies the ack timeout, takes the unsent jobs from members that do not keep up, and deletes
// unused accounts. It calls the queues for these steps after its transaction.
func (m *Manager) reviewAccounts() {
	var stalled []message.SessionID
	overdue := map[queue.CurrentJob]bool{} // whether the member is alive
	var absent []*account
	m.cfg.Txns.Do(func(tx *txn.Tx) {
		allowsBatches := m.cfg.Settings.GroupSettings().AllowsBatches
		for id, accounts := range m.accounts {
			for k, a := range accounts {
				a.declared, a.allowsBatches = m.findDeclaration(k), allowsBatches
				if m.reviewOldest(tx, a) {
					overdue[a.oldest] = tx.Now().Sub(a.lastAck) < a.declared.AckTimeout/aliveShare
				}
				if a.reviewTimeout(tx) {
					absent = append(absent, a)
				}
				if m.reviewAccount(tx, a) {
					a.isDeleted = true
					delete(accounts, k)
				} else if a.isStalled {
					stalled = append(stalled, id)
				}
			}
			if len(accounts) == 0 {
				delete(m.accounts, id)
			}
		}
		m.hasMail = len(m.mail) > 0 // notes that could not be sent
		m.deferWork(tx)
	})
	for job, isAlive := range overdue {
		m.timeouts.Inc()
		job.TimeOut(isAlive)
	}
	for _, a := range absent {
		m.cfg.Queues.TimeOutJobs(a.id, a.key.Name, a.key.Filter)
	}
	for _, id := range stalled {
		m.cfg.Queues.ReturnUnsentJobs(id)
	}
}

// reviewOldest reports whether a member has exceeded the ack timeout. The time of a job begins when the jobs before it are finished,
// so it depends neither on the window nor on other groups.
func (m *Manager) reviewOldest(tx *txn.Tx, a *account) (isOverdue bool) {
	if oldest := m.cfg.Queues.FindCurrentJob(a.id, a.key.Name, a.key.Filter); oldest != a.oldest || oldest == (queue.CurrentJob{}) {
		a.oldest, a.oldestSince = oldest, tx.Now()
		return false
	}
	if !a.hasExceededTimeout(tx, a.oldestSince) {
		return false
	}
	a.timedOutAt = tx.Now()
	return true
}

func (a *account) hasExceededTimeout(tx *txn.Tx, since time.Time) bool {
	return a.declared != nil && a.declared.AckTimeout > 0 && tx.Now().Sub(since) >= a.declared.AckTimeout
}

// reviewTimeout reports once that a member has had another ack timeout in which to return and finish its QoS 2 jobs.
func (a *account) reviewTimeout(tx *txn.Tx) (hasPassed bool) {
	if a.timedOutAt.IsZero() || !a.hasExceededTimeout(tx, a.timedOutAt) {
		return false
	}
	a.timedOutAt = time.Time{}
	return true
}

func (m *Manager) reviewAccount(tx *txn.Tx, a *account) (isUnused bool) {
	a.isRefusing = false
	m.scheduleAccount(tx, a)
	c := m.cfg.Queues.Capacity(&a.place, a.id, a.key.Name, a.key.Filter)
	isOverdue, patience := false, stallTime
	if p := m.partitions[a.key]; p != nil && !p.pool.HasRoom() { // returning the job would only move it to this node
		patience += 2 * a.JobTime()
	}
	for id, dispatched := range a.Jobs() {
		mayBeHidden := dispatched.Topic != 0 && c.Hidden > 0 && len(m.peers.givenUp) == 0
		if c.Waiting+c.InFlight == 0 && !mayBeHidden { // the job has moved with its session, or was finished on another node
			m.closeJob(tx, a, id)
			m.settle(tx, id, true)
		}
		isOverdue = isOverdue || dispatched.Since+patience <= tx.Time()
	}
	isBehind := a.isStalled || isOverdue && c.Waiting > 0
	a.isStalled = isBehind && c.Limit > 0 && m.hasOtherOnline(tx, a.id, a.key)
	isAbsent := c.Limit == 0 && !m.mayBeRestarting(tx, a)
	return a.Len() == 0 && (isAbsent || m.cfg.Cluster.FindRoster(a.key) == nil)
}

// restartTime is how long the window of a slow durable member outlasts its last job. One that flushes every ten seconds would need
// minutes to earn it again.
const restartTime = 5 * time.Minute

func (m *Manager) mayBeRestarting(tx *txn.Tx, a *account) bool {
	hasEarnedWindow := a.IsSlow() && a.Window(dispatch.Limits{Jobs: math.MaxUint16}) > 2
	p := m.partitions[a.key]
	if !hasEarnedWindow || p == nil || tx.Now().Sub(a.lastAck) >= restartTime {
		return false
	}
	p.updateMembers(tx, m.cfg.Cluster.FindRoster(a.key))
	w := p.pool.Find(a.id.ClientID)
	return w != nil && w.IsDurable && w.Node == m.cfg.Self
}

// The credit of a member can be used by several partitions at once, so the member can get more jobs than its window allows. This
// "surplus" waits unsent in the member's queue, which gives each partition its turn. A job in the standby place waits there too. If the
// member is slow and another one is idle, these jobs return to the partition, so that the idle member can do them.

// surplus has the slow members on this node that may have such jobs.
type surplus struct {
	accounts []*account
	// idleTurn is the result of dispatch.Pool.FindIdleTurn at the last look.
	idleTurn uint64
}

// idleTime is how long a member must be idle before it gets the surplus of another. Until then, its next job may be on its way.
const idleTime = 50 * time.Millisecond

func (p *partition) watchSurplus(a *account) {
	s := &p.surplus
	if len(s.accounts) == 0 {
		p.m.cfg.Txns.AfterFunc(idleTime, p.returnSurplus)
	}
	if !slices.Contains(s.accounts, a) {
		s.accounts = append(s.accounts, a)
	}
}

// returnSurplus takes the unsent jobs back if a member has been idle since the last call, and otherwise looks again later.
func (p *partition) returnSurplus() {
	var crowded []*account
	p.m.cfg.Txns.Do(func(tx *txn.Tx) {
		s := &p.surplus
		s.accounts = slices.DeleteFunc(s.accounts, func(a *account) bool {
			c := p.m.cfg.Queues.Capacity(&a.place, a.id, a.key.Name, a.key.Filter)
			return c.Waiting == 0 || c.Limit == 0 || a.Len() <= a.Window(a.limitsOf(c))
		})
		p.updateMembers(tx, p.m.cfg.Cluster.FindRoster(p.key))
		switch turn := p.pool.FindIdleTurn(); {
		case len(s.accounts) == 0 || !p.m.isRunning:
			*s = surplus{}
		case turn != 0 && turn == s.idleTurn:
			crowded, *s = s.accounts, surplus{}
		default:
			s.idleTurn = turn
			p.m.cfg.Txns.AfterFunc(idleTime, p.returnSurplus)
		}
	})
	for _, a := range crowded {
		p.m.cfg.Queues.ReturnUnsentJobs(a.id)
	}
}
