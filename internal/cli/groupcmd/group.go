// Package groupcmd implements the commands that show and control shared groups and their dead letters.
package groupcmd

import (
	"context"
	"math"
	"slices"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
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
