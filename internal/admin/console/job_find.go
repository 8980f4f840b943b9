package console

import (
	"net/http"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/groupstats"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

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
		if err := p.searchGroups(r, &pb.ShowJobsRequest{JobKey: &p.Text}); err != nil {
			return err
		}
	}
	p.Failures = omitRepeatedFailures(p.Failures)
	s.render(r, http.StatusOK, "find-job", "Find a job", p)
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
