package router

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
)

// Receive handles a frame from another node; done gets the answer for the sender. A link calls Receive for one
// frame after the other, so queues get messages in the order in which they were sent. If this node stops, done
// is not called, and the sender keeps the frame.
func (r *Router) Receive(ctx context.Context, from peer.Identity, frame peer.Frame, done func(peer.Code)) {
	switch f := frame.(type) {
	case *peer.Publish:
		if r.awaitRejoined(ctx, f.Waker) {
			r.receivePublish(ctx, from.Name, f, done)
		}
	case *peer.Direct:
		if r.awaitRejoined(ctx, f.Waker) {
			r.receiveDirect(ctx, from, *f, done)
		}
	case *peer.Mark:
		r.marks.recordMark(from.Node, f.Index)
		done(peer.CodeAccepted)
	case *peer.Notes:
		r.receiveNotes(from.Node, f.Data)
		done(peer.CodeAccepted)
	case *peer.GroupQuery:
		r.answerGroupQuery(f, done)
	case *peer.RetainedQuery:
		done(r.answerRetainedQuery())
	default:
		done(peer.CodeError)
	}
}

// receivePublish delivers a message to the matching clean sessions of this node, and to the durable sessions
// that the sender meant.
func (r *Router) receivePublish(ctx context.Context, from string, f *peer.Publish, done func(peer.Code)) {
	key := matchKey{purpose: forCleanSessions}
	switch {
	case !f.Addressed:
		key = matchKey{purpose: forOwnersAt, index: f.Applied}
		// A session that this node does not know yet has no connection here, so it would not get QoS 0.
		if f.Message.QoS > 0 && !r.awaitMetadata(ctx, f.Applied, f.Waker) {
			return
		}
	case len(f.Recipients) > 0:
		key.purpose = forRecipients
	}
	recent := r.matches.Get().(*recentMatches)
	defer r.matches.Put(recent)
	s, index := r.findDestinations(recent, f.Message, key)
	hits, missing := s.hits, []peer.Recipient(nil)
	if key.purpose == forRecipients {
		hits, missing = selectRecipients(s.hits, f.Recipients)
	}
	// This node may lack a session, a subscription, or a session's return from another node.
	if index < f.Applied && f.Message.QoS > 0 && (len(missing) > 0 || lacksRegistration(hits, f.Recipients)) {
		if !r.awaitMetadata(ctx, f.Applied, f.Waker) {
			return
		}
		s, _ = r.findDestinations(recent, f.Message, key)
		hits, missing = selectRecipients(s.hits, f.Recipients)
	}
	if f.Spooled {
		hits = slices.DeleteFunc(slices.Clone(hits), func(h hit) bool { return r.isCleanSessionAfter(h, f.Applied) })
	}
	p := r.newPending()
	// A frame that is not addressed does not say whether it was spooled.
	p.reply, p.from, p.mustStore = done, from, f.Spooled || !f.Addressed && f.Message.QoS > 0
	r.deliverToSessions(hits, &recent.delivery, f.Message, arrival{
		mayComeAgain: true, isRepeated: f.Repeated, isOwned: len(missing) == 0 && s.isOwned(f.Message, f.Waker), waker: f.Waker,
		matchedAt: f.Applied,
	}, p)
	for _, to := range missing {
		p.addDestination()
		r.followSession(to, f.Message, f.Repeated, p)
	}
	p.finishDestination(nil)
}

// isCleanSessionAfter reports whether h is a clean session that began after a message was matched at index. A spooled
// frame may have arrived before, and then the previous session of the same client has got the message.
func (r *Router) isCleanSessionAfter(h hit, index uint64) bool {
	if h.sub.session() != nil {
		return false
	}
	s, ok := r.cfg.Metadata.Session(h.id)
	return ok && s.Epoch.Index > index
}

