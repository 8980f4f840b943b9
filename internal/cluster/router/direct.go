package router

import (
	"context"
	"errors"

	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/cluster/router/copies"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
)

// This file handles frames for one session: it delivers them here, or forwards them to the session's owner.

// receiveDirect handles a frame for one session from another node.
func (r *Router) receiveDirect(ctx context.Context, from peer.Identity, f peer.Direct, done func(peer.Code)) {
	w := f.Waker
	f.Waker = wake.Waker{} // the answer may come after the end of the round
	if !f.Clean && f.Applied > r.cfg.Metadata.Applied() {
		switch s, ok := r.cfg.Metadata.Session(f.Session); {
		case ok && s.Owner == r.cfg.Self: // if it has moved since, the next owner fetches the message
		case f.RefuseIfOffline && !f.Spooled: // a session that is not known here yet has no connection here
			done(peer.CodeOffline)
			return
		case !r.awaitMetadata(ctx, f.Applied, w):
			return
		}
	}
	if f.Spooled {
		r.storeSpooled(from, f, w, done)
		return
	}
	r.deliverDirect(from, f, w, done)
}

// storeSpooled handles a frame that the sender has already reported as accepted, so that a refusal would reach
// nobody. If a member of a shared group refuses the message, this node redispatches it.
func (r *Router) storeSpooled(from peer.Identity, f peer.Direct, w wake.Waker, done func(peer.Code)) {
	key, retry := groupKey{f.Group, f.Filter}, func() { r.storeSpooled(from, f, wake.Waker{}, done) }
	if f.Group != "" && f.Message.QoS > 1 {
		onConfirmed := func(err error) {
			if err != nil {
				r.retryLater(retry)
				return
			}
			done(peer.CodeAccepted)
		}
		if r.confirmGroupReceived(f.Message.Mountpoint, f.Message.ID, key, true, onConfirmed) {
			return
		}
	}
	r.deliverDirect(from, f, w, func(code peer.Code) {
		switch {
		case code == peer.CodeError:
			r.retryLater(retry)
		case code != peer.CodeAccepted && f.Group != "":
			r.redispatchUntilStored(undelivered{message: f.Message, key: key}, func(err error) {
				if err == nil { // otherwise this node stops, and the sender keeps the frame
					done(peer.CodeAccepted)
				}
			})
		case code == peer.CodeNoSession:
			r.recordLoss(loss.SessionEnded, f.Session, f.Message)
			done(peer.CodeAccepted)
		default: // a full queue has counted the loss
			done(peer.CodeAccepted)
		}
	})
}

// deliverDirect delivers a frame to its session on this node, or forwards it to the owner. A
// message that was matched before the session moved is delivered here, unless another former owner
// has to check it first (nextFormerOwner).
func (r *Router) deliverDirect(from peer.Identity, f peer.Direct, w wake.Waker, done func(peer.Code)) {
	remote := r.copies.Track(from, &f)
	s, ok := r.cfg.Metadata.Session(f.Session)
	switch {
	case !ok || !s.Durable:
	case s.Owner == r.cfg.Self:
		if f.Repeated && r.sendViaFormerOwners(f.Session, r.deliveryOf(&f), r.answerDirect(f, nil, done)) {
			return
		}
	case f.Repeated || f.Applied >= max(s.Since, 1): // Since is 0 after a move without a quorum; see sendViaFormerOwners
		r.forwardToOwner(f, remote, done)
		return
	default:
		next, err := r.nextFormerOwner(s, &f)
		if err != nil {
			done(peer.CodeError)
			return
		}
		if next != 0 {
			r.relayToFormerOwner(next, f, done)
			return
		}
	}
	r.enqueueDirect(f, remote, w, done)
}

// relayToFormerOwner sends a frame to a node that may have received its message before. If that node does not take the
// message, it is delivered here.
func (r *Router) relayToFormerOwner(node message.NodeID, f peer.Direct, done func(peer.Code)) {
	f.Spooled, f.Relayed = false, true
	r.cfg.Links.Send(node, &f, func(code peer.Code, err error) {
		switch {
		case err == nil && code == peer.CodeAccepted:
			done(code)
		case mayAnswerLater(code, err):
			done(peer.CodeError)
		default:
			r.enqueueDirect(f, nil, wake.Waker{}, done)
		}
	})
}

