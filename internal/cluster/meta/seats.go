package meta

import (
	"cmp"
	"slices"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// planChange decides which members vote. It needs no locks, clock or I/O.
//
// No step lowers the number of failures that the cluster survives. A vote therefore moves to another zone by a promotion and then a
// demotion: six voters survive two failures, as five do, whereas four survive only one.

// contact says how well a member follows the leader.
type contact byte

const (
	// silent members have not reported for replaceVoterAfter.
	silent contact = iota
	// lagging members have not qualified for a lease lately.
	lagging
	// inContact members have, but are some entries behind.
	inContact
	// caughtUp members may become voters.
	caughtUp
)

// configMember is one member of the Raft configuration, with the facts that decide whether it should vote.
type configMember struct {
	id message.NodeID
	// zone is empty if the member has none, or has not reported it yet.
	zone              string
	contact           contact
	isVoter, isLeader bool
}

// configChange is one change of the Raft configuration.
type configChange struct {
	id     message.NodeID
	reason changeReason
}

// changeReason says why a member is promoted or demoted.
type changeReason byte

const (
	noChange changeReason = iota
	// addVoter and balanceZones promote a member.
	addVoter
	balanceZones
	// replaceSilent and endSurplus demote one.
	replaceSilent
	endSurplus
)

func (c configChange) isPromotion() bool { return c.reason == addVoter || c.reason == balanceZones }

// configuration has all members in the order of the Raft configuration, or a selection of them.
type configuration []configMember

// planChange returns the next change, or the zero value.
func (s configuration) planChange() configChange {
	voters := s.filter(func(m configMember) bool { return m.isVoter })
	candidates := s.filter(func(m configMember) bool { return !m.isVoter && m.contact == caughtUp })
	if len(voters) < MaxVoters {
		if len(candidates) == 0 {
			return configChange{}
		}
		return configChange{voters.findLeastRepresented(candidates).id, addVoter}
	}
	weakest, hasSurplus := voters.findMostDispensable(), len(voters) > MaxVoters
	followers := len(voters.filter(func(m configMember) bool { return m.contact >= inContact }))
	switch {
	case weakest.contact == silent && (hasSurplus || len(candidates) > 0):
		return configChange{weakest.id, replaceSilent}
	case followers < MaxVoters: // a new leader does not know yet which voters are running
		return configChange{}
	case hasSurplus:
		return configChange{weakest.id, endSurplus}
	}
	return voters.planBalance(candidates.filter(func(m configMember) bool { return m.zone != "" }))
}

// planBalance promotes a candidate if a zone has a majority of these voters. A difference of one vote would only move that majority
// to the zone of the candidate.
func (s configuration) planBalance(candidates configuration) configChange {
	if len(candidates) == 0 {
		return configChange{}
	}
	best := s.findLeastRepresented(candidates)
	isCrowded := func(m configMember) bool {
		votes := s.countIn(m.zone)
		return m.zone != "" && 2*votes > len(s) && votes >= s.countIn(best.zone)+2
	}
	if slices.ContainsFunc(s, isCrowded) {
		return configChange{best.id, balanceZones}
	}
	return configChange{}
}

// findLeastRepresented returns the first candidate from a zone with the fewest of these voters.
func (s configuration) findLeastRepresented(candidates configuration) configMember {
	return slices.MinFunc(candidates, func(a, b configMember) int { return cmp.Compare(s.countIn(a.zone), s.countIn(b.zone)) })
}

// findMostDispensable returns a voter that does not follow, or else one from a zone with the most of these voters. It is never the leader.
func (s configuration) findMostDispensable() configMember {
	return slices.MinFunc(s, func(a, b configMember) int {
		return cmp.Or(
			cmp.Compare(fields.Flag(a.isLeader), fields.Flag(b.isLeader)),
			cmp.Compare(min(a.contact, inContact), min(b.contact, inContact)),
			cmp.Compare(s.countIn(b.zone), s.countIn(a.zone)),
		)
	})
}

func (s configuration) filter(matches func(configMember) bool) configuration {
	return slices.DeleteFunc(slices.Clone(s), func(m configMember) bool { return !matches(m) })
}

func (s configuration) countIn(zone string) (n int) {
	for _, m := range s {
		if m.zone == zone {
			n++
		}
	}
	return n
}
