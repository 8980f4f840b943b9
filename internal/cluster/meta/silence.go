package meta

import (
	"slices"
	"time"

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
