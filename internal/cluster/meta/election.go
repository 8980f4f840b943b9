package meta

import (
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// On a busy machine a process may not run for hundreds of milliseconds. Raft's timer continues
// meanwhile, so the node would stand for election before it has read the heartbeats that wait in
// its sockets. The run loop therefore measures the silence of the leader only while this process
// runs. Raft's own timer is longer, in case the run loop itself waits.

const (
	// maxMeasured is how much silence counts at most between two steps of the run loop, which may be
	// late by one interval.
	maxMeasured = 2 * runInterval
	// backstop is how many leader timeouts Raft itself waits while the leader is not silent.
	backstop = 4
	// apartTimeout is how long Raft waits while this node is connected to no majority. It could not
	// win an election, and a candidate does not notice when the other members are back.
	apartTimeout = 10 * time.Minute
	// electionTurn is how long each voter has to become the leader before it is the turn of the
	// next one. Two candidates at the same time may both lose. It is longer than TCP needs to send
	// a lost segment again.
	electionTurn = 250 * time.Millisecond
)

// election decides when this node stands for election.
type election struct {
	silence      silenceTimer // of the leader
	term         uint64       // at the last step of the run loop
	noMajorityAt time.Time    // last time without links to a majority
	candidateAt  time.Time    // last candidacy in place of a leader that had ended
	yieldedTerm  uint64       // term in which yieldLeadership has asked another member
}

// silenceTimer measures how long a leader has been silent, without the time during which this
// process did not run.
type silenceTimer struct {
	contactAt, measuredAt time.Time
	total                 time.Duration
	interval              time.Duration // until the next measure, if longer than runInterval
}

// measure returns the silence since contactAt, the time of the last contact.
func (q *silenceTimer) measure(contactAt, now time.Time) time.Duration {
	if !contactAt.Equal(q.contactAt) {
		q.contactAt = contactAt
		q.measuredAt = contactAt
		q.total = 0
	}
	q.total += min(max(now.Sub(q.measuredAt), 0), max(maxMeasured, q.interval+runInterval))
	q.measuredAt = now
	return q.total
}

// watchLeader returns the leader, or 0 if there is none with a majority. It makes Raft look for
// another leader when the present one has been silent for Config.LeaderTimeout, or has ended. It
// belongs to the run loop.
func (s *Store) watchLeader(now time.Time) message.NodeID {
	limit, leader, voters := s.cfg.LeaderTimeout, s.raftNode.leader(), s.raftNode.voters()
	electable := s.checkElectable(voters, now)
	s.noteTerm(s.raftNode.raft.CurrentTerm())
	timeout, contactAt := waitFor(limit), now
	if leader != s.self() {
		contactAt = s.raftNode.raft.LastContact()
	}
	silent := s.election.silence.measure(contactAt, now)
	if leader != s.self() {
		rank := time.Duration(s.electionRank(voters, leader))
		switch {
		case !electable:
			timeout = waitFor(apartTimeout)
		case leader != 0 && silent < limit+rank*electionTurn:
			timeout = waitFor(backstop * limit)
		case leader == 0:
			timeout = s.raftNode.ballot.chooseTimeouts(limit, &s.links)
		}
		// The last heartbeats that the voters got from an ended leader differ by up to one heartbeat.
		heartbeat := limit / 5
		if leader != 0 && electable && s.links.get(leader) == ended && silent > heartbeat+rank*(heartbeat+electionTurn) {
			s.replaceEndedLeader(now)
		}
		if silent >= limit {
			leader = 0
		}
	}
	if leader != 0 {
		s.raftNode.ballot.forget()
	}
	if err := s.raftNode.setTimeout(timeout); err != nil {
		s.log.Warn("could not change the Raft timeout", "timeout", timeout.follower, "error", err)
	}
	if s.isSurvivor(voters) {
		return 0
	}
	return leader
}

// electionRank returns how many voters, without the member except, come before this node. Witnesses come last.
func (s *Store) electionRank(voters []message.NodeID, except message.NodeID) (rank int) {
	witnesses := slices.DeleteFunc(slices.Clone(voters), func(id message.NodeID) bool { return !s.IsWitness(id) })
	for _, id := range append(s.OmitWitnesses(voters), witnesses...) {
		if id == s.self() {
			break
		}
		if id != except {
			rank++
		}
	}
	return rank
}

// replaceEndedLeader stands for election in place of a leader that has ended, at most once per
// leader timeout. The other voters accept that even if they do not know yet that the leader has
// ended.
func (s *Store) replaceEndedLeader(now time.Time) {
	n := s.raftNode
	if !slices.Contains(n.voters(), s.self()) || now.Sub(s.election.candidateAt) < s.cfg.LeaderTimeout {
		return
	}
	s.election.candidateAt = now
	// Raft may be waiting for the disk. If it stood after that, it would undo a vote that it has just given.
	s.wg.Go(func() { n.trans.elect(n.id, time.After(electionTurn)) })
}

// linkTable has the state of the links to other members, as the cluster port reports it. The port
// is faster than Raft, which only notices silence: a member that refuses connections has ended, and
// one that is connected again can vote at once. A member without a report counts as connected.
type linkTable struct {
	mu      sync.Mutex
	members map[message.NodeID]linkState
}

// linkState is the state of the connection to one member.
//
//	connected ──▶ resigned
//	    │             │ the connection is lost
//	    ▼             ▼
//	  lost ───────▶ ended    the member refuses connections
type linkState byte

const (
	connected linkState = iota
	// resigned: the member has announced that it is about to stop.
	resigned
	lost
	// ended: the process of the member has ended.
	ended
)

// update changes the state of one member.
func (r *linkTable) update(id message.NodeID, fn func(linkState) linkState) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.members[id] = fn(r.members[id])
}

