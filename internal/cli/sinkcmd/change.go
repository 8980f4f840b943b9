package sinkcmd

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/textfile"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
)

func newAdd(f *command.Factory) *cobra.Command {
	var t target
	var s settings
	cmd := &cobra.Command{
		Use:   "add",
		Short: "Define a sink and its group",
		Long: "From now on, the cluster keeps each message that matches the topic until the target has it. The\n" +
			"command does not connect to the target, so follow it with \"sink test\".\n\n" +
			"A postgres sink creates its table and stores each message exactly once. With sql, it runs your\n" +
			"statement once for each message, with placeholders such as ${topic} and ${payload.value}. An http\n" +
			"sink posts each message at least once, signed as in Standard Webhooks if it has a secret. A kafka\n" +
			"sink produces each message at least once. Its URL has the form kafka://HOST:PORT,HOST:PORT, or with\n" +
			"TLS and a login kafkas://USER:PASSWORD@HOST:PORT?sasl=scram-sha-512.\n\n" +
			"The other keys are those of \"group add\", except that retry-delay is 1s and policy is by_topic\n" +
			"by default. Without max-messages or max-bytes, only the disk limits the backlog. If a declared group\n" +
			"has this name and topic and no members, the sink takes over its jobs.",
		Example: "  mqadmin sink add name=orders topic=orders/# type=http url=https://example.com/in\n" +
			"  mqadmin sink add name=archive topic=plant/# type=postgres url-file=db.url table=readings\n" +
			"  mqadmin sink add name=plant topic=plant/# type=kafka url-file=kafka.url kafka-topic=readings",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if s.target.URL == "" && s.urlFile == "" {
				return command.Usage("url or url-file is missing")
			}
			sink, group, err := s.parse(f)
			if err != nil {
				return err
			}
			return command.Do(cmd.Context(), f, "Done", pb.NewSinkServiceClient, pb.SinkServiceClient.AddSink,
				&pb.AddSinkRequest{Name: t.name, Topic: t.topic, Mountpoint: t.mountpoint, Settings: sink, Group: group})
		},
	}
	args := append(t.listArgs(f), s.listArgs()...)
	args[1].Usage = "topic filter of the messages"
	for i, a := range args {
		args[i].Required = a.Required || a.Value == &t.topic || a.Value == &s.target.Type
	}
	bindArgs(cmd, args, s.listFileArgs()...)
	command.MarkChanging(cmd)
	return cmd
}

func newSet(f *command.Factory) *cobra.Command {
	var t target
	var s settings
	var unset string
	cmd := &cobra.Command{
		Use:   "set",
		Short: "Change the target or the limits of a sink",
		Long: "Changes the given settings on all nodes, and keeps the others. The waiting jobs go to the new target.\n" +
			"The topic and the type cannot be changed.",
		Example: "  mqadmin sink set name=orders parallel=32 max-bytes=10GB",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if s == (settings{}) && unset == "" {
				return command.Usage("give at least one setting, such as url-file=FILE")
			}
			sink, group, err := s.parse(f)
			if err != nil {
				return err
			}
			if err := unsetSettings(sink, unset); err != nil {
				return err
			}
			return setSink(cmd.Context(), f, t, sink, group)
		},
	}
	args := slices.DeleteFunc(s.listArgs(), func(a kv.Arg) bool { return a.Value == &s.target.Type })
	args = append(args, kv.Arg{Key: "unset", Usage: "settings to remove, separated by commas: " + optionalKeys, Value: &unset})
	bindArgs(cmd, append(t.listArgs(f), args...), s.listFileArgs()...)
	command.MarkChanging(cmd)
	return cmd
}

const optionalKeys = "secret, headers, skip, ca-file, client-cert-file, client-key-file"

func unsetSettings(s *pb.SinkSettings, keys string) error {
	optional := map[string]**string{
		"secret": &s.Secret, "headers": &s.Headers, "skip": &s.Skip,
		"ca-file": &s.CaFile, "client-cert-file": &s.ClientCertFile, "client-key-file": &s.ClientKeyFile,
	}
	for _, key := range textfile.SplitList(keys) {
		switch value := optional[key]; {
		case value == nil:
			return command.Usage("unset accepts %s, but not %q", optionalKeys, key)
		case *value != nil && **value != "":
			return command.Usage("%s is both set and unset", key)
		default:
			*value = new("")
		}
	}
	return nil
}

