// Package sinkspec converts the settings of a sink between text, the admin API and the metadata, so that commands and manifests
// accept the same values. The targets check the settings that only they understand, such as the URL and the statement.
package sinkspec

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/base/redact"
	"github.com/mqadmin/mqadmin/internal/cluster/groupsetting"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// The types of sinks.
const (
	Postgres = "postgres"
	HTTP     = "http"
	Kafka    = "kafka"
)

// defaultMaxRecordBytes fits the default limit of every version of Kafka.
const defaultMaxRecordBytes = 1_000_012

// Text has settings as an operator writes them. An empty value was not given.
type Text struct {
	Type, URL, Table, SQL, Secret, Headers, Body, CAFile, Timeout, Batch, Parallel, Skip string
	KafkaTopic, Key, MaxRecordBytes, ClientCertFile, ClientKeyFile                       string
	Compression, Timestamp                                                               string
}

// Field describes one setting of a Text.
type Field struct {
	groupspec.Field
	IsSecret bool
}

// Fields returns the settings in the order in which they are shown.
func (t *Text) Fields() []Field {
	plain := func(key, usage string, value *string, words ...string) Field {
		return Field{Field: groupspec.Field{Key: key, Usage: usage, Value: value, Words: words}}
	}
	secret := func(key, usage string, value *string) Field { return Field{plain(key, usage, value).Field, true} }
	return []Field{
		plain("type", "kind of the target", &t.Type, Postgres, HTTP, Kafka),
		secret("url", "address of the target", &t.URL),
		plain("table", "postgres: table to create and fill; the default is the name of the sink", &t.Table),
		plain("sql", "postgres: statement with placeholders, instead of a table", &t.SQL),
		secret("secret", "http: keys that sign the requests", &t.Secret),
		secret("headers", `http: further headers, as lines "Name: value"`, &t.Headers),
		plain("kafka_topic", "kafka: topic of the records; the default is the name of the sink", &t.KafkaTopic),
		plain("key", "kafka: key of the records; the default is topic", &t.Key, "topic", "clientid", "none"),
		plain("max_record_bytes", "kafka: largest size of a record, such as 5MB; the default is 1000012", &t.MaxRecordBytes),
		plain("compression", "kafka: compression of the records; the default is snappy", &t.Compression, "none", "gzip", "snappy", "lz4", "zstd"),
		plain("timestamp", "kafka: time of the records; the default is sent", &t.Timestamp, "sent", "received"),
		plain("body", "http, kafka: format of the requests or values", &t.Body, "payload", "json"),
		plain("ca_file", "path, on each node, of the certificate authorities of the target", &t.CAFile),
		plain("client_cert_file", "kafka: path, on each node, of the client certificate", &t.ClientCertFile),
		plain("client_key_file", "kafka: path, on each node, of the key of the client certificate", &t.ClientKeyFile),
		plain("timeout", "time that a write may take without progress; the default is 30s", &t.Timeout),
		plain("batch", "postgres, kafka: most jobs in one write; the default is 500", &t.Batch),
		plain("parallel", "concurrent writes on each node; the default is 1, or 16 for http", &t.Parallel),
		plain("skip", "topic filters to leave out, separated by commas", &t.Skip),
	}
}

// String lists the given settings. Use it only on the result of Format for settings without secrets.
func (t *Text) String() string {
	var pairs []string
	for _, f := range t.Fields() {
		if *f.Value != "" {
			pairs = append(pairs, f.Key+" "+strings.Join(strings.Fields(*f.Value), " "))
		}
	}
	return strings.Join(pairs, ", ")
}

// Parse returns the given settings, or a *groupinfo.FieldError. Apply checks their ranges.
func (t *Text) Parse() (s *pb.SinkSettings, err error) {
	given := func(text string) *string {
		if text == "" {
			return nil
		}
		return &text
	}
	count := func(key, text string) *int64 {
		if text == "" {
			return nil
		}
		n, ok := groupsetting.ParseCount(text)
		if !ok {
			err = &groupinfo.FieldError{Field: key, Rule: "must be a whole number"}
		}
		return &n
	}
	s = &pb.SinkSettings{
		Type: given(t.Type), Url: given(t.URL), Table: given(t.Table), Sql: given(t.SQL), Secret: given(t.Secret), Headers: given(t.Headers),
		Body: given(t.Body), CaFile: given(t.CAFile), Batch: count("batch", t.Batch), Parallel: count("parallel", t.Parallel), Skip: given(t.Skip),
		KafkaTopic: given(t.KafkaTopic), Key: given(t.Key), ClientCertFile: given(t.ClientCertFile), ClientKeyFile: given(t.ClientKeyFile),
		Compression: given(t.Compression), Timestamp: given(t.Timestamp),
	}
	if t.MaxRecordBytes != "" {
		size, ok := human.ParseSize(t.MaxRecordBytes)
		if !ok {
			return nil, &groupinfo.FieldError{Field: "max_record_bytes", Rule: "must be a size such as 5MB"}
		}
		s.MaxRecordBytes = &size
	}
	if t.Timeout == "" {
		return s, err
	}
	timeout, parseErr := human.ParseSeconds(t.Timeout)
	if parseErr != nil {
		return nil, &groupinfo.FieldError{Field: "timeout", Rule: "must be a duration such as 30s"}
	}
	s.Timeout = durationpb.New(timeout)
	return s, err
}

