package standin

import (
	"context"
	"errors"

	"github.com/mqadmin/mqadmin/internal/cluster/handover"
	"github.com/mqadmin/mqadmin/internal/cluster/replica"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// FlushReplica implements gaps.StandIns. It offers an owner the entries that a node which is down has left for it in its outboxes. The
// newer messages of that owner's sessions wait for these entries.
func (s *Service) FlushReplica(ctx context.Context, node, owner message.NodeID, mayTakeOver bool) (isComplete bool, err error) {
	if s.needsNewTakeover(node) {
		if !mayTakeOver {
			return false, errNoReplica
		}
		if s.isReachable(ctx, node) {
			return false, errStillReachable
		}
	}
	in, _, err := s.find(ctx, replica.TakeoverRequest{Node: node})
	if err != nil {
		return false, err
	}
	defer in.release()
	return in.flushTo(ctx, owner)
}

// FlushRemoved implements gaps.StandIns. It is FlushReplica for the open stand-ins of all removed nodes.
func (s *Service) FlushRemoved(ctx context.Context, owner message.NodeID) (err error) {
	s.eachOpen(func(in *standIn) {
		if !s.cfg.Meta.IsMember(in.node) {
			_, failure := in.flushTo(ctx, owner)
			err = errors.Join(err, failure)
		}
	})
	return err
}

func (in *standIn) flushTo(ctx context.Context, owner message.NodeID) (isComplete bool, err error) {
	ctx, cancel := in.whileOpen(ctx)
	defer cancel()
	return in.outboxes.FlushTo(ctx, owner, handover.MaxStall)
}
