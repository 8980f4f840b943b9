package membership

import (
	"context"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
)

// watchNewcomers removes the newcomers that have undone their join without saying so, as after a crash. The leader would
// do so after Config.JoinTimeout, but until then a node that is otherwise alone could not join another cluster.
func (a *admission) watchNewcomers() {
	for cadence.Sleep(a.node.Context(), time.Second) {
		if len(a.listOnlyNewcomers()) > 0 {
			a.removeAbsentNewcomers()
		}
	}
}

// listOnlyNewcomers returns the other members if all of them are newcomers.
func (a *admission) listOnlyNewcomers() []*state.Member {
	others := slices.DeleteFunc(a.node.Meta.Members(), func(m *state.Member) bool { return m.ID == a.node.Self })
	if slices.ContainsFunc(others, func(m *state.Member) bool { return !m.Joining }) {
		return nil
	}
	return others
}

// removeAbsentNewcomers locks the turn of the only node that can admit, so no newcomer returns between its answer and its removal.
func (a *admission) removeAbsentNewcomers() {
	ctx, cancel := context.WithTimeout(a.node.Context(), a.node.Port.StretchLimit(dialBackTimeout))
	defer cancel()
	if err := a.turn.Acquire(ctx, 1); err != nil {
		return
	}
	defer a.turn.Release(1)
	for _, m := range a.listOnlyNewcomers() {
		if !a.hasUndoneJoin(ctx, m) || a.listOnlyNewcomers() == nil {
			continue
		}
		if err := a.node.Meta.RemoveMember(ctx, m.ID); err == nil { // otherwise the next round tries again
			a.node.Log.Info("removed a node that has undone its join", "node", m.Name)
		}
	}
}

// hasUndoneJoin reports whether a newcomer says that it is in another cluster. A joining node names the cluster that it joins in
// its handshakes, from before its admission.
func (a *admission) hasUndoneJoin(ctx context.Context, m *state.Member) bool {
	conn, remote, err := a.node.Port.DialAddress(ctx, m.Address)
	if err != nil {
		return false
	}
	defer conn.Close()
	own := a.node.Meta.Cluster()
	if remote.Node != m.ID || remote.Cluster == own {
		return false
	}
	other, err := describeCluster(ctx, clusterpb.NewClusterServiceClient(conn), remote)
	return err == nil && other.GetCluster() != 0 && other.GetCluster() != uint64(own)
}
