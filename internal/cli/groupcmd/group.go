// Package groupcmd implements the commands that show and control shared groups and their dead letters.
package groupcmd

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

// New returns the command "group".
func New(f *command.Factory) *cobra.Command {
	return command.NewGroup("group", "Watch and control shared subscriptions as work queues",
		"The members of a group subscribe to $share/NAME/TOPIC. Each message, called a job, goes to one of\n"+
			"them. A group that you declare with \"group add\" also collects jobs while it has no members, and has\n"+
			"its own limits. Any other group ends with its last subscription.",
		"  mqadmin group add name=billing topic=jobs/# max-messages=100000\n  mqadmin group show",
		newShow(f), newInspect(f), newAdd(f), newSet(f), newPause(f), newResume(f), newRelease(f), newMove(f), newCopy(f), newRead(f),
		newFind(f), newPurge(f), newDelete(f), newWait(f), newWork(f))
}

// target names a group.
type target struct{ name, topic, mountpoint string }

// listArgs returns the arguments name, topic and mountpoint. nameKey is the key of the first one.
func (t *target) listArgs(f *command.Factory, nameKey string) []kv.Arg {
	return []kv.Arg{
		{Key: nameKey, Usage: "name of the group", Value: &t.name, Required: true, Bare: true, Complete: completeNames(f)},
		{Key: "topic", Usage: "topic filter, if several groups have this name", Value: &t.topic},
		{Key: "mountpoint", Usage: "mountpoint of the group", Value: &t.mountpoint},
	}
}

func completeNames(f *command.Factory) func(context.Context) []string {
	return func(ctx context.Context) (names []string) {
		resp := command.Peek(ctx, f, pb.NewGroupServiceClient, pb.GroupServiceClient.ShowGroups, &pb.ShowGroupsRequest{Limit: math.MaxUint32})
		for _, g := range resp.GetGroups() {
			names = append(names, g.GetName())
		}
		return slices.Compact(names)
	}
}

// bindArgs adds arguments to a command, and allows them all in the HTTP API.
func bindArgs(cmd *cobra.Command, args ...kv.Arg) {
	kv.Bind(cmd, args...)
	var keys []string
	for _, a := range args {
		keys = append(keys, a.Key)
	}
	command.MarkHTTP(cmd, keys...)
}

func toArgKey(field string) string { return strings.ReplaceAll(field, "_", "-") }

func listSettingArgs(text *groupspec.Text) (args []kv.Arg) {
	for _, field := range text.Fields() {
		args = append(args, kv.Arg{Key: toArgKey(field.Key), Usage: field.Usage, Value: field.Value, Enum: field.Words})
	}
	return args
}

func parseSettings(text *groupspec.Text) (*pb.GroupSettings, error) {
	settings, err := text.Parse()
	return settings, explainFieldError(err)
}

func explainFieldError(err error) error {
	if e, ok := errors.AsType[*groupinfo.FieldError](err); ok {
		return command.Usage("%s %s", toArgKey(e.Field), e.Rule)
	}
	return err
}

func newAdd(f *command.Factory) *cobra.Command {
	var t target
	var text groupspec.Text
	cmd := &cobra.Command{
		Use:   "add",
		Short: "Declare a group that keeps its jobs without members",
		Long: "Declares the group $share/NAME/TOPIC. Workers subscribe as before, and need the same permissions. If\n" +
			"the group already has members, it keeps them and its jobs.\n\n" +
			"The limits apply to each node, which stores the jobs that its own clients publish. By default there\n" +
			"is no limit, overflow is refuse, and delivery-limit is 20. With refuse, a full group slows\n" +
			"publishers down and then refuses their messages, so it never drops a job that it has acknowledged.\n\n" +
			"By default a failed job waits for a second, and twice as long after each further failure. A job that\n" +
			"a worker rejects with an error code becomes a dead letter, unless you set on-reject=retry.\n\n" +
			"A job that may not have been done becomes a dead letter too: its QoS 2 worker was interrupted, or its\n" +
			"worker has subscribed with QoS 0. At max_dead_letters, the group stops until you replay or delete\n" +
			"some. With unconfirmed-overflow=drop_old, the oldest interrupted jobs are deleted instead.\n\n" +
			"With history=, the group has no workers. It keeps the messages for that time, as far as the disks\n" +
			"have room, for \"group copy\" and \"group read\". Only max-messages and max-bytes apply to it.",
		Example: "  mqadmin group add name=billing topic=jobs/#\n  mqadmin group add name=mail topic=mail/+ max-bytes=500MB ack-timeout=5m delivery-limit=3\n" +
			"  mqadmin group add name=sync topic=sync/# retry-delay=5s max-retry-delay=10m on-reject=retry\n" +
			"  mqadmin group add name=history topic=jobs/# history=7d",
		RunE: func(cmd *cobra.Command, _ []string) error {
			settings, err := parseSettings(&text)
			if err != nil {
				return err
			}
			return command.Do(cmd.Context(), f, "Done", pb.NewGroupServiceClient, pb.GroupServiceClient.AddGroup,
				&pb.AddGroupRequest{Name: t.name, Topic: t.topic, Mountpoint: t.mountpoint, Settings: settings})
		},
	}
	args := t.listArgs(f, "name")
	args[1].Usage, args[1].Required = "topic filter of the jobs", true
	bindArgs(cmd, append(args, listSettingArgs(&text)...)...)
	command.MarkChanging(cmd)
	return cmd
}

