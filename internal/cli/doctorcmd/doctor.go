// Package doctorcmd implements the command that checks the health of a cluster.
package doctorcmd

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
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
			"reports settings that differ between nodes, or that differ from a node's configuration file.\n\n" +
			"The command exits with code 8 if it finds a problem. With --nagios, the command behaves like a\n" +
			"Nagios plugin. The Nagios exit codes are 0 (OK), 1 (warning), 2 (critical) and 3 (the check could\n" +
			"not run).",
		Example: "  mqadmin doctor\n  mqadmin doctor --nagios",
		Args:    kv.NoWords,
		RunE: func(cmd *cobra.Command, _ []string) error {
			resp, err := command.Ask(cmd.Context(), f, pb.NewDoctorServiceClient, pb.DoctorServiceClient.CheckCluster, &pb.CheckClusterRequest{})
			if nagios && !f.IsAPIFormat() {
				return printNagios(cmd.Context(), f, resp, err)
			}
			if err != nil {
				return err
			}
			return printProblems(f, resp)
		},
	}
	cmd.Flags().BoolVar(&nagios, "nagios", false, "use the output format and the exit codes of a Nagios plugin")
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
		return f.Done("No problems found: " + summarize(r))
	}
	t := f.Table("severity", "check", "problem", "help")
	for _, p := range r.GetProblems() {
		if err := t.Row(severityOf(p), p.GetCheck(), p.GetText(), p.GetHelp()); err != nil {
			return err
		}
	}
	if err := t.Close(); err != nil || len(r.GetProblems()) == 0 {
		return err
	}
	return command.CheckFailed("found " + command.Count(len(r.GetProblems()), "problem", "problems") + "; " + summarize(r))
}

// The exit codes of Nagios plugins.
const (
	nagiosOK = iota
	nagiosWarning
	nagiosCritical
	nagiosUnknown
)

// printNagios prints a status line with performance data, and then one line for each problem.
func printNagios(ctx context.Context, f *command.Factory, r *pb.CheckClusterResponse, failure error) error {
	clean := func(s string) string { return output.Escape(strings.ReplaceAll(s, "|", "/")) } // | begins the performance data
	code, text := nagiosOK, summarize(r)
	switch problems := r.GetProblems(); {
	case failure != nil:
		code, text = nagiosUnknown, command.Explain(ctx, failure, f.Name, "").Message
	case len(problems) > 0 && problems[0].GetCritical():
		code, text = nagiosCritical, problems[0].GetText()
	case len(problems) > 0:
		code, text = nagiosWarning, problems[0].GetText()
	}
	state := []string{"OK", "WARNING", "CRITICAL", "UNKNOWN"}[code]
	err := f.Lines(func(w io.Writer) {
		if fmt.Fprintf(w, "MQADMIN %s - %s", state, clean(text)); failure == nil {
			fmt.Fprintf(w, " | problems=%d running=%d;;;0;%d paths=%d;;;0;%d",
				len(r.GetProblems()), r.GetRunning(), r.GetNodes(), r.GetPathsWorking(), r.GetPathsTested())
		}
		fmt.Fprintln(w)
		for _, p := range r.GetProblems() {
			fmt.Fprintf(w, "%s: %s\n", severityOf(p), clean(p.GetText()))
		}
	})
	if err != nil || code == nagiosOK {
		return err
	}
	return &command.Failure{Code: code, Reason: "CHECK_FAILED", Message: "the status is " + state, Hint: "for details, run: " + f.Name + " doctor"}
}
