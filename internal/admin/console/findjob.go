package console

import (
	"net/http"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// findJobPage has no response until an ID is given.
type findJobPage struct {
	*pb.FindJobResponse
	ID string
}

// PlaceURL returns the page of a dead letter, of the group, or "" for a delayed message.
func (findJobPage) PlaceURL(p *pb.JobPlace) string {
	group := []string{"name", p.GetGroup(), "topic", p.GetGroupTopic(), "mountpoint", p.GetMountpoint()}
	switch {
	case p.GetGroup() == "":
		return ""
	case p.GetDeadLetterId() != "":
		return pageURL("dead-letter", append(group, "id", p.GetDeadLetterId())...)
	}
	return pageURL("group", group...)
}

func (s *Console) findJob(r *request) (err error) {
	page := findJobPage{ID: r.URL.Query().Get("id")}
	if page.ID != "" {
		if page.FindJobResponse, err = pb.NewGroupServiceClient(r.conn).FindJob(r.Context(), &pb.FindJobRequest{Id: page.ID}); err != nil {
			return err
		}
	}
	s.render(r, http.StatusOK, "find-job", "Find a job", page)
	return nil
}