// deliveryOf converts a frame for one session into a delivery.
func (r *Router) deliveryOf(f *peer.Direct) queue.Delivery {
	d := newDelivery(f.Message, &subOptions{qos: f.QoS, retainAsPublished: f.Message.Retain && r.hasRetainAsPublished(f)}, f.SubscriptionIDs)
	d.Group, d.Filter, d.RefuseIfOffline = f.Group, f.Filter, f.RefuseIfOffline
	// A queue may have the message already, from another node or from before a restart. A redispatched
	// message of a group may have been on any node before, so only a spooled frame of a group may be a
	// duplicate.
	d.MayRepeat, d.Redispatched = f.Group == "" || f.Spooled, f.Group != ""
	return d
}

// hasRetainAsPublished reports whether the subscription of the frame's session keeps the retain
// flag.
func (r *Router) hasRetainAsPublished(f *peer.Direct) bool {
	if f.Group != "" {
		sub, _ := r.Subscription(f.Session, "$share/"+f.Group+"/"+f.Filter)
		return sub.RetainAsPublished
	}
	hits := r.matchSession(f.Session, f.Message)
	return len(hits) > 0 && hits[0].sub.retainAsPublished
}

// enqueueDirect delivers a frame to the queue of its session on this node. remote is nil if the sender
// keeps no copy of the message.
func (r *Router) enqueueDirect(f peer.Direct, remote *copies.Remote, w wake.Waker, done func(peer.Code)) {
	d := r.deliveryOf(&f)
	d.Waker = w
	if remote != nil {
		d.Copy = remote
	}
	r.cfg.Queues.Deliver(f.Session, d, r.answerDirect(f, remote, done))
}

// answerDirect returns the callback for the result of delivering f on this node. If the session has moved meanwhile, the
// frame follows it.
func (r *Router) answerDirect(f peer.Direct, remote *copies.Remote, done func(peer.Code)) func(error) {
	return func(err error) {
		if errors.Is(err, queue.ErrClosed) {
			return // this node stops: without an answer the sender keeps the frame
		}
		if errors.Is(err, queue.ErrNoSession) {
			if s, ok := r.cfg.Metadata.Session(f.Session); ok && s.Durable && s.Owner != r.cfg.Self {
				r.forwardToOwner(f, remote, done)
				return
			}
		}
		if err != nil && remote != nil {
			remote.Forget()
		}
		done(codeOf(err))
	}
}

// forwardToOwner sends a frame for one session to the session's owner. That is a durable session, which
// stores the message, so the copy of the first sender is deleted then; remote may be nil.
func (r *Router) forwardToOwner(f peer.Direct, remote *copies.Remote, done func(peer.Code)) {
	phase := r.routing.enter()
	defer r.routing.leave(phase)
	onAnswer := func(code peer.Code) {
		if remote != nil && code == peer.CodeAccepted {
			remote.Delete()
		} else if remote != nil {
			remote.Forget()
		}
		done(code)
	}
	s, ok := r.cfg.Metadata.Session(f.Session)
	if !ok {
		onAnswer(peer.CodeNoSession)
		return
	}
	f.Clean = false            // this node gets the answer, and keeps no copy
	if s.Owner == r.cfg.Self { // the session has returned
		r.deliverDirect(peer.Identity{}, f, wake.Waker{}, onAnswer)
		return
	}
	f.Applied = max(f.Applied, r.cfg.Metadata.Applied(), s.Since)
	f.RefuseIfOffline, f.Relayed = f.RefuseIfOffline && !f.Spooled, true
	r.cfg.Links.Send(s.Owner, &f, func(code peer.Code, err error) {
		if err != nil {
			r.counters.remoteFailed.Inc()
			code = peer.CodeError
		}
		onAnswer(code)
	})
}
