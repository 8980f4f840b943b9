package command

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"sync"
	"time"
	"unicode"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/mqadmin/mqadmin/internal/admin/rest"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

// object is a JSON object.
type object = map[string]any

// Message is a message of the admin API that encoding/json encodes as the REST API does.
type Message struct{ proto.Message }

// MarshalJSON implements json.Marshaler.
func (m Message) MarshalJSON() ([]byte, error) { return rest.Marshal(m.Message) }

// apiResult collects the object that --format api prints: the response to the command's last call, and
// the fields that the command adds. For a command that has neither, it is the command's table or message.
type apiResult struct {
	print       func(any) error
	isStreaming bool // print each message of a stream as it arrives

	mu     sync.Mutex // guards the fields below, because a command may make concurrent calls
	pages  []proto.Message
	fields object
	change object       // the keys changed and dry_run of a changing command
	output bytes.Buffer // what the command has written, in the format json
}

func (r *apiResult) setResponse(m proto.Message) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pages = []proto.Message{m}
}

func (r *apiResult) addPage(m proto.Message) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pages = append(r.pages, m)
}

// Write implements io.Writer. It keeps the command's output only if there is nothing else to print.
func (r *apiResult) Write(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.pages == nil && r.fields == nil && !r.isStreaming {
		r.output.Write(p)
	}
	return len(p), nil
}

// take returns the result, or nil if there is none, and starts an empty one.
func (r *apiResult) take() (object, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	o, err := r.build()
	if o != nil {
		maps.Copy(o, r.change)
	}
	r.pages, r.fields, r.change = nil, nil, nil
	r.output.Reset()
	return o, err
}

// build returns the result without the keys of a change. The caller has locked r.mu.
func (r *apiResult) build() (object, error) {
	switch {
	case r.pages != nil:
		o, err := toObject(Message{joinPages(r.pages)})
		if err != nil {
			return nil, err
		}
		if summary, ok := o["summary"].(object); ok && summary["next_page_token"] != nil {
			o["truncated"] = summary["next_page_token"] != ""
		}
		maps.Copy(o, r.fields)
		return o, nil
	case r.fields != nil || r.output.Len() == 0:
		return r.fields, nil
	}
	return convertOutput(r.output.Bytes())
}

// convertOutput turns a table or message in the format json into {"rows": [...]} or {"text": ...}.
func convertOutput(b []byte) (object, error) {
	o, err := toObject(json.RawMessage(b))
	if err != nil {
		return nil, err
	}
	rows, isTable := o["table"].([]any)
	if !isTable {
		return object{"text": o["text"]}, nil
	}
	for i, row := range rows {
		cells, _ := row.(object)
		renamed := object{}
		for column, cell := range cells {
			renamed[toSnakeCase(column)] = cell
		}
		rows[i] = renamed
	}
	return object{"rows": rows}, nil
}

// toSnakeCase converts a column name such as TokenFile or "Created by".
func toSnakeCase(name string) string {
	var b strings.Builder
	previous := '_'
	for _, r := range strings.Join(strings.FieldsFunc(name, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) }), "_") {
		if unicode.IsUpper(r) && unicode.IsLower(previous) {
			b.WriteByte('_')
		}
		b.WriteRune(unicode.ToLower(r))
		previous = r
	}
	return b.String()
}

// toObject converts a value to the types that gojq accepts. Numbers keep all their digits.
func toObject(v any) (object, error) {
	b, err := json.Marshal(v)
	if err != nil {
		return nil, fmt.Errorf("encoding the result: %w", err)
	}
	var o object
	d := json.NewDecoder(bytes.NewReader(b))
	d.UseNumber()
	if err := d.Decode(&o); err != nil {
		return nil, fmt.Errorf("decoding the result: %w", err)
	}
	return o, nil
}

// IsTimeField reports whether a field of a list's rows is a time, which the API sends in Unix milliseconds.
func IsTimeField(name string) bool {
	return strings.HasSuffix(name, "_at") || strings.HasSuffix(name, "_since")
}

