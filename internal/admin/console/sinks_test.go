package console

import (
	"context"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/testing/protocmp"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/sinkspec"
)

func (a *api) InspectSink(_ context.Context, r *pb.InspectSinkRequest) (*pb.InspectSinkResponse, error) {
	settings := &pb.SinkSettings{Type: new(r.GetName()), Url: &a.id, Sql: &a.id, Skip: &a.id, Headers: new("xxxxx")}
	return &pb.InspectSinkResponse{Sink: &pb.Sink{Name: r.GetName(), Topic: a.id, Settings: settings}}, nil
}

func (a *api) AddSink(_ context.Context, r *pb.AddSinkRequest) (*pb.AddSinkResponse, error) {
	effect := &pb.Effect{Changed: true}
	switch {
	case r.GetName() == "bad":
		return nil, status.Error(codes.InvalidArgument, "the name is bad")
	case r.GetName() == "declared" && r.GetDryRun():
		effect.Warnings = []string{"the sink takes over the declared group"}
	case !r.GetDryRun():
		a.changed = r
	}
	return &pb.AddSinkResponse{Effect: effect}, nil
}

func (a *api) SetSink(_ context.Context, r *pb.SetSinkRequest) (*pb.SetSinkResponse, error) {
	a.changed = r
	return &pb.SetSinkResponse{Effect: &pb.Effect{Changed: true}}, a.err
}

func (a *api) TestSink(_ context.Context, r *pb.TestSinkRequest) (*pb.TestSinkResponse, error) {
	a.changed = r
	return &pb.TestSinkResponse{
		Results:  []*pb.SinkTestResult{{Node: "n1", Text: a.id, Values: []*pb.SinkValue{{Placeholder: a.id, Value: &a.id}, {}}}},
		Failures: []*pb.NodeFailure{{Node: "n2", Message: a.id}},
	}, nil
}

func (a *api) DeleteSink(_ context.Context, r *pb.DeleteSinkRequest) (*pb.DeleteSinkResponse, error) {
	a.changed = r
	return &pb.DeleteSinkResponse{Effect: &pb.Effect{Changed: true}}, nil
}

// The fake API takes the name of a sink for its type.
func TestSinkFormsCallTheAPI(t *testing.T) {
	const id = "<b>"
	set := func(s *pb.SinkSettings) proto.Message {
		return &pb.SetSinkRequest{Name: "http", Settings: s}
	}
	for _, tc := range []struct {
		path, form, result string
		want               proto.Message
	}{
		{
			"sink/add", "type=http&name=s&topic=t&url=u&headers=A:+1%0D%0AB:+2&parallel=&ca_file=", `data-url="/console/sink?name=s&amp;topic=t"`,
			&pb.AddSinkRequest{Name: "s", Topic: "t", Settings: &pb.SinkSettings{Type: new("http"), Url: new("u"), Headers: new("A: 1\nB: 2")}},
		},
		{"sink/add", "type=http&name=s&parallel=many", "Parallel", nil},
		{"sink/add", "type=http&name=declared", "takes over the declared group", nil},
		{"sink/set", "name=http&url=&headers=&skip=a&former_skip=a", changedNothing, nil},
		{"sink/set", "name=http&url=u&parallel=2&former_parallel=16", changedNothing, set(&pb.SinkSettings{Url: new("u"), Parallel: new(int64(2))})},
		{"sink/set", "name=http&headers=&remove_headers=1&skip=&former_skip=a", changedNothing, set(&pb.SinkSettings{Headers: new(""), Skip: new("")})},
		{"sink/set", "name=http&type=http&parallel=&former_parallel=2", changedNothing, set(&pb.SinkSettings{Parallel: new(int64(16))})},
		{"sink/set", "name=http&type=postgres&sql=&former_sql=x", changedNothing, set(&pb.SinkSettings{Sql: new(""), Table: new("http")})},
		{"sink/set", "name=http&type=postgres&sql=x&table=&former_table=t", changedNothing, set(&pb.SinkSettings{Sql: new("x"), Table: new("")})},
		{"sink/set", "name=http&type=postgres&sql=x&former_sql=x&table=t", "cannot be combined with an SQL statement", nil},
		{"sink/test", "name=http", "<bdi>&lt;b&gt;</bdi>", &pb.TestSinkRequest{Name: "http"}},
		{
			"sink/test", "name=postgres&sample_topic=t&sample_payload=1", "not tested",
			&pb.TestSinkRequest{Name: "postgres", Sample: &pb.SinkSample{Topic: "t", Payload: []byte("1")}},
		},
		{"sink/delete", "name=s&jobs=", changedNothing, &pb.DeleteSinkRequest{Name: "s"}},
		{"sink/delete", "name=s&jobs=keep", changedNothing, &pb.DeleteSinkRequest{Name: "s", KeepJobs: true}},
		{"sink/delete", "name=s&jobs=discard", changedNothing, &pb.DeleteSinkRequest{Name: "s", DiscardJobs: true}},
	} {
		a := &api{id: id}
		form, err := url.ParseQuery(tc.form)
		if err != nil {
			t.Fatal(err)
		}
		_, result := enter(t, newConsole(a, keyRing(), 1), "boss").post(tc.path, form)
		if d := cmp.Diff(tc.want, a.changed, protocmp.Transform()); d != "" || !strings.Contains(result, tc.result) || strings.Contains(result, "<bdi>"+id) {
			t.Errorf("%s %s: %s\n%s", tc.path, tc.form, d, result)
		}
	}
}

func TestSinkFormsNeverRepeatASecret(t *testing.T) {
	for _, kind := range listSinkTypes() {
		for _, tc := range [][2]string{{"sink/add", "bad"}, {"sink/add", "declared"}, {"sink/add", "good"}, {"sink/set", kind}} {
			form := url.Values{"type": {kind}, "name": {tc[1]}, "skip": {"my/filter"}, "from": {Path + "sink?type=" + kind}}
			if tc[0] == "sink/set" {
				form.Set("from", Path+"sink?name="+kind)
			}
			for _, f := range new(sinkspec.Text).Fields() {
				if f.IsSecret {
					form.Set(f.Key, "hunter2")
				}
			}
			a := &api{err: status.Error(codes.InvalidArgument, "refused")}
			code, result := enter(t, newConsole(a, keyRing(), 1), "boss").post(tc[0], form)
			if strings.Contains(result, "hunter2") || code != http.StatusOK && !strings.Contains(result, `value="my/filter"`) {
				t.Errorf("%s %v: %s", kind, tc, result)
			}
		}
	}
}

func TestSinkFormHasTheSettingsOfItsType(t *testing.T) {
	for kind, want := range map[string]string{
		sinkspec.Postgres: "url table sql ca_file timeout batch parallel skip",
		sinkspec.HTTP:     "url secret headers body ca_file timeout parallel skip",
		sinkspec.Kafka:    "url kafka_topic key max_record_bytes compression timestamp body ca_file client_cert_file client_key_file timeout batch parallel skip",
	} {
		var keys []string
		for _, input := range (sinkForm{Type: kind}).Inputs() {
			keys = append(keys, input.Key)
		}
		if got := strings.Join(keys, " "); got != want {
			t.Errorf("%s has %s, want %s", kind, got, want)
		}
	}
}
