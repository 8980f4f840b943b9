// Package doctorcmd implements the commands that check a cluster: its health, and how an upgrade affects it.
package doctorcmd

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/manual"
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

// printParagraphs prints the problems for a person at a terminal.
func printParagraphs(f *command.Factory, problems []*pb.Problem) error {
	var b strings.Builder
	for _, p := range problems {
		writeParagraph(&b, f, f.Room(), severityOf(p), p)
	}
	_, err := io.WriteString(f.IO.Out, b.String())
	return err
}

// printNotes leaves the notes out of tables for scripts, which take each row for a problem.
func printNotes(f *command.Factory, notes []*pb.Problem) error {
	if len(notes) == 0 || f.OutputFormat() != output.Human || f.NoHeaders {
		return nil
	}
	var b strings.Builder
	for _, p := range notes {
		writeParagraph(&b, f, f.Room(), "note", p)
	}
	_, err := io.WriteString(f.IO.Out, b.String())
	return err
}

// writeParagraph prints the details between the problem and its advice.
func writeParagraph(w io.Writer, f *command.Factory, room int, severity string, p *pb.Problem, details ...string) {
	const indent = "  "
	label := severity + ":"
	title := output.WrapMessage(label+" "+output.Escape(p.GetText()), room)
	fmt.Fprintln(w, f.Highlight(label, p.GetCritical())+strings.TrimPrefix(title, label))
	for _, text := range append(details, remedy.ReadExplanation(p)) {
		if text != "" {
			fmt.Fprintln(w, output.Fill(indent, output.Escape(text), indent, room))
		}
	}
	if lines := remedy.ListCommands(p); lines != nil {
		fmt.Fprintln(w)
		for _, line := range lines {
			fmt.Fprintln(w, output.WrapCommand(indent+indent, output.Escape(line), room))
		}
		fmt.Fprintln(w)
	}
	if p.GetManual() != "" {
		opener := manual.ParseReference(p.GetManual()).Command(f.Name)
		fmt.Fprintln(w, output.Wrap(indent+"Read more: "+output.Escape(opener), room))
	}
	fmt.Fprintln(w)
}

// The exit codes of Nagios plugins.
const (
	nagiosOK = iota
	nagiosWarning
	nagiosCritical
	nagiosUnknown
)

func nameState(code int) string { return []string{"OK", "WARNING", "CRITICAL", "UNKNOWN"}[code] }

// escapeNagios keeps a text on its line and out of the performance data, which begins with |.
func escapeNagios(s string) string { return output.Escape(strings.ReplaceAll(s, "|", "/")) }

// IsNagiosCheck reports whether a command line, which may not parse, asks for the behavior of a Nagios plugin.
func IsNagiosCheck(cmd *cobra.Command, words []string) bool {
	flag := cmd.Flags().Lookup("nagios")
	return flag != nil && (flag.Value.String() == "true" || slices.Contains(words, "--nagios"))
}

// ReportToNagios returns the plugin's exit code for a failure. If the check has no result, it prints the status line.
func ReportToNagios(f *command.Factory, failure *command.Failure) int {
	code := nagiosUnknown
	switch {
	case failure.Reason == command.ReasonCheckFailed:
		return failure.Code
	case failure.Code == command.ExitUnreachable, failure.Code == command.ExitTimeout:
		code = nagiosCritical
	}
	if !f.IsAPIFormat() {
		fmt.Fprintf(f.IO.Out, "MQADMIN %s - %s\n", nameState(code), escapeNagios(strings.TrimPrefix(failure.Message, "doctor: ")))
	}
	return code
}

// printNagios prints a status line with performance data, and then one line for each problem.
func printNagios(f *command.Factory, r *pb.CheckClusterResponse) (err error) {
	code, text := nagiosOK, summarize(r)
	switch problems := r.GetProblems(); {
	case len(problems) > 0 && problems[0].GetCritical():
		code, text = nagiosCritical, problems[0].GetText()
	case len(problems) > 0:
		code, text = nagiosWarning, problems[0].GetText()
	}
	if !f.IsAPIFormat() {
		w := bufio.NewWriter(f.IO.Out) // a terminal gets the same lines as Nagios
		fmt.Fprintf(w, "MQADMIN %s - %s | problems=%d running=%d;;;0;%d paths=%d;;;0;%d\n", nameState(code), escapeNagios(text),
			len(r.GetProblems()), r.GetRunning(), r.GetNodes(), r.GetPathsWorking(), r.GetPathsTested())
		for _, p := range r.GetProblems() {
			fmt.Fprintf(w, "%s: %s\n", severityOf(p), escapeNagios(p.GetText()))
		}
		err = w.Flush()
	}
	if err != nil || code == nagiosOK {
		return err
	}
	return &command.Failure{
		Code: code, Reason: command.ReasonCheckFailed, Message: "the status is " + nameState(code), Hint: "for details, run: " + f.Name + " doctor",
	}
}

// timeoutFlag is the program's --timeout, but also accepts a number of seconds, as Nagios plugins do.
type timeoutFlag struct{ value *time.Duration }

func (timeoutFlag) String() string { return "" }
func (timeoutFlag) Type() string   { return "seconds" }

func (t timeoutFlag) Set(text string) (err error) {
	if _, err := strconv.Atoi(text); err == nil {
		text += "s"
	}
	if *t.value, err = human.ParseDuration(text); err != nil || *t.value <= 0 {
		return errors.New("expected a positive number of seconds, or a duration such as 30s")
	}
	return nil
}
