package group

import (
	"slices"
	"sort"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// intake receives the jobs that come through an outbox of the kind outbox.ToGroups. Those are the jobs for clean members on this node,
// and the jobs that another node passes on to this node's partitions.
//
// The queue of a durable member recognizes a repeated offer by its ticket. A clean session cannot do that, because it has no disk and may
// end at any time, so intake does it for the whole node. The dispatcher keeps each job in its outbox until this node has settled it. The
// transaction lock guards all fields.
type intake struct {
	// open has the jobs that have arrived and are not settled yet, by Job.DispatchID. It is only in memory.
	open map[ticket.ID]receipt
	// settled has the tickets of all other jobs that have arrived. A further offer of such a job is only settled again.
	settled ticket.Set
	// isUnsaved says that settled has changed since it was stored. mustSave says that it has to be stored in this transaction, which stores a
	// job or its count. Otherwise an offer that is repeated after a crash would add the job a second time.
	isUnsaved, mustSave bool
}

// receipt names the outbox entry that the dispatcher of a job keeps, so that this node can settle it.
type receipt struct {
	from message.NodeID
	// others are further nodes that have offered the same entry, as the stand-in of the dispatcher does. Each of them waits for a settlement
	// of its own.
	others []message.NodeID
	ticket ticket.Ticket
}

// keptRuns is the number of processes whose settled tickets outlive a restart.
const keptRuns = 128

// Receive takes a job that a node has offered. It goes to its member if that is still here, and otherwise into the partition.
func (m *Manager) Receive(tx *txn.Tx, from message.NodeID, job *msgstore.Stored) error {
	e := &job.Entry
	// A job for a member needs no disk. It may still have to wait here, if that member has ended.
	if e.To.ClientID == "" || from != m.cfg.Self && m.cfg.Txns.IsRefusing() {
		if err := m.cfg.Txns.Admit(); err != nil {
			return err
		}
	}
	r, isOpen := m.intake.open[e.Job.DispatchID]
	if !isOpen {
		r = receipt{from: from, ticket: e.Ticket}
	} else if from != r.from && !slices.Contains(r.others, from) {
		r.others = append(r.others, from)
	}
	m.intake.open[e.Job.DispatchID] = r
	switch {
	case isOpen:
		return nil
	case m.intake.settled.Has(e.Ticket.ID):
	case e.To.ClientID == "":
		m.countArrival(job)
		p := m.findPartition(keyOf(job))
		p.traceMove(job)
		p.addStored(tx, classNew, job)
	case e.To.Run() != m.cfg.Txns.Run(): // the member has ended with a previous process, or the job is a search
		m.OnUndelivered(tx, outbox.Target{Kind: outbox.ToGroups, Node: m.cfg.Self}, job, e.InDoubt)
	default:
		d := queue.DeliveryOf(job.Message, e)
		d.Clean = true
		member := message.SessionID{Mountpoint: job.Message.Mountpoint, ClientID: e.To.ClientID}
		if err := m.EnqueueJob(tx, from, member, &d); err == nil {
			return nil
		}
		a := m.findAccount(tx, member, keyOf(job))
		arrival := m.describeArrival(tx, a, &d)
		arrival.record(a)
		m.recoverJob(tx, job, false)
	}
	m.settle(tx, e.Job.DispatchID, true)
	return nil
}

// settle tells the dispatcher of a job that it may delete its copy. It does nothing for a job that has not come through intake. isKept
// says that this transaction stores the job or its count. The settlement then waits until the transaction is durable, because a crash
// could otherwise lose both copies.
func (m *Manager) settle(tx *txn.Tx, dispatchID ticket.ID, isKept bool) {
	in := &m.intake
	r, ok := in.open[dispatchID]
	if !ok {
		return
	}
	delete(in.open, dispatchID)
	in.settled.Add(r.ticket)
	in.isUnsaved = true
	isOfferedOnlyHere := r.from == m.cfg.Self && r.others == nil
	if isOfferedOnlyHere && m.cfg.Outboxes.Settle(tx, r.from, r.ticket.ID) {
		return
	}
	if !isKept {
		m.sendSettled(tx, r)
		return
	}
	in.mustSave = true
	m.deferWork(tx)
	tx.OnDurable(func(tx *txn.Tx) { m.sendSettled(tx, r) })
}

func (m *Manager) saveIntake(tx *txn.Tx) {
	if in := &m.intake; in.mustSave {
		in.isUnsaved, in.mustSave = false, false
		tx.Batch().PutNote(message.SessionID{ClientID: nameIntake}, 0, in.settled.AppendBinary(nil))
	}
}

// A dispatcher whose offer has no answer does not know whether the job has reached its durable member. Normally it offers the job again,
// and the member's queue recognizes the ticket. If the session has ended meanwhile, there is no queue to ask, and returning the job to
// the group could repeat it.
//
// A node therefore keeps the tickets of the members that have ended on it. The dispatcher then begins a search, which takes the job from
// node to node. If one of them has seen the ticket, that node has already dealt with the job, and the search ends.

// formerMember has the tickets of the sessions with one id that have ended on this node.
type formerMember struct {
	number uint64 // orders the members by their last end, and selects the note
	id     message.SessionID
	seen   ticket.Set
	bytes  int // of the note
}

// A node with an unanswered offer on its disk can return after any length of time, so the tickets are limited by their amount and not by
// their age. If a search comes for a ticket that has been forgotten, its job counts as unfinished.
const (
	maxFormerMembers = 4096
	maxFormerBytes   = 2 << 20
	// maxFormerSpans applies to each run. Every session adds a span, but a process makes its offers in order, so only its latest
	// ones can lack an answer.
	maxFormerSpans = 16
)

func readFormerMember(r *fields.Reader) formerMember {
	bytes := len(r.Rest)
	return formerMember{r.Number(), message.SessionID{Mountpoint: r.Text(), ClientID: r.Text()}, ticket.ReadSet(r), bytes}
}

func (f *formerMember) encode() []byte {
	return f.seen.AppendBinary(fields.AppendStrings(fields.AppendNumbers(nil, f.number), f.id.Mountpoint, f.id.ClientID))
}

// formerMembers has one formerMember for each id. A member is stored in the note whose key is its number modulo maxFormerMembers, so a
// new member replaces the oldest one. The transaction lock guards all fields.
type formerMembers struct {
	byID map[message.SessionID]*formerMember
	// list has the same members as byID, sorted by number.
	list []*formerMember
	// bytes is the size of all their notes.
	bytes int
	// unsaved has the changed notes by their keys. A nil value deletes the note.
	unsaved map[uint64][]byte
}

func newFormerMembers() formerMembers {
	return formerMembers{byID: map[message.SessionID]*formerMember{}, unsaved: map[uint64][]byte{}}
}

func (l *formerMembers) findTickets(id message.SessionID) ticket.Set {
	if f := l.byID[id]; f != nil {
		return f.seen
	}
	return nil
}

// chooseNumber lets a member keep its number while it is far from both limits. Otherwise one worker that runs every minute would push
// all others out of the ring.
func (l *formerMembers) chooseNumber(id message.SessionID) uint64 {
	if len(l.list) == 0 {
		return 0
	}
	latest, f := l.list[len(l.list)-1].number, l.byID[id]
	if f != nil && latest-f.number < maxFormerMembers/2 && l.bytes < maxFormerBytes/2 {
		return f.number
	}
	return latest + 1
}

func (l *formerMembers) search(number uint64) int {
	return sort.Search(len(l.list), func(i int) bool { return l.list[i].number >= number })
}

// add merges a member that has ended, or was read from the store, with the one that has its id. That also shrinks a store of
// release 0.5.0, which has a complete note for every session.
func (l *formerMembers) add(f formerMember) {
	f.seen = f.seen.CopyLatest(keptRuns, maxFormerSpans)
	known := l.byID[f.id]
	if known != nil {
		l.remove(known)
		l.unsaved[f.number%maxFormerMembers] = nil
		f.seen.AddAll(known.seen)
		f.number, f.seen = max(f.number, known.number), f.seen.CopyLatest(keptRuns, maxFormerSpans)
	}
	note := f.encode()
	for len(l.list) > 0 && (l.list[0].number+maxFormerMembers <= f.number || l.bytes+len(note) > maxFormerBytes) {
		l.remove(l.list[0])
	}
	if known != nil || len(note) != f.bytes {
		l.unsaved[f.number%maxFormerMembers] = note
	}
	f.bytes = len(note)
	l.bytes += f.bytes
	l.byID[f.id], l.list = &f, slices.Insert(l.list, l.search(f.number), &f)
}

func (l *formerMembers) remove(f *formerMember) {
	i := l.search(f.number)
	l.list = slices.Delete(l.list, i, i+1)
	delete(l.byID, f.id)
	l.bytes -= f.bytes
	l.unsaved[f.number%maxFormerMembers] = nil
}

func (l *formerMembers) save(tx *txn.Tx) {
	for key, note := range l.unsaved {
		tx.Batch().PutNote(message.SessionID{ClientID: nameFormer}, key, note)
	}
	clear(l.unsaved)
}

// EndMember implements queue.Groups.
func (m *Manager) EndMember(tx *txn.Tx, id message.SessionID, seen ticket.Set) {
	m.former.add(formerMember{number: m.former.chooseNumber(id), id: id, seen: seen})
	m.former.save(tx)
}

// FormerTickets returns the tickets of the sessions with an id that have ended on this node as members.
func (m *Manager) FormerTickets(id message.SessionID) (seen ticket.Set) {
	m.cfg.Txns.Do(func(*txn.Tx) { seen = m.former.findTickets(id) })
	return seen
}

// EncodeFormerMembers returns the argument for DeleteFinishedJobs on another node.
func (m *Manager) EncodeFormerMembers() (notes [][]byte) {
	m.cfg.Txns.Do(func(*txn.Tx) {
		for _, f := range m.former.list {
			notes = append(notes, f.encode())
		}
	})
	return notes
}

// HasQueuedJobs reports whether the queue of a durable member has a job, or cannot be read.
func (m *Manager) HasQueuedJobs() (has bool) {
	err := m.cfg.Queues.VisitStoredJobs(func(Key) bool { return true }, func(*txn.Tx, message.SessionID, *msgstore.Stored) { has = true })
	return has || err != nil
}

// DeleteFinishedJobs deletes the jobs that have ended with their members on another node from the queues of this one.
func (m *Manager) DeleteFinishedJobs(notes [][]byte) error {
	for _, note := range notes {
		r := fields.Reader{Rest: note}
		f := readFormerMember(&r)
		if r.Err != nil {
			return r.Err
		}
		if err := m.cfg.Queues.ForgetJobs(f.id, f.seen); err != nil {
			return err
		}
	}
	return nil
}

// searchNodes takes one step of a search, and reports whether the caller is rid of the job. That is so if this node has seen the job's
// ticket, or has sent the job on to a node that it has not visited yet. The result is false when no node is left to ask. A job that may
// repeat does not wait for a node that is down.
func (m *Manager) searchNodes(tx *txn.Tx, job msgstore.Stored) (isHandled bool) {
	id := message.SessionID{Mountpoint: job.Message.Mountpoint, ClientID: job.Entry.To.ClientID}
	if !job.Entry.To.IsSearch() {
		job.Entry.BeginSearch(m.cfg.Self)
	}
	search := job.Entry.AsSearch()
	if m.cfg.Queues.HasSeen(id, search.Ticket()) || m.former.findTickets(id).Has(search.Ticket()) {
		return true
	}
	nodes := slices.DeleteFunc(slices.Clone(m.cfg.Failover.ListNodes()), search.HasBeenOn)
	// Running nodes come first, because they could forget the ticket while the search waits for another one.
	next := slices.IndexFunc(nodes, m.cfg.Cluster.CanDispatchTo)
	if len(nodes) == 0 || next < 0 && !IsBound(&job) {
		return false
	}
	node := nodes[max(next, 0)]
	search.AddNode(node)
	m.cfg.Outboxes.Add(tx, outbox.Target{Kind: outbox.ToGroups, Node: node}, &disklist.Item{Stored: job, IsStored: true}, 1)
	return true
}
