package router

import (
	"context"
	"errors"

	"github.com/mqadmin/mqadmin/internal/meta/state"
	"github.com/mqadmin/mqadmin/internal/netio"
	"github.com/mqadmin/mqadmin/internal/peer"
	"github.com/mqadmin/mqadmin/internal/queue"
	"github.com/mqadmin/mqadmin/internal/router/copies"
)

// Receive handles a frame from another node. A published message is matched again among the
// sessions of this node; a direct frame goes to the session that it names. done gets the answer for
// the sender. A link calls Receive for one frame after the other, so queues get messages in the
// order in which they were sent.
func (r *Router) Receive(from peer.Identity, f peer.Frame, done func(peer.Code)) {
	if !r.awaitMetadata(f.Applied, f.Round) {
		return // this node stops: without an answer the sender keeps the frame
	}
	switch {
	case f.IsMark():
		r.marks.recordMark(from.Node, f.Applied)
		done(peer.CodeAccepted)
	case f.IsNotes():
		r.receiveNotes(from.Node, f.Message.Payload)
		done(peer.CodeAccepted)
	case f.Kind == peer.FramePublish:
		r.receivePublish(from.Name, &f, done)
	case f.Kind == peer.FrameDirect:
		w := f.Round
		f.Round = nil // the answer may come after the end of the round
		r.receiveDirect(from, f, w, done)
	default:
		done(peer.CodeError)
	}
}

func (r *Router) receivePublish(from string, f *peer.Frame, done func(peer.Code)) {
	p := r.newPending()
	p.reply, p.from = done, from
	recent := r.matches.Get().(*recentMatches)
	defer r.matches.Put(recent)
	s, _ := r.findDestinations(recent, f.Message, matchKey{index: f.Applied, isFrame: true})
	r.deliverToSessions(s, &recent.delivery, f.Message, true, f.Repeated, f.Round, p)
	p.finishDestination(nil)
}

// receiveDirect handles a frame for one session, and queries of other nodes. If the sender has
// already reported a frame of a shared group as accepted (Spooled) and its session refuses it, this
// node redispatches the message.
func (r *Router) receiveDirect(from peer.Identity, f peer.Frame, w *netio.Round, done func(peer.Code)) {
	if isQuery(&f) {
		done(r.answerQuery(&f))
		return
	}
	if f.Spooled && f.Group != "" && f.Message.QoS > 1 && r.groupHas(f.Message, groupKey{f.Group, f.Filter}, true) {
		done(peer.CodeAccepted)
		return
	}
	r.deliverDirect(from, f, w, func(code peer.Code) {
		if code == peer.CodeAccepted || code == peer.CodeError || !f.Spooled || f.Group == "" {
			done(code)
			return
		}
		r.redispatchUntilStored(undelivered{message: f.Message, key: groupKey{f.Group, f.Filter}}, func(err error) { done(codeOf(err)) })
	})
}

// deliverDirect delivers a frame to its session on this node, or forwards it to the owner. A
// message that was matched before the session moved is delivered here, unless another former owner
// has to check it first (nextFormerOwner).
func (r *Router) deliverDirect(from peer.Identity, f peer.Frame, w *netio.Round, done func(peer.Code)) {
	remote := r.copies.Track(from, &f)
	s, ok := r.cfg.Metadata.Session(f.Session)
	switch {
	case !ok || !s.Durable:
	case s.Owner == r.cfg.Self:
		if f.Repeated && r.sendViaFormerOwners(f.Session, r.deliveryOf(&f), func(err error) { done(codeOf(err)) }) {
			return
		}
	case f.Repeated || f.Applied >= s.Since:
		r.forwardToOwner(f, remote, done)
		return
	default:
		if next, ok := r.nextFormerOwner(s, &f); ok {
			f.Spooled = false
			r.cfg.Links.Send(next, f, func(code peer.Code, err error) {
				if err != nil || code != peer.CodeAccepted {
					r.enqueueDirect(f, nil, nil, done)
					return
				}
				done(code)
			})
			return
		}
	}
	r.enqueueDirect(f, remote, w, done)
}

