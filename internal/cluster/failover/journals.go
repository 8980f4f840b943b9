package failover

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/backoff"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/failover/phase"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// A member without a majority records the clients that it accepts and the queues that it fetches in its overlay journal. That file
// belongs to the metadata, and has nothing to do with the journal of the message store. Until the leader has merged those changes, this
// node cannot know whether its sessions have moved. After each change of contact, it therefore asks every member whether its journal has
// been merged.

// The pause before a member is asked again, if the call has failed or the member's version does not wait for a change.
const (
	firstJournalPause = 10 * time.Millisecond
	maxJournalPause   = 250 * time.Millisecond
)

// journals has what the members have reported since one change of contact.
type journals struct {
	ctx    context.Context // ends with the next change
	forget context.CancelFunc

	mu sync.Mutex // guards reports
	// reports lacks the members that have not answered. A report of phase.Merged is final until the next change of contact.
	reports map[message.NodeID]journalReport
}

// journalReport is the last answer of one member about its overlay journal.
type journalReport struct {
	journal phase.Journal
	// hasServedAlone says that the member has been open to clients without a majority since its last merge.
	hasServedAlone bool
	// hasFailed says that the call has failed, so hasServedAlone is not known.
	hasFailed bool
}

func newJournals(ctx context.Context) *journals {
	j := &journals{reports: map[message.NodeID]journalReport{}}
	j.ctx, j.forget = context.WithCancel(ctx)
	return j
}

func (j *journals) find(node message.NodeID) journalReport {
	j.mu.Lock()
	defer j.mu.Unlock()
	if r, ok := j.reports[node]; ok {
		return r
	}
	return journalReport{journal: phase.Unanswered}
}

func (f *Failover) recordJournal(j *journals, node message.NodeID, r journalReport) {
	j.mu.Lock()
	j.reports[node] = r
	j.mu.Unlock()
	f.tracker.changes.Wake()
}

// followJournal keeps the report of a member up to date until ctx ends.
func (f *Failover) followJournal(ctx context.Context, node message.NodeID) {
	for ctx.Err() == nil {
		j := f.tracker.current().journals
		asking, cancel := context.WithCancel(ctx)
		release := context.AfterFunc(j.ctx, cancel)
		f.awaitMerge(asking, j, node)
		<-asking.Done()
		release()
	}
}

// awaitMerge returns when this node has applied the journal of a member, or ctx has ended.
func (f *Failover) awaitMerge(ctx context.Context, j *journals, node message.NodeID) {
	var previous *clusterpb.DescribeJournalResponse
	var pause time.Duration
	for f.cfg.Port.Changes().Await(ctx, func() bool { return f.cfg.Port.IsUp(node) }) {
		// The end of the link ends ctx. After an error there is no response, which counts as one without a leader.
		resp, err := f.restartClientOf(node).DescribeJournal(ctx, &clusterpb.DescribeJournalRequest{Previous: previous})
		report := journalReport{phase.Stuck, resp.GetServedAlone(), err != nil}
		if resp.GetQuorum() {
			report.journal = phase.Committing
		}
		f.recordJournal(j, node, report)
		// The member's changes are committed, but this node may not have applied them yet. It waits for the index in this first
		// response, because in a busy cluster each further one would have a higher index.
		if resp.GetMerged() {
			if f.cfg.Meta.WaitApplied(ctx, resp.GetApplied()) == nil {
				f.recordJournal(j, node, journalReport{phase.Merged, resp.GetServedAlone(), false})
			}
			return
		}
		// The member answers only when it has news, so the next call needs no pause unless this one has brought none.
		if err != nil || !differs(resp, previous) {
			pause = backoff.Next(pause, firstJournalPause, maxJournalPause)
			if !cadence.Pause(ctx, pause) {
				return
			}
		}
		previous = resp
	}
}

// differs reports whether a response is news to a caller that has the previous one, which may be nil.
func differs(resp, previous *clusterpb.DescribeJournalResponse) bool {
	return previous == nil || resp.GetQuorum() != previous.GetQuorum() || resp.GetMerged() != previous.GetMerged() ||
		resp.GetServedAlone() != previous.GetServedAlone()
}

// mayBeRunning reports whether another data node has a link, or at least has not been declared down.
func (f *Failover) mayBeRunning(m *state.Member) bool {
	isOtherDataNode := m.ID != f.cfg.Self && !m.Witness
	return isOtherDataNode && !f.cfg.Port.StateOf(m.ID).IsWrittenOff()
}

// surveyMembers returns the inputs of phase.State.Judge, apart from the time.
func (f *Failover) surveyMembers(j *journals) phase.Survey {
	st, members := f.cfg.Meta.Status(), f.cfg.Meta.Members()
	survey := phase.Survey{
		Contact:      f.describeContact(st),
		IsPair:       len(st.Voters) == 2,
		HasNoPartner: len(members) <= 1 || st.Merging || f.cfg.Meta.Stage().IsGivenUp(),
	}
	for _, m := range members {
		if !f.mayBeRunning(m) || f.cfg.Port.StateOf(m.ID).HasEnded() { // it cannot commit its journal, however long this node waits
			continue
		}
		r := j.find(m.ID)
		if r.journal != phase.Merged && !f.cfg.Port.IsUp(m.ID) { // no further answer can come, so the time limit has to apply
			r = journalReport{journal: phase.Stuck}
		}
		survey.Journal = max(survey.Journal, r.journal)
		// Among more than two, this node may never reach the leader that the member has found, and must not wait for it.
		if r.hasServedAlone && (survey.IsPair || r.journal == phase.Stuck) {
			survey.HasOtherServedAlone = true
		}
	}
	return survey
}

func (f *Failover) describeContact(st meta.Status) phase.Contact {
	switch {
	case st.IsConfirmed():
		return phase.Current
	case st.Quorum:
		return phase.Confirming
	case st.NetsplitSince.IsZero():
		return phase.Searching
	case f.cfg.HasMajority(st.Voters, f.cfg.Port.IsUp):
		return phase.Electing
	}
	return phase.Isolated
}

// DescribeJournal answers a member that has lost or regained contact.
func (s restartService) DescribeJournal(ctx context.Context, req *clusterpb.DescribeJournalRequest) (*clusterpb.DescribeJournalResponse, error) {
	f := s.f
	if _, err := f.cfg.CheckCaller(ctx); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(f.cfg.Context(), cancel)()
	var resp *clusterpb.DescribeJournalResponse
	f.awaitChange(ctx, func() bool { // if it ends early, the last response is still true
		st := f.cfg.Meta.Status()
		resp = &clusterpb.DescribeJournalResponse{
			Quorum: st.Quorum, Merged: st.Quorum && st.Overlay == 0, Applied: f.cfg.Meta.LastCommitted(),
			ServedAlone: f.tracker.current().HasServedAlone(),
		}
		return differs(resp, req.GetPrevious())
	})
	return resp, nil
}

// Knowledge says whether this node would know if one of its clients had connected to another member. Whoever acts on the absence of a
// client, as by publishing its will, needs that answer.
type Knowledge uint8

const (
	// Informed means that it would know. It holds a lease, so the majority waits for it before it answers such a client.
	Informed Knowledge = iota
	// CatchingUp means that it is still finding out what it has missed. The phases limit how long that takes.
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
	// The links reach a majority, but no leader vouches for this node. It knows as much as the members have told it.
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
