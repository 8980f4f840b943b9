package console

import (
	"cmp"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/display"
	"github.com/mqadmin/mqadmin/internal/admin/sinkspec"
)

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