// Format returns the text of settings.
func Format(s *pb.SinkSettings) *Text {
	t := &Text{
		Type: s.GetType(), URL: s.GetUrl(), Table: s.GetTable(), SQL: s.GetSql(), Secret: s.GetSecret(), Headers: s.GetHeaders(), Body: s.GetBody(),
		CAFile: s.GetCaFile(), Timeout: s.GetTimeout().AsDuration().String(), Skip: s.GetSkip(),
		Batch: strconv.FormatInt(s.GetBatch(), 10), Parallel: strconv.FormatInt(s.GetParallel(), 10),
		KafkaTopic: s.GetKafkaTopic(), Key: s.GetKey(), ClientCertFile: s.GetClientCertFile(), ClientKeyFile: s.GetClientKeyFile(),
		Compression: s.GetCompression(), Timestamp: s.GetTimestamp(),
	}
	if size := s.GetMaxRecordBytes(); size != 0 {
		t.MaxRecordBytes = strconv.FormatInt(size, 10)
	}
	return t
}

// Reveal returns all settings of a sink, with their secrets.
func Reveal(s groupinfo.Sink) *pb.SinkSettings {
	settings := &pb.SinkSettings{
		Type: &s.Type, Url: new(s.URL.Reveal()), Table: &s.Table, Sql: &s.SQL, Secret: new(s.Secret.Reveal()), Headers: new(s.Headers.Reveal()),
		Body: &s.Body, CaFile: &s.CAFile, Timeout: durationpb.New(s.Timeout), Batch: new(int64(s.Batch)), Parallel: new(int64(s.Parallel)),
		Skip: &s.Skip,
	}
	if s.Type == Kafka {
		settings.KafkaTopic, settings.Key, settings.MaxRecordBytes = &s.KafkaTopic, &s.Key, new(int64(s.MaxRecordBytes))
		settings.ClientCertFile, settings.ClientKeyFile = &s.ClientCertFile, &s.ClientKeyFile
		settings.Compression, settings.Timestamp = &s.Compression, &s.Timestamp
	}
	return settings
}

// Describe returns all settings of a sink, without their secrets.
func Describe(s groupinfo.Sink) *pb.SinkSettings {
	hide := func(secret redact.Secret) redact.Secret {
		if secret == "" {
			return ""
		}
		return redact.Mask
	}
	s.Secret, s.Headers = hide(s.Secret), hide(s.Headers)
	if address := s.URL.Reveal(); hasScheme(address) {
		s.URL = redact.Secret(redact.URL(address))
	} else { // a backup is not checked
		s.URL = hide(s.URL)
	}
	return Reveal(s)
}

// hasScheme excludes the form "host=… password=…" of PostgreSQL, whose secrets package redact would not find.
func hasScheme(address string) bool {
	scheme, _, found := strings.Cut(address, "://")
	return found && !strings.ContainsAny(scheme, " =")
}

// NewDeclaration returns the default settings of a sink's group. Failed jobs wait before their next attempt, and each topic keeps its
// order, so that the target ends with the latest value.
func NewDeclaration(k groupinfo.Key) groupinfo.Declaration {
	d := groupinfo.NewDeclaration(k)
	d.RetryDelay, d.Policy = time.Second, "by_topic"
	return d
}

// Apply returns d with the settings that are present in the changes, or a *groupinfo.FieldError. If d has no sink yet, it gets one.
func Apply(d groupinfo.Declaration, changes *pb.SinkSettings, groupChanges *pb.GroupSettings) (groupinfo.Declaration, error) {
	if !d.IsSink() {
		d.Sink = newSink(changes.GetType(), d.Name)
	}
	switch {
	case changes.GetType() != "" && changes.GetType() != d.Sink.Type:
		return d, &groupinfo.FieldError{Field: "type", Rule: "cannot be changed; delete the sink with --keep-jobs, and add it again"}
	case changes.GetTable() != "" && changes.GetSql() != "":
		return d, &groupinfo.FieldError{Field: "sql", Rule: "replaces table, so give only one of them"}
	}
	for _, f := range Format(changes).Fields() {
		if f.IsSecret && redact.IsMasked(*f.Value) {
			return d, &groupinfo.FieldError{Field: f.Key, Rule: redact.MaskedRule}
		}
	}
	if changes != nil {
		d.Sink = mergeChanges(d.Sink, changes)
	}
	if err := validate(d.Sink); err != nil {
		return d, err
	}
	return groupspec.Apply(d, groupChanges)
}

// FormatDefaults returns the settings of a new sink.
func FormatDefaults(kind, name string) *Text { return Format(Reveal(newSink(kind, name))) }

