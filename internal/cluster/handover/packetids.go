package handover

import (
	"context"
	"fmt"
	"slices"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// choosePacketIDs selects the half of the packet identifiers for the new messages of a session that has missing sources.
//
// For example, node A has sent a QoS 2 message with identifier 5, and is now unreachable. The client still remembers 5. If this node
// gave 5 to a new message, the client would take that for a repetition and drop it. So this node uses the half that A did not use. If
// missing nodes have used both halves, no identifier is safe. forget is then true, and the client has to discard its messages in
// flight.
func (r *Receiver) choosePacketIDs(ctx context.Context, q *queue.Queue, reg state.Registration, a firstAnswers) (forget bool, err error) {
	id, missing := q.ID(), a.missing
	s, ok := r.cfg.Metadata.Session(id)
	isUsed := func(upper bool) bool {
		return ok && slices.ContainsFunc(s.Sources, func(src state.Source) bool {
			isOver := s.HasForgotten(src) || src.Copied && !r.cfg.Metadata.IsMember(src.Node) // a lost disk stays a source for ever
			return src.UpperHalf == upper && src.Node != r.cfg.Self && slices.Contains(missing, src.Node) && !isOver
		})
	}
	if !slices.Contains(missing, reg.Previous) && !isUsed(reg.UpperHalf) {
		return false, nil
	}
	upper := !reg.UpperHalf
	forget = isUsed(upper)
	if forget && a.storeErr != nil { // the client keeps its session if it tries again later, or on another node
		return false, a.storeErr
	}
	if err = r.setHalf(ctx, q, reg.Epoch, upper, forget); err == nil && forget {
		r.forgotten.Inc()
		r.cfg.Logger.Warn("a client gets session present = 0 (no stored session), because two nodes that owned the session earlier "+
			"did not return its in-flight messages; the client's subscriptions and messages are kept", "client", id.String())
	}
	return forget, err
}

// repeatReset resets the messages in flight again, because the client may have missed the CONNACK of the last reset.
// It would then still hold packet identifiers that this node considers free, and drop new messages that use them.
// A session that was restored from a backup gets its first reset here.
func (r *Receiver) repeatReset(ctx context.Context, q *queue.Queue, reg state.Registration) error {
	upper := reg.UpperHalf
	if s, ok := r.cfg.Metadata.Session(q.ID()); ok {
		upper = s.UpperHalf // choosePacketIDs may have changed it
	}
	return r.setHalf(ctx, q, reg.Epoch, upper, true)
}

// setHalf records the half of the packet identifiers, and with forget resets the messages in flight.
func (r *Receiver) setHalf(ctx context.Context, q *queue.Queue, epoch message.Epoch, upper, forget bool) error {
	id := q.ID()
	_, err := r.cfg.Metadata.SetHalf(ctx, id, epoch, upper, forget)
	if err == nil && forget {
		err = q.BeginReset()
	}
	if err != nil {
		return fmt.Errorf("could not change the packet identifiers of session %s: %w", id, err)
	}
	q.SetUpperHalf(upper)
	return nil
}

// sharesHalfWithSealed reports whether a session would use the same packet identifiers as the node from whose sealed
// replica it comes. That node may start again behind a cut, and use them for other messages.
func (r *Receiver) sharesHalfWithSealed(reg state.Registration) bool {
	s, ok := r.cfg.Metadata.Session(reg.ID)
	if !ok || len(s.Sources) == 0 {
		return false
	}
	last := s.Sources[len(s.Sources)-1]
	replica, _ := r.cfg.Metadata.Replica(last.Node)
	return last.Copied && replica.MayGoAlone && last.UpperHalf == reg.UpperHalf
}
