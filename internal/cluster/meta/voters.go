package meta

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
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

// changeVoters promotes or demotes one member if planChange asks for that.
func (l *leadership) changeVoters(members *state.View) (hasChanged bool) {
	change := l.describeConfiguration(members).planChange()
	if change.reason == noChange {
		return false
	}
	sv, ok := l.raftNode.server(change.id)
	if !ok {
		return false
	}
	var err error
	if change.isPromotion() {
		err = l.raftNode.setServer(sv.ID, sv.Address, true)
	} else {
		err = l.raftNode.awaitFuture(l.raftNode.raft.DemoteVoter(sv.ID, 0, barrierLimit))
	}
	log := l.store.log.With("member", change.id)
	if err != nil {
		log.Warn("could not change a member's voting status in the Raft configuration", "voter", change.isPromotion(), "error", err)
		return false
	}
	l.raftNode.raft.Barrier(0) // see updateServer
	switch change.reason {
	case replaceSilent:
		log.Warn("a voting member does not respond, so a non-voting member replaces it as a voter")
	case balanceZones:
		log.Info("member promoted to voter, because another zone has a majority of the votes")
	case endSurplus:
		log.Info("member no longer votes, because a member in another zone has taken its place")
	default:
		log.Info("member promoted to voter")
	}
	return true
}

func (l *leadership) describeConfiguration(members *state.View) (c configuration) {
	servers, now := l.raftNode.servers(), time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, sv := range servers {
		s := configMember{id: sv.node, contact: lagging, isVoter: sv.Suffrage == raft.Voter, isLeader: sv.node == l.store.self()}
		if m, ok := members.Member(sv.node); ok {
			s.zone = m.Zone
		}
		if pr := l.progress[sv.node]; pr != nil {
			s.contact = l.judgeContact(pr, now)
		} else if s.isLeader {
			s.contact = caughtUp
		}
		c = append(c, s)
	}
	return c
}

// judgeContact classifies how well another member follows this leader. The caller holds mu.
func (l *leadership) judgeContact(pr *memberProgress, now time.Time) contact {
	switch {
	case now.Sub(pr.reportedAt) > replaceVoterAfter:
		return silent
	case !pr.requested || now.Sub(pr.followedAt) >= memberLease:
		return lagging
	case pr.applied < l.caughtUpIndex && !pr.isWitness:
		return inContact
	}
	// In a busy cluster a distant witness is always some entries behind. Its request shows that it has caught up with this leader once.
	return caughtUp
}

// MeasureLags returns for each other member the age of the oldest entry that it has not applied, or nil unless this node leads.
// No commit waits for a slow voter until another voter fails, so nothing else would show it in time.
func (s *Store) MeasureLags() map[message.NodeID]time.Duration {
	l := s.leading.Load()
	if l == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	lags, now := map[message.NodeID]time.Duration{}, time.Now()
	for id, pr := range l.progress {
		lags[id] = l.timeline.measureLag(pr.applied, now)
	}
	return lags
}

const (
	// maxAwaitedLag is the lag from which nothing waits for a voter. Its disk has failed, or it could not help in a failover anyway.
	maxAwaitedLag = 5 * time.Minute
	lagPoll       = 10 * time.Millisecond
)

// AwaitVoters returns when all voters that respond have applied an index. Callers use it only to slow themselves down, so it also
// returns if no leader answers the request.
func (s *Store) AwaitVoters(ctx context.Context, index uint64) {
	for {
		resp, err := s.trySendControl(ctx, &metapb.ControlRequest{Action: &metapb.ControlRequest_AwaitVoters{AwaitVoters: index}})
		if err != nil || resp.GetCommit() >= index {
			return
		}
	}
}

// awaitVoters is the leader's side of AwaitVoters. It returns before the call times out: with the index if the voters have reached it,
// and otherwise with an empty answer, after which the member asks again.
func (l *leadership) awaitVoters(ctx context.Context, index uint64) (*metapb.ControlResponse, error) {
	waiting, cancel := context.WithTimeout(ctx, controlLimit/2)
	defer cancel()
	if cadence.Await(waiting, lagPoll, func() bool { return !l.hasVoterBelow(index) }) {
		return &metapb.ControlResponse{Commit: index}, nil
	}
	return &metapb.ControlResponse{}, ctx.Err()
}

func (l *leadership) hasVoterBelow(index uint64) bool {
	servers, now := l.raftNode.servers(), time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.ContainsFunc(servers, func(sv server) bool {
		pr := l.progress[sv.node]
		isAwaited := pr != nil && sv.Suffrage == raft.Voter && l.judgeContact(pr, now) != silent
		return isAwaited && pr.applied < index && l.timeline.measureLag(pr.applied, now) < maxAwaitedLag
	})
}

// maxMilestones bounds a timeline.
const maxMilestones = 1024

// timeline records when the leader reached each index, the oldest first.
type timeline []milestone

type milestone struct {
	index uint64
	at    time.Time
}

// record adds an index unless it is known. A full timeline drops every second milestone of its older half, so a lag of
// several minutes is understated.
func (t *timeline) record(index uint64, now time.Time) {
	all := *t
	if len(all) > 0 && all[len(all)-1].index >= index {
		return
	}
	if len(all) == maxMilestones {
		for i := range maxMilestones / 4 {
			all[i] = all[2*i]
		}
		all = slices.Delete(all, maxMilestones/4, maxMilestones/2)
	}
	all = append(all, milestone{index, now})
	*t = all
}

// measureLag returns how long ago the leader got beyond an index.
func (t *timeline) measureLag(applied uint64, now time.Time) time.Duration {
	for _, m := range *t {
		if m.index > applied {
			return now.Sub(m.at)
		}
	}
	return 0
}
