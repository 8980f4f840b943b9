package rest

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/callheader"
)

// badRequest is a request that cannot be read.
type badRequest struct{ text string }

func (e *badRequest) Error() string { return e.text }

// read makes the message of a request from the body, the query, and the path.
func (e *endpoint) read(w http.ResponseWriter, r *http.Request, req proto.Message) error {
	if e.hasFiles(r) { // upload reads the body
		return e.readQuery(r.URL.RawQuery, req)
	}
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, MaxBody))
	if err != nil {
		return err
	}
	switch {
	case len(body) > 0 && e.Method != http.MethodPost:
		return &badRequest{e.Method + " requests must not have a body: put the fields in the query string"}
	case len(body) > 0:
		if err := protojson.Unmarshal(body, req); err != nil {
			return &badRequest{"the body is not valid JSON for a " + string(e.Call.Input().Name()) + ": " + plainText(err)}
		}
		if err := e.checkBodySelectors(body); err != nil {
			return err
		}
	}
	if err := e.readQuery(r.URL.RawQuery, req); err != nil {
		return err
	}
	for _, name := range e.Fields {
		if err := e.setField(req, name, r.PathValue(name)); err != nil {
			return err
		}
	}
	if message, ok := req.(*pb.PublishMessageRequest); ok {
		if message.JobKey, err = callheader.ReadJobKey(r.Header, message.GetJobKey()); err != nil {
			return &badRequest{err.Error()}
		}
	}
	if limited, ok := req.(interface{ GetLimit() uint32 }); ok && limited.GetLimit() > MaxRows {
		return &badRequest{fmt.Sprintf("limit must be at most %d; use page_token to get further rows", MaxRows)}
	}
	return nil
}

// readQuery sets the fields that a query names. It refuses every query that it cannot apply completely,
// because a request without one of its parameters is usually about more.
func (e *endpoint) readQuery(raw string, req proto.Message) error {
	query, err := url.ParseQuery(raw)
	if err != nil {
		return &badRequest{"the query is malformed: " + err.Error() + "; encode a semicolon as %3B and a percent sign as %25"}
	}
	for parameter := range strings.SplitSeq(raw, "&") {
		if name, hasNoValue := strings.CutSuffix(parameter, "="); hasNoValue && isSafeguard(name) { // without =, it means true
			return newEmptySafeguardError(name)
		}
	}
	var empty string
	hasText := len(e.Fields) > 0
	for name, values := range query {
		fd := e.Call.Input().Fields().ByName(protoreflect.Name(name))
		if len(values) > 1 && (fd == nil || !fd.IsList()) {
			return &badRequest{fmt.Sprintf("the parameter %q is given more than once", name)}
		}
		for _, value := range values {
			if err := e.setField(req, name, value); err != nil {
				return err
			}
		}
		if fd != nil && fd.Kind() == protoreflect.StringKind {
			if hasText = hasText || values[0] != ""; values[0] == "" {
				empty = name
			}
		}
	}
	if e.Method == http.MethodDelete && empty != "" && !hasText { // such as an unset variable in a script
		return &badRequest{fmt.Sprintf("the parameter %q is empty, and no other parameter selects the items to delete", empty)}
	}
	return nil
}

// plainText is an error of protojson without its prefix.
func plainText(err error) string {
	text := strings.ReplaceAll(err.Error(), "\u00a0", " ") // it writes one or the other blank, at random
	return strings.TrimSpace(strings.TrimPrefix(text, "proto:"))
}

// setField sets a field to a value out of the query or the path; a list gets one more.
func (e *endpoint) setField(req proto.Message, name, value string) error {
	field, err := fieldJSON(req.ProtoReflect().Descriptor(), name, value)
	if err != nil {
		return err
	}
	part := req.ProtoReflect().New().Interface()
	if err := protojson.Unmarshal(field, part); err != nil {
		return &badRequest{fmt.Sprintf("%s=%s: %s", name, value, plainText(err))}
	}
	if e.Method != http.MethodGet && hasConflict(req.ProtoReflect(), part.ProtoReflect()) {
		return &badRequest{fmt.Sprintf("the parameter %q is given more than once", name)}
	}
	if value == "" && slices.Contains(listOptionalSelectors(e.Call), name) {
		return newEmptySelectorError(name)
	}
	proto.Merge(req, part)
	return nil
}

// fieldJSON is a message with one field. Names of fields of fields have dots between.
func fieldJSON(md protoreflect.MessageDescriptor, name, value string) ([]byte, error) {
	first, rest, nested := strings.Cut(name, ".")
	fd := md.Fields().ByName(protoreflect.Name(first))
	if fd == nil || fd.IsMap() || nested && (fd.Message() == nil || fd.IsList()) {
		return nil, &badRequest{fmt.Sprintf("there is no parameter %q", name)}
	}
	var v []byte
	var err error
	if nested {
		v, err = fieldJSON(fd.Message(), rest, value)
	} else {
		v, err = valueJSON(fd, value)
	}
	if err != nil {
		return nil, err
	}
	if fd.IsList() {
		v = fmt.Appendf(nil, "[%s]", v)
	}
	return fmt.Appendf(nil, "{%q:%s}", first, v), nil
}

