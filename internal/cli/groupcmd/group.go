// Package groupcmd implements the commands that show and control shared groups and their dead letters.
package groupcmd

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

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
		newShow(f), newInspect(f), newAdd(f), newSet(f), newPause(f), newResume(f), newPurge(f), newDelete(f), newWait(f))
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

// partitionChange is the response of a call that changes the partitions on all nodes.
type partitionChange interface {
	GetEffect() *pb.Effect
	GetFailures() []*pb.NodeFailure
}

// longestChange is a deadline for the broker, which ends a call without one after a minute.
const longestChange = 24 * time.Hour

// changePartitions makes such a call and prints its result. The default of --timeout does not apply, because a backlog may be large.
func changePartitions[Req any, Resp partitionChange](ctx context.Context, f *command.Factory,
	call func(pb.GroupServiceClient, context.Context, Req, ...grpc.CallOption) (Resp, error), req Req,
) error {
	ctx, cancel := f.LongContext(ctx)
	defer cancel()
	ctx, cancelCall := context.WithTimeout(ctx, longestChange)
	defer cancelCall()
	conn, err := f.Conn(ctx)
	if err != nil {
		return err
	}
	resp, err := call(pb.NewGroupServiceClient(conn), ctx, req)
	if partial := command.PartialFailures(resp.GetFailures()); partial != nil {
		f.NoteChanges(resp.GetEffect().GetCounts())
		return partial
	}
	return f.PrintEffect("Done", resp.GetEffect(), err)
}
