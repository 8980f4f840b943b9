package doctorcmd

import (
	"bufio"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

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