// valueJSON is a value of the query as protojson reads it: numbers may be texts there.
func valueJSON(fd protoreflect.FieldDescriptor, value string) ([]byte, error) {
	if fd.Kind() == protoreflect.BoolKind {
		switch value {
		case "true", "": // ?cleanup
			return []byte("true"), nil
		case "false":
			return []byte("false"), nil
		}
		return nil, &badRequest{fmt.Sprintf("%s=%s: expected true or false", fd.Name(), value)}
	}
	if fd.Message() == nil {
		return json.Marshal(value)
	}
	var m proto.Message
	switch fd.Message().FullName() {
	case (*pb.Filter)(nil).ProtoReflect().Descriptor().FullName():
		f, err := parseFilter(value)
		if err != nil {
			return nil, err
		}
		m = f
	case (*pb.Order)(nil).ProtoReflect().Descriptor().FullName():
		field, descending := strings.CutPrefix(value, "-")
		m = &pb.Order{Field: field, Descending: descending}
	case (*pb.Label)(nil).ProtoReflect().Descriptor().FullName():
		label, text, _ := strings.Cut(value, "=")
		m = &pb.Label{Name: label, Value: text}
	default: // a time
		return json.Marshal(value)
	}
	return protojson.Marshal(m)
}

// operators of filters in the query; an operator precedes its own beginnings.
var operators = []struct {
	text string
	op   pb.Filter_Operator
}{
	{"=~", pb.Filter_OPERATOR_MATCH},
	{"!~", pb.Filter_OPERATOR_NOT_MATCH},
	{"!=", pb.Filter_OPERATOR_NOT_EQUAL},
	{"<=", pb.Filter_OPERATOR_LESS_OR_EQUAL},
	{">=", pb.Filter_OPERATOR_GREATER_OR_EQUAL},
	{"<", pb.Filter_OPERATOR_LESS},
	{">", pb.Filter_OPERATOR_GREATER},
	{"=", pb.Filter_OPERATOR_EQUAL},
}

// parseFilter reads a filter such as user=bob or client_id=~^dev.
func parseFilter(text string) (*pb.Filter, error) {
	if i := strings.IndexAny(text, "=!<>"); i > 0 {
		for _, o := range operators {
			if value, ok := strings.CutPrefix(text[i:], o.text); ok {
				return &pb.Filter{Field: text[:i], Operator: o.op, Value: value}, nil
			}
		}
	}
	return nil, &badRequest{fmt.Sprintf("filters=%s: expected a field, one of = != =~ !~ < <= > >=, and a value", text)}
}

// isTooLarge reports whether a body was longer than MaxBody.
func isTooLarge(err error) bool {
	_, ok := errors.AsType[*http.MaxBytesError](err)
	return ok
}

// listOptionalSelectors returns the fields without which a call changes more things, or other things. Protobuf treats an
// empty string as an absent one, so only this package can see that a script has sent an unset variable.
func listOptionalSelectors(call protoreflect.MethodDescriptor) []string {
	switch call.Name() {
	case "AddUser", "SetUser":
		return []string{"client_id", "max_connections", "max_sessions", "max_message_rate"}
	case "SetGroup":
		return []string{"topic", "new_topic"}
	case "DeleteGroup", "PurgeGroup", "ReleaseJobs", "ReplayDeadLetters", "DeleteDeadLetters", "SetSink", "DeleteSink":
		return []string{"topic"}
	case "CancelJobs", "RetryJobs":
		return []string{"topic"}
	case "PublishMessage":
		return []string{"job_key"}
	case "MoveJobs":
		return []string{"topic", "to_topic"}
	case "CopyHistory":
		return []string{"topic", "to_topic", "from_node"}
	case "StartBridge":
		return []string{"name"}
	case "SetSettings":
		return []string{"node"}
	case "ResetSettings":
		return []string{"app", "key", "node"}
	case "ClearWebhookCache":
		return []string{"user", "client_id"}
	case "CreateApiKey":
		return []string{"scope", "key_role"}
	case "DeleteApiKey":
		return []string{"scope"}
	}
	return nil
}

func newEmptySelectorError(name string) error {
	return &badRequest{fmt.Sprintf("the parameter %q is empty; give it a value, or omit it", name)}
}

// isSafeguard reports whether a field asks for a trial. An unset variable in a script must not decide that.
func isSafeguard(name string) bool { return name == "dry_run" || name == "validate_only" }

func newEmptySafeguardError(name string) error {
	return &badRequest{fmt.Sprintf("the parameter %q has no value; write true or false", name)}
}

// checkBodySelectors refuses a body in which an optional selector is an empty string, or a safeguard is null.
func (e *endpoint) checkBodySelectors(body []byte) error {
	var fields map[string]any
	if err := json.Unmarshal(body, &fields); err != nil {
		return &badRequest{"the body is not a JSON object: " + err.Error()}
	}
	for name, value := range fields {
		if fd := e.Call.Input().Fields().ByJSONName(name); value == nil && (isSafeguard(name) || fd != nil && isSafeguard(fd.TextName())) {
			return newEmptySafeguardError(name)
		}
	}
	for _, name := range listOptionalSelectors(e.Call) {
		if fields[name] == "" || fields[e.Call.Input().Fields().ByTextName(name).JSONName()] == "" {
			return newEmptySelectorError(name)
		}
	}
	return nil
}

// hasConflict reports whether merging part into whole would replace a value with a different one.
func hasConflict(whole, part protoreflect.Message) bool {
	for fd, value := range part.Range {
		switch {
		case fd.IsList() || fd.IsMap() || !whole.Has(fd):
		case fd.Message() != nil:
			if hasConflict(whole.Get(fd).Message(), value.Message()) {
				return true
			}
		case !whole.Get(fd).Equal(value):
			return true
		}
	}
	return false
}
