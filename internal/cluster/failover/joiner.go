package failover

import (
	"context"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// This file keeps a join from repeating the jobs that one side has finished from a replica of the other.

// askJoiner deletes the jobs that a new member has dispatched from this node's replica in a former cluster, as before the metadata of
// all nodes was wiped. It does not hold the jobs: they have been released already, and most new members have taken none.
func (f *Failover) askJoiner(node message.NodeID) {
	ctx := f.cfg.Context()
	for f.awaitChange(ctx, func() bool { return f.cfg.Port.IsUp(node) || !f.cfg.Meta.IsMember(node) }) {
		segments, _, _ := f.cfg.Groups.ListSegments()
		if len(segments) == 0 || !f.cfg.Meta.IsMember(node) {
			return
		}
		asking, cancel := f.cfg.Port.WhileUp(ctx, node)
		err := f.deleteTakenBy(asking, node, segments)
		cancel()
		if err == nil || !cadence.Pause(ctx, reportPause) {
			return
		}
	}
}

// DeleteFinishedJobs precedes the merge of this node's sessions into the cluster that it has joined. If it was removed from that
// cluster, members of groups may have got their queues from its replica and have ended since. No merge of queues would show that.
func (f *Failover) DeleteFinishedJobs(ctx context.Context) error {
	if !f.cfg.Groups.HasQueuedJobs() {
		return nil
	}
	for _, m := range f.cfg.Meta.DataNodes() {
		if m.ID == f.cfg.Self {
			continue
		}
		if err := f.deleteFinishedOn(ctx, m.ID); err != nil {
			return fmt.Errorf("asking node %s for the jobs that it has finished: %w", m.Name, err)
		}
	}
	return nil
}

// deleteFinishedOn waits for the link to a member, and skips one that is declared down.
func (f *Failover) deleteFinishedOn(ctx context.Context, node message.NodeID) error {
	isDown := func() bool {
		m, ok := f.cfg.Meta.Member(node)
		return !ok || !m.Up
	}
	f.awaitChange(ctx, func() bool { return f.cfg.Port.IsUp(node) || isDown() })
	if !f.cfg.Port.IsUp(node) {
		return ctx.Err()
	}
	ctx, cancel := f.cfg.Port.WhileUp(ctx, node)
	defer cancel()
	resp, err := f.restartClientOf(node).ListFormerMembers(ctx, &clusterpb.ListFormerMembersRequest{})
	if err != nil && status.Code(err) != codes.Unimplemented { // release 0.6 lacks the call
		return err
	}
	return f.cfg.Groups.DeleteFinishedJobs(resp.GetMembers())
}

// ListFormerMembers answers a node that is joining.
func (s restartService) ListFormerMembers(ctx context.Context, _ *clusterpb.ListFormerMembersRequest) (*clusterpb.ListFormerMembersResponse, error) {
	if _, err := s.f.cfg.CheckCaller(ctx); err != nil {
		return nil, err
	}
	return &clusterpb.ListFormerMembersResponse{Members: s.f.cfg.Groups.EncodeFormerMembers()}, nil
}
