package meta

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// countTolerated returns how many further voters may fail.
func (s configuration) countTolerated() int {
	voters := s.filter(func(m configMember) bool { return m.isVoter })
	return len(voters.filter(func(m configMember) bool { return m.contact >= inContact })) - len(voters)/2 - 1
}

func (s configuration) survivesLossOf(zone string) bool {
	rest := slices.Clone(s)
	for i := range rest {
		if rest[i].zone == zone {
			rest[i].contact = silent
		}
	}
	return rest.countTolerated() >= 0
}

// settleVoters applies changes until there is none, and checks each of them.
func settleVoters(t *rapid.T, s configuration) {
	for steps := 0; ; steps++ {
		change, before := s.planChange(), slices.Clone(s)
		if change.reason == noChange {
			return
		}
		m := &s[change.id-1]
		if m.isLeader || m.isVoter == change.isPromotion() || steps > 4*MaxVoters {
			t.Fatalf("step %d is %+v in %+v", steps, change, s)
		}
		m.isVoter = change.isPromotion()
		if s.countTolerated() < before.countTolerated() {
			t.Fatalf("%+v lowers the tolerated failures of %+v", change, before)
		}
		for _, other := range s {
			isForZones := change.reason == balanceZones || change.reason == endSurplus
			if isForZones && other.zone != "" && before.survivesLossOf(other.zone) && !s.survivesLossOf(other.zone) {
				t.Fatalf("after %+v, %+v no longer survives the loss of zone %s", change, before, other.zone)
			}
		}
	}
}

func drawConfiguration(t *rapid.T, zones []string, contacts []contact) configuration {
	s := make(configuration, rapid.IntRange(1, 12).Draw(t, "members"))
	voters := rapid.IntRange(1, MaxVoters+1).Draw(t, "voters")
	for i := range s {
		s[i] = configMember{
			id: message.NodeID(i + 1), isVoter: i < voters,
			zone: rapid.SampledFrom(zones).Draw(t, "zone"), contact: rapid.SampledFrom(contacts).Draw(t, "contact"),
		}
	}
	leader := &s[rapid.IntRange(0, min(voters, len(s))-1).Draw(t, "leader")]
	leader.isLeader, leader.contact = true, caughtUp
	return s
}

func TestVoterChangesEndAndNeverWeakenTheCluster(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		for range 20 {
			settleVoters(t, drawConfiguration(t, []string{"a", "a", "b", "c", ""}, []contact{caughtUp, caughtUp, caughtUp, inContact, lagging, silent}))
		}
	})
}

func TestVotersSurviveAnyZoneIfSomeLayoutDoes(t *testing.T) {
	zones := []string{"a", "b", "c", "d"}
	rapid.Check(t, func(t *rapid.T) {
		for range 20 {
			s := drawConfiguration(t, zones, []contact{caughtUp})
			settleVoters(t, s)
			if voters := s.filter(func(m configMember) bool { return m.isVoter }); len(voters) != min(len(s), MaxVoters) {
				t.Fatalf("%d voters in %+v", len(voters), s)
			}
			safeVotes := 0
			for _, zone := range zones {
				safeVotes += min(s.countIn(zone), MaxVoters/2)
			}
			for _, zone := range zones {
				if safeVotes >= MaxVoters && !s.survivesLossOf(zone) {
					t.Fatalf("%+v does not survive the loss of zone %s", s, zone)
				}
			}
		}
	})
}