// get returns the state of the link to one member.
func (r *linkTable) get(id message.NodeID) linkState {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.members[id]
}

// hasMajority reports whether the links to a majority of the voters are in a state below limit. With lost it counts the voters that
// are connected, and with ended those that may still be running.
func (r *linkTable) hasMajority(voters []message.NodeID, limit linkState) bool {
	fit := 0
	for _, id := range voters {
		if r.get(id) < limit {
			fit++
		}
	}
	return len(voters) == 0 || fit > len(voters)/2 // a joining node has no voters yet
}

// OnLinkChange records that a member was connected or disconnected.
func (s *Store) OnLinkChange(id message.NodeID, up bool) {
	s.links.update(id, func(c linkState) linkState {
		switch {
		case up:
			return connected
		case c == connected:
			return lost
		case c == resigned:
			return ended
		}
		return c
	})
	latch.Signal(s.proposer.wakeLoop)
}

// OnMemberEnded records that a member refuses connections after it was connected: its process has ended.
func (s *Store) OnMemberEnded(id message.NodeID) {
	s.links.update(id, func(linkState) linkState { return ended })
	latch.Signal(s.proposer.wakeLoop)
}

// onMemberResigned records that a member is about to stop. It has ended if its link is lost already.
func (s *Store) onMemberResigned(id message.NodeID) {
	s.links.update(id, func(c linkState) linkState {
		if c <= resigned {
			return resigned
		}
		return ended
	})
}

// isSurvivor reports whether so many voters have ended that no leader can be elected, and this node
// may continue alone.
func (s *Store) isSurvivor(voters []message.NodeID) bool {
	return !s.links.hasMajority(voters, ended) && s.cfg.MayContinueAlone != nil && s.cfg.MayContinueAlone()
}

// checkElectable reports whether this node may stand for election: a majority of the voters is connected, and has been for long enough
// that it is this node's turn. As a side effect, it records the last time without such a majority.
func (s *Store) checkElectable(voters []message.NodeID, now time.Time) (isElectable bool) {
	if !s.links.hasMajority(voters, lost) && !s.hearsMajority(voters) {
		s.election.noMajorityAt = now
		return false
	}
	return s.election.noMajorityAt.IsZero() || now.Sub(s.election.noMajorityAt) >= time.Duration(s.electionRank(voters, 0))*electionTurn
}

// hearsMajority reports whether a majority of the voters is connected or heard. The link to a running member may stay down
// until there is a leader, because the member may lack metadata.
// So such a member has to count for an election, even if it had ended before.
func (s *Store) hearsMajority(voters []message.NodeID) bool {
	heard := 0
	for _, id := range voters {
		if s.links.get(id) < lost || s.cfg.IsHeard != nil && s.cfg.IsHeard(id) {
			heard++
		}
	}
	return heard > len(voters)/2
}