func newSet(f *command.Factory) *cobra.Command {
	var t target
	var newTopic string
	var text groupspec.Text
	cmd := &cobra.Command{
		Use:   "set",
		Short: "Change the settings of a declared group",
		Long: "Changes the given settings on all nodes, and keeps the others. \"group inspect\" shows the present ones.\n\n" +
			"A shorter message-expiry also drops the jobs that are already older. --dry-run gives their number.\n\n" +
			"new-topic changes the topic of a group or sink, without losing or repeating a job. The backlog moves\n" +
			"along, as far as it matches. MQTT workers must then subscribe to the new topic.",
		Example: "  mqadmin group set name=billing max-messages=500000 ack-timeout=2m\n  mqadmin group set name=billing new-topic=invoices/#",
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch hasSettings := text != (groupspec.Text{}); {
			case newTopic != "" && hasSettings:
				return command.Usage("new-topic cannot be combined with settings; change them with a second command")
			case newTopic != "":
				return command.Do(cmd.Context(), f, "Done", pb.NewGroupServiceClient, pb.GroupServiceClient.SetGroup,
					&pb.SetGroupRequest{Name: t.name, Topic: t.topic, Mountpoint: t.mountpoint, NewTopic: newTopic})
			case !hasSettings:
				return command.Usage("give at least one setting, such as max-messages=100000")
			}
			settings, err := parseSettings(&text)
			if err != nil {
				return err
			}
			return setGroup(cmd.Context(), f, t, settings)
		},
	}
	args := append(t.listArgs(f, "name"), kv.Arg{Key: "new-topic", Usage: "topic filter that replaces the present one", Value: &newTopic})
	bindArgs(cmd, append(args, listSettingArgs(&text)...)...)
	command.MarkChanging(cmd)
	return cmd
}

func setGroup(ctx context.Context, f *command.Factory, t target, settings *pb.GroupSettings) error {
	return command.Do(ctx, f, "Done", pb.NewGroupServiceClient, pb.GroupServiceClient.SetGroup,
		&pb.SetGroupRequest{Name: t.name, Topic: t.topic, Mountpoint: t.mountpoint, Settings: settings})
}

func newPause(f *command.Factory) *cobra.Command {
	return bindPause(f, true, &cobra.Command{
		Use:   "pause",
		Short: "Stop sending jobs to the members",
		Long: "Pauses a declared group, also across restarts. It still accepts jobs up to its limits, and members\n" +
			"can finish the jobs that they hold.",
		Example: "  mqadmin group pause name=billing",
	})
}

func newResume(f *command.Factory) *cobra.Command {
	return bindPause(f, false, &cobra.Command{
		Use:     "resume",
		Short:   "Send jobs to the members again",
		Long:    "Ends the pause of a declared group. The members receive the oldest jobs first.",
		Example: "  mqadmin group resume name=billing",
	})
}

func bindPause(f *command.Factory, isPaused bool, cmd *cobra.Command) *cobra.Command {
	var t target
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return setGroup(cmd.Context(), f, t, &pb.GroupSettings{Paused: &isPaused})
	}
	bindArgs(cmd, t.listArgs(f, "name")...)
	command.MarkChanging(cmd)
	return cmd
}

func newDelete(f *command.Factory) *cobra.Command {
	var t target
	cmd := &cobra.Command{
		Use:   "delete",
		Short: "Remove the declaration of a group",
		Long: "A group without members ends, and its jobs and dead letters are deleted. A group with members\n" +
			"continues as an undeclared group, and if it was paused, its members get the backlog. To keep the\n" +
			"jobs, first use \"group move\". The command needs a majority of the nodes.",
		Example: "  mqadmin group delete name=billing",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return jobChange{
				question: fmt.Sprintf("Delete the group %q?", t.name), isQuick: true,
				call: func(ctx context.Context, c pb.GroupServiceClient, isDryRun bool) (effectResponse, error) {
					return c.DeleteGroup(ctx, &pb.DeleteGroupRequest{Name: t.name, Topic: t.topic, Mountpoint: t.mountpoint, DryRun: isDryRun})
				},
			}.run(cmd.Context(), f)
		},
	}
	bindArgs(cmd, t.listArgs(f, "name")...)
	command.MarkDestructive(cmd)
	return cmd
}
