package router

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// sendViaFormerOwners handles a QoS 2 message that its publisher sent again, because a former owner
// may have a record that the session received it. The message passes through all former owners that
// are still sources. Each drops it if it has a record, and otherwise forwards it to the next; the
// last one delivers it, and hands it over with its queue. If the session has moved since the match,
// the new owner does the same.
//
// sendViaFormerOwners returns false, and does not call done, if there is no former owner to ask.
func (r *Router) sendViaFormerOwners(id message.SessionID, d queue.Delivery, done func(error)) bool {
	s, ok := r.cfg.Metadata.Session(id)
	if !ok {
		return false
	}
	to, f := s.Owner, &peer.Direct{
		Applied: s.Since, Repeated: true, Relayed: true, Message: d.Message, Session: id, QoS: d.QoS, SubscriptionIDs: d.SubscriptionIDs,
	}
	if s.Owner == r.cfg.Self {
		former := r.listFormerOwners(s)
		if len(former) == 0 {
			return false
		}
		// An index from before the move keeps the former owner from sending the message back.
		to, f.Applied, f.Repeated = former[0], max(s.Since, 1)-1, false
	}
	if r.cfg.Queues.ConfirmReceived(id, d.Message.ID, done) {
		return true
	}
	d.Waker = wake.Waker{} // the answer comes after the end of the round
	r.cfg.Links.Send(to, f, func(code peer.Code, err error) {
		switch {
		case err == nil && code == peer.CodeAccepted:
			done(nil)
		case mayAnswerLater(code, err):
			done(errNotStored)
		default: // for example, the node was removed: a duplicate is better than a loss
			r.cfg.Queues.Deliver(id, d, done)
		}
	})
	return true
}

// mayAnswerLater reports whether a former owner has failed to check a message for a reason that can pass, such as
// an error of its disk. The message is then refused, because delivering it unchecked could deliver it twice.
func mayAnswerLater(code peer.Code, err error) bool {
	return err == nil && code == peer.CodeError || errors.Is(err, peer.ErrBufferFull) || errors.Is(err, peer.ErrNotSpooled)
}

// nextFormerOwner returns the former owner that has to check a QoS 2 message after this node. It
// returns 0 if this node is the last one or has a record of the delivery.
func (r *Router) nextFormerOwner(s *state.Session, f *peer.Direct) (message.NodeID, error) {
	if f.Group != "" || f.QoS < 2 || f.Message.QoS < 2 {
		return 0, nil
	}
	former := r.listFormerOwners(s)
	i := slices.Index(former, r.cfg.Self)
	if i < 0 || i+1 == len(former) {
		return 0, nil
	}
	if has, err := r.cfg.Queues.HasReceived(f.Session, f.Message.ID); has || err != nil {
		return 0, err
	}
	return former[i+1], nil
}

// marks has the index of the last mark from each node.
type marks struct {
	mu        sync.Mutex
	lastIndex map[message.NodeID]uint64
	changed   latch.Broadcast
}

func (s *marks) recordMark(node message.NodeID, index uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if index <= s.lastIndex[node] {
		return
	}
	s.lastIndex[node] = index
	s.changed.Wake()
}

func (s *marks) lastMark(node message.NodeID) (index uint64, changed <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.lastIndex[node], s.changed.Next()
}

// LastMark returns the index of the last mark from a node. All messages that the node matched before
// that index have arrived.
func (r *Router) LastMark(node message.NodeID) uint64 {
	index, _ := r.marks.lastMark(node)
	return index
}

// AwaitMark waits for a mark of at least index from a node.
func (r *Router) AwaitMark(ctx context.Context, node message.NodeID, index uint64) error {
	for {
		now, changed := r.marks.lastMark(node)
		if now >= index {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// AwaitSent waits until all messages that this node matched before index are in its queues or on its
// links.
func (r *Router) AwaitSent(ctx context.Context, index uint64) error {
	if err := r.cfg.Metadata.WaitApplied(ctx, index); err != nil {
		return err
	}
	return r.routing.wait(ctx)
}

// SendMark sends a mark to a node. It follows all messages that this node matched before index, spooled
// ones too.
func (r *Router) SendMark(ctx context.Context, to message.NodeID, index uint64) error {
	if err := r.AwaitSent(ctx, index); err != nil {
		return err
	}
	sent := make(chan error, 1)
	r.cfg.Links.Send(to, &peer.Mark{Index: index}, func(_ peer.Code, err error) { sent <- err })
	select {
	case err := <-sent:
		if err != nil {
			return fmt.Errorf("marking index %d: %w", index, err)
		}
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
