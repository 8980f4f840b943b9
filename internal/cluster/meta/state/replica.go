package state

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// Replica says where the second copy of a node's message store is, and whether it can be trusted. The record outlives
// the membership of its node, until no session needs the replica.
type Replica struct {
	Node, Holder message.NodeID
	// FormerHolder keeps its replica from a change of holder until the new replica is current; otherwise it is 0.
	// The state machine sets it, from LevelSeals on.
	FormerHolder message.NodeID
	// NextHolder is receiving the log NextHolderLog, and is about to replace Holder; otherwise it is 0. NextHolderLog stays afterwards,
	// so that no other log gets its id. Both need LevelV08.
	NextHolder    message.NodeID
	NextHolderLog uint64
	// Store identifies the message store, and Log the log that carries its changes to Holder.
	Store, Log uint64
	// Copied is a position of the store that its node and a holder have both had. A store that lacks it is outdated.
	Copied uint64
	// Fenced is the position at which Holder has taken over an exact replica of Log, or 0. While it is set, the node cannot change the
	// record unless its proposal repeats that position, which proves that it has learned of the takeover.
	Fenced uint64
	// Behind says that the node acknowledges messages without waiting for Holder, so the replica may lack some.
	Behind bool
	// MayGoAlone says that the node may stop waiting for Holder without recording Behind, which it could not do without a majority. It is
	// set in a pair, and if the netsplit settings let the node serve alone.
	MayGoAlone bool
	// FetchedJobs has the CopiedQueue.Jobs of sessions that have ended since. The node and its replica still have these jobs, and must
	// not return them to their groups. Only the state machine sets it.
	FetchedJobs JobSet
}

// IsExact reports whether the replica has everything that its node has acknowledged.
func (r Replica) IsExact() bool { return !r.Behind && !r.MayGoAlone }

// CopiedQueue records that a session's queue was fetched from the replica of a node.
type CopiedQueue struct {
	Node message.NodeID
	// Store and Log are those of the Replica. Only versions without tickets set Position. They have fetched all messages that
	// were queued up to it, including those of shared groups.
	Store, Log, Position uint64
	// Exact: the node had acknowledged nothing that the replica lacked.
	Exact bool
	// Spools are the spools for Node whose messages were fetched too. Only versions without tickets set them.
	Spools []CopiedSpool
	// Jobs are the jobs of shared groups among the messages.
	Jobs JobSet
}

// CopiedSpool stands for the frames in the spool of Sender up to and including Sequence.
type CopiedSpool struct {
	Sender   message.NodeID
	Sequence uint64
}

// Covers reports whether a frame in the spool of sender was fetched.
func (q CopiedQueue) Covers(sender message.NodeID, sequence uint64) bool {
	return slices.ContainsFunc(q.Spools, func(s CopiedSpool) bool { return s.Sender == sender && sequence <= s.Sequence })
}

// CopiedFrom returns the messages that were fetched from the replica of a node.
func (s *Session) CopiedFrom(node message.NodeID) (CopiedQueue, bool) {
	if i := slices.IndexFunc(s.Copied, func(q CopiedQueue) bool { return q.Node == node }); i >= 0 {
		return s.Copied[i], true
	}
	return CopiedQueue{}, false
}

// AwaitsNode reports whether a node is the owner of the session, or a source whose messages are still missing.
func (s *Session) AwaitsNode(node message.NodeID) bool {
	return s.Owner == node || slices.ContainsFunc(s.Sources, func(src Source) bool { return src.Node == node && !src.Copied })
}

// NeedsReplica reports whether a replica may have messages of the session that its owner lacks. A node that has
// returned since the last fetch has another log.
func (s *Session) NeedsReplica(r Replica) bool {
	q, isCopied := s.CopiedFrom(r.Node)
	hasReturned := isCopied && s.HasSource(r.Node) && q.Log != r.Log
	return s.AwaitsNode(r.Node) || hasReturned
}

// forgetCopied is for a session that is imported into a cluster in which some member would not store these fields.
func (s *Session) forgetCopied() {
	s.Copied = nil
	for i := range s.Sources {
		s.Sources[i].Copied = false
	}
}

func withoutNode(list []CopiedQueue, node message.NodeID) (rest []CopiedQueue) {
	for _, q := range list {
		if q.Node != node {
			rest = append(rest, q)
		}
	}
	return rest
}

// Replica returns the record of a node.
func (v *View) Replica(node message.NodeID) (Replica, bool) { return v.replicas.Get(node) }

// Replicas returns all records, ordered by node.
func (v *View) Replicas() []Replica { return v.replicas.Values() }