// convertTimes replaces Unix milliseconds with RFC 3339 times, at any depth.
func convertTimes(v any) {
	switch v := v.(type) {
	case []any:
		for _, item := range v {
			convertTimes(item)
		}
	case object:
		for name, value := range v {
			if n, ok := value.(json.Number); !ok || !IsTimeField(name) {
				convertTimes(value)
			} else if ms, err := n.Int64(); err == nil {
				v[name] = time.UnixMilli(ms).UTC().Format("2006-01-02T15:04:05.000Z")
			}
		}
	}
}

// IsAPIFormat reports whether the result is printed by --format api or --jq.
func (f *Factory) IsAPIFormat() bool { return f.Format == string(output.API) }

// SetField adds a field to the object that --format api prints, or replaces one. The value is encoded with encoding/json.
func (f *Factory) SetField(name string, value any) {
	if r := f.result; r != nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.fields == nil {
			r.fields = object{}
		}
		r.fields[name] = value
	}
}

// SetChanged adds the keys changed and dry_run to the object that --format api prints. Every changing command calls it,
// most of them through Changed or Do.
func (f *Factory) SetChanged(changed bool) {
	f.hasChanged = f.hasChanged || changed
	if f.merged != nil {
		f.merged.reportsChanges, f.merged.changed = true, f.merged.changed || changed
	}
	if r := f.result; r != nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.change = object{"changed": changed, "dry_run": f.DryRun}
	}
}

// SetNewest sets a field to the last items of a list, and "truncated" to whether the list has more than limit.
func (f *Factory) SetNewest(name string, items []Message, limit uint32) {
	excess := max(int64(len(items))-int64(limit), 0)
	f.SetField(name, items[excess:])
	f.SetField("truncated", excess > 0)
}

// DropResponse keeps the last response out of --format api. It is for commands that combine several calls.
func (f *Factory) DropResponse() {
	if r := f.result; r != nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.pages = nil
	}
}

// TakeResult returns the object that --format api would print now, and starts an empty one. It returns nil in other formats.
func (f *Factory) TakeResult() (map[string]any, error) {
	if f.result == nil {
		return nil, nil
	}
	return f.result.take()
}

// StreamResponses makes --format api print each message as it arrives. It is for streams that have no end.
func (f *Factory) StreamResponses() {
	if f.result != nil {
		f.result.isStreaming = true
	}
}

// runWithAPIFormat runs a command and prints the responses of the admin API instead of the command's output.
func (f *Factory) runWithAPIFormat(ctx context.Context, run func() error) error {
	streams := f.IO
	defer func() { f.IO, f.result = streams, nil }()
	result := &apiResult{print: func(v any) error {
		o, err := toObject(v)
		if err != nil {
			return err
		}
		if convertTimes(o); f.Query != nil {
			return f.Query.Write(ctx, streams.Out, o, streams.OutTTY)
		}
		return output.WriteJSON(streams.Out, o)
	}}
	f.IO.Out, f.result = result, result
	failure := run()
	if !hasResult(failure) {
		return failure
	}
	o, err := result.take()
	if err == nil && o != nil {
		err = result.print(o)
	}
	if err != nil {
		return err
	}
	return failure
}

// hasResult reports whether a command that returned err has a result to print.
func hasResult(err error) bool {
	code := ExitCode(err)
	return code == ExitOK || code == ExitPartial || code == ExitCheck || Reason(err) == ReasonCheckFailed
}

// takeNodeResult returns the entry of one node in the result of --all. failure is the error of the command on that node.
func (f *Factory) takeNodeResult(node string, failure error) (object, error) {
	response, err := f.TakeResult()
	entry := object{"node": node}
	if response != nil && hasResult(failure) {
		entry["response"] = response
	}
	if failure != nil {
		e := explain(failure, f.Name)
		entry["error"] = object{"code": e.Reason, "message": e.Message}
	}
	return entry, err
}

