package rest

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/testing/protocmp"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// notREST are the calls without a path: two need not end, and the others transfer files.
var notREST = []string{
	"TraceClient", "TraceTopic", "WatchEvents", "ProfileNode", "ReportNode", "CreateBackup", "RestoreBackup", "TakeJobs",
	"ProduceJobs", "ImportQueue",
}

// Every call is in the REST API and in its document, and reads with GET only.
func TestEveryCallHasARoute(t *testing.T) {
	var doc struct {
		Paths map[string]map[string]struct {
			OperationID string `json:"operationId"`
		}
		Components struct{ Schemas map[string]any }
	}
	if err := json.Unmarshal(openAPI, &doc); err != nil {
		t.Fatal(err)
	}
	protoregistry.GlobalFiles.RangeFilesByPackage("mqadmin.v1", func(fd protoreflect.FileDescriptor) bool {
		for i := range fd.Services().Len() {
			methods := fd.Services().Get(i).Methods()
			for j := range methods.Len() {
				m := methods.Get(j)
				r, ok := RouteOf(m)
				if ok == slices.Contains(notREST, string(m.Name())) {
					t.Errorf("%s: route %v", m.FullName(), ok)
				}
				if !ok {
					continue
				}
				if got := doc.Paths[Prefix+r.Path][strings.ToLower(r.Method)].OperationID; got != string(m.Name()) {
					t.Errorf("%s %s is %q in the document; make proto writes it anew", r.Method, r.Path, got)
				}
				role, _ := proto.GetExtension(m.Options(), pb.E_Role).(pb.Role)
				if reads := r.Method == http.MethodGet; reads && role == pb.Role_ROLE_OPERATOR {
					t.Errorf("%s changes something and is a GET", m.FullName())
				}
				for _, f := range r.Fields {
					if m.Input().Fields().ByName(protoreflect.Name(f)) == nil {
						t.Errorf("%s: there is no field %s", r.Path, f)
					}
				}
			}
		}
		return true
	})
	for _, ref := range regexp.MustCompile(`"#/components/schemas/(\w+)"`).FindAllSubmatch(openAPI, -1) {
		if doc.Components.Schemas[string(ref[1])] == nil {
			t.Errorf("there is no schema %s", ref[1])
		}
	}
}

// TestSystemOpenAPIIsValid asks a validator that others wrote.
func TestSystemOpenAPIIsValid(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	if err := exec.CommandContext(t.Context(), "python3", "-c", "import openapi_spec_validator").Run(); err != nil {
		t.Skip("needs Python's openapi-spec-validator")
	}
	if out, err := exec.CommandContext(t.Context(), "python3", "-m", "openapi_spec_validator", "openapi.json").CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}

func endpointOf(t *testing.T, call string) *endpoint {
	t.Helper()
	for _, r := range Routes() {
		if string(r.Call.Name()) == call {
			in, err := protoregistry.GlobalTypes.FindMessageByName(r.Call.Input().FullName())
			if err != nil {
				t.Fatal(err)
			}
			return &endpoint{Route: r, in: in}
		}
	}
	t.Fatalf("no call %s", call)
	return nil
}

