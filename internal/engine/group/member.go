package group

import (
	"cmp"
	"errors"
	"math"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// account is the state of one member of one group, on the node of that member. It knows the jobs that the member holds from all
// partitions, and measures how fast the member finishes them. From that it derives the member's window, and divides the free places among
// the partitions as credit. The transaction lock guards all fields.
type account struct {
	dispatch.Account
	id  message.SessionID
	key Key
	// isStalled: jobs have waited in the member's queue for too long, so it gets no more until the queue is empty.
	isStalled bool
	// isRefusing: the queue has not taken a job, so it gets no more until the next review.
	isRefusing bool
	// isDue is true from scheduleAccount until issueCredit.
	isDue bool
	// isDeleted says that the account is no longer in Manager.accounts. A dispatch.Worker may still point to it.
	isDeleted bool
	// place saves the queue manager a lookup of the member's queue.
	place   queue.Place
	builtIn builtIn
	// lastWindow is the window at the last call of issueCredit.
	lastWindow int
	// allowsBatches is Settings.AllowsBatches as of the last review.
	allowsBatches bool

	declared *groupinfo.Declaration // as of the last review; may be nil
	// completed counts the jobs that the member has completed, and lastAck is the time of the last one.
	completed uint64
	lastAck   time.Time
	// oldest has been the job that the member works on at least since oldestSince.
	oldest      queue.CurrentJob
	oldestSince time.Time
	// timedOutAt is the time at which the ack timeout has closed the member's connection, or zero.
	timedOutAt time.Time
}

// stallTime is how long a job may stay unsent in the queue of a member while another member is online.
const stallTime = ticket.Time(time.Second / time.Microsecond)

// findAccount returns the account of a member on this node, and creates it if there is none. It also schedules the account, because
// nearly every caller changes the member's free places.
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
		a = &account{id: id, key: k, declared: m.findDeclaration(k), allowsBatches: m.cfg.Settings.GroupSettings().AllowsBatches}
		m.accounts[id][k] = a
	}
	m.scheduleAccount(tx, a)
	return a
}

// enqueueLocally is EnqueueJob for a member of the pool that is on this node.
func (p *partition) enqueueLocally(tx *txn.Tx, w *dispatch.Worker, d *queue.Delivery) error {
	a, ok := w.Local.(*account)
	if !ok || a.isDeleted {
		a = p.m.findAccount(tx, p.sessionOf(w), p.key)
		w.Local = a
	}
	p.m.scheduleAccount(tx, a)
	return p.m.enqueueFor(tx, p.m.cfg.Self, a, d)
}

// scheduleAccount has issueCredit called at the end of the transaction.
func (m *Manager) scheduleAccount(tx *txn.Tx, a *account) {
	if !a.isDue {
		a.isDue, m.dueAccounts = true, append(m.dueAccounts, a)
		m.deferWork(tx)
	}
}

func (a *account) limitsOf(c queue.Capacity) dispatch.Limits {
	limits := dispatch.Limits{Jobs: c.Limit, Bytes: c.MaxBytes, IsStalled: a.isStalled || a.isRefusing || c.IsPublishing}
	limits.Fixed = cmp.Or(a.findDeclaredWindow(), a.findBuiltInWindow())
	return limits
}

// findDeclaredWindow returns 0 unless the group has a fixed window.
func (a *account) findDeclaredWindow() int {
	if a.declared == nil {
		return 0
	}
	return a.declared.Window
}

