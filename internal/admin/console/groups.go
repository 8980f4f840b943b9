package console

import (
	"math"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/display"
	"github.com/mqadmin/mqadmin/internal/admin/effect"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/admin/groupstats"
)

// groupsPage is a page of the list of groups.
type groupsPage struct {
	*pb.ShowGroupsResponse
	Search      string
	First, Next string
}

func (s *Console) groups(r *request) error {
	q := r.URL.Query()
	resp, err := pb.NewGroupServiceClient(r.conn).ShowGroups(r.Context(), &pb.ShowGroupsRequest{Name: r.queryText("q"), Limit: pageRows, PageToken: q.Get("page")})
	if err != nil {
		return err
	}
	p := groupsPage{ShowGroupsResponse: resp, Search: r.queryText("q")}
	p.First, p.Next = linkPages("groups", q.Get("page"), resp.GetNextPageToken(), "q", p.Search)
	s.render(r, http.StatusOK, "groups", "Groups", p)
	return nil
}

// groupPage describes one group.
type groupPage struct {
	*pb.InspectGroupResponse
	// Counted is a time before the figures were read, so they include all jobs from before it.
	Counted time.Time
	// List has no state in the summary, and only the summary has Times and charts.
	List    jobList
	Times   []histogram
	delayed string
	// Range, Charts, Start and Step are as in overviewPage.
	Range       timeRange
	Charts      []chart
	Start, Step int64
}

// Settings lists the settings of a declared group.
func (p groupPage) Settings() string {
	return strings.ReplaceAll(groupspec.Format(p.GetGroup().GetSettings()).String(), "_", " ")
}

// Backlog returns the number of jobs that a purge or a move applies to.
func (p groupPage) Backlog() int64 { return groupstats.CountBacklog(p.GetGroup()) }

// DeclarationURL returns the address of the form that declares or changes the group.
func (p groupPage) DeclarationURL() string {
	return pageURL("declaration", listGroupParameters(p.GetGroup())...)
}

// HasGaps reports whether a part of the charts is shaded.
func (p groupPage) HasGaps() bool { return slices.Contains(p.Charts[0].isShaded, true) }

func listGroupParameters(g groupspec.Named) []string {
	return []string{"name", g.GetName(), "topic", g.GetTopic(), "mountpoint", g.GetMountpoint()}
}

func groupURL(g groupspec.Named) string { return pageURL("group", listGroupParameters(g)...) }

// stateURL returns the address of one tab of a group.
func stateURL(g groupspec.Named, state string) string {
	return pageURL("group", append(listGroupParameters(g), "state", state)...)
}

// Held returns the jobs that wait for a silent node.
func (p groupPage) Held() heldWork { return findHeldWork(p.GetGroup().GetPartitions()) }

// IsAboveTabs reports whether a finding repeats a wait, which every tab shows.
func (p groupPage) IsAboveTabs(f *pb.GroupFinding) bool {
	return slices.ContainsFunc(p.Held(), func(w *pb.Wait) bool { return w.GetText() == f.GetText() })
}

// MayChange reports whether the user of a page may change the group and its jobs.
func (l layout) MayChange(g *pb.Group) bool { return l.CanAdmin || l.CanAct && g.GetSinkType() == "" }

func (s *Console) group(r *request) (err error) {
	q := r.URL.Query()
	p := groupPage{Counted: time.Now(), List: jobList{State: jobState(q.Get("state")), Filter: readJobFilter(r.queryText)}}
	req := &pb.InspectGroupRequest{Name: q.Get("name"), Topic: q.Get("topic"), Mountpoint: q.Get("mountpoint"), History: p.List.State == ""}
	if p.InspectGroupResponse, err = pb.NewGroupServiceClient(r.conn).InspectGroup(r.Context(), req); err != nil {
		return err
	}
	if p.IsHistory() {
		s.render(r, http.StatusOK, "group_history", display.Name(req.GetName()), p)
		return nil
	}
	p.delayed = s.countDelayed(r, p.GetGroup())
	if p.List.State == "" {
		p.drawCharts(p.Counted)
		p.Times = r.readTimes(p.GetGroup())
	} else if p.List.Mistake, err = separateMistake(p.loadJobs(r)); err != nil {
		return err
	}
	s.render(r, http.StatusOK, "group", display.Name(req.GetName()), p)
	return nil
}

// drawCharts draws the history, with the present figures as the last point.
func (p *groupPage) drawCharts(now time.Time) {
	g := p.GetGroup()
	nodes := uint32(len(g.GetPartitions()))
	samples := append([]*pb.GroupSample{{InRate: g.GetInRate(), OutRate: g.GetOutRate(), Waiting: g.GetWaiting(), Nodes: nodes}}, p.GetHistory()...)
	p.Range = chooseRange("", int(time.Duration(len(samples))*groupstats.HistoryStep/chartStep))
	p.Start, p.Step = now.Add(-p.Range.Length).UnixMilli(), groupstats.HistoryStep.Milliseconds()
	points := int(p.Range.Length/groupstats.HistoryStep) + 1
	samples = samples[:min(len(samples), points)]
	isShaded := make([]bool, points)
	for age, s := range samples {
		isShaded[points-1-age] = s.GetNodes() < nodes
	}
	plot := func(label string, value func(*pb.GroupSample) float64) line {
		l := line{Name: label, Now: value(samples[0]), Values: slices.Repeat([]float64{math.NaN()}, points)}
		for age, s := range samples {
			l.Values[points-1-age] = value(s)
		}
		return l
	}
	in, out := plot("incoming", (*pb.GroupSample).GetInRate), plot("completed", (*pb.GroupSample).GetOutRate)
	waiting := plot("waiting", func(s *pb.GroupSample) float64 { return float64(s.GetWaiting()) })
	p.Charts = []chart{
		{ID: "jobs", Title: "Jobs", Unit: "/s", Lines: []line{in, out}, isShaded: isShaded},
		{ID: "backlog", Title: "Backlog", Lines: []line{waiting}, isShaded: isShaded},
	}
}

