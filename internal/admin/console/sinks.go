package console

import (
	"cmp"
	"context"
	"net/http"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/admin/sinkspec"
)

// sinkTestTimeout is how long a test may take. It exceeds the default timeout of a sink, so that the sink can name the cause.
const sinkTestTimeout = time.Minute

// sinkPage adds a sink, or tests, changes and deletes one.
type sinkPage struct {
	Name, Topic, Mountpoint string
	// Sink is nil for a new one.
	Sink *pb.Sink
	Form sinkForm
	// Mistake says why the form was refused. Warnings are the consequences that the user has to confirm.
	Mistake  string
	Warnings []string
	Done     string
	// Test has the results for Sample, which is optional.
	Test   *pb.TestSinkResponse
	Sample *pb.SinkSample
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

// Request names the sink to which a confirmation applies.
func (p *sinkPage) Request() string {
	return pageURL("", "name", p.Name, "topic", p.Topic, "mountpoint", p.Mountpoint)
}

// sink shows the sink of the address, or the form for a new one.
func (s *Console) sink(r *request) error {
	q := r.URL.Query()
	p := &sinkPage{Form: sinkForm{Type: cmp.Or(q.Get("type"), sinkspec.Postgres)}}
	if q.Has("name") {
		var err error
		if p, err = r.loadSink(q.Get("name"), q.Get("topic"), q.Get("mountpoint")); err != nil {
			return err
		}
	}
	p.Done = done[q.Get("done")]
	s.renderSink(r, http.StatusOK, p)
	return nil
}

func (r *request) loadSink(name, topic, mountpoint string) (*sinkPage, error) {
	resp, err := pb.NewSinkServiceClient(r.conn).InspectSink(r.Context(), &pb.InspectSinkRequest{Name: name, Topic: topic, Mountpoint: mountpoint})
	if err != nil {
		return nil, err
	}
	found := resp.GetSink()
	return &sinkPage{Name: found.GetName(), Topic: found.GetTopic(), Mountpoint: found.GetMountpoint(), Sink: found, Form: newSinkForm(found.GetSettings())}, nil
}

func (s *Console) renderSink(r *request, code int, p *sinkPage) {
	title := "Add a sink"
	if p.Sink != nil {
		title = "Sink " + name(p.Name)
	}
	s.render(r, code, "sink", title, p)
}

// refuseSink shows an error next to the form.
func (s *Console) refuseSink(r *request, p *sinkPage, err error) error {
	if status.Code(err) == codes.PermissionDenied {
		return err
	}
	text := messageOf(err)
	if key, rule, _ := strings.Cut(text, " "); sinkLabels[key] != "" {
		text = sinkLabels[key] + " " + rule
	}
	p.Mistake = name(sentence(text))
	s.renderSink(r, statusOfError(err), p)
	return nil
}

// addSink asks for a confirmation if a dry run warns, as it does when the sink would take over a declared group.
func (s *Console) addSink(r *request) error {
	p := &sinkPage{Form: sinkForm{Type: r.PostForm.Get("type")}}
	p.Name, p.Topic, p.Mountpoint = r.readGroup()
	settings, err := p.Form.readChanges(r)
	if err != nil {
		return s.refuseSink(r, p, err)
	}
	settings.Type = &p.Form.Type
	service := pb.NewSinkServiceClient(r.conn)
	req := &pb.AddSinkRequest{Name: p.Name, Topic: p.Topic, Mountpoint: p.Mountpoint, Settings: settings}
	if req.DryRun = r.PostForm.Get("confirmed") != p.Request(); req.GetDryRun() {
		preview, err := service.AddSink(r.Context(), req)
		if err != nil {
			return s.refuseSink(r, p, err)
		}
		if p.Warnings = preview.GetEffect().GetWarnings(); len(p.Warnings) > 0 {
			s.renderSink(r, http.StatusOK, p)
			return nil
		}
	}
	req.DryRun = false
	resp, err := service.AddSink(r.Context(), req)
	if err != nil {
		return s.refuseSink(r, p, err)
	}
	return s.confirmOnNodes(r, sinkURL(req), "sink-added", resp.GetEffect(), nil)
}

func (s *Console) setSink(r *request) error {
	p, err := r.loadSink(r.readGroup())
	if err != nil {
		return err
	}
	req := &pb.SetSinkRequest{Name: p.Name, Topic: p.Topic, Mountpoint: p.Mountpoint}
	if req.Settings, err = p.Form.readChanges(r); err != nil {
		return s.refuseSink(r, p, err)
	}
	if proto.Size(req.GetSettings()) == 0 {
		return s.confirm(r, sinkURL(req), "unchanged", nil)
	}
	resp, err := pb.NewSinkServiceClient(r.conn).SetSink(r.Context(), req)
	if err != nil {
		return s.refuseSink(r, p, err)
	}
	return s.confirmOnNodes(r, sinkURL(req), "sink-set", resp.GetEffect(), nil)
}

func (s *Console) testSink(r *request) error {
	p, err := r.loadSink(r.readGroup())
	if err != nil {
		return err
	}
	if topic, payload := r.PostForm.Get("sample_topic"), r.PostForm.Get("sample_payload"); topic != "" || payload != "" {
		p.Sample = &pb.SinkSample{Topic: topic, Payload: []byte(payload)}
	}
	r.removeDeadlines()
	ctx, cancel := context.WithTimeout(r.Context(), sinkTestTimeout)
	defer cancel()
	req := &pb.TestSinkRequest{Name: p.Name, Topic: p.Topic, Mountpoint: p.Mountpoint, Sample: p.Sample}
	if p.Test, err = pb.NewSinkServiceClient(r.conn).TestSink(ctx, req); err != nil {
		return err
	}
	s.renderSink(r, http.StatusOK, p)
	return nil
}

func (s *Console) deleteSink(r *request) error {
	jobs := r.PostForm.Get("jobs")
	req := &pb.DeleteSinkRequest{KeepJobs: jobs == "keep", DiscardJobs: jobs == "discard"}
	req.Name, req.Topic, req.Mountpoint = r.readGroup()
	resp, err := pb.NewSinkServiceClient(r.conn).DeleteSink(r.Context(), req)
	if err != nil {
		return err
	}
	return s.confirmOnNodes(r, pageURL("groups"), "sink-deleted", resp.GetEffect(), nil)
}
