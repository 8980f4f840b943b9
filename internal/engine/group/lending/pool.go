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

// Grant tells a partition how many more jobs it may lend to a member.
type Grant struct {
	Room int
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
	turn     uint64                // its place in a line; 0 if it is in none
}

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
	// local and remote have the members with room, in the order of their turns. They may also have some that have lost it.
	local, remote fifo.Queue[*Borrower]
	lastTurn      uint64
	byTopic       map[string]*Borrower // a cache
}

// Census counts the members.
type Census struct{ All, Online, Durable, OnlineDurable, Local, OnlineLocal int }

// Replace sets the members. It returns the online ones whose grant is missing or outdated.
func (p *Pool) Replace(members []Member) (toAsk []*Borrower) {
	former := p.members
	p.members, p.byTopic, p.Census = make(map[string]*Borrower, len(members)), nil, Census{}
	for _, m := range members {
		b := former[m.ClientID]
		if b == nil || b.Node != m.Node || b.Stamp != m.Stamp || b.IsOnline != m.IsOnline {
			if b = (&Borrower{hash: Hash(m.ClientID)}); m.IsOnline {
				toAsk = append(toAsk, b)
			}
		}
		b.Member, p.members[m.ClientID] = m, b
		p.count(m)
	}
	isMember := func(b *Borrower) bool { return p.members[b.ClientID] == b }
	p.local.Filter(isMember)
	p.remote.Filter(isMember)
	return toAsk
}

func (p *Pool) count(m Member) {
	online := int(fields.Flag(m.IsOnline))
	p.All, p.Online = p.All+1, p.Online+online
	if m.IsDurable {
		p.Durable, p.OnlineDurable = p.Durable+1, p.OnlineDurable+online
	}
	if m.Node == p.Self {
		p.Local, p.OnlineLocal = p.Local+1, p.OnlineLocal+online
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
	if line := p.lineOf(b); line.Len() > 0 && line.Front() == b {
		line.PopFront().turn = 0
		p.lineUp(b)
	}
}

func (p *Pool) lineOf(b *Borrower) *fifo.Queue[*Borrower] {
	if b.Node == p.Self {
		return &p.local
	}
	return &p.remote
}

func (p *Pool) lineUp(b *Borrower) {
	if b.turn == 0 && b.HasRoom() {
		p.lastTurn++
		b.turn = p.lastTurn
		p.lineOf(b).Push(b)
	}
}

// findFirst returns the first member in a line that has room and has not refused the job.
func findFirst(line *fifo.Queue[*Borrower], refusers []uint64) *Borrower {
	for line.Len() > 0 && !line.Front().HasRoom() {
		line.PopFront().turn = 0
	}
	for _, b := range line.All() {
		if b.HasRoom() && !slices.Contains(refusers, b.hash) {
			return b
		}
	}
	return nil
}

// HasRoom reports whether any member may get a job.
func (p *Pool) HasRoom() bool {
	return findFirst(&p.local, nil) != nil || findFirst(&p.remote, nil) != nil
}

// Request describes a job that needs a member.
type Request struct {
	Policy Policy
	Topic  string
	// Refusers are the hashes of the members that may not get the job.
	Refusers  []uint64
	HasWaited bool
}

// Choose returns the member for a job, or nil if the job has to wait. RecordLoan has to follow.
func (p *Pool) Choose(r Request) *Borrower {
	if r.Policy == ByTopic {
		if b := p.findByTopic(r); b != nil && b.HasRoom() {
			return b
		}
		return nil
	}
	local, remote := findFirst(&p.local, r.Refusers), findFirst(&p.remote, r.Refusers)
	switch {
	case remote == nil, r.Policy == LocalOnly && p.Local > 0: // a job whose members have all left this node follows them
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

func (p *Pool) findByTopic(r Request) (chosen *Borrower) {
	if b := p.byTopic[r.Topic]; b != nil && len(r.Refusers) == 0 {
		return b
	}
	topic := Hash(r.Topic)
	for _, b := range p.members {
		if b.IsOnline && !slices.Contains(r.Refusers, b.hash) && (chosen == nil || Weight(b.hash, topic) > Weight(chosen.hash, topic)) {
			chosen = b
		}
	}
	if p.byTopic == nil || len(p.byTopic) >= maxCachedTopics {
		p.byTopic = map[string]*Borrower{}
	}
	if len(r.Refusers) == 0 {
		p.byTopic[strings.Clone(r.Topic)] = chosen
	}
	return chosen
}
