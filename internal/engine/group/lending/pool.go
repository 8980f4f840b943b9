// Package lending decides which member of a shared group gets the next job, and how many jobs a member may hold. It has no locks,
// no clock and no I/O.
//
// Each partition has a Pool, and each member has an Account on its own node. The account grants room to the partitions, and a
// partition lends only as much as it was granted. A grant is a hint: if it is lost or late, jobs wait, but none is lost.
package lending

import (
	"iter"
	"maps"
	"slices"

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

// Grant tells a partition how many more jobs it may lend to a member.
type Grant struct {
	Room int
	// Slow counts the last places of the room, in which a job may wait behind a slow one. Trial counts the last of those, which only
	// test whether a larger window makes the member faster.
	Slow, Trial int
	// Last is the latest loan of the partition that has arrived. Later ones use up the room.
	Last ticket.ID
	// Spare is the number of jobs beyond the window that the client would have accepted.
	Spare int
}

// Borrower is a member with the room that it has granted.
type Borrower struct {
	Member
	Grant
	// Run identifies the process that has sent the grant. It is 0 before the first grant.
	Run ticket.Run

	hash     uint64
	underway fifo.Queue[ticket.ID] // the loans after Grant.Last
	place
}

// Hash identifies the member among the refusers of a job.
func (b *Borrower) Hash() uint64 { return b.hash }

// HasRoom reports whether the member may get another job.
func (b *Borrower) HasRoom() bool { return b.IsOnline && b.Room > b.underway.Len() }

// ForgetUnderway is called when no loan is on its way to the member, although a grant has not named the last one.
func (b *Borrower) ForgetUnderway() {
	b.Room -= b.underway.Len()
	b.underway.Clear()
}

// Pool has the members of a group as one partition sees them. Choosing one takes constant time, except with ByTopic.
type Pool struct {
	Self message.NodeID
	Census

	members map[string]*Borrower
	// local and remote have the members with room.
	local, remote [ranks]line
	lastTurn      uint64
	byTopic       map[uint64]*Borrower // a cache
}

// Census counts the members.
type Census struct{ All, Online, Durable, OnlineDurable, Local, OnlineLocal int }

// Change is a member that has joined, changed or left.
type Change struct {
	Member
	HasLeft bool
}

// Replace sets the members. It returns the online ones whose grant is missing or outdated.
func (p *Pool) Replace(members []Member) (toAsk []*Borrower) {
	gone := maps.Clone(p.members)
	for _, m := range members {
		delete(gone, m.ClientID)
		if b := p.Apply(Change{Member: m}); b != nil {
			toAsk = append(toAsk, b)
		}
	}
	for _, b := range gone {
		p.remove(b)
	}
	return toAsk
}

// Apply changes one member in constant time. It returns the member if it is online, and its grant is missing or outdated.
func (p *Pool) Apply(c Change) (toAsk *Borrower) {
	if b := p.members[c.ClientID]; b != nil {
		if !c.HasLeft && b.Node == c.Node && b.Stamp == c.Stamp && b.IsOnline == c.IsOnline {
			p.count(b.Member, -1)
			b.Member = c.Member
			p.count(b.Member, 1)
			return nil
		}
		p.remove(b)
	}
	if c.HasLeft {
		return nil
	}
	if p.members == nil {
		p.members = map[string]*Borrower{}
	}
	b := &Borrower{Member: c.Member, hash: Hash(c.ClientID)}
	p.members[c.ClientID], p.byTopic = b, nil
	p.count(b.Member, 1)
	if !b.IsOnline {
		return nil
	}
	return b
}

func (p *Pool) remove(b *Borrower) {
	delete(p.members, b.ClientID)
	p.byTopic = nil
	p.count(b.Member, -1)
	b.leaveLine()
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
func (p *Pool) Find(clientID string) *Borrower { return p.members[clientID] }

// Members lists all members.
func (p *Pool) Members() iter.Seq[*Borrower] { return maps.Values(p.members) }

// RecordGrant applies a grant of a member's node.
func (p *Pool) RecordGrant(b *Borrower, run ticket.Run, g Grant) {
	for range slices.Index(b.underway.All(), g.Last) + 1 {
		b.underway.PopFront()
	}
	b.Grant, b.Run = g, run
	p.lineUp(b)
}

// RecordLoan uses up room of a member, and ends its turn.
func (p *Pool) RecordLoan(b *Borrower, id ticket.ID) {
	b.underway.Push(id)
	b.leaveLine()
	p.lineUp(b)
}

// lineUp puts a member into the line for its next place. It keeps its turn if it is there already.
func (p *Pool) lineUp(b *Borrower) {
	if !b.HasRoom() {
		b.leaveLine()
		return
	}
	l := &p.remote[b.findRank()]
	if b.Node == p.Self {
		l = &p.local[b.findRank()]
	}
	if b.line != l {
		b.leaveLine()
		p.lastTurn++
		l.push(b, p.lastTurn)
	}
}

// HasRoom reports whether any member may get a job.
func (p *Pool) HasRoom() bool { return p.local != [ranks]line{} || p.remote != [ranks]line{} }

// FindIdleTurn identifies the member that has waited longest for a job that it would begin at once. The result changes when that
// member gets a job, and is 0 if there is none.
func (p *Pool) FindIdleTurn() (turn uint64) {
	for _, b := range [...]*Borrower{p.local[rankPrompt].first, p.remote[rankPrompt].first} {
		if b != nil && (turn == 0 || b.turn < turn) {
			turn = b.turn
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

// Choose returns the member for a job, or nil if the job has to wait. RecordLoan has to follow.
func (p *Pool) Choose(r Request) *Borrower {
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

func (p *Pool) applyPolicy(r Request, local, remote *Borrower) *Borrower {
	switch {
	case remote == nil:
		return local
	case r.Policy == Random && (local == nil || remote.turn < local.turn), local == nil && (p.OnlineLocal == 0 || r.HasWaited):
		return remote
	}
	return local
}

// HaveAllRefused reports whether there are members, and none of them may get a job.
func (p *Pool) HaveAllRefused(refusers []uint64) bool {
	for _, b := range p.members {
		if !slices.Contains(refusers, b.hash) {
			return false
		}
	}
	return p.All > 0
}

// maxCachedTopics limits Pool.byTopic.
const maxCachedTopics = 4096

// FindByTopic returns the online member for the hash of a topic, even if it has no room, or nil.
func (p *Pool) FindByTopic(topic uint64, refusers []uint64) (chosen *Borrower) {
	if b := p.byTopic[topic]; b != nil && len(refusers) == 0 {
		return b
	}
	for _, b := range p.members {
		if b.IsOnline && !slices.Contains(refusers, b.hash) && (chosen == nil || Weight(b.hash, topic) > Weight(chosen.hash, topic)) {
			chosen = b
		}
	}
	if p.byTopic == nil || len(p.byTopic) >= maxCachedTopics {
		p.byTopic = map[uint64]*Borrower{}
	}
	if len(refusers) == 0 {
		p.byTopic[topic] = chosen
	}
	return chosen
}