// deliveryOf converts a frame for one session into a delivery.
func (r *Router) deliveryOf(f *peer.Frame) queue.Delivery {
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
func (r *Router) hasRetainAsPublished(f *peer.Frame) bool {
	if f.Group != "" {
		sub, _ := r.Subscription(f.Session, "$share/"+f.Group+"/"+f.Filter)
		return sub.RetainAsPublished
	}
	hits := r.matchSession(&state.Session{ID: f.Session}, f.Message)
	return len(hits) > 0 && hits[0].sub.retainAsPublished
}

// enqueueDirect delivers a frame to the queue of its session on this node. remote is nil if the sender
// keeps no copy of the message.
func (r *Router) enqueueDirect(f peer.Frame, remote *copies.Remote, w *netio.Round, done func(peer.Code)) {
	d := r.deliveryOf(&f)
	d.Round = w
	if remote != nil {
		d.Copy = remote
	}
	r.cfg.Queues.Deliver(f.Session, d, func(err error) {
		if errors.Is(err, queue.ErrClosed) {
			return // this node stops: without an answer the sender keeps the frame
		}
		if s, ok := r.cfg.Metadata.Session(f.Session); errors.Is(err, queue.ErrNoSession) && ok && s.Durable && s.Owner != r.cfg.Self {
			r.forwardToOwner(f, remote, done)
			return
		}
		if err != nil && remote != nil {
			remote.Forget()
		}
		done(codeOf(err))
	})
}

// forwardToOwner sends a frame for one session to the session's owner. That is a durable session, which
// stores the message, so the copy of the first sender is deleted then; remote may be nil.
func (r *Router) forwardToOwner(f peer.Frame, remote *copies.Remote, done func(peer.Code)) {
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
		r.deliverDirect(peer.Identity{}, f, nil, onAnswer)
		return
	}
	f.Applied = max(f.Applied, r.cfg.Metadata.Applied(), s.Since)
	f.RefuseIfOffline = f.RefuseIfOffline && !f.Spooled
	r.cfg.Links.Send(s.Owner, f, func(code peer.Code, err error) {
		if err != nil {
			r.counters.remoteFailed.Inc()
			code = peer.CodeError
		}
		onAnswer(code)
	})
}

// answerFrame answers a published frame of another node.
func (r *Router) answerFrame(from string, reply func(peer.Code), err error) {
	if errors.Is(err, queue.ErrClosed) {
		return // this node stops: without an answer the sender keeps the frame
	}
	if err != nil {
		r.cfg.Logger.Warn("a message of another node could not be stored", "from", from, "error", err)
		reply(peer.CodeError)
		return
	}
	reply(peer.CodeAccepted)
}

// codeOf returns the answer for another node that corresponds to the error of a queue.
func codeOf(err error) peer.Code {
	switch {
	case err == nil:
		return peer.CodeAccepted
	case errors.Is(err, queue.ErrNoSession):
		return peer.CodeNoSession
	case errors.Is(err, queue.ErrOffline):
		return peer.CodeOffline
	case errors.Is(err, queue.ErrFull):
		return peer.CodeFull
	}
	return peer.CodeError
}

// awaitMetadataTries limits how often awaitMetadata waits for EnqueueTimeout with quorum. Committed
// metadata always arrives, even on a slow node.
const awaitMetadataTries = 12

// awaitMetadata blocks the link until this node has applied the index at which the sender matched
// the frame. Only then does this node have all subscriptions that the sender saw, and know which
// sessions it owns. Meanwhile the sender buffers or spools the following frames.
//
// Without quorum the missing metadata may arrive soon, because this node was just reconnected, or
// never, so awaitMetadata waits for it only once. It returns false if this node stops: the owner of
// the message is unknown then.
func (r *Router) awaitMetadata(index uint64, w *netio.Round) bool {
	for try := range awaitMetadataTries {
		quorum := r.quorum.Load()
		if index <= r.cfg.Metadata.Applied() || !quorum && index <= r.waivedIndex.Load() {
			return true
		}
		w.Yield()
		ctx, cancel := context.WithTimeout(r.ctx, r.cfg.Settings().EnqueueTimeout)
		err := r.cfg.Metadata.WaitApplied(ctx, index)
		cancel()
		if err == nil || !errors.Is(err, context.DeadlineExceeded) {
			return err == nil
		}
		if !quorum {
			r.waivedIndex.Store(index)
		}
		if try == 0 {
			r.cfg.Logger.Warn("a frame was matched at metadata that this node has not applied in time", "index", index, "applied", r.cfg.Metadata.Applied())
		}
	}
	return true
}