// readGroup returns the group that a form acts on.
func (r *request) readGroup() (name, topic, mountpoint string) {
	return r.formText("name"), r.formText("topic"), r.formText("mountpoint")
}

func pauseGroup(r *request) (any, error) {
	req := &pb.SetGroupRequest{Settings: &pb.GroupSettings{Paused: new(r.PostForm.Has("paused"))}}
	req.Name, req.Topic, req.Mountpoint = r.readGroup()
	return pb.NewGroupServiceClient(r.conn).SetGroup(r.Context(), req)
}

func purgeGroup(r *request) (any, error) {
	s, err := r.readSelector()
	if err != nil {
		return nil, err
	}
	req := &pb.PurgeGroupRequest{Until: s.Until}
	req.Name, req.Topic, req.Mountpoint = r.readGroup()
	return pb.NewGroupServiceClient(r.conn).PurgeGroup(r.Context(), req)
}

func moveJobs(r *request) (any, error) {
	s, err := r.readSelector()
	if err != nil {
		return nil, err
	}
	req := &pb.MoveJobsRequest{To: r.formText("to"), ToTopic: r.formText("to_topic"), Until: s.Until}
	req.Name, req.Topic, req.Mountpoint = r.readGroup()
	return pb.NewGroupServiceClient(r.conn).MoveJobs(r.Context(), req)
}

func releaseJobs(r *request) (any, error) {
	req := &pb.ReleaseJobsRequest{ClientId: r.formText("client_id"), Until: r.readMoment()}
	req.Name, req.Topic, req.Mountpoint = r.readGroup()
	return pb.NewGroupServiceClient(r.conn).ReleaseJobs(r.Context(), req)
}

// classifyGroup returns the CSS class of a group's state.
func classifyGroup(g *pb.Group) string {
	if slices.ContainsFunc(g.GetVerdict(), (*pb.GroupFinding).GetIsProblem) || g.GetSettings().GetPaused() {
		return "warn"
	}
	return "ok"
}

// measureBacklog returns the size that counts against the limit of a partition.
func measureBacklog(p *pb.GroupPartition) int64 { return p.GetWaitingBytes() + p.GetRetryingBytes() }

// findSinkError returns the last error of a group's sink, or "".
func findSinkError(g *pb.Group) string {
	_, text := groupstats.SummarizeSink(g)
	return text
}

// IsHistory reports whether the group only keeps its messages.
func (p groupPage) IsHistory() bool { return groupstats.IsHistory(p.GetGroup()) }

// Reach returns the seconds for which a history has all messages.
func (p groupPage) Reach() float64 { return groupstats.MeasureReach(p.GetGroup()) }

// askBeforeCopy counts the messages, and fixes the period at the times of the question.
func askBeforeCopy(r *request, a action) (*question, error) {
	if r.isConfirmed {
		return nil, nil
	}
	filter := readJobFilter(r.formText)
	selector, err := filter.parseSelector()
	if err != nil {
		return nil, err
	}
	fixed := filter.fixTimes(selector, time.Now())
	bounds := url.Values{sinceField: {fixed.Since}, untilField: {fixed.Until}}
	preview, err := a.preview(r.withBounds(bounds))
	if err != nil {
		return nil, err
	}
	q := r.newQuestion(preview)
	bounds.Set(totalField, strconv.FormatUint(effect.Read(preview).Counts["messages_copied"], 10))
	q.bounds = bounds
	q.Lines = append(q.Lines, "The group "+r.formText("to")+" gets them as new jobs. The copy covers the messages "+fixed.DescribePeriod()+".")
	return q, nil
}

// warnOfRepeatedCopy has two reasons. A node that is down may only be frozen or cut off. It then still runs its part of the first copy,
// and the other nodes lack its latest record. And the nodes delete their records when a copy ends, which may have been just before its
// runner ended.
func warnOfRepeatedCopy(preview any) (warnings []string) {
	rest, _ := preview.(*pb.CopyHistoryResult)
	down := slices.Clone(rest.GetTakenOverNodes())
	for _, f := range rest.GetFailures() {
		down = append(down, f.GetNode())
	}
	for _, node := range slices.Compact(slices.Sorted(slices.Values(down))) {
		warnings = append(warnings, "continue now only if you know that "+node+" is off. If it is only frozen or cut off, it goes on with "+
			"the first copy, and some messages are added twice, even with QoS 2. It is safe to wait until that node is back")
	}
	if rest.GetCopiedBefore() == 0 {
		warnings = append(warnings, noRecordWarning)
	}
	return warnings
}

func copyHistory(r *request) (any, error) {
	selector, err := r.readSelector()
	if err != nil {
		return nil, err
	}
	req := &pb.CopyHistoryRequest{
		To: r.formText("to"), ToTopic: r.formText("to_topic"), MessageTopic: selector.MessageTopic, Since: selector.Since, Until: selector.Until,
		FromNode: r.formText("from_node"), Restart: r.PostForm.Has("restart"),
	}
	req.Name, req.Topic, req.Mountpoint = r.readGroup()
	var result *pb.CopyHistoryResult
	stream, err := pb.NewGroupServiceClient(r.conn).CopyHistory(r.Context(), req)
	err = fanout.ReceiveAll(stream, err, func(resp *pb.CopyHistoryResponse) {
		if result = resp.GetResult(); result == nil {
			r.reportProgress(resp.GetProgress().GetDone(), max(resp.GetProgress().GetTotal(), r.readTotal())) // it may lack a node at first
		}
	})
	return result, err
}
