package console

import (
	"cmp"
	"html/template"
	"strconv"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/effect"
)

// This file keeps an action on a whole queue from taking messages that its question has not shown. The size of the queue cannot tell,
// because its receivers may have taken as many as have arrived.

// countGroupArrivals returns a number that grows with each new job and each new dead letter.
func countGroupArrivals(g *pb.Group) int64 { return int64(g.GetAccepted() + g.GetDead()) }

func readGroupArrivals(r *request) (int64, error) {
	g, err := r.readFigures()
	return countGroupArrivals(g), err
}

// Arrivals returns a number that grows with each new message, for as long as the connection lasts.
func (p clientPage) Arrivals() int64 {
	n := p.Waiting() + p.Session.GetDroppedMessages()
	for _, c := range p.Connections {
		n += c.GetMessagesSent()
	}
	return n
}

func readClientArrivals(r *request) (int64, error) {
	p := clientPage{Mountpoint: r.formText("mountpoint"), ID: r.formText("id")}
	err := p.readSession(r)
	return p.Arrivals(), err
}

func announceArrivals(n int64) template.HTML {
	return hiddenField(arrivalsField, strconv.FormatInt(n, 10))
}

// askIfMoreArrived returns the function that asks again if the result of count has grown, and the action would delete something.
func askIfMoreArrived(count func(*request) (int64, error)) func(*request, action) (*question, error) {
	return func(r *request, a action) (*question, error) {
		if !r.PostForm.Has(arrivalsField) {
			return nil, nil
		}
		seen, _ := strconv.ParseInt(r.PostForm.Get(arrivalsField), 10, 64) // 0 errs towards asking
		now, err := count(r)
		if err != nil || now <= seen {
			return nil, err
		}
		preview, err := a.preview(r)
		if counts := effect.Read(preview).Counts; err != nil || counts["jobs_deleted"]+counts["dead_letters_deleted"]+counts["messages_deleted"] == 0 {
			return nil, err
		}
		q := r.newQuestionAfterArrivals(preview)
		q.bounds.Set(arrivalsField, strconv.FormatInt(now, 10))
		return q, nil
	}
}

// readFigures returns the group that a form acts on, or nil if there is none.
func (r *request) readFigures() (*pb.Group, error) {
	req := &pb.ShowGroupsRequest{}
	req.Name, req.Topic, req.Mountpoint = r.readGroup()
	resp, err := pb.NewGroupServiceClient(r.conn).ShowGroups(r.Context(), req)
	return cmp.Or(resp.GetGroups()...), err
}
