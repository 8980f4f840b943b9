package console

import (
	"cmp"
	"net/http"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/display"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/admin/groupstats"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// jobPage shows one job in whatever state it is.
type jobPage struct {
	Group *pb.Group
	Job   *pb.GroupJob
	State jobState
	wholeMessage
}

// JobURL returns the address of a listed job. It also says where the job was listed, which saves a search of the backlog.
func (l jobList) JobURL(g groupspec.Named, j *pb.GroupJob) string {
	parameters := append(listGroupParameters(g), "id", j.GetJobId())
	if l.State.IsDead() {
		return pageURL("job", append(parameters, "letter", j.GetId())...)
	}
	return pageURL("job", append(parameters, "state", string(l.State), "page", l.token)...)
}

// findListedJob looks for a job on the page of the list that its address names. It returns nil if that has only a part of it.
func (r *request) findListedJob(g *pb.Group) *pb.GroupJob {
	q := r.URL.Query()
	resp, _ := pb.NewJobServiceClient(r.conn).ShowJobs(r.Context(), &pb.ShowJobsRequest{ // the search that follows reports an error
		Name: g.GetName(), Topic: g.GetTopic(), Mountpoint: g.GetMountpoint(), State: new(q.Get("state")), PageToken: q.Get("page"), Limit: pageRows,
	})
	for _, j := range resp.GetJobs() {
		if j.GetJobId() == q.Get("id") && int64(len(j.GetPayload())) == j.GetPayloadSize() && !j.GetPropertiesOmitted() {
			return j
		}
	}
	return nil
}

// job is not a live page, because each refresh might search the backlog.
func (s *Console) job(r *request) error {
	q := r.URL.Query()
	inspected, err := pb.NewGroupServiceClient(r.conn).InspectGroup(r.Context(),
		&pb.InspectGroupRequest{Name: q.Get("name"), Topic: q.Get("topic"), Mountpoint: q.Get("mountpoint")})
	if err != nil {
		return err
	}
	g := inspected.GetGroup()
	p, failures := &jobPage{Group: g, State: deadState}, inspected.GetFailures()
	if letter := q.Get("letter"); letter != "" {
		resp, err := pb.NewGroupServiceClient(r.conn).ShowDeadLetters(r.Context(),
			&pb.ShowDeadLettersRequest{Name: g.GetName(), Topic: g.GetTopic(), Mountpoint: g.GetMountpoint(), Id: letter})
		if err != nil {
			return err
		}
		p.Job, failures = cmp.Or(resp.GetDeadLetters()...), resp.GetFailures()
	} else if q.Has("state") {
		p.Job, p.State = r.findListedJob(g), jobState(q.Get("state"))
	}
	if id := q.Get("id"); p.Job == nil && id != "" { // a replay keeps the ID
		resp, err := pb.NewJobServiceClient(r.conn).ShowJobs(r.Context(),
			&pb.ShowJobsRequest{Name: g.GetName(), Topic: g.GetTopic(), Mountpoint: g.GetMountpoint(), Id: &id, Limit: 1})
		if err != nil {
			return err
		}
		p.Job, failures = cmp.Or(resp.GetJobs()...), resp.GetFailures()
		p.State = jobState(p.Job.GetState())
	}
	if p.Job == nil {
		return explainAbsence(failures, "the group no longer has this job: it is done, or was cancelled, moved or dropped")
	}
	s.showPayload(r, "job", "Job", p, p.Job.GetPayload())
	return nil
}

// Choice returns the ID by which the actions of a state select a job.
func (s jobState) Choice(j *pb.GroupJob) string {
	if s.IsDead() {
		return j.GetId()
	}
	return j.GetJobId()
}

// attemptRow is one attempt of a job, or several of which the broker keeps only the number.
type attemptRow struct {
	Label string
	State badge
	// Worker, Error and Code are empty if they are not known.
	Worker, Error string
	Code          uint32
	// Due is zero unless the attempt waits for its time.
	Due time.Time
}

// Attempts returns the past attempts and the present or next one. The broker keeps the number of failures, and the last answer with which
// a worker has failed the job. It does not know to which attempt that answer belongs, because a later one may have ended without any.
func (p *jobPage) Attempts() (rows []attemptRow) {
	j, failed := p.Job, p.Job.GetAttempts()
	isWithWorker := p.State == jobState(groupinfo.JobAssigned)
	past := attemptRow{Label: "Attempt 1", State: badge{"failed", "bad"}, Worker: j.GetMember(), Error: j.GetError(), Code: j.GetCode()}
	if failed > 1 {
		past.Label = "Attempts 1 to " + display.Count(failed)
	}
	if isWithWorker {
		past.Worker = j.GetFailedMember()
	}
	if failed == 0 { // a dead letter whose only delivery was interrupted or taken back
		past.State = badge{"interrupted", "warn"}
	}
	if failed > 0 || p.State.IsDead() && past.Worker != "" {
		rows = append(rows, past)
	}
	if p.State.IsDead() {
		return rows
	}
	next := attemptRow{Label: "Attempt " + display.Count(failed+1), State: badge{Text: "waits for a worker"}}
	if isWithWorker {
		next.State, next.Worker = badge{"running", "ok"}, j.GetMember()
	}
	if j.GetDueAt() != nil {
		next.State, next.Due = badge{Text: "scheduled"}, j.GetDueAt().AsTime()
	}
	return append(rows, next)
}

// searchedGroups limits a search for a key, which has to ask for each group.
const searchedGroups = 100

// findJobPage has the jobs whose ID or key is Text.
type findJobPage struct {
	// Group is the name of the groups to search, or empty for all.
	Text, Group string
	Places      []*pb.JobPlace
	Failures    []*pb.NodeFailure
	// IsID: Text has the form of an ID. IsCut: there may be further jobs with that key.
	IsID, IsCut bool
}

// PlaceURL returns the page of a job or of its history, or "" for a delayed message.
func (findJobPage) PlaceURL(p *pb.JobPlace) string {
	group := []string{"name", p.GetGroup(), "topic", p.GetGroupTopic(), "mountpoint", p.GetMountpoint()}
	switch {
	case p.GetGroup() == "":
		return ""
	case p.GetState() == string(groupinfo.JobKept):
		return pageURL("group", group...)
	}
	return pageURL("job", append(group, "id", p.GetJobId(), "letter", p.GetDeadLetterId())...)
}

func (s *Console) findJob(r *request) error {
	p := findJobPage{Text: r.queryText("id"), Group: r.queryText("group")}
	if _, p.IsID = message.ParseJobID(p.Text); p.IsID {
		resp, err := pb.NewGroupServiceClient(r.conn).FindJob(r.Context(), &pb.FindJobRequest{Id: p.Text, Name: p.Group})
		if err != nil {
			return err
		}
		p.Places, p.Failures = resp.GetPlaces(), resp.GetFailures()
	}
	// A key can look like an ID. A delayed message gets its groups, and so its page, only from the search of each group.
	isDelayed := func(place *pb.JobPlace) bool { return place.GetGroup() == "" }
	if slices.ContainsFunc(p.Places, isDelayed) {
		if err := p.searchGroups(r, &pb.ShowJobsRequest{Id: &p.Text, State: new(string(groupinfo.JobDelayed))}); err != nil {
			return err
		}
		if !isDelayed(p.Places[len(p.Places)-1]) {
			p.Places = slices.DeleteFunc(p.Places, isDelayed)
		}
	} else if p.Text != "" && len(p.Places) == 0 {
		if err := p.searchKey(r); err != nil {
			return err
		}
	}
	p.Failures = omitRepeatedFailures(p.Failures)
	s.render(r, http.StatusOK, "find-job", "Find a job", p)
	return nil
}

// searchKey first takes the spaces around the text for a part of the key, and then for an accident of pasting.
func (p *findJobPage) searchKey(r *request) error {
	for _, key := range slices.Compact([]string{r.URL.Query().Get("id"), p.Text}) {
		p.Text = key
		if err := p.searchGroups(r, &pb.ShowJobsRequest{JobKey: &key}); err != nil || len(p.Places) > 0 {
			return err
		}
	}
	return nil
}

// searchGroups adds the jobs that a request selects in each group.
func (p *findJobPage) searchGroups(r *request, req *pb.ShowJobsRequest) error {
	groups, err := pb.NewGroupServiceClient(r.conn).ShowGroups(r.Context(), &pb.ShowGroupsRequest{Name: p.Group, Limit: searchedGroups})
	if err != nil {
		return err
	}
	p.Failures, p.IsCut = append(p.Failures, groups.GetFailures()...), groups.GetNextPageToken() != ""
	for _, g := range slices.DeleteFunc(groups.GetGroups(), groupstats.IsHistory) {
		req.Name, req.Topic, req.Mountpoint, req.Limit = g.GetName(), g.GetTopic(), g.GetMountpoint(), pageRows
		resp, err := pb.NewJobServiceClient(r.conn).ShowJobs(r.Context(), req)
		if err != nil && status.Code(err) != codes.NotFound { // the group may have ended just now
			return err
		}
		p.Failures, p.IsCut = append(p.Failures, resp.GetFailures()...), p.IsCut || resp.GetNextPageToken() != ""
		for _, j := range resp.GetJobs() {
			p.Places = append(p.Places, &pb.JobPlace{
				State: j.GetState(), Group: g.GetName(), GroupTopic: g.GetTopic(), Mountpoint: g.GetMountpoint(), Node: j.GetNode(), JobId: j.GetJobId(),
				Attempts: uint32(j.GetAttempts()), Member: j.GetMember(), DueAt: j.GetDueAt(), Reason: j.GetReason(), Error: j.GetError(),
			})
		}
	}
	return nil
}
