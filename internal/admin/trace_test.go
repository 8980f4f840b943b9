package admin

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/trace"
)

// fakeTraces is a member where the client has so many connections.
type fakeTraces struct {
	existing int
	fail     atomic.Int32 // so many calls
	end      chan struct{}
	packet   chan string
}

func (f *fakeTraces) Run(ctx context.Context, _ trace.Options, emit func(trace.Event) error) error {
	if f.fail.Add(-1) >= 0 {
		return errors.New("not today")
	}
	if err := emit(trace.Event{Text: fmt.Sprint(f.existing, " connections"), Existing: &f.existing}); err != nil {
		return err
	}
	for {
		select {
		case p := <-f.packet:
			if err := emit(trace.Event{Text: p}); err != nil {
				return err
			}
		case <-f.end:
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func (f *fakeTraces) StopAll() int { return 0 }

func (f *fakeTraces) CountRunning() int { return 0 }

func newFakeTraces(existing int) *fakeTraces {
	return &fakeTraces{existing: existing, end: make(chan struct{}), packet: make(chan string)}
}

// A trace shows the events of all members, reports once that the client is nowhere, names members
// without a trace and queries them again, and ends with any of them.
func TestATraceRunsOnAllMembers(t *testing.T) {
	for name, c := range map[string]struct {
		here, there int
		fails       int32
		want        []string
	}{
		"nowhere":             {0, 0, 0, []string{"0 connections"}},
		"elsewhere":           {0, 2, 0, []string{"n2: 2 connections"}},
		"here":                {1, 0, 0, []string{"1 connections"}},
		"a member that fails": {0, 0, 1, []string{"n2: Cannot trace on n2 at the moment: not today", "0 connections", "n2: Tracing has started on n2"}},
	} {
		t.Run(name, func(t *testing.T) {
			here, there := newFakeTraces(c.here), newFakeTraces(c.there)
			there.fail.Store(c.fails)
			n2 := start(t, &fake{}, func(c *Config) { c.Traces = there }, as(memberID))
			conn := start(t, &fake{}, func(c *Config) { c.Traces, c.Peers = here, fakePeers{"n2": n2} }, as(adminID))
			stream, err := pb.NewTraceServiceClient(conn).TraceClient(t.Context(), &pb.TraceClientRequest{ClientId: "x"})
			if err != nil {
				t.Fatal(err)
			}
			read := func(want string) {
				t.Helper()
				e, err := stream.Recv()
				if err != nil {
					t.Fatalf("%v instead of %s", err, want)
				}
				if got := strings.TrimPrefix(e.GetNode()+": "+e.GetText(), "n1: "); got != want {
					t.Fatalf("%q, want %q", got, want)
				}
			}
			for _, want := range c.want {
				read(want)
			}
			there.packet <- "PINGREQ()"
			read("n2: PINGREQ()")
			here.packet <- "PINGRESP()"
			read("PINGRESP()")
			close(there.end)
			if _, err := stream.Recv(); !errors.Is(err, io.EOF) {
				t.Errorf("the end: %v", err)
			}
		})
	}
}

// This node refuses a second trace at once.
func TestATraceThatIsRefused(t *testing.T) {
	here := newFakeTraces(0)
	here.fail.Store(1)
	conn := start(t, &fake{}, func(c *Config) { c.Traces, c.Peers = here, fakePeers{"n2": nil} }, as(adminID))
	stream, err := pb.NewTraceServiceClient(conn).TraceClient(t.Context(), &pb.TraceClientRequest{ClientId: "x"})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := stream.Recv(); err == nil || !strings.Contains(err.Error(), "not today") {
		t.Error(err)
	}
}