// lacksRegistration reports whether the sender knows a later registration of a recipient than its hit has. The session
// may have left this node and returned. Its present queue is then that of its previous stay, where the message would be
// ahead of the earlier ones that other nodes have queued.
func lacksRegistration(hits []hit, recipients []peer.Recipient) bool {
	compareID := func(to peer.Recipient, id string) int { return strings.Compare(to.ClientID, id) }
	return slices.ContainsFunc(hits, func(h hit) bool {
		s := h.sub.session()
		if s == nil {
			return false
		}
		at, isNamed := slices.BinarySearchFunc(recipients, h.id.ClientID, compareID)
		return isNamed && recipients[at].Stamp > s.Stamp.Time
	})
}

// selectRecipients returns the hits of clean sessions and of recipients, and the recipients without a hit. hits has
// the order of sortHits, and is not changed.
func selectRecipients(hits []hit, recipients []peer.Recipient) (selected []hit, missing []peer.Recipient) {
	next := 0 // recipients before it have a hit or are missing
	isStray := func(h hit) bool {
		s := h.sub.session()
		if s == nil {
			return false
		}
		at := max(next-1, 0) // both lists are sorted, and a session may have several hits
		for at < len(recipients) && recipients[at].ClientID < h.id.ClientID {
			at++
		}
		isNamed := at < len(recipients) && recipients[at].ClientID == h.id.ClientID
		if !isNamed || hasBegunAfter(s, recipients[at]) {
			return true
		}
		if at >= next {
			missing, next = append(missing, recipients[next:at]...), at+1
		}
		return false
	}
	if first := slices.IndexFunc(hits, isStray); first >= 0 {
		hits = slices.Concat(hits[:first], slices.DeleteFunc(slices.Clone(hits[first+1:]), isStray))
	}
	return hits, append(missing, recipients[next:]...)
}

// answerFrame answers a published frame of another node.
func (r *Router) answerFrame(from string, reply func(peer.Code), err error) {
	switch {
	case err == nil:
		reply(peer.CodeAccepted)
	case errors.Is(err, queue.ErrClosed): // this node stops: without an answer the sender keeps the frame
	default:
		r.cfg.Logger.Warn("could not store a message from another node", "from", from, "error", err)
		reply(peer.CodeError)
	}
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

// rejoinPause is the time between two checks of awaitRejoined.
const rejoinPause = 50 * time.Millisecond

// awaitRejoined blocks the link while this node reads the metadata with which it was given up. That metadata names this
// node as the owner of sessions whose queues it has handed over, so their messages would be counted as lost. It returns
// false if ctx ends.
func (r *Router) awaitRejoined(ctx context.Context, w wake.Waker) bool {
	if !r.cfg.Metadata.HasGivenUpView() {
		return true
	}
	w.BeforeWait()
	return cadence.Await(ctx, rejoinPause, func() bool { return !r.cfg.Metadata.HasGivenUpView() })
}

// The times for which awaitMetadata waits for an index before it asks the leader: first, and after each failure.
const (
	firstMetadataWait = 50 * time.Millisecond
	laterMetadataWait = time.Second
)

// awaitMetadata blocks the link until this node knows everything that the sender of a frame knew at index.
// Meanwhile the sender buffers or spools the following frames. There is no time limit, because this node could
// only guess who the frame is for. It returns false if ctx ends.
//
// An index may never be reached: it may be from a cluster that the sender belonged to before, or from an entry
// that was not committed. So the wait also ends when a leader confirms that this node has applied everything.
func (r *Router) awaitMetadata(ctx context.Context, index uint64, w wake.Waker) bool {
	if index <= r.cfg.Metadata.Applied() {
		return true
	}
	w.BeforeWait()
	for wait := firstMetadataWait; ctx.Err() == nil; wait = laterMetadataWait {
		limited, cancel := context.WithTimeout(ctx, wait)
		err := r.cfg.Metadata.WaitApplied(limited, index)
		cancel()
		if !errors.Is(err, context.DeadlineExceeded) {
			return err == nil
		}
		if err = r.cfg.Metadata.Sync(ctx); err == nil {
			return true
		}
		if wait == firstMetadataWait && ctx.Err() == nil {
			r.cfg.Logger.Warn("messages from another node are delayed until this node has caught up with the cluster's metadata",
				"index", index, "applied", r.cfg.Metadata.Applied(), "reason", err)
		}
	}
	return false
}
