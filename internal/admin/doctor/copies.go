package doctor

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/admin/readiness"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
)

// This file describes the second copies of the nodes' queued messages.

// copyGrace is how long after the start of a node or of its holder a copy may catch up without being a problem. Every start and
// every join is followed by a transfer, and doctor would otherwise fail in a script that has just waited for the cluster.
const copyGrace = 5 * time.Minute

// copyMissingMetric is 1 while a node should have a second copy, but has no current one.
const copyMissingMetric = "message_store_copy_missing"

// refusesWithoutCopy reports whether the node that ctx addresses refuses messages while it has no current copy.
func refusesWithoutCopy(ctx context.Context, conn grpc.ClientConnInterface) (bool, error) {
	const key = "message_store.without_copy"
	resp, err := pb.NewSettingServiceClient(conn).ShowSettings(ctx, &pb.ShowSettingsRequest{Keys: []string{key}})
	return slices.ContainsFunc(resp.GetNodes(), func(n *pb.NodeSettings) bool {
		return slices.ContainsFunc(n.GetSettings(), func(s *pb.Setting) bool { return s.GetKey() == key && s.GetValue() == "refuse" })
	}), err
}

// copyProblems returns the running members whose copy is not current.
func copyProblems(view *pb.ShowClusterResponse) (out []Problem) {
	for _, m := range view.GetMembers() {
		p := Problem{
			kind: finding.CopyBehind, Manual: remedy.CopyMissing,
			severity: upcoming, Text: m.GetNode() + " has no current second copy of its messages: ", Steps: steps(remedy.ShowCluster.With()),
		}
		switch state := m.GetCopyState(); {
		case !m.GetRunning() || m.GetDiverged() || isHolderUnlinked(view, m): // clusterProblems reports the cause
			continue
		case state == pb.CopyState_COPY_STATE_HOLDER_DOWN:
			p.kind = finding.CopyHolderDown
			p.Text += m.GetCopyHolder() + ", which holds the copy, is down"
			p.Help = "Start that node. If another data node is running, it gets a new copy after message_store.new_copy_after."
		case state == pb.CopyState_COPY_STATE_CATCHING_UP && !isNew(view, m.GetNode()) && !isNew(view, m.GetCopyHolder()):
			p.Text += "the copy on " + m.GetCopyHolder() + " is still catching up"
			p.Help = "If this lasts, check the free disk space and the log of that node, and raise message_store.copy_rate."
		default:
			continue
		}
		out = append(out, p)
	}
	return out
}

// isNew reports whether a node has started within copyGrace.
func isNew(view *pb.ShowClusterResponse, node string) bool {
	return slices.ContainsFunc(view.GetMembers(), func(m *pb.Member) bool {
		return m.GetNode() == node && m.GetSince() != nil && time.Since(m.GetSince().AsTime()) < copyGrace
	})
}

// describeQueues says whether the queues of a member that is down are available. It returns "" if the member keeps one copy.
func describeQueues(m *pb.Member) string {
	if m.GetCopyStale() {
		return "Its queues are unavailable. " + readiness.ExplainStaleCopy(m) + ". "
	}
	switch m.GetCopyState() {
	case pb.CopyState_COPY_STATE_CURRENT:
		return "Its clients get their queues from the second copy on " + m.GetCopyHolder() + " when they reconnect. "
	case pb.CopyState_COPY_STATE_CATCHING_UP:
		return "Its queues are unavailable, because their second copy on " + m.GetCopyHolder() + " is behind. "
	case pb.CopyState_COPY_STATE_HOLDER_DOWN:
		return "Its queues are unavailable, because " + m.GetCopyHolder() + ", which holds their second copy, is down too. "
	default:
		return ""
	}
}
