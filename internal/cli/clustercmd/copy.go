package clustercmd

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/readiness"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/cli/command"
)

// This file describes the second copy of a node's queued messages.

func holderName(m *pb.Member) any {
	if m.GetCopyHolder() == "" {
		return nil
	}
	return m.GetCopyHolder()
}

// copyStateName says "behind" instead of "catching up", because the copy of a node that is down makes no progress.
func copyStateName(s pb.CopyState) any {
	switch s {
	case pb.CopyState_COPY_STATE_CURRENT:
		return "current"
	case pb.CopyState_COPY_STATE_CATCHING_UP:
		return "behind"
	case pb.CopyState_COPY_STATE_HOLDER_DOWN:
		return "holder down"
	default:
		return nil
	}
}

// copyLine returns the note of "cluster show" about the second copy of a member, or "" if there is nothing to report.
func copyLine(m *pb.Member) string {
	node, holder := m.GetNode(), m.GetCopyHolder()
	switch s, isDown := m.GetCopyState(), !m.GetRunning(); {
	case m.GetDiverged(): // it runs in another cluster
		return ""
	case m.GetCopyStale():
		return fmt.Sprintf("warning: the queues of %s are unavailable. %s", node, readiness.ExplainStaleCopy(m))
	case s == pb.CopyState_COPY_STATE_CURRENT && isDown:
		return fmt.Sprintf("the queues of %s are available from their second copy on %s", node, holder)
	case s == pb.CopyState_COPY_STATE_CATCHING_UP && isDown:
		return fmt.Sprintf("warning: the queues of %s are unavailable until it comes back or is removed, because their second copy on %s is behind", node, holder)
	case s == pb.CopyState_COPY_STATE_HOLDER_DOWN && isDown:
		return fmt.Sprintf("warning: the queues of %s are unavailable, because %s, which holds their second copy, is down too", node, holder)
	case s == pb.CopyState_COPY_STATE_CATCHING_UP:
		return fmt.Sprintf("warning: %s has no current second copy of its messages, because the copy on %s is still catching up", node, holder)
	case s == pb.CopyState_COPY_STATE_HOLDER_DOWN:
		return fmt.Sprintf("warning: %s has no current second copy of its messages, because %s, which holds the copy, is down", node, holder)
	}
	return ""
}

// fetchDownMembers returns the members that are down, by name.
func fetchDownMembers(ctx context.Context, f *command.Factory) (map[string]*pb.Member, error) {
	ctx, cancel := f.Context(ctx)
	defer cancel()
	view, err := newFetch(f)(ctx)
	down := map[string]*pb.Member{}
	for _, m := range view.GetMembers() {
		if !m.GetRunning() {
			down[m.GetNode()] = m
		}
	}
	return down, err
}

// describeRescue says what the removal of a member that is down recovers from its second copy. It returns "" if no running
// node has a copy. m may be nil. Even a current copy can lack messages, because some nodes may continue without their holder.
func describeRescue(m *pb.Member, sessions uint64) string {
	messages := "the messages that it queued for " + human.Count(sessions, "durable session")
	if sessions == 0 {
		messages = "its jobs and messages"
	}
	switch m.GetCopyState() {
	case pb.CopyState_COPY_STATE_CURRENT:
		return fmt.Sprintf("%s are recovered from their second copy on %s, except for any that it accepted while it was cut off", messages, m.GetCopyHolder())
	case pb.CopyState_COPY_STATE_CATCHING_UP:
		return fmt.Sprintf("%s have a second copy on %s, but that copy is behind, so some or all of them may be lost, and others may arrive twice",
			messages, m.GetCopyHolder())
	default:
		return ""
	}
}

// describeStoredCopies returns a further sentence for the removal of a node that holds the copies of nodes that are down, or "".
func describeStoredCopies(node string, down map[string]*pb.Member) string {
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(down)) {
		if down[name].GetCopyHolder() == node {
			fmt.Fprintf(&text, ". The removal also gives up the second copy of the queues of %s, which is down too", name)
		}
	}
	return text.String()
}
