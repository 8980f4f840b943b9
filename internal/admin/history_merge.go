package admin

import (
	"context"
	"io"
	"slices"
	"sync"

	"google.golang.org/protobuf/proto"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// This file copies a history to a group that keeps the order of its topics. The values of one topic can be on several nodes, so this
// node merges the parts of all, and adds every job itself.

func (v groupService) ordersTopics(g *pb.Group) bool {
	policy := g.GetSettings().GetPolicy()
	if policy == "" {
		policy = v.s.cfg.Settings.Config().Show("shared_subscription_policy")
	}
	return policy == "by_topic" || g.GetSinkType() != ""
}

// canMerge is false while a node of the previous release may be a member. It would take COPY_STEP_SEND for a copy.
func (c historyCopy) canMerge() bool { return c.v.s.cfg.Finalizer.IsFinalized() }

// mergeParts has the results of askNodes.
func (c historyCopy) mergeParts(ctx context.Context, names []string, down []*pb.NodeFailure) ([]*pb.CopyHistoryResult, []*pb.NodeFailure, int) {
	if c.req.GetDryRun() {
		return c.askNodes(ctx, names, down)
	}
	sending, stop := context.WithCancel(ctx)
	defer stop()
	var senders sync.WaitGroup
	results, unanswered := make([][]*pb.CopyHistoryResult, len(names)), make([][]*pb.NodeFailure, len(names))
	for i, name := range names {
		in, out := io.Pipe()
		context.AfterFunc(sending, func() { _ = in.Close() })
		sender := c
		sender.req, sender.tally = proto.CloneOf(c.req), &tally{report: func(*pb.JobProgress) {}}
		sender.req.Step, sender.req.Records = pb.CopyStep_COPY_STEP_SEND, nil
		sender.out, sender.parts = out, nil
		senders.Go(func() {
			defer func() { _ = out.Close() }()
			results[i], unanswered[i], _ = sender.askNodes(sending, []string{name}, down)
		})
		c.parts = append(c.parts, in)
	}
	merged := c.runHere(ctx, func(int) {})
	if len(merged.GetFailures()) > 0 { // the senders would only report that they were stopped
		stop()
		senders.Wait()
		return []*pb.CopyHistoryResult{merged}, nil, 0
	}
	senders.Wait()
	return append(slices.Concat(results...), merged), slices.Concat(unanswered...), 0
}

// listOrderWarnings says why a topic may not end with its latest value.
func (c historyCopy) listOrderWarnings(sum *pb.CopyHistoryResult, unanswered []*pb.NodeFailure) []string {
	switch {
	case !c.canMerge():
		return []string{"the nodes have copied their parts separately, so a topic can end with an old value; " +
			"run mqadmin cluster finalize, and repeat the copy"}
	case c.req.GetFromNode() != "" || len(omitTakenOver(slices.Clone(unanswered), sum.GetTakenOverNodes())) > 0:
		return []string{"a topic can end with an old value unless the parts of all nodes are copied together; " +
			"to restore the order, repeat the copy with --restart and without from-node when all nodes are running"}
	}
	return nil
}

// maxPartBytes keeps a response below the limit of gRPC.
const maxPartBytes = 1 << 20

// partSender writes to the stream of COPY_STEP_SEND.
type partSender struct {
	to *progress[pb.CopyHistoryResponse]
}

// Write implements io.Writer. The sender notices by its context that the reader is gone.
func (s partSender) Write(b []byte) (int, error) {
	for part := range slices.Chunk(b, maxPartBytes) {
		s.to.progress(&pb.CopyHistoryResponse{Event: &pb.CopyHistoryResponse_Part{Part: part}})
	}
	return len(b), nil
}
