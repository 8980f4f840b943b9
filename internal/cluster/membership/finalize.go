package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/local"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
)

// Finalizer ends the period after an upgrade in which each node can go back to the previous release.
type Finalizer struct {
	node *local.Node
}

// IsFinalized reports whether that period is over.
func (f *Finalizer) IsFinalized() bool { return f.node.Meta.IsFinalized() }

// versionTimeout limits the question for the version of one member.
const versionTimeout = 3 * time.Second

// Finalize raises the level of the cluster, and reports whether that was still to do. It needs a quorum, also for a dry run.
func (f *Finalizer) Finalize(ctx context.Context, isDryRun bool) (wasPending bool, err error) {
	store := f.node.Meta
	if err := store.Sync(ctx); err != nil {
		return false, f.explainNoQuorum(err)
	}
	if !store.IsFinalizePending() {
		return false, f.checkNotOutdated()
	}
	for _, m := range sortMembers(store.Members()) {
		if err := f.checkUpgraded(ctx, m); err != nil {
			return false, err
		}
	}
	if isDryRun {
		return true, nil
	}
	if err := store.Finalize(ctx); err != nil {
		return false, f.explainNoQuorum(err)
	}
	f.node.Log.Info("the upgrade is finalized; no node can go back to an earlier release", "version", f.node.Version)
	return true, nil
}

// explainNoQuorum returns any other error unchanged.
func (f *Finalizer) explainNoQuorum(err error) error {
	if !errors.Is(err, meta.ErrNoQuorum) {
		return err
	}
	var unreachable []string
	for _, m := range sortMembers(f.node.Meta.Members()) {
		if !f.node.IsRunning(m.ID) {
			unreachable = append(unreachable, m.Name)
		}
	}
	return fmt.Errorf("%w: an upgrade can be finalized only while all nodes are running, and %s cannot reach %s",
		err, f.node.Name, cmp.Or(strings.Join(unreachable, ", "), "a majority of them"))
}

// checkNotOutdated fails if this node has nothing to finalize only because it is not upgraded yet, while another member is.
func (f *Finalizer) checkNotOutdated() error {
	view := f.node.Meta.View()
	if slices.ContainsFunc(view.Members(), func(m *state.Member) bool { return m.Level > view.Level() }) {
		return newNotUpgradedError(f.node.Name, f.node.Version)
	}
	return nil
}

func newNotUpgradedError(node, version string) error {
	return apierror.New(pb.ErrorReason_ERROR_REASON_VERSION_MISMATCH, fmt.Sprintf("%s runs version %s; upgrade all nodes first", node, version))
}

// checkUpgraded asks the running process of a member for its version. The metadata is not enough: a member that is down or starting
// may have the previous release again, which would stop at the new level.
func (f *Finalizer) checkUpgraded(ctx context.Context, m *state.Member) error {
	if m.ID == f.node.Self {
		return nil
	}
	asking, cancel := context.WithTimeout(ctx, f.node.Port.StretchLimit(versionTimeout))
	defer cancel()
	resp, err := f.node.ClientOf(m.ID).Describe(asking, &clusterpb.DescribeRequest{})
	switch {
	case err != nil:
		return cmp.Or[error](ctx.Err(), apierror.New(pb.ErrorReason_ERROR_REASON_NODE_DOWN,
			m.Name+" is unreachable, so its version is unknown; start that node or remove it from the cluster", "node", m.Name))
	case resp.GetSelf().GetLevel() < state.Level:
		return newNotUpgradedError(m.Name, resp.GetSelf().GetVersion())
	}
	return nil
}

// checkOtherLevel refuses a join into a cluster in which this node could not serve its clients; see meta.Store.AwaitsLevel.
func (j *Joiner) checkOtherLevel(other *clusterpb.DescribeResponse) error {
	if other.GetLevel() >= j.node.Meta.MinLevel() {
		return nil
	}
	return apierror.New(pb.ErrorReason_ERROR_REASON_VERSION_MISMATCH, fmt.Sprintf("the cluster of %s has the formats of a release before %s; "+
		"first upgrade its members, and run there: mqadmin cluster finalize", other.GetSelf().GetName(), peer.PreviousRelease))
}

// checkKeepsLevel refuses a join that would finalize the upgrade of this node, because a node takes the level of the cluster that it
// joins. A node that searches for a cluster has no data, and one that returns to its own cluster follows that cluster's decision.
func (j *Joiner) checkKeepsLevel(other *clusterpb.DescribeResponse) error {
	wouldFinalize := j.node.Meta.IsFinalizePending() && other.GetLevel() >= state.Level
	isReturning := other.GetCluster() == uint64(j.node.Meta.Cluster()) || j.node.Meta.Stage().IsGivenUp()
	if !wouldFinalize || isReturning || j.status.IsSeeking() {
		return nil
	}
	text := fmt.Sprintf("%s has the formats of this release, so after the join %s could not go back to the previous one; ",
		other.GetSelf().GetName(), j.node.Name)
	if len(other.GetMembers()) == 1 {
		text += "run the join on " + other.GetSelf().GetName() + " instead, or "
	}
	return apierror.New(pb.ErrorReason_ERROR_REASON_VERSION_MISMATCH, text+"first run on "+j.node.Name+": mqadmin cluster finalize")
}
