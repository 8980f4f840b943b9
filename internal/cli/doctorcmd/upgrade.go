package doctorcmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/output"
	"github.com/mqadmin/mqadmin/internal/cli/upgradecheck"
)

// NewUpgradeCheck returns the command "cluster check-upgrade".
func NewUpgradeCheck(f *command.Factory) *cobra.Command {
	return &cobra.Command{
		Use:   "check-upgrade",
		Short: "List the changes of this release that affect the cluster",
		Long: "Run the mqadmin of the new release against the running cluster, before you install anything. The\n" +
			"command changes nothing. It names each changed default and upgrade step that applies, and says\n" +
			"what to do. Upgraded nodes are skipped.\n\n" +
			"A change is \"required\" if you have to act first, \"changed\" if the cluster will behave differently,\n" +
			"and \"possible\" if that depends on something that the cluster does not know. The command does not\n" +
			"see your scripts or Go programs.\n\n" +
			"The command exits with code 8 if a change is required, and with code 3 if a node did not answer.",
		Example: "  mqadmin cluster check-upgrade\n  mqadmin cluster check-upgrade --jq '.changes[].change'",
		Args:    kv.NoWords,
		RunE:    func(cmd *cobra.Command, _ []string) error { return checkUpgrade(cmd.Context(), f) },
	}
}

func checkUpgrade(ctx context.Context, f *command.Factory) error {
	cluster, err := upgradecheck.Read(command.Unrecorded(ctx), f)
	if err != nil {
		return err
	}
	findings := cluster.Check()
	setChanges(f, findings)
	if f.IsForPeople() {
		err = printChanges(f, findings, concludeUpgradeCheck(cluster))
	} else {
		err = printChangeTable(f, findings)
	}
	if err := cmp.Or(err, f.ReportFailures(cluster.Failures)); err != nil {
		return err
	}
	required := slices.DeleteFunc(findings, func(found upgradecheck.Finding) bool { return found.Level != upgradecheck.Required })
	if len(required) > 0 {
		return command.CheckFailed("take care of " + human.Count(len(required), "required change") + " before you upgrade")
	}
	return nil
}

// concludeUpgradeCheck returns the last paragraph of the report. It says which nodes are upgraded, and what remains to be done by hand.
func concludeUpgradeCheck(c *upgradecheck.Cluster) string {
	former, upgraded := c.ListRunning(upgradecheck.FromRelease), c.ListRunning(upgradecheck.ToRelease)
	var sentences []string
	if len(former) > 0 {
		sentences = append(sentences, fmt.Sprintf("Checked %s for the upgrade from %s to %s.",
			human.Count(len(former), "node"), upgradecheck.FromRelease, upgradecheck.ToRelease))
	}
	if len(upgraded) > 0 {
		sentences = append(sentences, fmt.Sprintf("The changes of %s are already in effect on %s.", upgradecheck.ToRelease, strings.Join(upgraded, ", ")))
	}
	switch {
	case len(former) > 0 || len(upgraded) == 0:
		sentences = append(sentences, "The cluster does not know your scripts, alerts, Helm values and Go programs.",
			`For those, read "Before you upgrade" in CHANGELOG.md.`)
	case c.IsFinalizePending(upgradecheck.ToRelease) && len(c.Failures) == 0: // a node that is down may have the former release
		sentences = append(sentences, `To complete the upgrade, run "mqadmin cluster finalize".`)
	}
	return strings.Join(sentences, " ")
}

// printChanges wraps its text also in a pipe, because the text is long enough for a pager.
func printChanges(f *command.Factory, findings []upgradecheck.Finding, conclusion string) error {
	var b strings.Builder
	room := cmp.Or(f.Room(), 80)
	for _, found := range findings {
		p := &pb.Problem{
			Text: found.Advice.GetText() + " [" + found.Name + "]", Critical: found.Level == upgradecheck.Required,
			Help: found.Advice.GetHelp(), Steps: found.Advice.GetSteps(), Manual: found.Advice.GetManual(),
		}
		writeParagraph(&b, f, room, string(found.Level), p, "Affects: "+found.SummarizeAffected())
	}
	_, err := io.WriteString(f.IO.Out, b.String()+output.Fill("", output.Escape(conclusion), "", room)+"\n")
	return err
}

func printChangeTable(f *command.Factory, findings []upgradecheck.Finding) error {
	t := f.Table("level", "change", "affected", "text", "help", "manual")
	for _, found := range findings {
		a := found.Advice
		if err := t.Row(string(found.Level), found.Name, found.SummarizeAffected(), a.GetText(), remedy.JoinAdvice(a), a.GetManual()); err != nil {
			return err
		}
	}
	return t.Close()
}

// setChanges gives --format api all affected names.
func setChanges(f *command.Factory, findings []upgradecheck.Finding) {
	changes := []map[string]any{}
	for _, found := range findings {
		a := found.Advice
		changes = append(changes, map[string]any{
			"level": found.Level, "change": found.Name, "affected": found.Affected, "text": a.GetText(), "help": a.GetHelp(),
			"commands": append([]string{}, remedy.ListCommands(a)...), "manual": a.GetManual(),
		})
	}
	f.SetField("changes", changes)
}
