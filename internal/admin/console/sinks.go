package console

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"google.golang.org/protobuf/proto"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/display"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/admin/groupstats"
	"github.com/mqadmin/mqadmin/internal/admin/sinkspec"
)

// sinkTestTimeout is how long a test may take. It exceeds the default timeout of a sink, so that the sink can name the cause.
const sinkTestTimeout = time.Minute

// sinkPage adds a sink, or tests, changes and deletes one.
type sinkPage struct {
	// Sink is nil for a new one.
	Sink *pb.Sink
	Form sinkForm
}

func sinkURL(g groupspec.Named) string { return pageURL("sink", listGroupParameters(g)...) }

// Types returns links to the forms for the other types of sinks.
func (p *sinkPage) Types() (tabs []tab) {
	for _, kind := range listSinkTypes() {
		tabs = append(tabs, tab{labelSinkType(kind), pageURL("sink", "type", kind), kind == p.Form.Type})
	}
	return tabs
}

// TakesSample reports whether a test can try a message without storing it.
func (p *sinkPage) TakesSample() bool { return p.Form.Type == sinkspec.Postgres }

// Backlog returns the number of jobs that would be deleted with the sink.
func (p *sinkPage) Backlog() int64 { return groupstats.CountBacklog(p.Sink.GetGroup()) }

// sink shows the sink of the address, or the form for a new one.
func (s *Console) sink(r *request) error {
	q := r.URL.Query()
	if !q.Has("name") {
		s.render(r, http.StatusOK, "sink", "Add a sink", &sinkPage{Form: sinkForm{Type: cmp.Or(q.Get("type"), sinkspec.Postgres)}})
		return nil
	}
	req := &pb.InspectSinkRequest{Name: q.Get("name"), Topic: q.Get("topic"), Mountpoint: q.Get("mountpoint")}
	resp, err := pb.NewSinkServiceClient(r.conn).InspectSink(r.Context(), req)
	if err != nil {
		return err
	}
	settings := resp.GetSink().GetSettings()
	s.render(r, http.StatusOK, "sink", "Sink "+display.Name(req.GetName()), &sinkPage{resp.GetSink(), sinkForm{settings.GetType(), *sinkspec.Format(settings)}})
	return nil
}

func addSink(r *request) (any, error) {
	settings, err := r.readSinkChanges()
	if err != nil {
		return nil, err
	}
	settings.Type = new(r.formText("type"))
	req := &pb.AddSinkRequest{Settings: settings}
	req.Name, req.Topic, req.Mountpoint = r.readGroup()
	r.next = sinkURL(req)
	return pb.NewSinkServiceClient(r.conn).AddSink(r.Context(), req)
}

func setSink(r *request) (any, error) {
	settings, err := r.readSinkChanges()
	if err != nil || proto.Size(settings) == 0 {
		return unchanged(), err
	}
	req := &pb.SetSinkRequest{Settings: settings}
	req.Name, req.Topic, req.Mountpoint = r.readGroup()
	return pb.NewSinkServiceClient(r.conn).SetSink(r.Context(), req)
}

func testSink(r *request) (any, error) {
	req := &pb.TestSinkRequest{}
	req.Name, req.Topic, req.Mountpoint = r.readGroup()
	if topic, payload := r.formText("sample_topic"), r.PostForm.Get("sample_payload"); topic != "" || payload != "" {
		req.Sample = &pb.SinkSample{Topic: topic, Payload: []byte(payload)}
	}
	ctx, cancel := context.WithTimeout(r.Context(), sinkTestTimeout)
	defer cancel()
	return pb.NewSinkServiceClient(r.conn).TestSink(ctx, req)
}

func deleteSink(r *request) (any, error) {
	jobs := r.PostForm.Get("jobs")
	req := &pb.DeleteSinkRequest{KeepJobs: jobs == "keep", DiscardJobs: jobs == "discard"}
	req.Name, req.Topic, req.Mountpoint = r.readGroup()
	r.next = pageURL("groups")
	return pb.NewSinkServiceClient(r.conn).DeleteSink(r.Context(), req)
}
