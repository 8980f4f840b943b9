package console

import (
	"net/http"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
)

// This file has the pages that show one whole message.

// wholePayload is how many bytes of a payload such a page shows. The download has all of them.
const wholePayload = 1 << 20

// payloadPage shows a job or a dead letter of Group, or else a retained message.
type payloadPage struct {
	Group       groupspec.Named
	Job         *pb.GroupJob
	Retained    *pb.RetainedRow
	Payload     payload
	DownloadURL string
}

// jobURL returns the address of a waiting job or a dead letter.
func jobURL(g groupspec.Named, j *pb.GroupJob) string {
	page := "job"
	if j.GetDeadAt() != nil {
		page = "dead-letter"
	}
	return pageURL(page, append(listGroupParameters(g), "id", j.GetId())...)
}

func retainedURL(row *pb.RetainedRow) string {
	return pageURL("retained", "topic", row.GetTopic(), "mountpoint", row.GetMountpoint())
}

func (s *Console) job(r *request) error {
	q := r.URL.Query()
	req := &pb.InspectGroupRequest{Name: q.Get("name"), Topic: q.Get("topic"), Mountpoint: q.Get("mountpoint"), JobId: q.Get("id")}
	resp, err := pb.NewGroupServiceClient(r.conn).InspectGroup(r.Context(), req)
	if err != nil {
		return err
	}
	return s.showJob(r, "Job", req, append(resp.GetOldestJobs(), resp.GetRetryingJobs()...), resp.GetFailures())
}

func (s *Console) deadLetter(r *request) error {
	q := r.URL.Query()
	req := &pb.ShowDeadLettersRequest{Name: q.Get("name"), Topic: q.Get("topic"), Mountpoint: q.Get("mountpoint"), Id: q.Get("id")}
	resp, err := pb.NewGroupServiceClient(r.conn).ShowDeadLetters(r.Context(), req)
	if err != nil {
		return err
	}
	return s.showJob(r, "Dead letter", req, resp.GetDeadLetters(), resp.GetFailures())
}

// showJob shows the one of some jobs that the address names.
func (s *Console) showJob(r *request, title string, g groupspec.Named, jobs []*pb.GroupJob, failures []*pb.NodeFailure) error {
	i := slices.IndexFunc(jobs, func(j *pb.GroupJob) bool { return j.GetId() == r.URL.Query().Get("id") })
	switch {
	case i >= 0:
		return s.showPayload(r, title, payloadPage{Group: g, Job: jobs[i]}, jobs[i].GetPayload())
	case len(failures) > 0:
		return status.Error(codes.Unavailable, "the message may be on "+failures[0].GetNode()+", which did not respond")
	}
	return status.Error(codes.NotFound, "the page of the group no longer lists this message; a worker or an operator may have taken it")
}

func (s *Console) retained(r *request) error {
	q := r.URL.Query()
	var rows []*pb.RetainedRow
	stream, err := pb.NewRetainServiceClient(r.conn).ShowRetained(r.Context(), &pb.ShowRetainedRequest{
		Fields: retainedFields(), Limit: 1, TopicFilter: q.Get("topic"),
		Filters: []*pb.Filter{requireEqual("topic", q.Get("topic")), requireEqual("mountpoint", q.Get("mountpoint"))},
	})
	if err := fanout.ReceiveAll(stream, err, func(resp *pb.ShowRetainedResponse) { rows = append(rows, resp.GetRows()...) }); err != nil {
		return err
	}
	if len(rows) == 0 {
		return status.Error(codes.NotFound, "this topic has no retained message")
	}
	return s.showPayload(r, "Retained message", payloadPage{Retained: rows[0]}, rows[0].GetPayload())
}

// showPayload responds with the page, or with an attachment. Its type is never that of the message, which a browser might run.
func (s *Console) showPayload(r *request, title string, p payloadPage, whole []byte) error {
	if r.URL.Query().Has("download") {
		r.w.Header().Set("Content-Type", "application/octet-stream")
		r.w.Header().Set("Content-Disposition", `attachment; filename="payload.bin"`)
		r.removeDeadlines()
		_, _ = r.w.Write(whole) // fails when the browser has disconnected
		return nil
	}
	p.Payload, p.DownloadURL = previewUpTo(wholePayload, whole, 0), addParameter(r.URL.RequestURI(), "download", "1")
	s.render(r, http.StatusOK, "payload", title, p)
	return nil
}

func deleteRetained(r *request) (any, error) {
	req := &pb.DeleteRetainedRequest{Topic: r.formText("topic"), Mountpoint: r.formText("mountpoint")}
	r.next = pageURL("topics", "show", "retained")
	return pb.NewRetainServiceClient(r.conn).DeleteRetained(r.Context(), req)
}
