package groupcmd

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

// NewDeadLetter returns the command "dead-letter".
func NewDeadLetter(f *command.Factory) *cobra.Command {
	return command.NewGroup("dead-letter", "List, replay and delete the jobs that a group has given up",
		"A job becomes a dead letter when it reaches the delivery limit, a member rejects it, a session ends\n"+
			"with the job in flight at QoS 2, or you give it up with \"group release\" or \"queue delete\".",
		"  mqadmin dead-letter show group=billing",
		newShowDead(f), newReplayDead(f), newDeleteDead(f))
}

const selectionHelp = "A dead letter is selected if it meets all given conditions. topic= identifies the group, and\n" +
	"message-topic= is a filter for the topics of the jobs. since= and until= apply to the time at which a\n" +
	"job became a dead letter. Each is a duration before now, such as 2h, or a time in RFC 3339.\n\n" +
	"outcome=failed selects the jobs that failed, or that no worker has got. With completed, the\n" +
	"worker completed the QoS 2 exchange on a later connection, so it has done the job unless it was\n" +
	"restarted in between. With unknown, the work may have been done."

// letters selects dead letters.
type letters struct {
	target
	id, reason, outcome, messageTopic, since, until string
}

func (l *letters) listArgs(f *command.Factory) []kv.Arg {
	return append(l.target.listArgs(f, "group"),
		kv.Arg{Key: "id", Usage: "id of one dead letter (default: all)", Value: &l.id},
		kv.Arg{Key: "reason", Usage: "why the job was given up", Value: &l.reason, Enum: groupinfo.Reasons()},
		kv.Arg{Key: "outcome", Usage: "what the broker knows about the last delivery", Value: &l.outcome, Enum: groupinfo.Outcomes()},
		kv.Arg{Key: "message-topic", Usage: "filter for the topic of the job", Value: &l.messageTopic},
		kv.Arg{Key: "since", Usage: "given up at this time or later, such as 2h or 2026-05-17T08:00:00Z", Value: &l.since},
		kv.Arg{Key: "until", Usage: "given up before this time", Value: &l.until})
}

func (l *letters) parseSelector() (groupspec.Selector, error) {
	s, err := groupspec.SelectorText{Reason: l.reason, Outcome: l.outcome, MessageTopic: l.messageTopic, Since: l.since, Until: l.until}.Parse(time.Now())
	if l.id != "" {
		s.ID = &l.id
	}
	return s, explainFieldError(err)
}

func newReplayDead(f *command.Factory) *cobra.Command {
	var l letters
	cmd := &cobra.Command{
		Use:   "replay",
		Short: "Turn dead letters into new jobs",
		Long: "Adds dead letters to their group as new jobs. Other subscribers do not receive them. A worker may\n" +
			"have processed a job before it became a dead letter, so a replay can repeat that work. A dead letter\n" +
			"whose message has expired is skipped and kept.\n\n" +
			"If the group is full, the command waits for room as long as the group has workers. There is no time\n" +
			"limit, unless you set --timeout. If the command stops early, it says how many dead letters are left.\n\n" + selectionHelp,
		Example: "  mqadmin dead-letter replay group=billing outcome=failed\n  mqadmin dead-letter replay group=billing reason=rejected since=2h",
		RunE: func(cmd *cobra.Command, _ []string) error {
			s, err := l.parseSelector()
			if err != nil {
				return err
			}
			return jobChange{
				unchanged: "Nothing was replayed", reason: "no dead letter that can be replayed was found",
				call: func(ctx context.Context, c pb.GroupServiceClient, isDryRun bool) (effectResponse, error) {
					return c.ReplayDeadLetters(ctx, &pb.ReplayDeadLettersRequest{
						Name: l.name, Topic: l.topic, Mountpoint: l.mountpoint, DryRun: isDryRun,
						Id: s.ID, Reason: s.Reason, Outcome: s.Outcome, MessageTopic: s.MessageTopic, Since: s.Since, Until: s.Until,
					})
				},
			}.run(cmd.Context(), f)
		},
	}
	bindArgs(cmd, l.listArgs(f)...)
	command.MarkChanging(cmd)
	return cmd
}

func newDeleteDead(f *command.Factory) *cobra.Command {
	var l letters
	cmd := &cobra.Command{
		Use:     "delete",
		Short:   "Discard dead letters permanently",
		Long:    "Deletes the selected dead letters, or all of a group. The count dead of \"group show\" does not change.\n\n" + selectionHelp,
		Example: "  mqadmin dead-letter delete group=billing\n  mqadmin dead-letter delete group=billing message-topic=jobs/test/# until=7d",
		RunE: func(cmd *cobra.Command, _ []string) error {
			s, err := l.parseSelector()
			if err != nil {
				return err
			}
			change := jobChange{
				question: fmt.Sprintf("Delete all dead letters of the group %q?", l.name),
				call: func(ctx context.Context, c pb.GroupServiceClient, isDryRun bool) (effectResponse, error) {
					return c.DeleteDeadLetters(ctx, &pb.DeleteDeadLettersRequest{
						Name: l.name, Topic: l.topic, Mountpoint: l.mountpoint, DryRun: isDryRun,
						Id: s.ID, Reason: s.Reason, Outcome: s.Outcome, MessageTopic: s.MessageTopic, Since: s.Since, Until: s.Until,
					})
				},
			}
			if !s.IsEmpty() {
				change.question = fmt.Sprintf("Delete the selected dead letters of the group %q?", l.name)
				change.unchanged, change.reason = "Nothing was deleted", "no dead letter matches"
			}
			return change.run(cmd.Context(), f)
		},
	}
	bindArgs(cmd, l.listArgs(f)...)
	command.MarkDestructive(cmd)
	return cmd
}
