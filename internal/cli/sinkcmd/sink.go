// Package sinkcmd implements the commands that define, show and test sinks.
package sinkcmd

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
)

// New returns the command "sink".
func New(f *command.Factory) *cobra.Command {
	return command.NewGroup("sink", "Deliver messages to PostgreSQL, Kafka or a web service",
		"A sink is a declared group whose jobs the broker itself writes to a target. A job is complete only\n"+
			"when the target has committed it. During an outage the jobs wait, and use up no attempts.\n\n"+
			"The group has the name and the topic of the sink, so \"group wait\", \"group purge\", \"group move\" and\n"+
			"\"dead-letter\" apply to it. Clients cannot subscribe to it.",
		"  mqadmin sink add name=orders topic=orders/# type=http url=https://example.com/in\n  mqadmin sink show",
		newShow(f), newInspect(f), newAdd(f), newSet(f), newTest(f), newPause(f), newResume(f), newDelete(f))
}

// target names a sink.
type target struct{ name, topic, mountpoint string }

func (t *target) listArgs(f *command.Factory) []kv.Arg {
	return []kv.Arg{
		{Key: "name", Usage: "name of the sink", Value: &t.name, Required: true, Bare: true, Complete: completeNames(f)},
		{Key: "topic", Usage: "topic filter, if several sinks have this name", Value: &t.topic},
		{Key: "mountpoint", Usage: "mountpoint of the sink", Value: &t.mountpoint},
	}
}

func completeNames(f *command.Factory) func(context.Context) []string {
	return func(ctx context.Context) (names []string) {
		for _, s := range command.Peek(ctx, f, pb.NewSinkServiceClient, pb.SinkServiceClient.ShowSinks, &pb.ShowSinksRequest{}).GetSinks() {
			names = append(names, s.GetName())
		}
		return slices.Compact(names)
	}
}

// bindArgs adds arguments to a command. The HTTP API gets all except fileArgs, with which it would read the files of the broker.
func bindArgs(cmd *cobra.Command, args []kv.Arg, fileArgs ...kv.Arg) {
	kv.Bind(cmd, slices.Concat(args, fileArgs)...)
	var keys []string
	for _, a := range args {
		keys = append(keys, a.Key)
	}
	command.MarkHTTP(cmd, keys...)
}