// WasCreatedWithReplicas reports whether the cluster has had LevelReplicas from its beginning.
func (v *View) WasCreatedWithReplicas() bool { return v.firstLevel >= LevelReplicas }

// Replace returns the record after its node has proposed next. It refuses a node that has not seen the takeover, because that
// node would acknowledge writes that it has to drop.
func (r Replica) Replace(next Replica) (_ Replica, isAccepted bool) {
	if r.Fenced != 0 && r.Fenced != next.Fenced {
		return r, false
	}
	// A proposal that is repeated after a timeout still names the takeover that its first copy has ended.
	isFollowed := r.Fenced == 0 && !r.Behind
	if next.Behind || next.Log != r.Log || isFollowed {
		next.Fenced = 0
	}
	next.FetchedJobs = r.FetchedJobs
	if next.NextHolder == 0 {
		next.NextHolderLog = r.NextHolderLog
	}
	return next, true
}

// PermitsHolderOf reports whether a proposed record may name its holder. A record without Behind claims that its holder has
// everything. That is believable only for the present holder, and for the next holder with the log of the move. A delayed proposal
// therefore cannot complete a move that was given up, or undo one that was completed.
func (r Replica) PermitsHolderOf(next Replica) bool {
	isMove := next.Holder == r.NextHolder && next.Log == r.NextHolderLog
	return r.Holder == 0 || next.Behind || next.Holder == r.Holder || isMove
}

// IsMovingReplica reports whether the replica of a member that is up has a next holder. except may be 0.
func (v *View) IsMovingReplica(except message.NodeID) bool {
	return slices.ContainsFunc(v.Replicas(), func(r Replica) bool {
		m, isMember := v.Member(r.Node)
		return r.NextHolder != 0 && r.Node != except && isMember && m.Up
	})
}

// AdaptToMembers returns the record for a cluster with count members. When the third member is removed, each of the other two may
// continue alone as soon as it has applied the removal. Their replicas must therefore stop counting as exact in that same command.
func (r Replica) AdaptToMembers(count int) Replica {
	r.MayGoAlone = r.MayGoAlone || count <= 2
	return r
}

// adaptReplicas applies AdaptToMembers. The replica of a removed node stays as exact as it was.
func (s *State) adaptReplicas() {
	members := s.members.Values()
	for _, m := range members {
		if r, ok := s.replicas.Get(m.ID); ok && s.level >= LevelV06 {
			s.replicas.Set(m.ID, r.AdaptToMembers(len(members)))
		}
	}
}

// allowGoingAlone follows the removal of the last witness, which puts the netsplit settings in force again. Only each node knows its
// settings, so one that does not serve alone clears the flag itself.
func (s *State) allowGoingAlone() {
	for _, m := range s.members.Values() {
		if r, ok := s.replicas.Get(m.ID); ok {
			r.MayGoAlone = true
			s.replicas.Set(m.ID, r)
		}
	}
}

// Fence returns the record after the holder has taken a log over at a position. It refuses a replica that is no longer current.
func (r Replica) Fence(log, position uint64) (_ Replica, isAccepted bool) {
	if r.Log != log || r.Behind {
		return r, false
	}
	r.Fenced = position
	return r, true
}

func (s *State) putReplica(c *metapb.Command, p *metapb.Replica) Result {
	next := replicaFromPB(p)
	next.Node = message.NodeID(c.GetOrigin())
	old, _ := s.replicas.Get(next.Node)
	if s.level < LevelV08 { // some member would not store them
		next.NextHolder, next.NextHolderLog = 0, 0
	} else if isSecondMove := next.NextHolder != 0 && s.IsMovingReplica(next.Node); isSecondMove || !old.PermitsHolderOf(next) {
		return Result{Err: ErrSuperseded}
	}
	r, ok := old.Replace(next)
	if !ok {
		return Result{Err: ErrSuperseded}
	}
	r.FormerHolder = s.chooseFormerHolder(r)
	s.replicas.Set(r.Node, r)
	s.adaptReplicas() // the node may have proposed the record before a removal
	return Result{}
}

func (s *State) fenceReplica(f *metapb.FenceReplica) Result {
	old, exists := s.replicas.Get(message.NodeID(f.GetNode()))
	r, ok := old.Fence(f.GetLog(), f.GetPosition())
	if !exists || !ok {
		return Result{Err: ErrSuperseded}
	}
	s.replicas.Set(r.Node, r)
	return Result{}
}