// recordingConn passes the responses of the admin API to the result of --format api.
type recordingConn struct {
	grpc.ClientConnInterface
	result *apiResult
}

type unrecordedKey struct{}

// Unrecorded returns a context for a secondary call, whose response --format api must not print.
func Unrecorded(ctx context.Context) context.Context {
	return context.WithValue(ctx, unrecordedKey{}, true)
}

// Invoke implements grpc.ClientConnInterface. It keeps the response itself and not a copy,
// so the items that a command filters out of it are not printed.
func (c recordingConn) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	err := c.ClientConnInterface.Invoke(ctx, method, args, reply, opts...)
	if m, ok := reply.(proto.Message); ok && err == nil && ctx.Value(unrecordedKey{}) == nil {
		c.result.setResponse(m)
	}
	return err
}

// NewStream implements grpc.ClientConnInterface.
func (c recordingConn) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	stream, err := c.ClientConnInterface.NewStream(ctx, desc, method, opts...)
	if err != nil || ctx.Value(unrecordedKey{}) != nil {
		return stream, err
	}
	return &recordingStream{ClientStream: stream, result: c.result, isNextPage: ctx.Value(reopenedKey{}) != nil}, nil
}

// recordingStream merges the messages of a stream into one response, as the REST API does:
// rows are appended, and the result of an operation replaces its progress.
type recordingStream struct {
	grpc.ClientStream
	result     *apiResult
	merged     proto.Message
	isNextPage bool
}

// SendMsg implements grpc.ClientStream.
func (s *recordingStream) SendMsg(m any) error {
	if req, ok := m.(interface{ GetPageToken() string }); ok {
		s.isNextPage = req.GetPageToken() != ""
	}
	return s.ClientStream.SendMsg(m)
}

// RecvMsg implements grpc.ClientStream.
func (s *recordingStream) RecvMsg(m any) error {
	err := s.ClientStream.RecvMsg(m)
	part, ok := m.(proto.Message)
	switch {
	case err != nil || !ok:
		return err
	case s.result.isStreaming:
		return s.result.print(Message{part})
	case s.merged == nil:
		s.merged = part.ProtoReflect().New().Interface()
		if s.isNextPage {
			s.result.addPage(s.merged)
		} else {
			s.result.setResponse(s.merged)
		}
	}
	proto.Merge(s.merged, part)
	return nil
}

// joinPages returns the pages of a list as if the broker had sent all their rows at once.
func joinPages(pages []proto.Message) proto.Message {
	if len(pages) == 1 {
		return pages[0]
	}
	all := pages[0].ProtoReflect().New()
	for _, page := range pages {
		proto.Merge(all.Interface(), page)
	}
	field := all.Descriptor().Fields().ByName("summary")
	if field == nil {
		return all.Interface()
	}
	first := pages[0].ProtoReflect().Get(field).Message()
	summary := proto.Clone(pages[len(pages)-1].ProtoReflect().Get(field).Message().Interface()).ProtoReflect()
	for _, name := range []protoreflect.Name{"before", "expired"} { // only the first page counts these for the whole list
		if fd := summary.Descriptor().Fields().ByName(name); fd != nil {
			summary.Set(fd, first.Get(fd))
		}
	}
	for _, name := range []protoreflect.Name{"shown", "skipped"} {
		if fd := summary.Descriptor().Fields().ByName(name); fd != nil {
			var sum uint64
			for _, page := range pages {
				sum += page.ProtoReflect().Get(field).Message().Get(fd).Uint()
			}
			summary.Set(fd, protoreflect.ValueOfUint64(sum))
		}
	}
	if fd := all.Descriptor().Fields().ByName("failures"); fd != nil { // each page names them again
		all.Clear(fd)
		if last := pages[len(pages)-1].ProtoReflect(); last.Has(fd) {
			all.Set(fd, last.Get(fd))
		}
	}
	all.Set(field, protoreflect.ValueOfMessage(summary))
	return all.Interface()
}