func setSink(ctx context.Context, f *command.Factory, t target, sink *pb.SinkSettings, group *pb.GroupSettings) error {
	return command.Do(ctx, f, "Done", pb.NewSinkServiceClient, pb.SinkServiceClient.SetSink,
		&pb.SetSinkRequest{Name: t.name, Topic: t.topic, Mountpoint: t.mountpoint, Settings: sink, Group: group})
}

func newPause(f *command.Factory) *cobra.Command {
	return bindPause(f, true, &cobra.Command{
		Use:   "pause",
		Short: "Stop writing to the target",
		Long: "Each node gives its present writes five seconds to finish, and then closes its connections to the\n" +
			"target. The sink still collects jobs up to its limits. The pause also lasts across restarts.",
		Example: "  mqadmin sink pause name=orders",
	})
}

func newResume(f *command.Factory) *cobra.Command {
	return bindPause(f, false, &cobra.Command{
		Use:     "resume",
		Short:   "Write to the target again",
		Long:    "Ends the pause that \"sink pause\" began. After an outage, a sink continues without this command.",
		Example: "  mqadmin sink resume name=orders",
	})
}

func bindPause(f *command.Factory, isPaused bool, cmd *cobra.Command) *cobra.Command {
	var t target
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return setSink(cmd.Context(), f, t, nil, &pb.GroupSettings{Paused: &isPaused})
	}
	bindArgs(cmd, t.listArgs(f))
	command.MarkChanging(cmd)
	return cmd
}

func newDelete(f *command.Factory) *cobra.Command {
	var t target
	var keepJobs, discardJobs bool
	cmd := &cobra.Command{
		Use:   "delete",
		Short: "Remove a sink and its group",
		Long: "The command refuses while the sink has jobs or dead letters, or a node does not answer. Messages that\n" +
			"arrive at the moment of the deletion may not reach the target. The data in the target stays.\n\n" +
			"With --keep-jobs, the group stays declared, so that workers or another sink can take its jobs.\n" +
			"Otherwise the command needs a majority of the nodes.",
		Example: "  mqadmin sink delete name=orders\n  mqadmin sink delete name=orders --keep-jobs",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if keepJobs && discardJobs {
				return command.Usage("give either --keep-jobs or --discard-jobs, not both")
			}
			request := func(isDryRun bool) *pb.DeleteSinkRequest {
				return &pb.DeleteSinkRequest{Name: t.name, Topic: t.topic, Mountpoint: t.mountpoint, KeepJobs: keepJobs, DiscardJobs: discardJobs, DryRun: isDryRun}
			}
			if err := confirmDeletion(cmd.Context(), f, request(true)); err != nil {
				return err
			}
			return command.Do(cmd.Context(), f, "Done", pb.NewSinkServiceClient, pb.SinkServiceClient.DeleteSink, request(false))
		},
	}
	kv.Bind(cmd, t.listArgs(f)...)
	cmd.Flags().BoolVar(&keepJobs, "keep-jobs", false, "keep the group with its jobs and dead letters")
	cmd.Flags().BoolVar(&discardJobs, "discard-jobs", false, "also delete the jobs and dead letters")
	command.MarkHTTP(cmd, "name", "topic", "mountpoint", "keep-jobs", "discard-jobs")
	command.MarkDestructive(cmd)
	return cmd
}

// confirmDeletion puts the numbers of a dry run into the question.
func confirmDeletion(ctx context.Context, f *command.Factory, dryRun *pb.DeleteSinkRequest) error {
	if !f.AsksFirst() {
		return nil
	}
	preview, err := command.Ask(command.Unrecorded(ctx), f, pb.NewSinkServiceClient, pb.SinkServiceClient.DeleteSink, dryRun)
	if err != nil && !command.IsGoalReached(err) {
		return err
	}
	return f.ConfirmEffect(fmt.Sprintf("Delete the sink %q?", dryRun.GetName()), preview.GetEffect())
}
