package console

import (
	"cmp"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/reflect/protoreflect"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/sinkspec"
)

// removePrefix begins the name of the check box that removes a secret. An empty input keeps the secret.
const removePrefix = "remove_"

// sinkForm has the settings of a sink as its form shows them. It never holds a secret, so no page can show one again.
type sinkForm struct {
	Type string
	// entered has the values in the form. former has those with which it was opened, whose secrets the API has masked.
	entered, former sinkspec.Text
}

func newSinkForm(s *pb.SinkSettings) sinkForm {
	text := *sinkspec.Format(s)
	return sinkForm{Type: s.GetType(), entered: text, former: text}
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
	return cmp.Or(map[string]string{sinkspec.Postgres: "PostgreSQL", sinkspec.HTTP: "HTTP", sinkspec.Kafka: "Kafka"}[kind], name(kind))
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
	former := f.former.Fields()
	for i, field := range f.entered.Fields() {
		types, usage := splitUsage(field.Usage)
		if field.Key == "type" || !slices.Contains(types, f.Type) {
			continue
		}
		input := sinkInput{
			settingInput: settingInput{Key: field.Key, Usage: capitalize(sentence(usage)), Former: *former[i].Value},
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

// readChanges returns only the settings that the user has edited, so that the form does not undo a change that was made
// after it was opened.
func (f *sinkForm) readChanges(r *request) (*pb.SinkSettings, error) {
	normalize := func(s string) string { return strings.TrimSpace(strings.ReplaceAll(s, "\r\n", "\n")) }
	var changes sinkspec.Text
	var emptied []string
	entered := f.entered.Fields()
	for i, field := range changes.Fields() {
		if field.Key == "type" || !r.PostForm.Has(field.Key) {
			continue
		}
		value, former := normalize(r.PostForm.Get(field.Key)), normalize(r.formText(formerPrefix+field.Key))
		if !field.IsSecret {
			*entered[i].Value = value
		}
		switch {
		case value != "" && value != former:
			*field.Value = value
		case value == "" && (former != "" || r.PostForm.Has(removePrefix+field.Key)):
			emptied = append(emptied, field.Key)
		}
	}
	settings, err := changes.Parse()
	if err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	message := settings.ProtoReflect()
	for _, key := range emptied { // Parse takes an empty text for an absent one
		field := message.Descriptor().Fields().ByName(protoreflect.Name(key))
		if field == nil || field.Kind() != protoreflect.StringKind {
			return nil, status.Error(codes.InvalidArgument, key+" must not be empty")
		}
		message.Set(field, protoreflect.ValueOfString(""))
	}
	return settings, nil
}
