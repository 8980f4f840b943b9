package groupstats

import (
	"strings"
	"testing"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

func TestStateOfASink(t *testing.T) {
	running := &pb.SinkRunner{State: "running", Error: "bad row", ErrorSeconds: 1}
	down := &pb.SinkRunner{State: "unavailable", Error: "wrong password", ErrorSeconds: 9}
	for name, c := range map[string]struct {
		runners                []*pb.SinkRunner
		isPaused, isFullOfDead bool
		state, cause, findings string
	}{
		"running":      {runners: []*pb.SinkRunner{running}, state: "running", cause: "bad row (1 s ago)", findings: "steady"},
		"starting":     {runners: []*pb.SinkRunner{{State: "starting"}}, state: "starting", findings: "no_members steady"},
		"one node":     {runners: []*pb.SinkRunner{running, down}, state: "degraded", cause: "wrong password", findings: "sink_unavailable"},
		"all nodes":    {runners: []*pb.SinkRunner{down, down}, state: "unavailable", cause: "wrong password", findings: "sink_unavailable"},
		"paused":       {runners: []*pb.SinkRunner{down}, isPaused: true, state: "paused", cause: "wrong password", findings: "paused steady"},
		"dead letters": {runners: []*pb.SinkRunner{running}, isFullOfDead: true, state: "stopped", cause: "has stopped", findings: "dead_letters_full steady"},
	} {
		g := Sum([]*pb.Group{{
			SinkType: "http", SinkRunners: c.runners, InFlight: 1, Settings: &pb.GroupSettings{Paused: &c.isPaused},
			Partitions: []*pb.GroupPartition{{DeadLettersFull: c.isFullOfDead}},
		}}, false)[0]
		var kinds []string
		for _, f := range g.GetVerdict() {
			kinds = append(kinds, f.GetKind())
		}
		if state, cause := SummarizeSink(g); state != c.state || !strings.Contains(cause, c.cause) || strings.Join(kinds, " ") != c.findings {
			t.Errorf("%s: the state is %s, with the error %q and the findings %v", name, state, cause, kinds)
		}
	}
}

func TestJobsWithoutADeclarationPointToALostSink(t *testing.T) {
	f := Sum([]*pb.Group{{Name: "s", Topic: "t", Waiting: 3}}, false)[0].GetVerdict()[0]
	if !f.GetIsProblem() || !strings.Contains(f.GetText(), "does not keep new messages") || f.GetSteps()[1].GetKind() != "sink add" {
		t.Errorf("the finding is %v", f)
	}
}

func TestOnlyNewDeadLettersAreAProblem(t *testing.T) {
	for seconds, want := range map[float64]bool{0: true, recentSeconds: false} {
		if f := judgeDeadLetters(&pb.Group{DeadLetters: 1, LastDeadSeconds: &seconds}); f.GetIsProblem() != want {
			t.Errorf("after %v seconds the finding is %v", seconds, f)
		}
	}
}

func TestSinkWhoseAttemptsAllFailIsNotRunning(t *testing.T) {
	for name, c := range map[string]struct {
		retrying     int64
		failing      float64
		otherSuccess *float64
		want         string
	}{
		"no success":           {8, 60, nil, "failing"},
		"an earlier success":   {8, 60, new(90.0), "failing"},
		"the other node works": {8, 60, new(1.0), "running"},
		"a first failure":      {8, 1, nil, "running"},
		"no job is left":       {0, 60, nil, "running"},
	} {
		g := &pb.Group{SinkType: "http", Retrying: c.retrying, SinkRunners: []*pb.SinkRunner{
			{State: "running", Error: "500", FailingSeconds: c.failing}, {State: "running", SuccessSeconds: c.otherSuccess},
		}}
		if got, _ := SummarizeSink(g); got != c.want {
			t.Errorf("%s: the state is %s, want %s", name, got, c.want)
		}
	}
}
