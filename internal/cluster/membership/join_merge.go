package membership

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/local"
	"github.com/mqadmin/mqadmin/internal/cluster/membership/stage"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
)

// This file brings the former metadata of a joining node into the cluster: its users, rules, keys, bans, settings, groups and sinks
// before the join is committed, and its sessions and retained messages afterwards.
// state.View.PlanImport decides which of them the cluster accepts.

func sendObjects(ctx context.Context, client clusterpb.ClusterServiceClient, offer *metapb.Provision, isDryRun bool) (*clusterpb.ImportResponse, error) {
	encoded, err := proto.Marshal(offer)
	if err != nil || len(encoded) == 0 {
		return &clusterpb.ImportResponse{}, err
	}
	return client.Import(ctx, &clusterpb.ImportRequest{Objects: encoded, ValidateOnly: isDryRun})
}

// previewJoin returns the result that a join would have.
func (j *Joiner) previewJoin(ctx context.Context, client clusterpb.ClusterServiceClient, other *clusterpb.DescribeResponse) (*pb.JoinResult, error) {
	resp, err := sendObjects(ctx, client, j.node.Meta.View().AllObjects(), true)
	if err != nil {
		return nil, local.FromStatus(other.GetSelf().GetName(), err)
	}
	result := &pb.JoinResult{JoinedNode: j.node.Name, Members: []string{j.node.Name}, Added: resp.GetAdded(), Dropped: resp.GetReplaced()}
	for _, m := range other.GetMembers() {
		result.Members = append(result.Members, m.GetName())
	}
	result.HasWitness = j.node.IsWitness() || slices.ContainsFunc(other.GetMembers(), (*clusterpb.Member).GetWitness)
	result.Members = slices.Compact(slices.Sorted(slices.Values(result.GetMembers())))
	return result, nil
}

// importObjects stores the objects of a node that was admitted, or tells a node what its join would do to them.
func (a *admission) importObjects(ctx context.Context, caller peer.Identity, req *clusterpb.ImportRequest) (*clusterpb.ImportResponse, error) {
	objects := &metapb.Provision{}
	if err := proto.Unmarshal(req.GetObjects(), objects); err != nil {
		return nil, fmt.Errorf("decoding the objects of node %s: %w", caller.Name, err)
	}
	offer := state.ViewOf(objects)
	if !req.GetValidateOnly() {
		added, index, err := a.node.Meta.ImportObjects(ctx, offer)
		if err != nil {
			return nil, err
		}
		return &clusterpb.ImportResponse{Added: state.ViewOf(added).NameObjects(), Commit: index}, nil
	}
	missing := offer.FindMissingIn(a.node.Meta.View())
	if caller.Cluster == a.node.Meta.Cluster() { // it learns only during the join which groups it may offer
		return &clusterpb.ImportResponse{Replaced: missing.NameObjects()}, nil
	}
	plan, err := a.node.Meta.PlanImport(offer)
	if err != nil {
		return nil, err
	}
	added := state.ViewOf(plan)
	return &clusterpb.ImportResponse{Added: added.NameObjects(), Replaced: missing.FindMissingIn(added).NameObjects()}, nil
}

// settleObjects makes sure that each former object is in the cluster or in a file, before the former metadata is deleted.
func (j *Joiner) settleObjects(former *state.View, result *pb.JoinResult) (err error) {
	if former.CountObjects() == 0 {
		return nil
	}
	replaced := former.FindMissingIn(j.node.Meta.View())
	result.Dropped = replaced.NameObjects()
	if len(result.GetDropped()) == 0 {
		return nil
	}
	result.SavedFile, err = j.cfg.Process.SaveReplaced(fmt.Sprintf("%s-%d", former.ClusterID(), former.Index()), replaced)
	if err != nil {
		return fmt.Errorf("saving the entries that the cluster's have replaced: %w", err)
	}
	j.node.Log.Warn("the cluster's entries have replaced some of this node's; to restore them, pass the file to mqadmin apply",
		"entries", replaced.CountObjects(), "file", result.GetSavedFile())
	return nil
}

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

// majorityRuleWait limits awaitMajorityRule. A node whose second copy is current needs one command.
const majorityRuleWait = 10 * time.Second

// awaitMajorityRule waits until all data nodes have recorded that they no longer continue alone. Only then is a takeover exact.
// The result names the nodes that have not done so in time.
func (j *Joiner) awaitMajorityRule(ctx context.Context, result *pb.JoinResult) {
	ctx, cancel := context.WithTimeout(ctx, majorityRuleWait)
	defer cancel()
	j.node.Meta.Changes().Await(ctx, func() bool { return j.listGoingAlone() == nil })
	if names := j.listGoingAlone(); names != nil {
		result.Effect = &pb.Effect{Warnings: []string{
			"the witness does not protect " + strings.Join(names, ", ") + " until the second copies are current; see mqadmin cluster show",
		}}
	}
}

func (j *Joiner) listGoingAlone() (names []string) {
	for _, m := range j.node.Meta.DataNodes() {
		if r, _ := j.node.Meta.Replica(m.ID); r.MayGoAlone {
			names = append(names, m.Name)
		}
	}
	return names
}
