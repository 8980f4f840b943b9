package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/admin/groupstats"
	"github.com/mqadmin/mqadmin/internal/base/plural"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

const messagesCopied = "messages_copied"

// CopyHistory lets each node copy its part of the history to its own partition of the other group.
func (v groupService) CopyHistory(req *pb.CopyHistoryRequest, stream grpc.ServerStreamingServer[pb.CopyHistoryResponse]) error {
	if req.GetTo() == "" {
		return missing("to", "the name of the group that receives the messages is missing")
	}
	period, filter, err := readHistorySelection(req.MessageTopic, req.GetSince(), req.GetUntil())
	if err != nil {
		return err
	}
	send := newProgress(stream)
	c := historyCopy{v: v, req: req, period: period, filter: filter, tally: &tally{report: func(p *pb.JobProgress) {
		send.progress(&pb.CopyHistoryResponse{Event: &pb.CopyHistoryResponse_Progress{Progress: &pb.CopyHistoryProgress{Done: p.GetDone(), Total: p.GetTotal()}}})
	}}}
	var result *pb.CopyHistoryResult
	if req.GetLocalOnly() {
		c.tally.add(0, 0) // the other node waits only briefly for the first response
		result = c.runHere(stream.Context())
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
	parts, failures := fanout.Split(fanout.Ask(names, func(name string) (*pb.CopyHistoryResult, error) {
		if name == c.v.s.cfg.Name {
			return c.runHere(ctx), nil
		}
		if i := slices.IndexFunc(from.failed, func(f *pb.NodeFailure) bool { return f.GetNode() == name }); i >= 0 {
			return nil, errors.New(from.failed[i].GetMessage())
		}
		return c.runOn(ctx, name)
	}))
	sum := c.sumResults(parts, failures)
	sum.Effect.Warnings = slices.Concat(doubts, listCopyWarnings(sum, failures))
	sum.Incomplete = len(doubts) > 0 || sum.GetMissed() > 0
	return sum, nil
}

func (c historyCopy) listNodes() ([]string, error) {
	s, only := c.v.s, c.req.GetFromNode()
	names := []string{s.cfg.Name}
	if s.cfg.Peers != nil {
		names = append(names, s.cfg.Peers.DataNames()...)
	}
	switch {
	case only == "":
		return slices.Compact(slices.Sorted(slices.Values(names))), nil
	case !slices.Contains(names, only):
		return nil, apierror.New(pb.ErrorReason_ERROR_REASON_NODE_UNKNOWN, fmt.Sprintf("the cluster has no data node named %.200q", only), "node", only)
	}
	return []string{only}, nil
}

func (c historyCopy) sumResults(parts []*pb.CopyHistoryResult, unanswered []*pb.NodeFailure) *pb.CopyHistoryResult {
	sum, copied := &pb.CopyHistoryResult{}, 0
	for _, part := range parts {
		copied += int(part.GetEffect().GetCounts()[messagesCopied])
		sum.Failures = append(sum.Failures, part.GetFailures()...)
		sum.TakenOverNodes = append(sum.TakenOverNodes, part.GetTakenOverNodes()...)
		sum.Skipped += part.GetSkipped()
		sum.Expired += part.GetExpired()
		sum.Missed += part.GetMissed()
		sum.Left += part.GetLeft()
	}
	sum.Failures = append(sum.Failures, omitTakenOver(slices.Clone(unanswered), sum.GetTakenOverNodes())...)
	sum.Effect = newEffect(c.req, counts{messagesCopied: copied})
	return sum
}

func listCopyWarnings(sum *pb.CopyHistoryResult, unanswered []*pb.NodeFailure) (warnings []string) {
	warn := func(count uint64, format string) {
		if count > 0 {
			warnings = append(warnings, fmt.Sprintf(format, plural.Count(count, "message")))
		}
	}
	warn(sum.GetSkipped(), "skipped %s whose topic does not match the filter of the other group")
	warn(sum.GetExpired(), "skipped %s whose expiry interval has ended")
	warn(sum.GetMissed(), "missed %s that expired, were dropped or moved to another node during the copy")
	warn(sum.GetLeft(), "stopped with %s left; a repeated copy adds the earlier ones again")
	for _, f := range omitTakenOver(slices.Clone(unanswered), sum.GetTakenOverNodes()) {
		warnings = append(warnings, fmt.Sprintf("the part of %s is missing or incomplete; when that node is back, repeat the copy with from-node=%[1]s", f.GetNode()))
	}
	return warnings
}

func (c historyCopy) runHere(ctx context.Context) *pb.CopyHistoryResult {
	ctx, cancel := leaveTimeToAnswer(ctx)
	defer cancel()
	onProgress, listTakenOver := c.tally.follow(), c.v.s.watchTakenOver()
	n, err := c.v.s.cfg.Groups.CopyHistory(ctx, groupinfo.Copy{
		From: groupspec.KeyOf(c.req), To: groupinfo.Key{Mountpoint: c.req.GetMountpoint(), Name: c.req.GetTo(), Filter: c.req.GetToTopic()},
		Period: c.period, Topic: c.filter, IsDryRun: c.req.GetDryRun(),
		OnProgress: func(n groupinfo.CopyCounts) {
			onProgress(&pb.JobProgress{Done: uint64(n.Total - n.Left), Total: uint64(n.Total)})
		},
	})
	result := &pb.CopyHistoryResult{
		Effect: newEffect(c.req, counts{messagesCopied: n.Copied}), Failures: c.v.describeOwnFailure(err),
		Skipped: uint64(n.Skipped), Expired: uint64(n.Expired), Missed: uint64(n.Missed), Left: uint64(n.Left),
	}
	if err == nil {
		result.TakenOverNodes = listTakenOver()
	}
	return result
}

func (c historyCopy) runOn(ctx context.Context, node string) (result *pb.CopyHistoryResult, err error) {
	onProgress := c.tally.follow()
	err = followStream(ctx, c.v.s, node, func(ctx context.Context, conn grpc.ClientConnInterface) (grpc.ServerStreamingClient[pb.CopyHistoryResponse], error) {
		return pb.NewGroupServiceClient(conn).CopyHistory(ctx, c.req)
	}, func(resp *pb.CopyHistoryResponse) error {
		if p := resp.GetProgress(); p != nil {
			onProgress(&pb.JobProgress{Done: p.GetDone(), Total: p.GetTotal()})
		}
		result = resp.GetResult()
		return nil
	})
	if err == nil && result == nil {
		err = errNoResult
	}
	return result, err
}
