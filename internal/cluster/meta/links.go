package meta

import (
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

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
