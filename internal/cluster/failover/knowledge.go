package failover

import (
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/failover/phase"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Knowledge says whether a node would know that one of its clients has connected to another member.
type Knowledge uint8

const (
	// Informed means that it would, because the majority waits for this node before it answers such a client.
	Informed Knowledge = iota
	// CatchingUp means that it is finding out. The phases limit how long that takes.
	CatchingUp
	// Unleased means that its links reach a majority, but no leader waits for it.
	Unleased
	// CutOff means that its links reach no majority.
	CutOff
	// OnItsOwn means that it has asked the members, and serves without a leader.
	OnItsOwn
)

// JudgeKnowledge returns the present Knowledge of this node.
func (f *Failover) JudgeKnowledge() Knowledge {
	s, st := f.tracker.current(), f.cfg.Meta.Status()
	switch {
	case s.isWaking: // the links still show their state from before the stall
		return CatchingUp
	case s.Phase.ServesClients() && !s.HasServedAlone() && st.NetsplitSince.IsZero() && f.cfg.Meta.HasLease():
		return Informed
	case !f.cfg.HasMajority(st.Voters, func(id message.NodeID) bool { return f.cfg.Port.StateOf(id).IsAnswering() }):
		return CutOff
	}
	survey := f.surveyMembers(s.journals)
	hasFailed := slices.ContainsFunc(st.Voters, func(id message.NodeID) bool { return s.journals.find(id).hasFailed })
	mayFallBehind := s.Phase == phase.Ahead && (survey.HasOtherServedAlone || hasFailed)
	switch {
	case !s.Phase.ServesOwnSessions() || survey.Journal == phase.Unanswered || mayFallBehind:
		return CatchingUp
	case s.HasServedAlone():
		return OnItsOwn
	}
	return Unleased
}

// IsCatchingUp implements wills.Failover.
func (f *Failover) IsCatchingUp() bool { return f.JudgeKnowledge() == CatchingUp }

// ContactChangedAt returns the time of the last stall, or of the last change of a link or of the leader.
func (f *Failover) ContactChangedAt() time.Time { return f.tracker.current().contactChangedAt }
