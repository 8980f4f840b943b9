package group

import (
	"errors"
	"math"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/group/lending"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// account is the state of a member on this node. Guarded by the transaction lock.
type account struct {
	lending.Account
	id  message.SessionID
	key Key
	// isStalled: jobs have waited in the member's queue for too long, so it gets no more until the queue is empty.
	isStalled bool
	// isRefusing: the queue has not taken a job, so it gets no more until the next review.
	isRefusing bool
	isDue      bool
	place      queue.Place

	declared  *groupinfo.Declaration // as of the last review; may be nil
	completed uint64
	lastAck   time.Time
	// oldest has been the first job that the member has to finish at least since oldestSince.
	oldest      queue.OldestJob
	oldestSince time.Time
}

// stallTime is how long a job may stay unsent in the queue of a member while another member is online.
const stallTime = ticket.Time(time.Second / time.Microsecond)

func (m *Manager) findAccount(tx *txn.Tx, id message.SessionID, k Key) *account {
	if n := len(m.dueAccounts); n > 0 { // a transaction often finishes many jobs of one member
		if a := m.dueAccounts[n-1]; a.isDue && a.id == id && a.key == k {
			return a
		}
	}
	a := m.accounts[id][k]
	if a == nil {
		if m.accounts[id] == nil {
			m.accounts[id] = map[Key]*account{}
			m.hasAccounts.Store(true)
		}
		a = &account{id: id, key: k, declared: m.findDeclaration(k)}
		m.accounts[id][k] = a
	}
	m.scheduleAccount(tx, a)
	return a
}

// scheduleAccount has grantRoom called at the end of the transaction.
func (m *Manager) scheduleAccount(tx *txn.Tx, a *account) {
	if !a.isDue {
		a.isDue, m.dueAccounts = true, append(m.dueAccounts, a)
		m.deferWork(tx)
	}
}

func (a *account) limitsOf(c queue.Capacity) lending.Limits {
	limits := lending.Limits{Jobs: c.Limit, Bytes: c.MaxBytes, IsStalled: a.isStalled || a.isRefusing}
	if a.declared != nil {
		limits.Fixed = a.declared.Window
	}
	return limits
}

func (m *Manager) grantRoom(tx *txn.Tx, a *account) {
	a.isDue = false
	c := m.cfg.Queues.Capacity(&a.place, a.id, a.key.Name, a.key.Filter)
	a.isStalled = a.isStalled && (c.Waiting > 0 || c.InFlight >= c.Limit)
	a.Divide(a.limitsOf(c), tx.Time(), func(node message.NodeID, g lending.Grant) {
		m.sendGrant(tx, node, a, g)
	})
}

// Borrow puts a job that a node has lent into the queue of a member on this node. The errors are those of queue.Manager.Enqueue.
func (m *Manager) Borrow(tx *txn.Tx, lender message.NodeID, id message.SessionID, d *queue.Delivery) error {
	a := m.findAccount(tx, id, Key{Mountpoint: id.Mountpoint, Name: d.Group, Filter: d.Filter})
	isNew := a.Open(d.Job.Loan, lending.Loan{Lender: lender, Since: tx.Time(), Bytes: d.Message.Size()})
	// Partitions may use the same free place at once. The queue then holds the surplus back.
	limits := a.limitsOf(queue.Capacity{Limit: math.MaxUint16})
	if d.Job.Window = 0; limits.Fixed > 0 || a.Len() > a.Window(limits) {
		d.Job.Window = uint16(a.Window(limits))
	}
	err := queue.ErrNoSession
	if !m.isDraining || !d.Clean {
		err = m.cfg.Queues.Enqueue(tx, &a.place, id, d)
	}
	if err != nil && isNew {
		a.Close(d.Job.Loan, false, 0)
		a.isRefusing = !errors.Is(err, queue.ErrRepeated)
	}
	return err
}

// FinishJob implements queue.Groups.
func (m *Manager) FinishJob(tx *txn.Tx, member message.SessionID, job *msgstore.Stored, o queue.Outcome) {
	k, loan := keyOf(job), job.Entry.Job.Loan
	a := m.findAccount(tx, member, k)
	a.Close(loan, o == queue.JobCompleted, tx.Time())
	if o == queue.JobUnconfirmed && m.findDeclaration(k) == nil {
		o = queue.JobCompleted // as MQTT sees it
	}
	switch p := m.findPartition(k); o {
	case queue.JobCompleted:
		p.count(tx).Completed++
		a.completed, a.lastAck = a.completed+1, tx.Now()
	case queue.JobForbidden:
		job.Entry.Job.Refusers = append(slices.Clip(job.Entry.Job.Refusers), lending.Hash(member.ClientID))
		fallthrough
	case queue.JobReturned:
		m.returned.Inc()
		p.addStored(tx, classReturned, job)
	case queue.JobFetched:
	case queue.JobDropped:
		p.count(tx).Dropped++
	default:
		p.bury(tx, member.ClientID, job, o)
	}
	m.settle(tx, loan, o != queue.JobCompleted || a.declared != nil) // the counters of a declared group have to survive a crash
}

// IsBound reports whether no other member may get a job that may have reached its member [MQTT-4.8.2-5]. Only QoS 1 may repeat.
func IsBound(job *msgstore.Stored) bool { return min(job.Entry.QoS, job.Message.QoS) != 1 }

// OnUndelivered is outbox.Config.OnJobUndelivered.
func (m *Manager) OnUndelivered(tx *txn.Tx, kind outbox.Kind, job *msgstore.Stored, mayHaveArrived bool) {
	needsTrace := kind == outbox.ToSession && mayHaveArrived || kind == outbox.ToGroups && IsVisiting(job.Entry.To)
	if !needsTrace || m.cfg.ListNodes == nil {
		m.TakeBack(tx, job, mayHaveArrived)
	} else if !m.traceJob(tx, *job) {
		job.Entry.Job.Refusers = nil
		m.TakeBack(tx, job, true)
	}
}

// TakeBack handles a job whose member has ended without reporting on it, or whose new partition is gone (see PassOn).
func (m *Manager) TakeBack(tx *txn.Tx, job *msgstore.Stored, mayHaveArrived bool) {
	p := m.findPartition(keyOf(job))
	if isLent := job.Entry.To.ClientID != ""; isLent && mayHaveArrived && IsBound(job) {
		m.lost.Inc()
		p.bury(tx, job.Entry.To.ClientID, job, queue.JobAbandoned)
		return
	}
	m.returned.Inc()
	p.addStored(tx, classReturned, job)
}

// WantsBack implements queue.Groups.
func (m *Manager) WantsBack(tx *txn.Tx, member message.SessionID, name, filter string) bool {
	return m.isRunning && m.hasOtherOnline(tx, member, Key{Mountpoint: member.Mountpoint, Name: name, Filter: filter})
}

// HasOtherOnline reports whether a member other than the given one is online on a reachable node.
func (m *Manager) HasOtherOnline(member message.SessionID, name, filter string) (has bool) {
	m.cfg.Txns.Do(func(tx *txn.Tx) {
		has = m.hasOtherOnline(tx, member, Key{Mountpoint: member.Mountpoint, Name: name, Filter: filter})
	})
	return has
}

func (m *Manager) hasOtherOnline(tx *txn.Tx, member message.SessionID, k Key) bool {
	p := m.findPartition(k)
	p.updateMembers(tx, m.cfg.Cluster.FindRoster(k))
	b := p.pool.Find(member.ClientID)
	return p.pool.Online > 1 || p.pool.Online == 1 && (b == nil || !b.IsOnline)
}

// OnCapacityChanged implements queue.Groups.
func (m *Manager) OnCapacityChanged(member message.SessionID) {
	if !m.hasAccounts.Load() {
		return
	}
	m.cfg.Txns.Do(func(tx *txn.Tx) {
		for _, a := range m.accounts[member] {
			a.isRefusing = false
			m.scheduleAccount(tx, a)
		}
	})
}

// reviewAccounts takes the unsent jobs from members that do not keep up, and deletes unused accounts.
func (m *Manager) reviewAccounts() {
	var stalled []message.SessionID
	var overdue []queue.OldestJob
	m.cfg.Txns.Do(func(tx *txn.Tx) {
		for id, accounts := range m.accounts {
			for k, a := range accounts {
				if a.declared = m.findDeclaration(k); m.reviewOldest(tx, a) {
					overdue = append(overdue, a.oldest)
				}
				if m.reviewAccount(tx, a) {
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
	for _, job := range overdue {
		m.timeouts.Inc()
		job.TimeOut()
	}
	for _, id := range stalled {
		m.cfg.Queues.ReturnUnsentJobs(id)
	}
}

// reviewOldest reports whether a member has exceeded the ack timeout. The time of a job begins when the jobs before it are finished,
// so it does not depend on the window.
func (m *Manager) reviewOldest(tx *txn.Tx, a *account) (isOverdue bool) {
	if oldest := m.cfg.Queues.FindOldestJob(a.id, a.key.Name, a.key.Filter); oldest != a.oldest || oldest == (queue.OldestJob{}) {
		a.oldest, a.oldestSince = oldest, tx.Now()
		return false
	}
	return a.declared != nil && a.declared.AckTimeout > 0 && tx.Now().Sub(a.oldestSince) >= a.declared.AckTimeout
}

func (m *Manager) reviewAccount(tx *txn.Tx, a *account) (isUnused bool) {
	a.isRefusing = false
	m.scheduleAccount(tx, a)
	c := m.cfg.Queues.Capacity(&a.place, a.id, a.key.Name, a.key.Filter)
	isOverdue, patience := false, stallTime
	if p := m.partitions[a.key]; p != nil && !p.pool.HasRoom() { // returning the job would only move it to this node
		patience += 2 * a.RoundTrip()
	}
	for id, loan := range a.Loans() {
		if c.Waiting+c.InFlight == 0 { // the job has moved with its session, or was finished on another node
			a.Close(id, false, 0)
			m.settle(tx, id, true)
		}
		isOverdue = isOverdue || loan.Since+patience <= tx.Time()
	}
	a.isStalled = (a.isStalled || isOverdue && c.Waiting > 0) && c.Limit > 0 && m.hasOtherOnline(tx, a.id, a.key)
	return a.Len() == 0 && (c.Limit == 0 || m.cfg.Cluster.FindRoster(a.key) == nil)
}
