package console

import (
	"context"
	"slices"
	"sync"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/display"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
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

// jobFilter has the conditions for jobs as a form has them. An empty field is no condition. Reason and Outcome apply only to dead
// letters, and Key to all other jobs.
type jobFilter struct {
	groupspec.SelectorText
	Key string
}

func readJobFilter(read func(field string) string) jobFilter {
	return jobFilter{
		groupspec.SelectorText{Reason: read("reason"), Outcome: read("outcome"), MessageTopic: read("message_topic"), Since: read("since"), Until: read("until")},
		read("job_key"),
	}
}

// IsSet reports whether the filter has a condition.
func (f jobFilter) IsSet() bool { return f != jobFilter{} }

// Reasons returns the choices for Reason.
func (jobFilter) Reasons() []string { return groupinfo.Reasons() }

// Outcomes returns the choices for Outcome.
func (jobFilter) Outcomes() []string { return groupinfo.Outcomes() }

func (f jobFilter) listParameters() []string {
	return []string{"reason", f.Reason, "outcome", f.Outcome, "message_topic", f.MessageTopic, "since", f.Since, "until", f.Until, "job_key", f.Key}
}

// parseSelector takes a time without a zone for UTC, in which the pages show all times.
func (f jobFilter) parseSelector() (groupspec.Selector, error) {
	for _, text := range []*string{&f.Since, &f.Until} {
		for _, layout := range []string{time.DateTime, "2006-01-02T15:04:05", "2006-01-02 15:04"} {
			if t, err := time.Parse(layout, *text); err == nil {
				*text = t.Format(time.RFC3339Nano)
			}
		}
	}
	return f.Parse(time.Now())
}

// DescribePeriod is for a result of fixTimes.
func (f jobFilter) DescribePeriod() string {
	until, _ := time.Parse(time.RFC3339Nano, f.Until) // fixTimes has written it
	if since, err := time.Parse(time.RFC3339Nano, f.Since); err == nil {
		return "from " + moment(since) + " to " + moment(until)
	}
	return "from before " + moment(until)
}

// fixTimes returns the filter with the times of s, so that a later action applies only to the period that the page has shown.
func (f jobFilter) fixTimes(s groupspec.Selector, shown time.Time) jobFilter {
	if s.Since != nil {
		f.Since = s.Since.AsTime().Format(time.RFC3339Nano)
	}
	if s.Until != nil && s.Until.AsTime().Before(shown) {
		shown = s.Until.AsTime()
	}
	f.Until = shown.UTC().Format(time.RFC3339Nano)
	return f
}

// readSelector returns the conditions of a form, with the period that its page or its question has shown.
func (r *request) readSelector() (groupspec.Selector, error) {
	return r.readShownFilter().parseSelector()
}

func (r *request) readShownFilter() jobFilter {
	filter := readJobFilter(r.formText)
	filter.Since, filter.Until = r.formText(sinceField), r.formText(untilField)
	return filter
}

// optional returns nil for an empty text.
func optional(text string) *string {
	if text == "" {
		return nil
	}
	return &text
}

// The rest of this file counts the delayed jobs of a group. No counter exists for them, because a delayed message belongs to no group
// until it is due, so the nodes have to read all delayed messages. A page does not wait for a slow count,
// but shows the previous one.

const (
	// countPatience is how long a page waits for a count, and delayedCountTimeout how long the count may take.
	countPatience       = 250 * time.Millisecond
	delayedCountTimeout = 5 * time.Minute
	// countRestFactor times the duration of a slow count passes before the next one, which limits the load of an open page.
	countRestFactor = 10
	keptCounts      = 1024
)

// delayedCounts has the latest count of each group.
type delayedCounts struct {
	mu      sync.Mutex // guards the fields of each count
	byGroup *lru.Cache[groupinfo.Key, *delayedCount]
}

type delayedCount struct {
	// total is nil until a count has succeeded.
	total *uint64
	// lacksNode: a node has not answered, so there may be more.
	lacksNode bool
	// isRunning and restsUntil prevent another count.
	isRunning  bool
	restsUntil time.Time
}

func newDelayedCounts() *delayedCounts {
	byGroup, _ := lru.New[groupinfo.Key, *delayedCount](keptCounts) // the size is positive
	return &delayedCounts{byGroup: byGroup}
}

// countDelayed returns the text for the tab.
func (s *Console) countDelayed(r *request, g *pb.Group) string {
	all, isFresh := s.delayed, false
	all.mu.Lock()
	defer all.mu.Unlock()
	c, isKnown := all.byGroup.Get(groupspec.KeyOf(g))
	if !isKnown {
		c = &delayedCount{}
		all.byGroup.Add(groupspec.KeyOf(g), c)
	}
	if !c.isRunning && !time.Now().Before(c.restsUntil) {
		c.isRunning = true
		all.mu.Unlock()
		succeeded := make(chan bool, 1)
		s.Operations.goUntilClosed(r.Context(), func(ctx context.Context) { succeeded <- all.update(r.withContext(ctx), g, c) })
		select {
		case isFresh = <-succeeded:
		case <-time.After(countPatience):
		}
		all.mu.Lock()
	}
	switch {
	case c.total == nil && c.isRunning:
		return "counting …"
	case c.total == nil:
		return "?"
	case c.lacksNode:
		return display.Count(int64(*c.total)) + "+"
	case isFresh || *c.total == 0:
		return display.Count(int64(*c.total))
	}
	return "about " + display.Count(int64(*c.total))
}

func (all *delayedCounts) update(r *request, g *pb.Group, c *delayedCount) (hasSucceeded bool) {
	ctx, cancel := context.WithTimeout(r.Context(), delayedCountTimeout)
	defer cancel()
	began := time.Now()
	resp, err := pb.NewJobServiceClient(r.conn).ShowJobs(ctx, &pb.ShowJobsRequest{
		Name: g.GetName(), Topic: g.GetTopic(), Mountpoint: g.GetMountpoint(), State: new(string(groupinfo.JobDelayed)), CountOnly: true,
	})
	all.mu.Lock()
	defer all.mu.Unlock()
	c.isRunning = false
	if took := time.Since(began); took > countPatience {
		c.restsUntil = time.Now().Add(countRestFactor * took)
	}
	if err == nil {
		c.total, c.lacksNode = new(resp.GetTotal()), len(resp.GetFailures()) > 0
	}
	return err == nil
}