// issueCredit computes the window of a member, and tells the partitions how many further jobs each may dispatch to it. For example, if a
// member with a window of 10 holds 6 jobs, and only one partition has jobs for it, that partition gets a credit of 4.
func (m *Manager) issueCredit(tx *txn.Tx, a *account) {
	a.isDue = false
	c := m.cfg.Queues.Capacity(&a.place, a.id, a.key.Name, a.key.Filter)
	if window := a.findDeclaredWindow(); c.LimitSource == queue.LimitDefault && c.GroupWindow != window {
		m.cfg.Queues.ApplyGroupWindow(tx, a.id, a.key.Name, a.key.Filter, window)
		c = m.cfg.Queues.Capacity(&a.place, a.id, a.key.Name, a.key.Filter)
	}
	a.isStalled = a.isStalled && (c.Waiting > 0 || c.InFlight >= c.Limit)
	if a.id.Has(message.ReportsResults) && c.Limit > 0 {
		a.builtIn.window, a.builtIn.maxBytes = c.Limit, c.MaxBytes
		a.builtIn.parallel = c.Parallel
	}
	limits := a.limitsOf(c)
	limits.IsStalled = limits.IsStalled || m.findPartition(a.key).hasNoRoomForDead()
	a.Review(tx.Time(), func() ticket.Time { return toTicketTime(m.cfg.Queues.MeasureUnanswered(a.id)) })
	window := a.Window(limits)
	if window > a.lastWindow && c.Waiting > 0 {
		m.cfg.Queues.WidenWindow(tx, a.id, a.key.Name, a.key.Filter, uint16(window))
	}
	a.lastWindow = window
	limits.Drain = m.drain.AssignPlaces(&a.Account, tx.Time())
	a.Divide(limits, tx.Time(), func(node message.NodeID, credit dispatch.Credit) {
		m.sendCredit(tx, node, a, credit)
	})
}

func toTicketTime(d time.Duration) ticket.Time { return ticket.Time(d.Microseconds()) }

func (a *account) describeCompletion(tx *txn.Tx, job *msgstore.Stored, t queue.JobTiming) dispatch.Completion {
	return dispatch.Completion{
		At: tx.Time(), DiskWait: toTicketTime(t.DiskWait), TurnWait: toTicketTime(t.TurnWait), RoundTrip: toTicketTime(t.RoundTrip),
		IsUnanswered: job.Entry.QoS == 0, IsBound: job.Entry.QoS == 2, AllowsBatches: a.allowsBatches,
		ReceiptWait: toTicketTime(t.ReceiptWait), ReceivedAt: toTicketTime(t.ReceivedAt.Sub(0)),
	}
}

// isFresh reports whether a job was dispatched as soon as it was accepted. Both times come from the dispatcher. If its wall clock
// has been set, they differ, and the job counts as one from a backlog.
func isFresh(job *msgstore.Job) bool {
	waited := time.Duration(job.DispatchID.Time-job.Since) * time.Microsecond
	return waited.Abs() < time.Millisecond
}

// EnqueueJob puts a job that a node has dispatched into the queue of a member on this node. The errors are those of queue.Manager.Enqueue.
func (m *Manager) EnqueueJob(tx *txn.Tx, dispatcher message.NodeID, id message.SessionID, d *queue.Delivery) error {
	return m.enqueueFor(tx, dispatcher, m.findAccount(tx, id, Key{Mountpoint: id.Mountpoint, Name: d.Group, Filter: d.Filter}), d)
}

// enqueueFor adds a job to the account and to the queue of a member. If the queue does not take a new job, the account forgets it again.
func (m *Manager) enqueueFor(tx *txn.Tx, dispatcher message.NodeID, a *account, d *queue.Delivery) error {
	dispatched := dispatch.Job{Dispatcher: dispatcher, Since: tx.Time(), Bytes: d.Message.Size(), LeavesRoom: d.Job.LeavesRoom}
	arrival := m.describeArrival(tx, a, d)
	dispatched.Topic, d.MustReturn = arrival.topic, arrival.wouldOvertake()
	isOverloaded := a.builtIn.isOverloaded(a.Bytes())
	a.builtIn.recordSize(dispatched.Bytes)
	limits := a.limitsOf(queue.Capacity{Limit: math.MaxUint16})
	dispatched.IsFresh, dispatched.IsAlone = isFresh(&d.Job), a.Window(limits) == 1
	dispatched.IsFromBacklog = d.Job.DispatchID.Time >= d.Job.Since+dispatch.BacklogAge
	isNew := a.Open(d.Job.DispatchID, dispatched)
	d.Job.ShowsAttempt = a.id.Has(message.ReportsResults) || a.declared != nil
	// The queue does not send a job in the standby place, or the surplus of partitions that have used the same free place at once.
	isSurplus := a.Len() > a.Window(limits)
	d.Job.Window = 0
	if limits.Fixed > 0 || isSurplus {
		d.Job.Window = uint16(a.Window(limits))
	}
	if isSurplus && a.IsSlow() && dispatched.Topic == 0 {
		m.findPartition(a.key).watchSurplus(a)
	}
	err := queue.ErrFull
	if !isOverloaded {
		err = m.enqueueAndCount(tx, a, d)
	}
	if err == nil {
		arrival.record(a)
	} else if isNew {
		m.closeJob(tx, a, d.Job.DispatchID)
		a.isRefusing = !errors.Is(err, queue.ErrRepeated)
	}
	return err
}