func newSink(kind, name string) groupinfo.Sink {
	s := groupinfo.Sink{Type: kind, Timeout: 30 * time.Second}
	switch kind {
	case Postgres:
		s.Table, s.Batch, s.Parallel = name, 500, 1
	case HTTP:
		s.Body, s.Batch, s.Parallel = "payload", 1, 16
	case Kafka:
		s.Body, s.Batch, s.Parallel = "payload", 500, 1
		s.KafkaTopic, s.Key, s.MaxRecordBytes = name, "topic", defaultMaxRecordBytes
	}
	return s
}

func mergeChanges(s groupinfo.Sink, changes *pb.SinkSettings) groupinfo.Sink {
	if changes.GetTable() != "" || changes.GetSql() != "" { // each replaces the other
		s.Table, s.SQL = changes.GetTable(), changes.GetSql()
	}
	if changes.Timeout != nil {
		s.Timeout = changes.GetTimeout().AsDuration()
	}
	replaceText(&s.URL, changes.Url)
	replaceText(&s.Secret, changes.Secret)
	replaceText(&s.Headers, changes.Headers)
	replaceText(&s.Skip, changes.Skip)
	replaceText(&s.Body, changes.Body)
	replaceText(&s.CAFile, changes.CaFile)
	replaceText(&s.KafkaTopic, changes.KafkaTopic)
	replaceText(&s.Key, changes.Key)
	replaceText(&s.ClientCertFile, changes.ClientCertFile)
	replaceText(&s.ClientKeyFile, changes.ClientKeyFile)
	replaceText(&s.Compression, changes.Compression)
	replaceText(&s.Timestamp, changes.Timestamp)
	replaceNumber(&s.Batch, changes.Batch)
	replaceNumber(&s.Parallel, changes.Parallel)
	replaceNumber(&s.MaxRecordBytes, changes.MaxRecordBytes)
	return s
}

func replaceNumber(value *int, change *int64) {
	if change != nil {
		*value = int(max(min(*change, math.MaxInt32), math.MinInt32))
	}
}

func replaceText[T ~string](value *T, change *string) {
	if change != nil {
		*value = T(*change)
	}
}

// maxWriting is the largest product of batch and parallel. A member holds twice as many jobs, and each needs a packet identifier.
const maxWriting = math.MaxUint16 / 2

func isFilterList(list string) bool {
	for filter := range strings.SplitSeq(list, ",") {
		if filter = strings.TrimSpace(filter); topic.ValidateFilter(filter, 0) != nil || topic.IsShared(filter) {
			return false
		}
	}
	return true
}

func validate(s groupinfo.Sink) error {
	isPostgres, isHTTP, isKafka := s.Type == Postgres, s.Type == HTTP, s.Type == Kafka
	const onlyPostgres, onlyHTTP, onlyKafka = "applies only to type=postgres", "applies only to type=http", "applies only to type=kafka"
	for _, c := range []struct {
		isValid     bool
		field, rule string
	}{
		{isPostgres || isHTTP || isKafka, "type", "must be postgres, http or kafka"},
		{s.URL != "", "url", "is missing"},
		{hasScheme(s.URL.Reveal()), "url", "must begin with a scheme, such as postgres://, https:// or kafkas://"},
		{isPostgres || s.Table == "", "table", onlyPostgres},
		{isPostgres || s.SQL == "", "sql", onlyPostgres},
		{!isHTTP || s.Batch == 1, "batch", onlyPostgres + " and type=kafka"},
		{isHTTP || s.Secret == "", "secret", onlyHTTP},
		{isHTTP || s.Headers == "", "headers", onlyHTTP},
		{!isPostgres || s.Body == "", "body", onlyHTTP + " and type=kafka"},
		{isKafka || s.KafkaTopic == "", "kafka_topic", onlyKafka},
		{isKafka || s.Key == "", "key", onlyKafka},
		{isKafka || s.MaxRecordBytes == 0, "max_record_bytes", onlyKafka},
		{isKafka || s.ClientCertFile == "", "client_cert_file", onlyKafka},
		{isKafka || s.ClientKeyFile == "", "client_key_file", onlyKafka},
		{isKafka || s.Compression == "", "compression", onlyKafka},
		{isKafka || s.Timestamp == "", "timestamp", onlyKafka},
		{s.Skip == "" || isFilterList(s.Skip), "skip", "must be topic filters that are separated by commas, such as tele/+/LWT,tele/+/INFO1"},
		{s.Timeout > 0 && s.Timeout%time.Millisecond == 0, "timeout", "must be a whole number of milliseconds, and not 0"},
		{s.Batch >= 1 && s.Batch <= maxWriting, "batch", fmt.Sprintf("must be between 1 and %d", maxWriting)},
		{
			s.Parallel >= 1 && s.Parallel <= maxWriting/max(s.Batch, 1), "parallel",
			fmt.Sprintf("must be at least 1, and at most %d divided by batch", maxWriting),
		},
	} {
		if !c.isValid {
			return &groupinfo.FieldError{Field: c.field, Rule: c.rule}
		}
	}
	for _, f := range Format(Reveal(s)).Fields() {
		if !utf8.ValidString(*f.Value) || strings.Contains(*f.Value, "\x00") {
			return &groupinfo.FieldError{Field: f.Key, Rule: "must be UTF-8 text without U+0000"}
		}
	}
	return nil
}
