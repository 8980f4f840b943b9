// Package doctorcmd implements the commands that check a cluster: its health, and how an upgrade affects it.
package doctorcmd

import (
	"cmp"
	"fmt"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

// New returns the command "doctor".
func New(f *command.Factory) *cobra.Command {
	var nagios bool
	cmd := &cobra.Command{
		Use:   "doctor",
		Short: "Check the health of the cluster",
		Long: "Lists the problems that the web console shows, such as nodes that are down, full disks and expiring\n" +
			"certificates. The command also sends a test message between every pair of nodes. A difference of\n" +
			"more than one second between the clocks of two nodes is reported as a problem. The command also\n" +
			"reports settings that differ between nodes, or that differ from a node's configuration file, and\n" +
			"ACL rules that probably do not have the intended effect.\n\n" +
			"Notes mention the losses of the last 30 days, and the dead letters of all groups. They do not change\n" +
			"the exit code. Of the machine-readable formats, only --format api includes them.\n\n" +
			"The command exits with code 8 if it finds a problem. With --nagios, the command behaves like a\n" +
			"Nagios plugin. The Nagios exit codes are 0 (OK), 1 (warning), 2 (critical, which includes a broker\n" +
			"that does not respond) and 3 (wrong arguments or missing permissions).",
		Example: "  mqadmin doctor\n  mqadmin doctor --nagios",
		Args:    kv.NoWords,
		RunE: func(cmd *cobra.Command, _ []string) error {
			resp, err := command.Ask(cmd.Context(), f, pb.NewDoctorServiceClient, pb.DoctorServiceClient.CheckCluster, &pb.CheckClusterRequest{})
			if err != nil {
				return err
			}
			if nagios {
				return printNagios(f, resp)
			}
			return printProblems(f, resp)
		},
	}
	cmd.Flags().BoolVar(&nagios, "nagios", false, "use the output format and the exit codes of a Nagios plugin")
	cmd.Flags().VarP(timeoutFlag{&f.Timeout}, "timeout", "t", "maximum time to wait for the broker (default 10s)")
	return cmd
}

func severityOf(p *pb.Problem) string {
	if p.GetCritical() {
		return "critical"
	}
	return "warning"
}

func summarize(r *pb.CheckClusterResponse) string {
	return fmt.Sprintf("%d of %d nodes are running, and %d of %d test messages arrived", r.GetRunning(), r.GetNodes(), r.GetPathsWorking(), r.GetPathsTested())
}

func printProblems(f *command.Factory, r *pb.CheckClusterResponse) error {
	if len(r.GetProblems()) == 0 && f.OutputFormat() == output.Human {
		return cmp.Or(printNotes(f, r.GetNotes()), f.Done("No problems found: "+summarize(r)))
	}
	printAll := printTable
	if f.IsForTerminal() {
		printAll = printParagraphs
	}
	if err := cmp.Or(printAll(f, r.GetProblems()), printNotes(f, r.GetNotes())); err != nil || len(r.GetProblems()) == 0 {
		return err
	}
	return command.CheckFailed("found " + human.Count(len(r.GetProblems()), "problem") + "; " + summarize(r))
}

func printTable(f *command.Factory, problems []*pb.Problem) error {
	t := f.Table("severity", "check", "problem", "help", "manual")
	for _, p := range problems {
		if err := t.Row(severityOf(p), p.GetCheck(), p.GetText(), remedy.JoinAdvice(p), p.GetManual()); err != nil {
			return err
		}
	}
	return t.Close()
}
