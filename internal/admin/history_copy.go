package admin

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/admin/groupstats"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

const messagesCopied = "messages_copied"

// CopyHistory lets each node copy its part of the history to its own partition of the other group, unless that group needs mergeParts.
func (v groupService) CopyHistory(req *pb.CopyHistoryRequest, stream grpc.ServerStreamingServer[pb.CopyHistoryResponse]) error {
	if req.GetTo() == "" {
		return missing("to", "the name of the group that receives the messages is missing")
	}
	period, filter, err := readHistorySelection(req.MessageTopic, req.GetSince(), req.GetUntil())
	if err != nil {
		return err
	}
	send := newProgress(stream)
	var copied atomic.Uint64 // for the calling node, which needs the number if the result does not reach it
	c := historyCopy{v: v, req: req, period: period, filter: filter, tally: &tally{report: func(p *pb.JobProgress) {
		send.progress(&pb.CopyHistoryResponse{Event: &pb.CopyHistoryResponse_Progress{Progress: &pb.CopyHistoryProgress{
			Done: p.GetDone(), Total: p.GetTotal(), Copied: copied.Load(),
		}}})
	}}}
	c.out = partSender{send}
	var result *pb.CopyHistoryResult
	if req.GetLocalOnly() {
		c.tally.add(0, 0) // the other node waits only briefly for the first response
		result = c.runHere(stream.Context(), func(n int) { copied.Store(uint64(n)) })
	} else {
		result, err = c.runOnNodes(stream.Context())
	}
	return send.end(&pb.CopyHistoryResponse{Event: &pb.CopyHistoryResponse_Result{Result: result}}, err)
}

// historyCopy is one call of CopyHistory.
type historyCopy struct {
	v      groupService
	req    *pb.CopyHistoryRequest
	period groupinfo.Period
	filter string
	tally  *tally
	// out gets the messages of COPY_STEP_SEND, and parts is groupinfo.Copy.Parts.
	out   io.Writer
	parts []io.Reader
}

func (c historyCopy) runOnNodes(ctx context.Context) (*pb.CopyHistoryResult, error) {
	names, err := c.listNodes()
	if err != nil {
		return nil, err
	}
	from, err := c.v.findHistory(ctx, c.req)
	if err != nil {
		return nil, err
	}
	target, err := c.v.findTarget(ctx, from.Key, c.req)
	if err != nil {
		return nil, err
	}
	if groupstats.IsHistory(target) {
		return nil, invalidArgument("to", fmt.Sprintf("the group %.200q is a history; copy the messages to a group that can have workers", groupspec.KeyOf(target)))
	}
	doubts := c.v.listDoubts(ctx, from, c.period)
	c.req = proto.CloneOf(c.req)
	c.req.Name, c.req.Topic, c.req.Mountpoint = from.Name, from.Filter, from.Mountpoint
	c.req.ToTopic, c.req.LocalOnly = target.GetTopic(), true
	c.req.Step, c.req.Records = pb.CopyStep_COPY_STEP_UNSPECIFIED, nil
	isLastPart := c.prepareRecords(ctx, from.failed)
	run, isOrdered := c.askNodes, c.v.ordersTopics(target) && len(c.listDataNodes()) > 1
	if isOrdered && c.canMerge() {
		run = c.mergeParts
	}
	parts, failures, unconfirmed := run(ctx, names, from.failed)
	sum := c.sumResults(parts, failures, unconfirmed)
	if isLastPart && len(sum.GetFailures()) == 0 && !c.req.GetDryRun() {
		c.runStep(ctx, pb.CopyStep_COPY_STEP_FORGET, from.failed) // a record that remains makes the next copy warn
	}
	sum.Effect.Warnings = slices.Concat(doubts, c.listWarnings(sum, failures))
	if isOrdered {
		sum.Effect.Warnings = append(sum.Effect.Warnings, c.listOrderWarnings(sum, failures)...)
	}
	sum.Incomplete = len(doubts) > 0 || sum.GetMissed() > 0
	return sum, nil
}

