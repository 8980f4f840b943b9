package console

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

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

// removePrefix begins the name of the check box that removes a secret. An empty input keeps the secret.
const removePrefix = "remove_"

// sinkForm has the settings of a sink as its form shows them. It never holds a secret, so no page can show one again.
type sinkForm struct {
	Type string
	// saved is empty for a new sink. The API has masked its secrets.
	saved sinkspec.Text
}

// sinkInput is one setting in the form.
type sinkInput struct {
	settingInput
	Label, Example                    string
	IsSecret, IsRequired, IsMultiline bool
}

// sinkLabels has the labels of the settings whose keys are abbreviations.
var sinkLabels = map[string]string{"url": "URL", "sql": "SQL", "ca_file": "CA file"}

func listSinkTypes() []string { return new(sinkspec.Text).Fields()[0].Words }

func labelSinkType(kind string) string {
	return cmp.Or(map[string]string{sinkspec.Postgres: "PostgreSQL", sinkspec.HTTP: "HTTP", sinkspec.Kafka: "Kafka"}[kind], display.Name(kind))
}

// splitUsage separates a description such as "http: format of the requests" from the types that have the setting.
func splitUsage(usage string) (types []string, text string) {
	prefix, text, _ := strings.Cut(usage, ": ")
	types = strings.Split(prefix, ", ")
	if !slices.Contains(listSinkTypes(), types[0]) {
		return listSinkTypes(), usage
	}
	return types, text
}

// Inputs returns the settings that apply to the type of the sink.
func (f sinkForm) Inputs() (inputs []sinkInput) {
	urls := map[string]string{
		sinkspec.Postgres: "postgres://user:password@host/database", sinkspec.HTTP: "https://host/path",
		sinkspec.Kafka: "kafkas://user:password@host:9093?sasl=scram-sha-512",
	}
	for _, field := range f.saved.Fields() {
		types, usage := splitUsage(field.Usage)
		if field.Key == "type" || !slices.Contains(types, f.Type) {
			continue
		}
		input := sinkInput{
			settingInput: settingInput{Key: field.Key, Usage: capitalize(sentence(usage)), Former: *field.Value},
			Label:        cmp.Or(sinkLabels[field.Key], capitalize(words(field.Key))),
			IsSecret:     field.IsSecret, IsMultiline: field.Key == "sql" || field.Key == "headers",
		}
		if !field.IsSecret {
			input.Value = *field.Value
		}
		if field.Key == "url" {
			input.IsRequired, input.Example = true, urls[f.Type]
		}
		for _, word := range field.Words {
			input.Options = append(input.Options, option{word, word, word == input.Value})
		}
		inputs = append(inputs, input)
	}
	return inputs
}

// readSinkChanges returns only the settings that the user has edited, so that the form does not undo a change that was made
// after it was opened. An emptied field gets its default.
func (r *request) readSinkChanges() (*pb.SinkSettings, error) {
	read := func(key string) string { return strings.TrimSpace(strings.ReplaceAll(r.formText(key), "\r\n", "\n")) }
	var changes sinkspec.Text
	var emptied []string
	defaults := sinkspec.FormatDefaults(read("type"), r.formText("name"))
	if read("sql") != "" {
		if table := read("table"); table != "" && table != read(formerPrefix+"table") {
			return nil, refuseField("table", "cannot be combined with an SQL statement; empty one of the two fields")
		}
		defaults.Table = "" // a statement replaces the table
	}
	for i, field := range changes.Fields() {
		value, isRemoved := read(field.Key), r.PostForm.Has(removePrefix+field.Key)
		if field.Key == "type" || value == read(formerPrefix+field.Key) && !isRemoved {
			continue
		}
		if *field.Value = cmp.Or(value, *defaults.Fields()[i].Value); *field.Value == "" {
			emptied = append(emptied, field.Key)
		}
	}
	if slices.Contains(emptied, "sql") {
		changes.Table = cmp.Or(read("table"), defaults.Table)
	}
	settings, err := changes.Parse()
	if err != nil {
		return nil, err
	}
	message := settings.ProtoReflect()
	for _, key := range emptied { // Parse takes an empty text for an absent one
		if field := message.Descriptor().Fields().ByName(protoreflect.Name(key)); field.Kind() == protoreflect.StringKind {
			message.Set(field, protoreflect.ValueOfString(""))
		}
	}
	return settings, nil
}
