package console

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"io"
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

// wholeMessage is the payload on such a page.
type wholeMessage struct {
	Payload     payload
	DownloadURL string
}

// payloadPage shows a message of the history Group, or else a retained message.
type payloadPage struct {
	Group    groupspec.Named
	Job      *pb.GroupJob
	Retained *pb.RetainedRow
	wholeMessage
}

// messageURL returns the address of one of the oldest messages of a history.
func messageURL(g groupspec.Named, j *pb.GroupJob) string {
	return pageURL("kept", append(listGroupParameters(g), "id", j.GetId())...)
}

func (s *Console) keptMessage(r *request) error {
	q := r.URL.Query()
	req := &pb.InspectGroupRequest{Name: q.Get("name"), Topic: q.Get("topic"), Mountpoint: q.Get("mountpoint"), JobId: q.Get("id")}
	resp, err := pb.NewGroupServiceClient(r.conn).InspectGroup(r.Context(), req)
	if err != nil {
		return err
	}
	jobs := resp.GetOldestJobs()
	i := slices.IndexFunc(jobs, func(j *pb.GroupJob) bool { return j.GetId() == req.GetJobId() })
	if i < 0 {
		return explainAbsence(resp.GetFailures(), "the page of the history no longer lists this message")
	}
	p := &payloadPage{Group: req, Job: jobs[i]}
	s.showPayload(r, "payload", "Message", p, jobs[i].GetPayload())
	return nil
}

// explainAbsence returns the error for a message that was not found. text applies if all nodes have answered.
func explainAbsence(failures []*pb.NodeFailure, text string) error {
	if len(failures) > 0 {
		return status.Error(codes.Unavailable, "the message may be on "+failures[0].GetNode()+", which did not respond")
	}
	return status.Error(codes.NotFound, text)
}

func retainedURL(row *pb.RetainedRow) string {
	return pageURL("retained", "topic", row.GetTopic(), "mountpoint", row.GetMountpoint())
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
	s.showPayload(r, "payload", "Retained message", &payloadPage{Retained: rows[0]}, rows[0].GetPayload())
	return nil
}

// showPayload responds with a page, or with an attachment. Its type is never that of the message, which a browser might run.
func (s *Console) showPayload(r *request, page, title string, body interface{ setPayload(*request, []byte) }, whole []byte) {
	if r.URL.Query().Has("download") {
		r.w.Header().Set("Content-Type", "application/octet-stream")
		r.w.Header().Set("Content-Disposition", `attachment; filename="payload.bin"`)
		r.removeDeadlines()
		_, _ = r.w.Write(whole) // fails when the browser has disconnected
		return
	}
	body.setPayload(r, whole)
	s.render(r, http.StatusOK, page, title, body)
}

func (m *wholeMessage) setPayload(r *request, whole []byte) {
	m.Payload, m.DownloadURL = previewUpTo(wholePayload, indentJSON(whole), 0), addParameter(r.URL.RequestURI(), "download", "1")
}

// indentJSON returns any other payload as it is, and also JSON that its indentation would make too large for a page.
func indentJSON(b []byte) []byte {
	const maxSize, maxDepth = wholePayload / 8, 16
	if len(b) > maxSize || !json.Valid(b) {
		return b
	}
	for tokens := jsontext.NewDecoder(bytes.NewReader(b), jsontext.AllowDuplicateNames(true)); ; {
		_, err := tokens.ReadToken()
		if errors.Is(err, io.EOF) {
			break
		} else if err != nil || tokens.StackDepth() > maxDepth {
			return b
		}
	}
	var indented bytes.Buffer
	if json.Indent(&indented, b, "", "  ") != nil || indented.Len() > wholePayload {
		return b
	}
	return indented.Bytes()
}

func deleteRetained(r *request) (any, error) {
	req := &pb.DeleteRetainedRequest{Topic: r.formText("topic"), Mountpoint: r.formText("mountpoint")}
	r.next = pageURL("topics", "show", "retained")
	return pb.NewRetainServiceClient(r.conn).DeleteRetained(r.Context(), req)
}
