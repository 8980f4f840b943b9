package cli

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/test/clitest"
)

// Lines of the HTTP API have VerneMQ's JSON as their answer, and nothing of this process.
func TestAnswer(t *testing.T) {
	api := &clitest.API{
		ShowMetricsFunc: func(*pb.ShowMetricsRequest) (*pb.ShowMetricsResponse, error) {
			return &pb.ShowMetricsResponse{Metrics: []*pb.Metric{
				{Type: pb.MetricType_METRIC_TYPE_COUNTER, Name: "a", Value: 1}, {Type: pb.MetricType_METRIC_TYPE_GAUGE, Name: "b", Value: 2},
			}}, nil
		},
		DisconnectFunc: func(r *pb.DisconnectSessionRequest) (*pb.DisconnectSessionResponse, error) {
			if r.GetClientId() == "refused" {
				return nil, status.Error(codes.PermissionDenied, "no")
			}
			return &pb.DisconnectSessionResponse{Disconnected: true}, nil
		},
	}
	t.Setenv(command.SocketEnv, "/nowhere")
	for _, c := range []struct {
		line         string
		status       int // of the error
		out, message string
	}{
		{line: "metrics show", out: `{"type":"text","text":"counter.a = 1\ngauge.b = 2"}`},
		{line: "session disconnect client-id=x --cleanup", out: `{"type":"text","text":"Done"}`},
		{line: "session disconnect client-id=refused", status: 403, message: "session disconnect: no"},
		{line: "session", out: `{"type":"text","text":"These commands cover`},
		{line: "session show --help", out: `{"type":"text","text":"`},
		{line: "metrics show --socket=/run/other", status: 400, message: "--socket is not available over HTTP"},
		{line: "metrics show --watch", status: 400, message: "--watch is not available over HTTP"},
		{line: "metrics show --format=csv", out: `{"type":"text"`},
		{line: "context list", status: 400, message: "not available over HTTP"},
		{line: "version", status: 400, message: "not available over HTTP"},
		{line: "completion bash", status: 400, message: "unknown command"},
		{line: "__complete session", status: 400, message: "not available over HTTP"},
		{line: "metrics show --", out: `{"type":"text"`},
		{line: "node report file=/tmp/x", status: 400, message: "not available over HTTP"},
		{line: "node profile heap", status: 400, message: "not available over HTTP"},
		{line: "nonsense", status: 400, message: `unknown command "nonsense"`},
		{line: "migrate vernemq=127.0.0.1:1 --credentials=/nonexistent", status: 400, message: "not available over HTTP"},
	} {
		f, _, _ := clitest.Factory(t, api)
		conn, err := f.Dial(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		var out bytes.Buffer
		status, message := 0, ""
		if e, ok := errors.AsType[*AnswerError](Answer(t.Context(), conn, strings.Fields(c.line), &out)); ok {
			status, message = e.HTTPStatus(), e.Error()
		}
		if status != c.status || !strings.HasPrefix(out.String(), c.out) || !strings.Contains(message, c.message) || c.out == "" && out.Len() > 0 {
			t.Errorf("%s: status %d, %s %s", c.line, status, &out, message)
		}
	}
}

// answerWith runs a line of the HTTP API that must succeed, and returns the answer.
func answerWith(t *testing.T, api *clitest.API, line string) string {
	t.Helper()
	f, _, _ := clitest.Factory(t, api)
	conn, err := f.Dial(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	if err := Answer(t.Context(), conn, strings.Fields(line), &out); err != nil {
		t.Fatalf("%s: %v", line, err)
	}
	return out.String()
}

func TestBanOverHTTPIsPermanent(t *testing.T) {
	var got *pb.AddBanRequest
	api := &clitest.API{}
	api.AddBanFunc = func(r *pb.AddBanRequest) (*pb.AddBanResponse, error) {
		got = r
		return &pb.AddBanResponse{}, nil
	}
	answerWith(t, api, "ban add client-id=x")
	if got.GetClientId() != "x" || got.GetExpiresAt() != nil {
		t.Errorf("a ban without --for became %v", got)
	}
}

// Over HTTP, a command that would never end stops after ten seconds. A list of past events is never cut short.
func TestOnlyEndlessCommandsStopOverHTTP(t *testing.T) {
	const slow = time.Minute
	for line, want := range map[string]time.Duration{
		"events":                   slow,
		"events --follow":          10 * time.Second,
		"events --follow --for=3s": 3 * time.Second,
		"trace client client-id=x": 10 * time.Second,
	} {
		synctest.Test(t, func(t *testing.T) {
			api := &clitest.API{}
			api.TraceClientFunc = func(*pb.TraceClientRequest, func(*pb.TraceClientResponse)) error {
				time.Sleep(slow)
				return nil
			}
			api.WatchEventsFunc = func(*pb.WatchEventsRequest, func(*pb.WatchEventsResponse)) error {
				time.Sleep(slow)
				return nil
			}
			began := time.Now()
			answerWith(t, api, line)
			if took := time.Since(began); took != want {
				t.Errorf("%s ended after %v, want %v", line, took, want)
			}
			time.Sleep(slow) // until the API has returned
		})
	}
}

// Every command and flag is available over HTTP unless it is named here.
func TestEveryCommandIsDecidedForHTTP(t *testing.T) {
	local := []string{"bench", "completion", "context", "help", "login", "logout", "migrate", "node profile", "node report", "node upgrade", "version"}
	local = append(local, "user add", "user passwd", "user import", "export", "diff", "apply") // they use files or standard streams
	local = append(local, "console", "doctor", "pub", "sub")                                   // they are in the REST API instead
	local = append(local, "backup", "restore")                                                 // they use files
	local = append(local, "group work")                                                        // it runs programs
	local = append(local, "cluster check-upgrade")                                             // it belongs to a newer release than the broker
	var visit func(*cobra.Command)
	visit = func(cmd *cobra.Command) {
		for _, sub := range cmd.Commands() {
			visit(sub)
		}
		path := cmp.Or(command.SameAs(cmd), pathOf(cmd))
		isAllowed := command.IsAllowedOverHTTP(cmd)
		isLocal := slices.ContainsFunc(local, func(prefix string) bool { return strings.HasPrefix(path+" ", prefix+" ") })
		if cmd.Runnable() && !command.IsGroup(cmd) && isAllowed == isLocal {
			t.Errorf("%q must either have command.MarkHTTP or be listed in this test", path)
		}
		if !isAllowed {
			return
		}
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
			readsFile := slices.Contains([]string{"headers-file", "secret-file", "sql-file", "url-file"}, f.Name)
			if readsFile && command.IsFlagAllowedOverHTTP(f) {
				t.Errorf("%s --%s would read a file of the broker", path, f.Name)
			}
			if !command.IsFlagAllowedOverHTTP(f) && !readsFile && f.Name != "watch" && f.Name != "delay" { // both wait outside the limits of the admin API
				t.Errorf("%s --%s is refused over HTTP; pass it to command.MarkHTTP if it only calls the admin API", path, f.Name)
			}
			if cmd.Root().PersistentFlags().Lookup(f.Name) != nil && !slices.Contains([]string{"address", "key", "timeout"}, f.Name) {
				t.Errorf("%s --%s hides a flag of the program; see takeConnectionFlags", path, f.Name)
			}
		})
	}
	visit(Tree())
}

func BenchmarkAnswer(b *testing.B) {
	f, _, _ := clitest.Factory(b, &clitest.API{PingFunc: func() (*pb.PingNodeResponse, error) { return &pb.PingNodeResponse{Ready: true}, nil }})
	conn, err := f.Dial(b.Context())
	if err != nil {
		b.Fatal(err)
	}
	for b.Loop() {
		if err := Answer(b.Context(), conn, []string{"node", "ping"}, io.Discard); err != nil {
			b.Fatal(err)
		}
	}
}