// prepareRecords adds the records of an unfinished copy to the request. It reports whether a success of this call finishes that copy.
func (c historyCopy) prepareRecords(ctx context.Context, down []*pb.NodeFailure) (isLastPart bool) {
	if c.req.GetRestart() {
		if !c.req.GetDryRun() {
			c.runStep(ctx, pb.CopyStep_COPY_STEP_FORGET, down)
		}
		return true
	}
	isLastPart = true
	for node, found := range c.runStep(ctx, pb.CopyStep_COPY_STEP_INSPECT, down) {
		if len(found.GetRecord()) > 0 {
			c.req.Records = append(c.req.Records, found.GetRecord())
		}
		isLeftOut := c.req.GetFromNode() != "" && c.req.GetFromNode() != node
		isLastPart = isLastPart && !(isLeftOut && found.GetInterrupted())
	}
	return isLastPart
}

// runStep returns the results of the nodes that have answered. The other ones fail again when they are asked for their messages.
func (c historyCopy) runStep(ctx context.Context, step pb.CopyStep, down []*pb.NodeFailure) map[string]*pb.CopyHistoryResult {
	c.req, c.tally = proto.CloneOf(c.req), &tally{report: func(*pb.JobProgress) {}}
	c.req.Step, c.req.Records = step, nil
	results := map[string]*pb.CopyHistoryResult{}
	for _, name := range c.listDataNodes() {
		if parts, _, _ := c.askNodes(ctx, []string{name}, down); len(parts) > 0 {
			results[name] = parts[0]
		}
	}
	return results
}

// askNodes also returns the number of messages that the failed nodes had last reported as added.
func (c historyCopy) askNodes(ctx context.Context, names []string, down []*pb.NodeFailure) ([]*pb.CopyHistoryResult, []*pb.NodeFailure, int) {
	var unconfirmed atomic.Uint64
	parts, failures := fanout.Split(fanout.Ask(names, func(name string) (*pb.CopyHistoryResult, error) {
		if name == c.v.s.cfg.Name {
			return c.runHere(ctx, func(int) {}), nil
		}
		if i := slices.IndexFunc(down, func(f *pb.NodeFailure) bool { return f.GetNode() == name }); i >= 0 {
			return nil, errors.New(down[i].GetMessage())
		}
		result, copied, err := c.runOn(ctx, name)
		if err != nil {
			unconfirmed.Add(copied)
		}
		return result, err
	}))
	return parts, failures, int(unconfirmed.Load())
}

func (c historyCopy) listDataNodes() []string { return slices.Compact(c.v.s.listNodes(allDataNodes())) }

func (c historyCopy) listNodes() ([]string, error) {
	names, only := c.listDataNodes(), c.req.GetFromNode()
	switch {
	case only == "":
		return names, nil
	case !slices.Contains(names, only):
		return nil, apierror.New(pb.ErrorReason_ERROR_REASON_NODE_UNKNOWN, fmt.Sprintf("the cluster has no data node named %.200q", only), "node", only)
	}
	return []string{only}, nil
}

func (c historyCopy) sumResults(parts []*pb.CopyHistoryResult, unanswered []*pb.NodeFailure, copied int) *pb.CopyHistoryResult {
	sum := &pb.CopyHistoryResult{}
	for _, part := range parts {
		copied += int(part.GetEffect().GetCounts()[messagesCopied])
		sum.Failures = append(sum.Failures, part.GetFailures()...)
		sum.TakenOverNodes = append(sum.TakenOverNodes, part.GetTakenOverNodes()...)
		sum.Skipped += part.GetSkipped()
		sum.Expired += part.GetExpired()
		sum.Missed += part.GetMissed()
		sum.Left += part.GetLeft()
		sum.CopiedBefore += part.GetCopiedBefore()
	}
	sum.Failures = append(sum.Failures, omitTakenOver(slices.Clone(unanswered), sum.GetTakenOverNodes())...)
	sum.Effect = newEffect(c.req, counts{messagesCopied: copied})
	return sum
}

