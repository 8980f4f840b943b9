package cli

import (
	"context"
	"errors"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/test/clitest"
)

// watched runs a command with --watch on a terminal with the given number of lines and returns the
// screen of each round. round returns the answer to the n-th call.
func watched(t *testing.T, line string, height int, rounds int, round func(n int) (*pb.ShowClusterResponse, error)) []string {
	t.Helper()
	ctx, cancel := context.WithCancelCause(t.Context())
	calls := 0
	f, stdout, stderr := clitest.Factory(t, &clitest.API{ShowClusterFunc: func(*pb.ShowClusterRequest) (*pb.ShowClusterResponse, error) {
		if calls++; calls > rounds {
			cancel(errors.New("interrupt signal received"))
		}
		return round(calls)
	}})
	f.Globals = command.Globals{}
	f.IO.OutTTY, f.IO.ErrTTY, f.IO.Size = true, true, func() (int, int) { return 0, height }
	if code := execute(ctx, f, append(strings.Fields(line), "--watch=1ms", "--color=never")); code != 0 {
		t.Fatalf("exit %d: %s", code, stderr)
	}
	if stderr.Len() > 0 {
		t.Errorf("drawn over by the next round: %q", stderr)
	}
	plain := strings.NewReplacer("\x1b[K", "", "\x1b[J", "", "\x1b[?7l", "", "\x1b[?7h", "").Replace(stdout.String())
	return strings.Split(plain, "\x1b[H")[1:]
}

func TestWatchKeepsColumns(t *testing.T) {
	drawn := watched(t, "cluster show", 0, 3, func(n int) (*pb.ShowClusterResponse, error) {
		return &pb.ShowClusterResponse{HasQuorum: true, Members: []*pb.Member{
			{Node: "n1@h", Running: true, Sessions: new([]int64{5, 123_456_789, 7, 0}[n-1])},
		}}, nil
	})
	first := func(s string) string { return strings.SplitN(s, "\n", 2)[0] }
	if len(first(drawn[1])) <= len(first(drawn[0])) || first(drawn[2]) != first(drawn[1]) {
		t.Errorf("columns move:\n%s", strings.Join(drawn, "\n"))
	}
}

func TestWatchShowsNotesBelowTheResult(t *testing.T) {
	drawn := watched(t, "cluster show", 0, 2, func(n int) (*pb.ShowClusterResponse, error) {
		if n == 2 {
			return nil, status.Error(codes.Unavailable, "restarting")
		}
		return &pb.ShowClusterResponse{Node: "n1@h", Members: []*pb.Member{{Node: "n1@h", Running: true}}}, nil
	})
	if !strings.Contains(drawn[0], "| n1@h") || !strings.Contains(drawn[0], "\nwarning: n1@h cannot reach a majority") {
		t.Errorf("the first round has drawn\n%s", drawn[0])
	}
	if !strings.Contains(drawn[1], "| n1@h") || !strings.Contains(drawn[1], "\nerror: lost the connection to the broker: restarting") {
		t.Errorf("the round that failed has drawn\n%s", drawn[1])
	}
}

func TestWatchStaysOnTheScreen(t *testing.T) {
	resp := &pb.ShowClusterResponse{HasQuorum: true}
	for range 50 {
		resp.Members = append(resp.Members, &pb.Member{Node: "n", Running: true})
	}
	drawn := watched(t, "cluster show", 10, 1, func(int) (*pb.ShowClusterResponse, error) { return resp, nil })
	if n := strings.Count(drawn[0], "\n"); n != 9 || !strings.HasSuffix(drawn[0], "\n… 46 more lines\n") {
		t.Errorf("%d lines:\n%s", n, drawn[0])
	}
}

// TestClusterShowFits: 100 columns are enough, also with long names and in the
// states that occur; --wide and the formats for programs have all columns.
func TestClusterShowFits(t *testing.T) {
	api := &clitest.API{ShowClusterFunc: func(*pb.ShowClusterRequest) (*pb.ShowClusterResponse, error) {
		return &pb.ShowClusterResponse{HasQuorum: true, Members: []*pb.Member{{
			Node: "VerneMQ@192.168.100.123", Running: true, Role: pb.MemberRole_MEMBER_ROLE_NON_VOTER, Ready: new(false), Sessions: new(int64(1_000_000)),
			Applied: new(uint64(123_456_789)), Lag: new(uint64(0)), Version: "1.12.3", Address: "192.168.100.123:44053", Queued: new(int64(1_000_000)),
			Since: timestamppb.New(timestamppb.Now().AsTime()),
		}}}, nil
	}}
	for line, fits := range map[string]bool{"cluster show": true, "cluster show --wide": false, "cluster show -o csv": false} {
		f, stdout, _ := clitest.Factory(t, api)
		f.Globals = command.Globals{}
		if code := execute(t.Context(), f, strings.Fields(line)); code != 0 {
			t.Fatalf("%s: exit %d", line, code)
		}
		width := len(strings.SplitN(stdout.String(), "\n", 2)[0])
		if fits && width > 100 || fits != !strings.Contains(stdout.String(), "Applied") {
			t.Errorf("%s: %d columns\n%s", line, width, stdout)
		}
		if fits && !strings.Contains(stdout.String(), "\n| Node                    | Running | Role") {
			t.Errorf("%s does not begin with Node and Running:\n%s", line, stdout)
		}
	}
}

// TestWatchKeepsTheOrderOfColumns: the flags have the same effect in every round.
func TestWatchKeepsTheOrderOfColumns(t *testing.T) {
	ctx, cancel := context.WithCancelCause(t.Context())
	calls := 0
	f, stdout, _ := clitest.Factory(t, &clitest.API{ShowSessionsFunc: func(_ *pb.ShowSessionsRequest, send func(*pb.ShowSessionsResponse)) error {
		if calls++; calls > 2 {
			cancel(errors.New("interrupt signal received"))
		}
		send(&pb.ShowSessionsResponse{Rows: []*pb.SessionRow{{ClientId: new("a")}}, Summary: &pb.ShowSessionsSummary{}})
		return nil
	}})
	f.Globals = command.Globals{}
	if code := execute(ctx, f, []string{"session", "show", "--watch=1ms"}); code != 0 {
		t.Fatalf("exit %d", code)
	}
	rounds := strings.Split(stdout.String(), "\n\n")
	if len(rounds) != 2 || rounds[1] != rounds[0]+"\n" {
		t.Errorf("the rounds differ:\n%s", stdout)
	}
}