// chooseFormerHolder returns the FormerHolder of a new record. After several changes in a row, it is the holder that was current last.
func (s *State) chooseFormerHolder(r Replica) message.NodeID {
	old, _ := s.replicas.Get(r.Node)
	former := cmp.Or(old.FormerHolder, old.Holder)
	if _, isMember := s.members.Get(former); !isMember || former == r.Holder || !r.Behind || s.level < LevelSeals {
		return 0
	}
	return former
}

// returnToFormerHolder undoes a change of holder that cannot be completed. The replica stays behind.
func (s *State) returnToFormerHolder(r Replica) {
	r.Holder, r.FormerHolder = r.FormerHolder, 0
	s.replicas.Set(r.Node, r)
}

// endMoves follows the removal of a member, which may be a next holder, or may permit the present holders to take over without the
// metadata. Each node begins its move again if it is still of use.
func (s *State) endMoves() {
	for _, r := range s.replicas.Values() {
		if r.NextHolder != 0 {
			r.NextHolder = 0
			s.replicas.Set(r.Node, r)
		}
	}
}

// dropHolder ends the changes of holder in which a removed member takes part.
func (s *State) dropHolder(node message.NodeID) {
	for _, r := range s.replicas.Values() {
		if r.FormerHolder == node {
			r.FormerHolder = 0
			s.replicas.Set(r.Node, r)
		} else if r.Holder == node && r.FormerHolder != 0 {
			s.returnToFormerHolder(r)
		}
	}
}

func (s *State) dropReplica(d *metapb.DropReplica) {
	r, ok := s.replicas.Get(message.NodeID(d.GetNode()))
	switch empty := message.NodeID(d.GetEmptyHolder()); {
	case !ok || r.Log != d.GetLog():
	case empty == 0:
		s.replicas.Delete(r.Node)
	case empty == r.Holder && r.FormerHolder != 0:
		s.returnToFormerHolder(r)
	}
}

// outdateReplica is for a node that joins again: it has used its store alone since it was removed.
func (s *State) outdateReplica(node message.NodeID) {
	if r, ok := s.replicas.Get(node); ok {
		r.Behind = true
		s.replicas.Set(node, r)
	}
}

// copySource records that the origin of the command has fetched messages from a replica. After a netsplit the
// node of the replica may be the owner again. The record still applies, provided that the messages will reach the owner.
func (s *State) copySource(c *metapb.Command, r *metapb.CopySource) Result {
	id := message.SessionID{Mountpoint: r.GetMountpoint(), ClientID: r.GetClient()}
	q, origin := copiedFromPB(r.GetQueue()), message.NodeID(c.GetOrigin())
	if s.level < LevelSeals { // some member would not store them
		q.Jobs = ""
	}
	cur, ok := s.sessions.Get(id.Key())
	if !ok {
		s.addFetchedJobs(q) // the session has ended, but the origin did not know that
		return Result{Err: ErrNoSession}
	}
	isInvolved := func(node message.NodeID) bool { return cur.Owner == node || cur.HasSource(node) }
	precedesCleanStart := s.isOverlayMerge(c) && c.GetStamp() < cur.CleanStartStamp
	if !isInvolved(origin) || !isInvolved(q.Node) || precedesCleanStart {
		if !cur.Present { // likewise
			s.addFetchedJobs(q)
		}
		return Result{Err: ErrSuperseded}
	}
	if old, ok := cur.CopiedFrom(q.Node); ok && old.Store == q.Store {
		q.Position = max(q.Position, old.Position)
		for _, spool := range old.Spools {
			if !q.Covers(spool.Sender, spool.Sequence) {
				q.Spools = append(q.Spools, spool)
			}
		}
	}
	n := *cur
	n.Copied, n.Sources = append(withoutNode(cur.Copied, q.Node), q), slices.Clone(cur.Sources)
	last := slices.IndexFunc(n.Sources, func(src Source) bool { return src.Node == q.Node && src.Epoch == epochFromPB(r.GetEpoch()) })
	for i := range last + 1 { // a node has one queue for all its tenures
		n.Sources[i].Copied = n.Sources[i].Copied || n.Sources[i].Node == q.Node
	}
	s.putSession(cur, &n)
	return Result{}
}

// LacksTenure reports whether a session has had a registration on a node, and the record of it was lost with that node.
func (v *View) LacksTenure(id message.SessionID, node message.NodeID, e message.Epoch) bool {
	s, ok := v.Session(id)
	if !ok || !s.Durable || s.Owner == node || s.HasSource(node) {
		return false
	}
	return e.Cluster == v.cluster && e.Index >= OverlayIndex(s.CleanStartStamp) || v.HasLostRegistration(id, e)
}

