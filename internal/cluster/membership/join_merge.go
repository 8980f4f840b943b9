package membership

import (
	"context"
	"fmt"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/membership/stage"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
)

// This file merges the former metadata of a node that has joined into that of its cluster.

// FinishInterrupted completes a join during which the previous process has ended. It returns when the merge has succeeded or
// the node stops.
func (j *Joiner) FinishInterrupted() {
	if j.stageAtStart.IsMerging() {
		j.retryFinish(j.stageAtStart)
	}
}

// retryFinish repeats finishJoin until the merge has succeeded, or the node is given up or stops.
func (j *Joiner) retryFinish(before stage.Stage) {
	ctx := j.node.Context()
	for isFirst := true; j.node.Meta.Stage().IsMerging(); isFirst = false {
		err := j.finishJoin(ctx, before, &pb.JoinResult{})
		if err == nil || ctx.Err() != nil {
			return
		}
		if isFirst || !j.node.Meta.Stage().IsMerging() {
			j.node.Log.Warn("could not finish an interrupted join", "error", err)
		}
		cadence.Sleep(ctx, time.Second)
	}
}

// finishJoin takes a node that has committed to its cluster to stage.Settled. before is its stage before the join.
func (j *Joiner) finishJoin(ctx context.Context, before stage.Stage, result *pb.JoinResult) error {
	defer j.node.Meta.EndJoin()
	if err := j.mergeFormerState(ctx, result); err != nil {
		return fmt.Errorf("this node has joined the cluster, but could not merge its existing sessions; the merge is retried in the background: %w", err)
	}
	j.cfg.Publishes.PauseForMerge(false)
	j.awaitFullMember(ctx)
	if before.IsGivenUp() {
		return j.status.resumeService()
	}
	return nil
}

// mergeFormerState adds the former sessions and retained messages of this node to the joined cluster.
func (j *Joiner) mergeFormerState(ctx context.Context, result *pb.JoinResult) error {
	if _, err := j.node.Meta.NodeUp(ctx, j.node.Self, j.node.Meta.Incarnation()); err != nil {
		return fmt.Errorf("announcing this node: %w", err)
	}
	if j.node.Meta.Status().Provisional || j.node.Meta.Stage() != stage.Merging { // the view may still be the former one
		return meta.ErrNoQuorum
	}
	if former := j.node.Meta.PendingMerge(); former != nil {
		if err := j.settleObjects(former, result); err != nil {
			return err
		}
	}
	if err := j.cfg.Failover.DeleteFinishedJobs(ctx); err != nil {
		return err
	}
	res, err := j.node.Meta.Merge(ctx)
	if err != nil {
		return err
	}
	j.cfg.Registry.OnMerged(res.Registered)
	j.node.Log.Info("joined the cluster", "members", memberNames(j.node.Meta.Members(), 0), "sessions_merged", len(res.Registered),
		"retained_merged", res.Retained, "sessions_lost", len(res.Superseded))
	return nil
}
