// Package dispatch decides which member of a shared group gets the next job, and how many jobs a member may hold. It has no locks,
// no clock and no I/O.
//
// Each partition has a Pool, and each member has an Account on its own node. The account issues credit to the partitions, and a
// partition dispatches only as many jobs as its credit allows. Credit is a hint: if it is lost or late, jobs wait, but none is lost.
package dispatch

import (
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/base/fifo"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// Policy selects a member (shared_subscription_policy).
type Policy string

// The policies.
const (
	// Random lets all members with room take turns.
	Random Policy = "random"
	// PreferLocal uses members on other nodes only if none is online here, or if the job has waited.
	PreferLocal Policy = "prefer_local"
	// PreferOnlineBeforeLocal is the same as PreferLocal, because offline members never get a job.
	PreferOnlineBeforeLocal Policy = "prefer_online_before_local"
	// LocalOnly uses only members on this node.
	LocalOnly Policy = "local_only"
	// ByTopic gives all jobs with one topic to the same member, on every node.
	ByTopic Policy = "by_topic"
)

// Member describes a session in a group.
type Member struct {
	ClientID string
	Node     message.NodeID
	// Stamp changes with each registration of the session.
	Stamp uint64
	// IsOnline is false as well if the node is unreachable.
	IsOnline, IsDurable bool

	QoS               byte
	RetainAsPublished bool
	SubscriptionIDs   []uint32
}

// Credit tells a partition how many more jobs it may dispatch to a member.
type Credit struct {
	Room int
	// Slow counts the last places of the room, in which a job may wait behind a slow one. Trial counts the last of those, which are
	// only for a long backlog: the standby place, and those that test whether a larger window makes the member faster.
	Slow, Trial int
	// Last identifies the latest job that has arrived from the partition. Later ones use up the room.
	Last ticket.ID
	// Spare is the number of jobs beyond the window that the client would have accepted.
	Spare int
}

// Worker is a member with the credit that it has issued to one partition.
type Worker struct {
	Member
	Credit
	// Run identifies the process that has sent the credit. It is 0 before the first credit.
	Run ticket.Run
	// Local is for the user of the Pool, which remembers the account of a member on its node there.
	Local any

	hash     uint64
	underway fifo.Queue[ticket.ID] // the jobs that were dispatched after Credit.Last
	place

	isRemoved bool
}

// Hash identifies the member among the refusers of a job.
func (w *Worker) Hash() uint64 { return w.hash }

// IsCurrent is false for nil, and once the member has left, registered again or changed between online and offline.
func (w *Worker) IsCurrent() bool { return w != nil && !w.isRemoved }

// HasRoom reports whether the member may get another job.
func (w *Worker) HasRoom() bool { return w.IsOnline && w.Room > w.underway.Len() }

// ForgetUnderway is called when no job is on its way to the member, although no Credit has named the last one.
func (w *Worker) ForgetUnderway() {
	w.Room -= w.underway.Len()
	w.underway.Clear()
}

// Pool has the members of a group as one partition sees them. Choosing one takes constant time, except with ByTopic.
type Pool struct {
	Self message.NodeID
	Census

	members map[string]*Worker
	// local and remote have the members with room.
	local, remote [ranks]line
	lastTurn      uint64
	byTopic       map[uint64]*Worker // a cache
}

// Census counts the members.
type Census struct{ All, Online, Durable, OnlineDurable, Local, OnlineLocal int }

// Change is a member that has joined, changed or left.
type Change struct {
	Member
	HasLeft bool
}

// Replace sets the members. It returns the online ones whose credit is missing or outdated.
func (p *Pool) Replace(members []Member) (toAsk []*Worker) {
	gone := maps.Clone(p.members)
	for _, m := range members {
		delete(gone, m.ClientID)
		if w := p.Apply(Change{Member: m}); w != nil {
			toAsk = append(toAsk, w)
		}
	}
	for _, w := range gone {
		p.remove(w)
	}
	return toAsk
}

// Apply changes one member in constant time. It returns the member if it is online, and its credit is missing or outdated.
func (p *Pool) Apply(c Change) (toAsk *Worker) {
	if w := p.members[c.ClientID]; w != nil {
		if !c.HasLeft && w.Node == c.Node && w.Stamp == c.Stamp && w.IsOnline == c.IsOnline {
			p.count(w.Member, -1)
			w.Member = c.Member
			p.count(w.Member, 1)
			return nil
		}
		p.remove(w)
	}
	if c.HasLeft {
		return nil
	}
	if p.members == nil {
		p.members = map[string]*Worker{}
	}
	w := &Worker{Member: c.Member, hash: Hash(c.ClientID)}
	p.members[c.ClientID], p.byTopic = w, nil
	p.count(w.Member, 1)
	if !w.IsOnline {
		return nil
	}
	return w
}

func (p *Pool) remove(w *Worker) {
	delete(p.members, w.ClientID)
	p.byTopic, w.isRemoved = nil, true
	p.count(w.Member, -1)
	w.leaveLine()
}

func (p *Pool) count(m Member, change int) {
	online := change * int(fields.Flag(m.IsOnline))
	p.All, p.Online = p.All+change, p.Online+online
	if m.IsDurable {
		p.Durable, p.OnlineDurable = p.Durable+change, p.OnlineDurable+online
	}
	if m.Node == p.Self {
		p.Local, p.OnlineLocal = p.Local+change, p.OnlineLocal+online
	}
}

// Find returns a member, or nil.
func (p *Pool) Find(clientID string) *Worker { return p.members[clientID] }

// Members lists all members.
func (p *Pool) Members() iter.Seq[*Worker] { return maps.Values(p.members) }

// RecordCredit applies the credit that a member's node has issued.
func (p *Pool) RecordCredit(w *Worker, run ticket.Run, credit Credit) {
	for range slices.Index(w.underway.All(), credit.Last) + 1 {
		w.underway.PopFront()
	}
	w.Credit, w.Run = credit, run
	p.lineUp(w)
}

// RecordDispatch uses up room of a member, and ends its turn.
func (p *Pool) RecordDispatch(w *Worker, id ticket.ID) {
	w.underway.Push(id)
	w.leaveLine()
	p.lineUp(w)
}

// lineUp puts a member into the line for its next place. It keeps its turn if it is there already.
func (p *Pool) lineUp(w *Worker) {
	if !w.HasRoom() {
		w.leaveLine()
		return
	}
	l := &p.remote[w.findRank()]
	if w.Node == p.Self {
		l = &p.local[w.findRank()]
	}
	if w.line != l {
		w.leaveLine()
		p.lastTurn++
		l.push(w, p.lastTurn)
	}
}

// HasRoom reports whether any member may get a job.
func (p *Pool) HasRoom() bool { return p.local != [ranks]line{} || p.remote != [ranks]line{} }

// FindIdleTurn identifies the member that has waited longest for a job that it would begin at once. The result changes when that
// member gets a job, and is 0 if there is none.
func (p *Pool) FindIdleTurn() (turn uint64) {
	for _, w := range [...]*Worker{p.local[rankPrompt].first, p.remote[rankPrompt].first} {
		if w != nil && (turn == 0 || w.turn < turn) {
			turn = w.turn
		}
	}
	return turn
}

// Request describes a job that needs a member.
type Request struct {
	// Policy is not ByTopic; see FindByTopic.
	Policy Policy
	// Refusers are the hashes of the members that may not get the job.
	Refusers  []uint64
	HasWaited bool
	// Waiting is the number of jobs in the partition.
	Waiting int64
}

// Choose returns the member for a job, or nil if the job has to wait. RecordDispatch has to follow.
func (p *Pool) Choose(r Request) *Worker {
	for rank := range ranks {
		if rank == rankTrial && r.Waiting <= int64(p.Online) { // another member might become idle while the job waits
			break
		}
		local, remote := p.local[rank].findFirst(r.Refusers), p.remote[rank].findFirst(r.Refusers)
		if r.Policy == LocalOnly && p.Local > 0 { // a job whose members have all left this node follows them
			remote = nil
		}
		if local != nil || remote != nil {
			return p.applyPolicy(r, local, remote)
		}
	}
	return nil
}

func (p *Pool) applyPolicy(r Request, local, remote *Worker) *Worker {
	if remote == nil {
		return local
	}
	isTurnOfRemote := r.Policy == Random && (local == nil || remote.turn < local.turn)
	hasGivenUpOnLocal := local == nil && (p.OnlineLocal == 0 || r.HasWaited)
	if isTurnOfRemote || hasGivenUpOnLocal {
		return remote
	}
	return local
}

// HaveAllRefused reports whether there are members, and none of them may get a job.
func (p *Pool) HaveAllRefused(refusers []uint64) bool {
	for _, w := range p.members {
		if !slices.Contains(refusers, w.hash) {
			return false
		}
	}
	return p.All > 0
}

// maxCachedTopics limits Pool.byTopic.
const maxCachedTopics = 4096

// FindByTopic returns the online member for the hash of a topic, even if it has no room, or nil.
func (p *Pool) FindByTopic(topic uint64, refusers []uint64) (chosen *Worker) {
	if w := p.byTopic[topic]; w != nil && len(refusers) == 0 {
		return w
	}
	for _, w := range p.members {
		isEligible := w.IsOnline && !slices.Contains(refusers, w.hash)
		if isEligible && (chosen == nil || Weight(w.hash, topic) > Weight(chosen.hash, topic)) {
			chosen = w
		}
	}
	if p.byTopic == nil || len(p.byTopic) >= maxCachedTopics {
		p.byTopic = map[uint64]*Worker{}
	}
	if len(refusers) == 0 {
		p.byTopic[topic] = chosen
	}
	return chosen
}

// rank says how soon a member would begin its next job. Members of a lower rank get jobs first.
type rank int

const (
	// rankPrompt: the member is idle or fast.
	rankPrompt rank = iota
	// rankSlow and rankTrial are described in Credit.
	rankSlow
	rankTrial
	ranks
)

func (w *Worker) findRank() rank {
	switch left := w.Room - w.underway.Len(); {
	case left > w.Slow:
		return rankPrompt
	case left > w.Trial:
		return rankSlow
	}
	return rankTrial
}

// line has members in the order of their turns. It links the members themselves, so that a turn needs no allocation.
type line struct{ first, last *Worker }

// place is the position of a member in a line. It is zero if the member is in none.
type place struct {
	line           *line
	previous, next *Worker
	turn           uint64
}

func (l *line) push(w *Worker, turn uint64) {
	w.place = place{line: l, previous: l.last, turn: turn}
	if l.last == nil {
		l.first = w
	} else {
		l.last.next = w
	}
	l.last = w
}

func (w *Worker) leaveLine() {
	if w.line == nil {
		return
	}
	if w.previous == nil {
		w.line.first = w.next
	} else {
		w.previous.next = w.next
	}
	if w.next == nil {
		w.line.last = w.previous
	} else {
		w.next.previous = w.previous
	}
	w.place = place{}
}

// findFirst returns the first member that has not refused a job, or nil.
func (l *line) findFirst(refusers []uint64) *Worker {
	w := l.first
	for w != nil && slices.Contains(refusers, w.hash) {
		w = w.next
	}
	return w
}

// ByTopic chooses by rendezvous hashing: each member has a weight for each topic, and the heaviest
// gets its messages. So a member that comes or goes moves no topics but its own, and nodes agree
// without asking each other. A node with other weights would break the order of a topic's messages:
// TestWeightsStay.

// Hash is FNV-1a; that of hash/fnv allocates.
func Hash(s string) uint64 {
	h := uint64(0xcbf29ce484222325)
	for i := range len(s) {
		h = (h ^ uint64(s[i])) * 0x100000001b3
	}
	return h
}

// HashTopic returns the hash by which ByTopic assigns and orders a message. The presence events of one client count as
// one topic, although they differ in the node and in the last level.
func HashTopic(name string) uint64 {
	rest, isAboutNode := strings.CutPrefix(name, "$SYS/brokers/")
	if !isAboutNode {
		return Hash(name)
	}
	_, rest, _ = strings.Cut(rest, "/")
	rest, isAboutClient := strings.CutPrefix(rest, "clients/")
	client, event, _ := strings.Cut(rest, "/")
	if isAboutClient && (event == "connected" || event == "disconnected") {
		return Hash(client)
	}
	return Hash(name)
}

// Weight returns the weight of a member for a topic, both given as hashes. It is the finalizer of
// MurmurHash3, since FNV-1a alone leaves similar names with similar weights.
func Weight(member, topic uint64) uint64 {
	h := member ^ topic
	h = (h ^ h>>33) * 0xff51afd7ed558ccd
	h = (h ^ h>>33) * 0xc4ceb9fe1a85ec53
	return h ^ h>>33
}