// closeJob returns false if the account does not have the job.
func (m *Manager) closeJob(tx *txn.Tx, a *account, id ticket.ID) (_ dispatch.Job, wasOpen bool) {
	dispatched, ok := a.Close(id)
	if dispatched.Topic != 0 {
		m.findPartition(a.key).recordLeft(tx, dispatched.Topic, id)
	}
	return dispatched, ok
}

// WantsBack implements queue.Groups. It reports whether the queue of a member should return its free jobs. That is useful if another
// member is online. A declared group also takes them back from an offline member, because it can keep jobs without any member.
func (m *Manager) WantsBack(tx *txn.Tx, member message.SessionID, name, filter string, isOffline bool) bool {
	if !m.isRunning {
		return false
	}
	k := Key{Mountpoint: member.Mountpoint, Name: name, Filter: filter}
	return isOffline && m.findDeclaration(k) != nil || m.hasOtherOnline(tx, member, k)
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
	w := p.pool.Find(member.ClientID)
	isMemberOnline := w != nil && w.IsOnline
	return p.pool.Online > 1 || p.pool.Online == 1 && !isMemberOnline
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

// builtIn has the limits of a built-in member, which chooses its own window. It is zero for an MQTT client.
type builtIn struct {
	window int
	// parallel is the part of the window that the member works on at once, or 0 if it takes no jobs in advance.
	parallel int
	// maxBytes is 0 for no limit.
	maxBytes int64
	// jobSize follows the size of the arriving jobs. It rises at once and falls slowly, and is 0 before the first job.
	jobSize int64
}

func (b *builtIn) recordSize(bytes int) { b.jobSize = max(int64(bytes), b.jobSize-b.jobSize/16) }

// findWindow returns the number of jobs that the member may hold, or 0 for an MQTT client. Credit counts jobs and not bytes, so
// the window has to shrink for large jobs.
func (b *builtIn) findWindow() int {
	switch {
	case b.window == 0 || b.maxBytes == 0:
		return b.window
	case b.jobSize == 0:
		return 1
	}
	return int(min(int64(b.window), b.maxBytes/b.jobSize+1))
}

// findBuiltInWindow returns 0 for an MQTT client. A member that takes jobs in advance gets as many as an MQTT client would, but only
// while it is fast. The trials of a slow client are not needed, because the member has said how many jobs it works on.
func (a *account) findBuiltInWindow() int {
	window := a.builtIn.findWindow()
	switch {
	case a.builtIn.parallel == 0:
		return window
	case a.IsSlow():
		return min(window, a.builtIn.parallel)
	}
	adapted := a.Window(dispatch.Limits{Jobs: window})
	return min(window, max(a.builtIn.parallel, adapted))
}

// isOverloaded reports whether a further job has to return to its partition. That happens when credit was issued while the jobs were
// small, and has been used for large ones.
func (b *builtIn) isOverloaded(unfinishedBytes int64) bool {
	return b.maxBytes > 0 && unfinishedBytes >= 2*b.maxBytes
}

// topicDeferral is the time for which other topics may pass a job that has to stay the first of its own topic.
const topicDeferral = time.Second

// addReturned stores a job that has returned from its member. Without a deferral, it precedes the waiting jobs.
func (p *partition) addReturned(tx *txn.Tx, job *msgstore.Stored, d queue.Deferral) {
	j, c := &job.Entry.Job, classReturned
	if d.IsChosen {
		j.Due = 0
	}
	switch {
	case !d.GoesLast || j.Due > tx.Time():
	case p.isByTopic(j):
		d.Pause = max(d.Pause, topicDeferral)
	default:
		c = classNew
	}
	if d.Pause > 0 {
		j.Due = max(j.Due, tx.Time()+toTicketTime(d.Pause))
	}
	p.m.cfg.Queues.CountJobIn()
	p.addStored(tx, c, job)
}

// CountTimeout counts a job of a built-in member that has exceeded the ack timeout.
func (m *Manager) CountTimeout() { m.timeouts.Inc() }
