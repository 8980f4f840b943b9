package doctor

import (
	"context"
	"slices"
	"strings"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
	"github.com/mqadmin/mqadmin/internal/base/human"
)

func (e *examination) checkConfig(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 2*stepTimeout)
	defer cancel()
	diff, err := pb.NewConfigServiceClient(e.conn).DiffConfig(ctx, &pb.DiffConfigRequest{})
	if err != nil {
		e.addFailure(finding.ConfigUnchecked, "config", "The configuration could not be compared", err)
		return
	}
	var keys []string
	for _, v := range diff.GetBetweenNodes() {
		keys = append(keys, v.GetKey())
	}
	if keys != nil {
		e.addConfigProblem(finding.ConfigDiffers, "Settings differ between nodes: "+strings.Join(slices.Compact(keys), ", "),
			"Give each of them the same value on all nodes. To see the values, run:", "mqadmin config diff")
	}
	for _, node := range e.running {
		e.checkFile(node, diff.GetAgainstFile())
	}
	for _, f := range diff.GetFailures() {
		if slices.Contains(e.running, f.GetNode()) {
			e.addConfigProblem(finding.ConfigUnchecked, "The configuration file of "+f.GetNode()+" could not be checked",
				"Correct the file if it has a mistake, or the node will not start again. The error was: "+f.GetMessage(), "")
		}
	}
}

// checkFile reports the changes in a node's configuration file that are not in effect. A change at run time is intended.
func (e *examination) checkFile(node string, differences []*pb.FileDifference) {
	var keys []string
	needsRestart, needsRotation := false, false
	for _, d := range differences {
		if d.GetNode() == node && !strings.HasPrefix(d.GetNeeds(), "reset") {
			keys = append(keys, d.GetKey())
			needsRestart = needsRestart || d.GetNeeds() == "restart"
			needsRotation = needsRotation || d.GetNeeds() == "cookie rotate"
		}
	}
	var help, command string
	switch {
	case keys == nil:
		return
	case needsRotation: // first, because a restart with another cookie would split the cluster
		help, command = "Put the same cookie into the files of all nodes, then run:", "mqadmin cookie rotate"
	case !needsRestart:
		help, command = "To apply them, run:", "mqadmin config reload --node "+human.ShellQuote(node)
	case e.result.GetNodes() == 1:
		help = "Restart the broker to apply them."
	default:
		help, command = "Restart the broker on that node when this command passes:", "mqadmin node safe-to-stop --wait --node "+human.ShellQuote(node)
	}
	e.addConfigProblem(finding.ConfigNotApplied, node+" has not applied changes in its configuration file: "+strings.Join(keys, ", "), help, command)
}

func (e *examination) addConfigProblem(kind finding.Kind, text, help, command string) {
	e.add(&pb.Problem{
		Kind: string(kind), Manual: remedy.Settings, Check: "config", Text: text, Help: strings.TrimSpace(help + " " + command), Command: command,
	})
}
