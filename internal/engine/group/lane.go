package group

import (
	"cmp"
	"slices"
	"strings"

	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// lane is a list of waiting jobs. Only one process ever appends to it, so the name of the lane and a sequence number identify a job
// in the store and in its replica.
type lane struct {
	*disklist.List
	p     *partition
	class class
	// isOpen: new jobs of its class are appended to it.
	isOpen bool
	// isHeld: another node may have lent its jobs from the replica; see Manager.Hold.
	isHeld bool
	isIdle bool
	// isMoving: moveJobs has asked for its next jobs since the last tick, so they stay in memory.
	isMoving bool
	// gone has the sequence numbers of the jobs that were lent from a replica.
	gone ticket.Spans
	// swept is the sequence number up to which those jobs have been removed.
	swept uint64
	// taken is set if the lane is in the replica of another node.
	taken *takenJobs
	// mayFork: that node may be lending the same jobs.
	mayFork bool
	// indexed is the sequence number up to which its jobs are in the topicIndex.
	indexed uint64
	// For classRetry: the run in its name, and the time at which its last job is due.
	run     ticket.Run
	lastDue ticket.Time
}

// class orders the lanes. It is a part of their names.
type class byte

const (
	classReturned class = '0'
	classNew      class = '1'
	classDead     class = '2'
	classRetry    class = '3'
)

func (l *lane) isOwn() bool      { return l.taken == nil }
func (l *lane) isDead() bool     { return l.class == classDead }
func (l *lane) hasJobs() bool    { return l.class != classDead }
func (l *lane) isRetrying() bool { return l.class == classRetry }
func (l *lane) isWaiting() bool  { return l.class == classReturned || l.class == classNew }

// isLimited excludes the jobs of a node that is down, because they were accepted under that node's limits.
func (l *lane) isLimited() bool { return l.isOwn() && l.hasJobs() }

func (p *partition) addLane(store disklist.Store, name message.SessionID, on msgstore.QueueInfo) *lane {
	on.Bytes += int64(on.Messages) * disklist.DecodedBytes // so that limits mean the same after a restart
	l := &lane{List: disklist.New(store, p.m.memory, name, on, p.schedule), p: p, class: class(name.ClientID[len(prefixLane)])}
	// advance may be looping over the former slice.
	p.lanes = slices.SortedFunc(slices.Values(append(slices.Clip(p.lanes), l)), func(a, b *lane) int {
		return strings.Compare(a.Name.ClientID, b.Name.ClientID)
	})
	return l
}

// add appends a job. A dead letter, and a job whose time has not come, go to lanes of their own classes instead of c.
func (p *partition) add(tx *txn.Tx, c class, it *disklist.Item) {
	e := &it.Entry
	cluster := cmp.Or(e.To.Cluster, p.m.cfg.Cluster.ClusterID()) // see findDropReason
	*e = msgstore.Entry{Group: e.Group, Filter: e.Filter, Job: e.Job, To: msgstore.Address{Cluster: cluster}}
	e.Job.Loan = ticket.ID{}
	l := p.chooseLane(tx, c, &e.Job)
	if l.isIdle = false; it.IsStored && l.CountStored() < l.Len() {
		l.SecureAll(tx)
	}
	if it.IsStored && l.Len() > 0 && !l.isNeededSoon() {
		l.Spill(tx, it)
	} else if l.Append(tx, it); it.IsStored {
		tx.Answer(it.TakeDone())
	} else {
		p.startTimer()
	}
	if l.hasAttempted() && l.indexed == it.Seq-1 && p.isByTopic(&e.Job) { // later jobs of the topic have to wait from now on
		p.topics.add(l, it)
	}
	p.schedule(tx)
}

func (p *partition) chooseLane(tx *txn.Tx, c class, j *msgstore.Job) *lane {
	switch {
	case j.Death != nil:
		c = classDead
	case j.Due > tx.Time():
		return p.openRetryLane(tx, j.Due, p.m.cfg.Txns.Run())
	case j.Due != 0:
		c, j.Due = classReturned, 0
	}
	return p.openLane(tx, c)
}

// addStored appends a job that comes from a member or from another lane.
func (p *partition) addStored(tx *txn.Tx, c class, job *msgstore.Stored) {
	if IsTally(&job.Entry) {
		p.receiveTally(tx, job)
		return
	}
	p.add(tx, c, &disklist.Item{Stored: *job, IsStored: true})
}

func (p *partition) openLane(tx *txn.Tx, c class) *lane {
	if i := slices.IndexFunc(p.lanes, func(l *lane) bool { return l.isOpen && l.class == c }); i >= 0 {
		return p.lanes[i]
	}
	l := p.addLane(p.m.cfg.Store, nameLane(p.key, c, tx.NewID()), msgstore.QueueInfo{})
	l.isOpen = true
	return l
}

// take removes a job from the lane.
func (l *lane) take(tx *txn.Tx, it *disklist.Item) *disklist.Item {
	l.remove(tx, it)
	if t := l.taken; t != nil {
		t.seqs.Add(ticket.Span{After: ticket.Time(it.Seq - 1), Until: ticket.Time(it.Seq)})
		t.save(tx, l.Name)
	}
	return it
}

func (l *lane) remove(tx *txn.Tx, it *disklist.Item) {
	l.p.topics.remove(l, it)
	if l.Take(it); l.isOwn() {
		l.Delete(tx, it)
	} else {
		l.Uncount(it)
	}
}

// sweepGone removes some of the jobs that were lent from a replica, and reports whether none is left. No job may be taken before.
func (l *lane) sweepGone(tx *txn.Tx) bool {
	for pages := 0; l.swept < uint64(l.gone.Latest()); pages++ {
		peek := l.PeekEntries
		if l.swept < l.indexed { // the index needs the topics
			peek = l.Peek
		}
		page, err := peek(l.swept, disklist.PageSize)
		switch {
		case err != nil:
			l.logRead(err)
			return false
		case pages == maxPages:
			l.p.continueLater(tx)
			return false
		case len(page) == 0: // later jobs are looked at when they are durable
			return true
		}
		for _, it := range page {
			if l.swept = it.Seq; it.IsStored && l.gone.Has(ticket.Time(it.Seq)) {
				l.remove(tx, it)
			}
		}
	}
	return true
}

// secureIfOverdue stores the jobs that are only in memory, if the first one has waited for memoryTime.
func (l *lane) secureIfOverdue(tx *txn.Tx) {
	switch {
	case l.CountStored() == l.Len():
	case hasWaited(tx, l.Front()[0], memoryTime):
		l.SecureAll(tx)
	default:
		l.p.startTimer()
	}
}

// dropIfUnused deletes a lane that has been empty since the previous call, and reports whether it did.
func (l *lane) dropIfUnused(tx *txn.Tx) bool {
	if !l.isIdle {
		l.isIdle = l.Len() == 0
		return false
	}
	if l.isOwn() {
		l.Drop(tx)
	}
	return true
}
