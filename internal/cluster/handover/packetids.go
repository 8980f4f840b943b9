package handover

import (
	"context"
	"fmt"
	"slices"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// choosePacketIDs selects the half of the packet identifiers for new messages of a session. Missing nodes
// hand over their messages in flight later, with the identifiers that these already have; the client would
// take a new message with the same identifier for a repetition. If missing nodes have used both halves,
// the client has to discard its messages in flight: forget.
func (r *Receiver) choosePacketIDs(ctx context.Context, q *queue.Queue, reg state.Registration, missing []message.NodeID) (forget bool, err error) {
	id := q.ID()
	s, ok := r.cfg.Metadata.Session(id)
	isUsed := func(upper bool) bool {
		return ok && slices.ContainsFunc(s.Sources, func(src state.Source) bool {
			return src.UpperHalf == upper && src.Node != r.cfg.Self && slices.Contains(missing, src.Node) && !s.HasForgotten(src)
		})
	}
	if !slices.Contains(missing, reg.Previous) && !isUsed(reg.UpperHalf) {
		return false, nil
	}
	upper := !reg.UpperHalf
	forget = isUsed(upper)
	_, err = r.cfg.Metadata.SetHalf(ctx, id, reg.Epoch, upper, forget)
	if err == nil && forget {
		r.forgotten.Inc()
		r.cfg.Logger.Warn("a client is told that it has no session, so that it forgets what nodes that cannot be asked had in flight; its subscriptions and messages are kept", "client", id.String())
		err = q.ResetInFlight()
	}
	if err != nil {
		return false, fmt.Errorf("changing the packet identifiers of %s: %w", id, err)
	}
	q.SetUpperHalf(upper)
	return forget, nil
}
