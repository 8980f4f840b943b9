package reach

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// This file takes the decision. It has no locks, clock or I/O, so its tests try every set of cuts.

// Service says what a node does for clients.
type Service uint32

const (
	// Open means that the node keeps its clients, because no other node is known to serve them better.
	Open Service = iota
	// Outvoted means that the node has no leader and may not serve alone, while other nodes may have a majority.
	Outvoted
	// CutOff means that the node has a leader, but leaves the clients to a member that it cannot reach. It keeps its other
	// links, because they are the only way to its messages.
	CutOff
	// Withdrawn means that the node has also closed its other links. The cluster handles it like any node that is down, so
	// every member can get its messages from the second copy.
	Withdrawn
)

func (s Service) String() string { return [...]string{"open", "outvoted", "cut off", "withdrawn"}[s] }

// view is what one node knows about the links of the cluster.
type view struct {
	self message.NodeID
	// leader is 0 if this node has none.
	leader message.NodeID
	voters []message.NodeID
	// holder has an exact replica of this node's store. It is 0 if no node has.
	holder message.NodeID
	// servesAlone: at least one of the netsplit settings is on.
	servesAlone bool
	others      []member
}

// member is another node in a view.
type member struct {
	id        message.NodeID
	isWitness bool
	// isReached: each of the two nodes can connect to the other.
	isReached bool
	hasEnded  bool
	// partners are the member itself, and the members that are up and linked with it. The list is empty unless the member
	// has answered, and has a leader.
	partners []message.NodeID
}

// chooseService returns what the node does if the view lasts. Of two nodes that cannot reach each other, exactly one has to
// give way, although they cannot talk. So both apply the same ranking: the leader, then the nodes that have a leader, by id.
func (v view) chooseService() Service {
	isMissed := slices.ContainsFunc(v.others, v.misses)
	if v.leader == 0 {
		switch {
		case v.servesAlone:
			return Open
		case isMissed && v.isInMajority(v.holder): // that majority works without this node already
			return Withdrawn
		case v.mayBeOutvoted():
			return Outvoted
		}
		return Open
	}
	switch {
	case !slices.ContainsFunc(v.others, v.givesWayTo):
		return Open
	case !v.servesAlone && v.isInMajority(v.holder) && v.isVoteSpare():
		return Withdrawn
	}
	return CutOff
}

// isInMajority reports whether a node with a leader has named another one as its partner.
func (v view) isInMajority(id message.NodeID) bool {
	return slices.ContainsFunc(v.others, func(m member) bool { return slices.Contains(m.partners, id) })
}

// misses reports whether a member serves clients with which those of this node can exchange no messages.
func (v view) misses(m member) bool { return !m.isReached && !m.isWitness && v.isInMajority(m.id) }

func (v view) givesWayTo(m member) bool {
	ranksHigher := m.id == v.leader || m.id < v.self
	return v.self != v.leader && ranksHigher && v.misses(m)
}

// mayBeOutvoted reports whether a majority could be running behind a cut. If not, the clients have nowhere to go.
func (v view) mayBeOutvoted() bool {
	mayRun := func(m member) bool { return !m.hasEnded }
	isHidden := func(m member) bool { return mayRun(m) && !m.isReached }
	return v.countVoters(isHidden) > 0 && 2*v.countVoters(mayRun) > len(v.voters)
}

// isVoteSpare reports whether a majority remains even if all other nodes with a cut withdraw too. The highest of them in the
// ranking never does.
func (v view) isVoteSpare() bool {
	hasNoCut := func(m member) bool {
		isLacking := func(o member) bool { return v.isInMajority(o.id) && !slices.Contains(m.partners, o.id) }
		return m.isReached && !slices.ContainsFunc(v.others, isLacking)
	}
	staying := v.countVoters(hasNoCut) + min(v.countVoters(v.givesWayTo), 1)
	return 2*staying > len(v.voters)
}

// countVoters counts the other voters that match.
func (v view) countVoters(matches func(member) bool) (n int) {
	for _, m := range v.others {
		if slices.Contains(v.voters, m.id) && matches(m) {
			n++
		}
	}
	return n
}
