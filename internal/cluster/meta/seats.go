package meta

import (
	"cmp"
	"slices"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// This file decides which members vote. It has no locks, clock or I/O.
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

// seat is one member as the leader sees it.
type seat struct {
	id message.NodeID
	// zone is empty if the member has none, or has not reported it yet.
	zone              string
	contact           contact
	isVoter, isLeader bool
}

// seatChange is one change of the Raft configuration.
type seatChange struct {
	id     message.NodeID
	reason seatReason
}

type seatReason byte

const (
	keepSeats seatReason = iota
	// fillSeat and balanceZones promote a member.
	fillSeat
	balanceZones
	// replaceSilent and endSurplus demote one.
	replaceSilent
	endSurplus
)

func (c seatChange) isPromotion() bool { return c.reason == fillSeat || c.reason == balanceZones }

// seating has all members in the order of the Raft configuration.
type seating []seat

// planChange returns the next change, or the zero value.
func (s seating) planChange() seatChange {
	voters := s.filter(func(m seat) bool { return m.isVoter })
	candidates := s.filter(func(m seat) bool { return !m.isVoter && m.contact == caughtUp })
	if len(voters) < MaxVoters {
		if len(candidates) == 0 {
			return seatChange{}
		}
		return seatChange{voters.findLeastRepresented(candidates).id, fillSeat}
	}
	weakest, hasSurplus := voters.findMostDispensable(), len(voters) > MaxVoters
	followers := len(voters.filter(func(m seat) bool { return m.contact >= inContact }))
	switch {
	case weakest.contact == silent && (hasSurplus || len(candidates) > 0):
		return seatChange{weakest.id, replaceSilent}
	case followers < MaxVoters: // a new leader does not know yet which voters are running
		return seatChange{}
	case hasSurplus:
		return seatChange{weakest.id, endSurplus}
	}
	return voters.planBalance(candidates.filter(func(m seat) bool { return m.zone != "" }))
}

// planBalance promotes a candidate if a zone has a majority of these voters. A difference of one vote would only move that majority
// to the zone of the candidate.
func (s seating) planBalance(candidates seating) seatChange {
	if len(candidates) == 0 {
		return seatChange{}
	}
	best := s.findLeastRepresented(candidates)
	isCrowded := func(m seat) bool {
		votes := s.countIn(m.zone)
		return m.zone != "" && 2*votes > len(s) && votes >= s.countIn(best.zone)+2
	}
	if slices.ContainsFunc(s, isCrowded) {
		return seatChange{best.id, balanceZones}
	}
	return seatChange{}
}

// findLeastRepresented returns the first candidate from a zone with the fewest of these voters.
func (s seating) findLeastRepresented(candidates seating) seat {
	return slices.MinFunc(candidates, func(a, b seat) int { return cmp.Compare(s.countIn(a.zone), s.countIn(b.zone)) })
}

// findMostDispensable returns a voter that does not follow, or else one from a zone with the most of these voters. It is never the leader.
func (s seating) findMostDispensable() seat {
	return slices.MinFunc(s, func(a, b seat) int {
		return cmp.Or(
			cmp.Compare(fields.Flag(a.isLeader), fields.Flag(b.isLeader)),
			cmp.Compare(min(a.contact, inContact), min(b.contact, inContact)),
			cmp.Compare(s.countIn(b.zone), s.countIn(a.zone)),
		)
	})
}

func (s seating) filter(matches func(seat) bool) seating {
	return slices.DeleteFunc(slices.Clone(s), func(m seat) bool { return !matches(m) })
}

func (s seating) countIn(zone string) (n int) {
	for _, m := range s {
		if m.zone == zone {
			n++
		}
	}
	return n
}