func (s *State) addSource(r *metapb.AddSource) {
	id, node, epoch := message.SessionID{Mountpoint: r.GetMountpoint(), ClientID: r.GetClient()}, message.NodeID(r.GetNode()), epochFromPB(r.GetEpoch())
	if cur, _ := s.sessions.Get(id.Key()); s.LacksTenure(id, node, epoch) {
		n := *cur
		n.prependSource(node, epoch, cur.Stamp.Time)
		s.putSession(cur, &n)
	}
}

// ReplicaToPB returns the encoding of a record.
func ReplicaToPB(r Replica) *metapb.Replica {
	return &metapb.Replica{
		Node: uint64(r.Node), Holder: uint64(r.Holder), Store: r.Store, Log: r.Log, Copied: r.Copied, Behind: r.Behind, MayGoAlone: r.MayGoAlone,
		FormerHolder: uint64(r.FormerHolder), Fenced: r.Fenced, FetchedJobs: []byte(r.FetchedJobs),
		NextHolder: uint64(r.NextHolder), NextHolderLog: r.NextHolderLog,
	}
}

func replicaFromPB(p *metapb.Replica) Replica {
	return Replica{
		Node: message.NodeID(p.GetNode()), Holder: message.NodeID(p.GetHolder()), Store: p.GetStore(), Log: p.GetLog(), Copied: p.GetCopied(),
		Behind: p.GetBehind(), MayGoAlone: p.GetMayGoAlone(), FormerHolder: message.NodeID(p.GetFormerHolder()), Fenced: p.GetFenced(),
		FetchedJobs: JobSet(p.GetFetchedJobs()), NextHolder: message.NodeID(p.GetNextHolder()), NextHolderLog: p.GetNextHolderLog(),
	}
}

// NewCopySource returns the operation that records q for the tenure of a session that had the given epoch.
func NewCopySource(id message.SessionID, tenure message.Epoch, q CopiedQueue) *metapb.CopySource {
	return &metapb.CopySource{Mountpoint: id.Mountpoint, Client: id.ClientID, Epoch: EpochToPB(tenure), Queue: copiedToPB(q)}
}

func copiedToPB(q CopiedQueue) *metapb.CopiedQueue {
	p := &metapb.CopiedQueue{Node: uint64(q.Node), Store: q.Store, Log: q.Log, Position: q.Position, Exact: q.Exact, Jobs: []byte(q.Jobs)}
	for _, s := range q.Spools {
		p.Spools = append(p.Spools, &metapb.CopiedQueue_Spool{Sender: uint64(s.Sender), Sequence: s.Sequence})
	}
	return p
}

func copiedFromPB(p *metapb.CopiedQueue) CopiedQueue {
	q := CopiedQueue{
		Node: message.NodeID(p.GetNode()), Store: p.GetStore(), Log: p.GetLog(), Position: p.GetPosition(), Exact: p.GetExact(), Jobs: JobSet(p.GetJobs()),
	}
	for _, s := range p.GetSpools() {
		q.Spools = append(q.Spools, CopiedSpool{message.NodeID(s.GetSender()), s.GetSequence()})
	}
	return q
}

// JobSet has the tickets of some jobs. It is a string, so that records stay immutable and comparable.
type JobSet string

const (
	ticketBytes = 16
	// maxFetchedJobs limits Replica.FetchedJobs. It is the sum of the windows of several thousand members.
	maxFetchedJobs = 1 << 15
)

// NewJobSet returns a set of tickets.
func NewJobSet(ids ...ticket.ID) JobSet {
	b := make([]byte, 0, len(ids)*ticketBytes)
	for _, id := range ids {
		b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, uint64(id.Run)), uint64(id.Time))
	}
	return JobSet(b)
}

// Has reports whether a ticket is in the set.
func (s JobSet) Has(id ticket.ID) bool {
	wanted := NewJobSet(id)
	for rest := s; len(rest) >= ticketBytes; rest = rest[ticketBytes:] {
		if rest[:ticketBytes] == wanted {
			return true
		}
	}
	return false
}

// keepFetchedJobs updates Replica.FetchedJobs for a session that ends. A node that has had the session again since the fetch may have
// the only version of a job.
func (s *State) keepFetchedJobs(ended *Session) {
	for _, q := range ended.Copied {
		if !ended.AwaitsNode(q.Node) {
			s.addFetchedJobs(q)
		}
	}
}

func (s *State) addFetchedJobs(q CopiedQueue) {
	if r, ok := s.replicas.Get(q.Node); ok && q.Jobs != "" {
		all := r.FetchedJobs + q.Jobs
		r.FetchedJobs = all[max(len(all)-maxFetchedJobs*ticketBytes, 0):]
		s.replicas.Set(r.Node, r)
	}
}