// Raft gives an election a fixed time, and then discards the votes that are still on their way. A voter with a slow disk would thus
// make it start over for ever. A ballot measures how long votes take, so that an election can last longer than that.

const (
	// writesPerVote is how often Raft syncs for a vote: the term, the term of the vote, and the candidate.
	writesPerVote = 3
	// voteMargin is the time for an election as a multiple of the slowest vote, which may not have ended yet.
	voteMargin = 3
	// maxExtension, in leader timeouts, keeps a disk that has hung once from delaying the next attempts for as long.
	maxExtension = 10
	// othersTurn, in leader timeouts, is long enough for a voter whose first attempt was refused to try again.
	othersTurn = 3
)

// ballot records how long votes have taken since this node last had a leader. chooseTimeouts extends the timeouts of an election from
// that.
type ballot struct {
	mu   sync.Mutex
	open []*openVote
	// own is the slowest vote of this node, and others that of any other voter.
	own, others time.Duration
	// lastWrite is the duration of the last write to the log, and ledAt the last time at which this node had a leader.
	lastWrite time.Duration
	ledAt     time.Time
}

// openVote is a request for a vote that has no answer yet.
type openVote struct {
	voter message.NodeID
	since time.Time
}

// measure calls ask, which requests a vote.
func (b *ballot) measure(voter message.NodeID, ask func() error) error {
	v := &openVote{voter, time.Now()}
	b.mu.Lock()
	b.open = append(b.open, v)
	b.mu.Unlock()
	err := ask()
	b.mu.Lock()
	defer b.mu.Unlock()
	if err == nil {
		b.others = max(b.others, time.Since(v.since))
	}
	b.open = slices.DeleteFunc(b.open, func(o *openVote) bool { return o == v })
	return err
}

func (b *ballot) recordOwn(vote time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.own = max(b.own, vote)
}

func (b *ballot) forget() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.own, b.others = 0, 0
	b.ledAt = time.Now()
}

// letsOthersStand reports whether this node should delay its candidacy, because its disk is too slow for an election and the other
// voters have not had their turn. As a candidate it would spend seconds on writing its own vote. It could answer no request meanwhile,
// and afterwards it could no longer vote for another node in that term.
func (b *ballot) letsOthersStand(usual time.Duration) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return writesPerVote*b.lastWrite > usual && time.Since(b.ledAt) < othersTurn*usual
}

// chooseTimeouts returns the timeouts for a node without a leader. The node waits longer before it stands if its own votes are slow,
// and it gives an election more time if any vote is slow.
func (b *ballot) chooseTimeouts(usual time.Duration, links *linkTable) timeouts {
	b.mu.Lock()
	defer b.mu.Unlock()
	slowest := max(b.own, b.others)
	for _, v := range b.open {
		if links.get(v.voter) == connected {
			slowest = max(slowest, time.Since(v.since))
		}
	}
	// With whole multiples, fast votes change nothing.
	extend := func(by time.Duration) time.Duration { return min(usual+by.Truncate(usual), maxExtension*usual) }
	return timeouts{follower: extend(b.own), candidate: extend(voteMargin * slowest)}
}

// RequestVote implements raft.Transport.
func (t *transport) RequestVote(id raft.ServerID, at raft.ServerAddress, req *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	ask := func() error { return t.preVoter.RequestVote(id, at, req, resp) }
	n := t.raftNode.Load()
	voter, err := message.ParseNodeID(string(id))
	if n == nil || err != nil {
		return ask()
	}
	return n.ballot.measure(voter, ask)
}

// timedVotes measures the votes of this node itself.
type timedVotes struct {
	raft.StableStore
	ballot *ballot
}

// SetUint64 implements raft.StableStore.
func (v timedVotes) SetUint64(key []byte, value uint64) error {
	began := time.Now()
	err := v.StableStore.SetUint64(key, value)
	v.ballot.recordOwn(writesPerVote * time.Since(began))
	return err
}

// timedLog measures the writes to the log of this node.
type timedLog struct {
	*logCache
	ballot *ballot
}

// StoreLogs implements raft.LogStore.
func (l timedLog) StoreLogs(entries []*raft.Log) error {
	began := time.Now()
	err := l.logCache.StoreLogs(entries)
	l.ballot.mu.Lock()
	defer l.ballot.mu.Unlock()
	l.ballot.lastWrite = time.Since(began)
	return err
}
