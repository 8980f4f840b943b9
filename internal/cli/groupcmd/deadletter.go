package groupcmd

import (
	"fmt"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

// NewDeadLetter returns the command "dead-letter".
func NewDeadLetter(f *command.Factory) *cobra.Command {
	return command.NewGroup("dead-letter", "List, replay and delete the jobs that a group has given up",
		"A job becomes a dead letter when it reaches the delivery limit, a member rejects it, a session ends\n"+
			"with the job in flight at QoS 2, or you give it up with \"queue delete\".",
		"  mqadmin dead-letter show group=billing",
		newShowDead(f), newReplayDead(f), newDeleteDead(f))
}

// letters selects one or all dead letters of a group.
type letters struct {
	target
	id string
}

func (l *letters) bindArgs(f *command.Factory, cmd *cobra.Command) {
	bindArgs(cmd, append(l.listArgs(f, "group"), kv.Arg{Key: "id", Usage: "id of one dead letter (default: all)", Value: &l.id})...)
}

// findID returns nil if no id was given. The broker refuses an empty one.
func (l *letters) findID(cmd *cobra.Command) *string {
	if l.id == "" && !cmd.Flags().Changed("id") {
		return nil
	}
	return &l.id
}

func newShowDead(f *command.Factory) *cobra.Command {
	var l letters
	var p paging
	cmd := &cobra.Command{
		Use:   "show",
		Short: "List dead letters with reason, member and attempts",
		Long: "Lists the dead letters on all nodes, the oldest job first. A list has at most the first 1,024 bytes\n" +
			"of each payload. With id=, the command prints the whole payload.",
		Example: "  mqadmin dead-letter show group=billing",
		RunE:    func(cmd *cobra.Command, _ []string) error { return showDead(cmd, f, l, p) },
	}
	p.addFlags(cmd)
	l.bindArgs(f, cmd)
	command.MarkReading(cmd)
	command.MarkWide(cmd, "node", "accepted_at", "dead_at", "payload_size")
	return cmd
}

func showDead(cmd *cobra.Command, f *command.Factory, l letters, p paging) error {
	return listing[*pb.ShowDeadLettersResponse, *pb.GroupJob]{
		field: "dead_letters", none: "no dead letters were found", rowsOf: (*pb.ShowDeadLettersResponse).GetDeadLetters,
		columns: []string{"id", "node", "accepted_at", "dead_at", "reason", "member", "attempts", "topic", "payload_size", "payload"},
		fetch: func(limit uint32, token string) (*pb.ShowDeadLettersResponse, error) {
			return command.Ask(cmd.Context(), f, pb.NewGroupServiceClient, pb.GroupServiceClient.ShowDeadLetters,
				&pb.ShowDeadLettersRequest{Name: l.name, Topic: l.topic, Mountpoint: l.mountpoint, Id: l.id, Limit: limit, PageToken: token})
		},
		cellsOf: func(j *pb.GroupJob) []any {
			payload := j.GetPayload()
			if f.OutputFormat() == output.Human && l.id == "" {
				payload = shortenPayload(payload)
			}
			return []any{
				j.GetId(), j.GetNode(), output.Time(j.GetAcceptedAt()), output.Time(j.GetDeadAt()), j.GetReason(), j.GetMember(), j.GetAttempts(),
				j.GetTopic(), j.GetPayloadSize(), payload,
			}
		},
	}.printPages(cmd, f, p)
}

func newReplayDead(f *command.Factory) *cobra.Command {
	var l letters
	cmd := &cobra.Command{
		Use:   "replay",
		Short: "Turn dead letters into new jobs",
		Long: "Adds dead letters to their group as new jobs. Other subscribers do not receive them. A worker may\n" +
			"have processed a job before it became a dead letter, so a replay can repeat that work. If the group\n" +
			"is full, the remaining dead letters are kept.",
		Example: "  mqadmin dead-letter replay group=billing",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return changePartitions(cmd.Context(), f, pb.GroupServiceClient.ReplayDeadLetters,
				&pb.ReplayDeadLettersRequest{Name: l.name, Topic: l.topic, Mountpoint: l.mountpoint, Id: l.findID(cmd)})
		},
	}
	l.bindArgs(f, cmd)
	command.MarkChanging(cmd)
	return cmd
}

func newDeleteDead(f *command.Factory) *cobra.Command {
	var l letters
	cmd := &cobra.Command{
		Use:     "delete",
		Short:   "Discard dead letters permanently",
		Long:    "Deletes one dead letter, or all of a group. The count dead of \"group show\" does not change.",
		Example: "  mqadmin dead-letter delete group=billing",
		RunE: func(cmd *cobra.Command, _ []string) error {
			subject := "All dead letters"
			if l.id != "" {
				subject = "One dead letter"
			}
			if err := f.Confirm(fmt.Sprintf("%s of the group %q will be deleted. Continue?", subject, l.name)); err != nil {
				return err
			}
			return changePartitions(cmd.Context(), f, pb.GroupServiceClient.DeleteDeadLetters,
				&pb.DeleteDeadLettersRequest{Name: l.name, Topic: l.topic, Mountpoint: l.mountpoint, Id: l.findID(cmd)})
		},
	}
	l.bindArgs(f, cmd)
	command.MarkDestructive(cmd)
	return cmd
}