func (c historyCopy) listWarnings(sum *pb.CopyHistoryResult, unanswered []*pb.NodeFailure) (warnings []string) {
	warn := func(count uint64, format string) {
		if count > 0 {
			warnings = append(warnings, fmt.Sprintf(format, human.Count(count, "message")))
		}
	}
	warn(sum.GetSkipped(), "skipped %s whose topic does not match the filter of the other group")
	warn(sum.GetExpired(), "skipped %s whose expiry interval has ended")
	warn(sum.GetMissed(), "missed %s that expired, were dropped or moved to another node during the copy")
	warn(sum.GetCopiedBefore(), "continued an interrupted copy, which had added %s; to add those again, use --restart")
	warn(sum.GetLeft(), "stopped with %s left; repeat the command to continue")
	for _, f := range omitTakenOver(slices.Clone(unanswered), sum.GetTakenOverNodes()) {
		warnings = append(warnings, fmt.Sprintf("the part of %s is missing or incomplete, and it may have added more than is counted; "+
			"when that node is back, repeat the copy with from-node=%[1]s", f.GetNode()))
	}
	return warnings
}

func (c historyCopy) runHere(ctx context.Context, onCopied func(total int)) *pb.CopyHistoryResult {
	ctx, cancel := leaveTimeToAnswer(ctx)
	defer cancel()
	defer context.AfterFunc(c.v.s.stopping, cancel)() // so that the count still reaches the caller
	groups, order := c.v.s.cfg.Groups, groupinfo.Copy{
		From: groupspec.KeyOf(c.req), To: groupinfo.Key{Mountpoint: c.req.GetMountpoint(), Name: c.req.GetTo(), Filter: c.req.GetToTopic()},
		Period: c.period, Topic: c.filter, IsDryRun: c.req.GetDryRun(), Earlier: c.req.GetRecords(), Parts: c.parts,
	}
	if c.req.GetStep() == pb.CopyStep_COPY_STEP_INSPECT {
		record, isInterrupted := groups.FindCopy(order)
		return &pb.CopyHistoryResult{Record: record, Interrupted: isInterrupted}
	} else if c.req.GetStep() == pb.CopyStep_COPY_STEP_FORGET {
		return &pb.CopyHistoryResult{Failures: c.v.describeOwnFailure(groups.ForgetCopy(ctx, order))}
	}
	onProgress, listTakenOver := c.tally.follow(), c.v.s.watchTakenOver()
	order.OnProgress = func(n groupinfo.CopyCounts) {
		onCopied(n.Copied)
		onProgress(&pb.JobProgress{Done: uint64(n.Total - n.Left), Total: uint64(n.Total)})
	}
	var n groupinfo.CopyCounts
	var err error
	if c.req.GetStep() == pb.CopyStep_COPY_STEP_SEND {
		err = groups.SendHistory(ctx, order, c.out)
	} else {
		n, err = groups.CopyHistory(ctx, order)
	}
	if err != nil && c.v.s.stopping.Err() != nil {
		err = errors.New("the node is stopping")
	}
	result := &pb.CopyHistoryResult{
		Effect: newEffect(c.req, counts{messagesCopied: n.Copied}), Failures: c.v.describeOwnFailure(err), CopiedBefore: uint64(n.CopiedBefore),
		Skipped: uint64(n.Skipped), Expired: uint64(n.Expired), Missed: uint64(n.Missed), Left: uint64(n.Left),
	}
	if err == nil && c.parts == nil {
		result.TakenOverNodes = listTakenOver()
	}
	return result
}

func (c historyCopy) runOn(ctx context.Context, node string) (result *pb.CopyHistoryResult, copied uint64, err error) {
	onProgress := c.tally.follow()
	err = followStream(ctx, c.v.s, node, func(ctx context.Context, conn grpc.ClientConnInterface) (grpc.ServerStreamingClient[pb.CopyHistoryResponse], error) {
		return pb.NewGroupServiceClient(conn).CopyHistory(ctx, c.req)
	}, func(resp *pb.CopyHistoryResponse) error {
		if p := resp.GetProgress(); p != nil {
			copied = p.GetCopied()
			onProgress(&pb.JobProgress{Done: p.GetDone(), Total: p.GetTotal()})
		}
		if part := resp.GetPart(); len(part) > 0 {
			_, err := c.out.Write(part)
			return err
		}
		result = resp.GetResult()
		return nil
	})
	if err == nil && result == nil {
		err = errNoResult
	}
	return result, copied, err
}

// The code below copies a history to a group that keeps the order of its topics. The values of one topic can be on several nodes, so this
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
