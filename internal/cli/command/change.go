package command

import (
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/effect"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
)

// Counts has the numbers of things that a command has changed. As in pb.Effect, a key is a regular plural followed by a
// participle, such as listeners_stopped.
type Counts map[string]uint64

// Changed prints the result of a change. The message done goes to stdout, because scripts written for vmq-admin expect it there,
// and the numbers go to a terminal. In a dry run, the numbers are the result.
func (f *Factory) Changed(done string, c Counts) error {
	text := effect.Describe(c, f.DryRun)
	switch {
	case text == "":
		return f.Unchanged(done, "")
	case f.DryRun:
		f.SetChanged(true)
		return f.Done(text)
	}
	f.NoteChanges(c)
	return f.Done(done)
}

// Unchanged prints the result of a command that had nothing to do. The reason may be empty.
func (f *Factory) Unchanged(done, reason string) error {
	if f.SetChanged(false); reason != "" {
		reason = ": " + reason
	}
	switch {
	case f.MustChange && f.merged == nil && !f.IsAPIFormat(): // otherwise the command fails after it has printed its result
		return newUnchangedError(reason)
	case f.DryRun:
		return f.Done("Nothing would change" + reason)
	case reason == "":
		f.NoteChanges(nil)
	default:
		f.noteOfNode("note: nothing changed" + reason)
	}
	return f.Done(done)
}

// newUnchangedError returns the error of --must-change.
func newUnchangedError(suffix string) error {
	return &Failure{Code: ExitFailed, Reason: "NOTHING_TO_CHANGE", Message: "there is nothing to change" + suffix}
}

// NoteChanges writes the numbers of a change to stderr if that is a terminal, because cron mails whatever a job prints.
// A dry run always writes them. It is for commands that print their own result.
func (f *Factory) NoteChanges(c Counts) {
	text := effect.Describe(c, f.DryRun)
	if f.SetChanged(text != ""); text == "" {
		text = "note: " + Tense(f.DryRun, "nothing changed", "nothing would change")
	}
	if f.IO.ErrTTY || f.DryRun {
		f.noteOfNode(text)
	}
}

// noteOfNode writes a note, and adds the name of the node if the command runs on all nodes.
func (f *Factory) noteOfNode(text string) {
	if f.merged != nil {
		text += " (" + f.merged.node + ")"
	}
	f.Note("%s", text)
}

// PrintEffect prints the result of a call that reports its changes as an Effect. It returns err, unless that only says that
// the goal is already reached.
func (f *Factory) PrintEffect(done string, e *pb.Effect, err error) error {
	switch {
	case IsGoalReached(err) && !f.HTTP: // over HTTP, the error is the only place for the reason, and VerneMQ's API reports it too
		f.DropResponse()
		return f.Unchanged(done, status.Convert(err).Message())
	case err != nil:
		return err
	}
	f.NoteWarnings(e.GetWarnings())
	return f.Changed(done, e.GetCounts())
}

// PrintPartialEffect reports a call that has failed on some nodes. It writes the numbers even without a terminal, because the
// command has no other result.
func (f *Factory) PrintPartialEffect(e *pb.Effect, failures []*pb.NodeFailure) error {
	f.NoteChanges(e.GetCounts())
	if !f.IO.ErrTTY && !f.DryRun && e.GetChanged() {
		f.noteOfNode(effect.Describe(e.GetCounts(), false))
	}
	f.NoteWarnings(e.GetWarnings())
	return PartialFailures(failures)
}

// NoteWarnings writes the warnings of a response to stderr.
func (f *Factory) NoteWarnings(warnings []string) {
	for _, warning := range warnings {
		f.Note("warning: %s", warning)
	}
}

// NoteWait warns of work that waits for another node. line is the command that ends the wait, or "".
func (f *Factory) NoteWait(text, help, line string) {
	f.Note("warning: %s %s", text, help)
	if line != "" {
		f.Note("to end the wait, run: %s", line)
	}
}

// ConfirmEffect is Confirm with the numbers and warnings of a dry run.
func (f *Factory) ConfirmEffect(question string, preview *pb.Effect) error {
	f.NoteWarnings(preview.GetWarnings())
	if text := effect.Describe(preview.GetCounts(), true); text != "" {
		question = text + ". " + question
	}
	return f.Confirm(question)
}

// IsGoalReached reports whether err only says that a call had nothing to do.
func IsGoalReached(err error) bool {
	e := apierror.FromStatus(status.Convert(err))
	return e != nil && e.Metadata[apierror.GoalReached] != ""
}

// mistakenValue matches a list, a pattern of the shell, or a value that ends with white space.
var mistakenValue = regexp.MustCompile(`[,*]|\s$`)

// explainEmptySelection names a condition that may be why a command has changed nothing. It is no error, because a topic or a client id
// can have such characters, and a repeated command has to succeed.
func (f *Factory) explainEmptySelection(cmd *cobra.Command, words []string) {
	if cmd.Annotations[changing] == "" || slices.Contains([]string{"add", "set", "create"}, cmd.Name()) {
		return
	}
	words = slices.Clone(words)
	cmd.Flags().Visit(func(flag *pflag.Flag) { words = append(words, flag.Name+"="+flag.Value.String()) })
	for _, word := range words {
		key, value, _ := strings.Cut(word, "=")
		isCondition := slices.Contains([]string{"topic", "message-topic", "id", "user", "client_id"}, key) && !strings.HasPrefix(value, "~")
		if isCondition && mistakenValue.MatchString(value) {
			f.Note("warning: nothing was selected, and %q is compared as one text; it is no list, and * is no wildcard", value)
			return
		}
	}
}