// Requests become messages, from all places where their fields can be.
func TestRequests(t *testing.T) {
	const sessionQuery = "fields=client_id&fields=topic&limit=5&row_timeout=1.5s&filters=user%3Dbob&filters=queue_size%3E=10" +
		"&order_by=-queue_size&order_by=user&local_only"
	for _, c := range []struct {
		call, query, body string
		path              map[string]string
		want              proto.Message
		fails             string
	}{
		{call: "ShowSessions", query: sessionQuery, want: &pb.ShowSessionsRequest{
			Fields: []string{"client_id", "topic"}, Limit: 5, RowTimeout: durationpb.New(1500 * time.Millisecond), LocalOnly: true,
			Filters: []*pb.Filter{
				{Field: "user", Operator: pb.Filter_OPERATOR_EQUAL, Value: "bob"},
				{Field: "queue_size", Operator: pb.Filter_OPERATOR_GREATER_OR_EQUAL, Value: "10"},
			},
			OrderBy: []*pb.Order{{Field: "queue_size", Descending: true}, {Field: "user"}},
		}},
		{
			call: "DisconnectSession", body: `{"client_id":"other"}`, path: map[string]string{"client_id": "a/b"},
			fails: `the parameter "client_id" is given more than once`,
		},
		{
			call: "DisconnectSession", body: `{"client_id":"a/b","cleanup":true}`, path: map[string]string{"client_id": "a/b"},
			want: &pb.DisconnectSessionRequest{ClientId: "a/b", Cleanup: true},
		},
		{
			call: "DeleteListener", query: "address.address=127.0.0.1&address.port=1884",
			want: &pb.DeleteListenerRequest{Address: &pb.ListenerAddress{Address: "127.0.0.1", Port: 1884}},
		},
		{
			call: "ShowMetrics", query: "aggregate=true&labels=mqtt_version%3D5",
			want: &pb.ShowMetricsRequest{Aggregate: true, Labels: []*pb.Label{{Name: "mqtt_version", Value: "5"}}},
		},
		{call: "DeleteGroup", query: "dry_run=", fails: `the parameter "dry_run" has no value`},
		{call: "DisconnectSession", body: `{"dry_run":null}`, fails: `the parameter "dry_run" has no value`},
		{call: "DisconnectSession", body: `{"dryRun":null}`, fails: `the parameter "dryRun" has no value`},
		{call: "ShowMetrics", query: "aggregate=perhaps", fails: "aggregate=perhaps: expected true or false"},
		{call: "ShowMetrics", query: "nonsense", fails: `there is no parameter "nonsense"`},
		{call: "ShowSessions", query: "limit.x=1", fails: `there is no parameter "limit.x"`},
		{call: "ShowSessions", query: "limit=-1", fails: "limit=-1: "},
		{call: "ShowSessions", query: "limit=10001", fails: "limit must be at most 10000"},
		{call: "ShowSessions", body: "{}", fails: "GET requests must not have a body"},
		{call: "JoinCluster", body: `{"discovery_node":1}`, fails: "the body is not valid JSON for a JoinClusterRequest: "},
		{call: "JoinCluster", body: strings.Repeat(" ", MaxBody+1), fails: "http: request body too large"},
	} {
		e := endpointOf(t, c.call)
		r := httptest.NewRequest(e.Method, "/?"+c.query, strings.NewReader(c.body))
		for name, value := range c.path {
			r.SetPathValue(name, value)
		}
		got := e.in.New().Interface()
		err := e.read(httptest.NewRecorder(), r, got)
		if c.fails != "" {
			if err == nil || !strings.HasPrefix(err.Error(), c.fails) {
				t.Errorf("%s %s %.80s: %v", c.call, c.query, c.body, err)
			}
			continue
		}
		if d := cmp.Diff(c.want, got, protocmp.Transform()); err != nil || d != "" {
			t.Errorf("%s %s: %v %s", c.call, c.query, err, d)
		}
	}
}

// Answers have every field that has no absence, and numbers as numbers.
func TestAnswers(t *testing.T) {
	for _, c := range []struct {
		m    proto.Message
		want string
	}{
		{&pb.ShowSessionsResponse{}, `{"rows":[],"failures":[]}`},
		{
			&pb.ShowSessionsResponse{
				Rows:    []*pb.SessionRow{{ClientId: new("a\"\n"), QueueSize: new(int64(1 << 40)), Payload: []byte{255}}},
				Summary: &pb.ShowSessionsSummary{Shown: 1},
			},
			`{"rows":[{"client_id":"a\"\n","queue_size":1099511627776,"payload":"/w=="}],` +
				`"summary":{"shown":1,"total":0,"skipped":0,"failures":[],"next_page_token":"","before":0},"failures":[]}`,
		},
		{
			&pb.ApiKey{Id: "x", ExpiresAt: timestamppb.New(time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC))},
			`{"id":"x","scope":"","key_role":"","expires_at":"2026-01-02T03:04:05Z","expired":false,"created_by":"","name":"","groups":[],"topics":[],"owner":""}`,
		},
	} {
		b, err := marshal(c.m.ProtoReflect())
		var plain bytes.Buffer
		if err != nil || json.Compact(&plain, b) != nil || plain.String() != c.want {
			t.Errorf("%v: %s, want %s", err, b, c.want)
		}
	}
}

func marshal(m protoreflect.Message) ([]byte, error) {
	var b bytes.Buffer
	e := newEncoder(&b)
	e.writeMessage(m)
	err := e.flush()
	return b.Bytes(), err
}

// A failure after the status 200 must not look like the end of the list.
func TestLateFailureAbortsTheAnswer(t *testing.T) {
	body := NewBody(httptest.NewRecorder())
	body.Write(make([]byte, maxBuffered))
	body.Discard()
	body.Write(make([]byte, maxBuffered+1))
	defer func() {
		if r := recover(); r != http.ErrAbortHandler { //nolint:errorlint // net/http compares it, too
			t.Errorf("recovered %v", r)
		}
	}()
	body.Discard()
}
