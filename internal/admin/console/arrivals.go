package console

import (
	"cmp"
	"html/template"
	"strconv"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/effect"
)

// This file keeps the deletion of a group or a sink from taking jobs that its question has not shown. The size of the backlog cannot tell,
// because workers may have taken as many jobs as have arrived.

// countArrivals returns a number that grows with each new job and each new dead letter.
func countArrivals(g *pb.Group) string { return strconv.FormatUint(g.GetAccepted()+g.GetDead(), 10) }

func announceArrivals(g *pb.Group) template.HTML { return hiddenField(arrivalsField, countArrivals(g)) }

func askIfJobsArrived(r *request, a action) (*question, error) {
	if !r.PostForm.Has(arrivalsField) {
		return nil, nil
	}
	g, err := r.readFigures()
	if err != nil || countArrivals(g) == r.PostForm.Get(arrivalsField) {
		return nil, err
	}
	preview, err := a.preview(r)
	if counts := effect.Read(preview).Counts; err != nil || counts["jobs_deleted"]+counts["dead_letters_deleted"] == 0 {
		return nil, err
	}
	q := r.newQuestionAfterArrivals(preview)
	q.bounds.Set(arrivalsField, countArrivals(g))
	return q, nil
}

// readFigures returns the group that a form acts on, or nil if there is none.
func (r *request) readFigures() (*pb.Group, error) {
	req := &pb.ShowGroupsRequest{}
	req.Name, req.Topic, req.Mountpoint = r.readGroup()
	resp, err := pb.NewGroupServiceClient(r.conn).ShowGroups(r.Context(), req)
	return cmp.Or(resp.GetGroups()...), err
}
