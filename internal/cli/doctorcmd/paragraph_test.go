package doctorcmd

import (
	"strings"
	"testing"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/test/clitest"
)

func TestATerminalGetsParagraphs(t *testing.T) {
	const leave = "mqadmin cluster leave node=broker@mqtt-2.frankfurt.plant.example.com --accept-risk=quorum-loss"
	resp := &pb.CheckClusterResponse{Problems: []*pb.Problem{
		{
			Critical: true, Text: "broker@mqtt-2.frankfurt.plant.example.com has been down for 8 s, and has \x1b[31m jobs", Manual: remedy.NodeDown,
			Help: "Start the broker on that node. If all unreachable nodes are permanently lost, force a recovery. " + leave, Command: leave,
		},
		{Text: "A problem with a step", Help: "End the cordon.", Steps: []*pb.Step{remedy.UncordonNode.With()}, Manual: remedy.Cordoned},
		{Text: "A problem without advice"},
	}}
	var terminal, pipe strings.Builder
	for _, streams := range []command.IO{{Out: &terminal, OutTTY: true, Size: func() (int, int) { return 80, 24 }}, {Out: &pipe}} {
		if err := printProblems(&command.Factory{Name: "mqadmin", IO: streams}, resp); command.ExitCode(err) != command.ExitCheck {
			t.Errorf("got %v", err)
		}
	}
	clitest.Golden(t, "terminal.txt", terminal.String())
	if !strings.Contains(pipe.String(), "recovery. "+leave+" | "+remedy.NodeDown) || !strings.Contains(pipe.String(), "cordon. mqadmin node uncordon") {
		t.Errorf("a pipe gets no table:\n%s", &pipe)
	}
}
