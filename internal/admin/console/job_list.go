package console

import (
	"slices"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/display"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

// This file has the tabs of a group's page. Without a filter, a tab reads only the jobs that it shows.

// jobState is a groupinfo.JobState with the methods that templates need.
type jobState groupinfo.JobState

const deadState = jobState(groupinfo.JobDead)

// stateBadges has the words for one job in each state.
var stateBadges = map[groupinfo.JobState]badge{
	groupinfo.JobDelayed: {"delayed", ""}, groupinfo.JobWaiting: {"waiting", ""}, groupinfo.JobAssigned: {"with a worker", "ok"},
	groupinfo.JobRetrying: {"retrying", "warn"}, groupinfo.JobDead: {"dead letter", "bad"}, groupinfo.JobKept: {"in the history", ""},
}

// describeState also takes the states of a later release.
func describeState(state string) badge {
	if b, isKnown := stateBadges[groupinfo.JobState(state)]; isKnown {
		return b
	}
	return badge{Text: words(state)}
}

// IsDead reports whether the jobs are dead letters, which can be replayed or deleted. All others can be cancelled.
func (s jobState) IsDead() bool { return s == deadState }

// IsRetrying reports whether the jobs can be retried at once.
func (s jobState) IsRetrying() bool { return s == jobState(groupinfo.JobRetrying) }

// HasDueTime reports whether the jobs wait for a time.
func (s jobState) HasDueTime() bool { return s.IsRetrying() || s == jobState(groupinfo.JobDelayed) }

// HasWorker reports whether a worker has or had the jobs.
func (s jobState) HasWorker() bool {
	return s.IsDead() || s.IsRetrying() || s == jobState(groupinfo.JobAssigned)
}

// jobList is one page of the jobs in one state.
type jobList struct {
	State jobState
	Jobs  []*pb.GroupJob
	// Filter is as the user wrote it. Shown is the same with fixed times.
	Filter, Shown jobFilter
	First, Next   string
	// Mistake says why the filter was refused.
	Mistake  string
	Failures []*pb.NodeFailure
	// token is that of this page.
	token string
}

// countedTab is a tab with the number of its jobs.
type countedTab struct {
	tab
	Count string
}

// Tabs returns the summary and the states, in the order in which a job passes through them.
func (p groupPage) Tabs() []countedTab {
	g := p.GetGroup()
	link := func(label string, state groupinfo.JobState, count string) countedTab {
		return countedTab{tab{label, stateURL(g, string(state)), jobState(state) == p.List.State}, count}
	}
	waiting := display.Count(g.GetWaiting())
	if held := p.Held().Elsewhere(); held > 0 {
		waiting += " + " + display.Count(held) + " held"
	}
	return []countedTab{
		link("Summary", "", ""), link("Delayed", groupinfo.JobDelayed, p.delayed), link("Waiting", groupinfo.JobWaiting, waiting),
		link("With a worker", groupinfo.JobAssigned, display.Count(g.GetInFlight())), link("Retrying", groupinfo.JobRetrying, display.Count(g.GetRetrying())),
		link("Dead letters", groupinfo.JobDead, display.Count(g.GetDeadLetters())),
	}
}

// loadJobs adds the jobs that the address of the page selects.
func (p *groupPage) loadJobs(r *request) error {
	l, g, token := &p.List, p.GetGroup(), r.URL.Query().Get("page")
	s, err := l.Filter.parseSelector()
	if err != nil {
		return err
	}
	var resp interface {
		GetNextPageToken() string
		GetFailures() []*pb.NodeFailure
	}
	if l.State.IsDead() { // this call has the conditions of dead letters, and release 0.9 answers it
		letters, callErr := pb.NewGroupServiceClient(r.conn).ShowDeadLetters(r.Context(), &pb.ShowDeadLettersRequest{
			Name: g.GetName(), Topic: g.GetTopic(), Mountpoint: g.GetMountpoint(), Limit: pageRows, PageToken: token,
			Reason: s.Reason, Outcome: s.Outcome, MessageTopic: s.MessageTopic, Since: s.Since, Until: s.Until,
		})
		l.Jobs, resp, err = letters.GetDeadLetters(), letters, callErr
	} else {
		jobs, callErr := pb.NewJobServiceClient(r.conn).ShowJobs(r.Context(), &pb.ShowJobsRequest{
			Name: g.GetName(), Topic: g.GetTopic(), Mountpoint: g.GetMountpoint(), Limit: pageRows, PageToken: token,
			State: new(string(l.State)), JobKey: optional(l.Filter.Key), MessageTopic: s.MessageTopic, Since: s.Since, Until: s.Until,
		})
		l.Jobs, resp, err = jobs.GetJobs(), jobs, callErr
	}
	l.Shown, l.token = l.Filter.fixTimes(s, p.Counted), token
	l.Failures = slices.DeleteFunc(resp.GetFailures(), func(f *pb.NodeFailure) bool { // the top of the page names those
		return slices.ContainsFunc(p.GetFailures(), func(other *pb.NodeFailure) bool { return other.GetNode() == f.GetNode() })
	})
	parameters := slices.Concat(listGroupParameters(g), []string{"state", string(l.State)}, l.Filter.listParameters())
	l.First, l.Next = linkPages("group", token, resp.GetNextPageToken(), parameters...)
	return err
}
