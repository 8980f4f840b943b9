package wills

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/backoff"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
)

const (
	// checkInterval is the time between two looks at a will that cannot be published yet, and at the orphaned wills.
	checkInterval = 250 * time.Millisecond
	// maxRetryPause bounds the pause after a failed publication, which doubles each time.
	maxRetryPause = time.Minute
	// publicationPoll is the time between two looks at a publication that is running.
	publicationPoll = 10 * time.Millisecond
)

// Publish publishes a will of this node that is due, unless the leader does or the client is back. It waits for
// a quorum, and repeats a publication that fails. done gets an error only if this node stops before.
func (p *Publisher) Publish(id message.SessionID, w queue.Will, done func(error)) {
	p.tryPublish(id, &w, 0, done)
}

// tryPublish makes one attempt. waited is the pause before it, 0 for the first.
func (p *Publisher) tryPublish(id message.SessionID, w *queue.Will, waited time.Duration, done func(error)) {
	p.begun.Store(w.Token, nil) // before the verdict, which a move of the session may outdate
	retry := func(pause time.Duration) {
		p.begun.Delete(w.Token)
		stop := context.AfterFunc(p.node.Context(), func() { done(p.node.Context().Err()) })
		time.AfterFunc(pause, func() {
			if stop() {
				p.tryPublish(id, w, pause, done)
			}
		})
	}
	next := p.judgeWill(id, w, waited > 0)
	if next == publishNever {
		p.begun.Delete(w.Token)
		done(nil)
		return
	}
	lacksQuorum := !w.AllowNetsplit && !p.hasQuorum.Load()
	if next == publishLater || lacksQuorum {
		retry(checkInterval)
		return
	}
	if !p.beginPublication() {
		retry(checkInterval)
		return
	}
	p.routeWill(id, *w, func(err error) {
		defer p.unfinished.Add(-1)
		if !p.isFinal(id, w, err) {
			retry(backoff.Next(waited, time.Second, maxRetryPause))
			return
		}
		p.Discard(id, w)
		done(nil)
	})
}

// routeWill passes a will to its subscribers.
func (p *Publisher) routeWill(id message.SessionID, w queue.Will, done func(error)) {
	routed := make(chan struct{})
	p.routing.Store(id, routed)
	p.cfg.Sessions.PublishWill(id, w, func(err error) {
		p.routing.CompareAndDelete(id, routed)
		close(routed)
		done(err)
	})
}

// AwaitRouted waits while a will of the session is on its way from this node to its subscribers.
func (p *Publisher) AwaitRouted(ctx context.Context, id message.SessionID) error {
	found, _ := p.routing.Load(id)
	if routed, ok := found.(chan struct{}); ok {
		select {
		case <-routed:
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// beginPublication counts a publication in unfinished, unless the publisher is suspended.
func (p *Publisher) beginPublication() bool {
	p.unfinished.Add(1) // first, so that a caller of Suspend and then IsIdle cannot miss this publication
	if p.isSuspended.Load() {
		p.unfinished.Add(-1)
		return false
	}
	return true
}

// isFinal reports whether a publication that ended with err needs no further attempt.
func (p *Publisher) isFinal(id message.SessionID, w *queue.Will, err error) bool {
	switch {
	case err == nil:
		return true
	case errors.Is(err, peer.ErrTooLarge):
		p.cfg.Losses.Add(loss.Loss{Reason: loss.PublishFailed, Client: id, Topic: w.Message.Topic})
		p.node.Log.Error("a will message is too large to be sent between nodes; raise incoming_clustering_buffer_size",
			"client", id.String(), "topic", w.Message.Topic)
		return true
	}
	if p.node.Context().Err() == nil {
		p.node.Log.Warn("could not publish a will message; trying again", "client", id.String(), "topic", w.Message.Topic, "error", err)
	}
	return false
}

// AwaitPublished waits while this node is publishing the will of a session that has moved. The leader has inherited that will, and leaves it
// alone for as long as this node is a source of the session.
func (p *Publisher) AwaitPublished(ctx context.Context, id message.SessionID) error {
	cadence.Await(ctx, publicationPoll, func() bool {
		stored, ok := p.node.Meta.Will(id)
		_, hasBegun := p.begun.Load(stored.GetToken())
		return !ok || !hasBegun
	})
	return ctx.Err()
}

// verdict is the next step for a will that is due on this node.
type verdict byte

const (
	publishNow verdict = iota
	// publishLater: this node cannot know yet whether the leader publishes the will, or whether the client is back.
	publishLater
	// publishNever: the leader publishes the will, or the client is back.
	publishNever
)

// takeoverMemory is how long this node remembers a takeover for the connection that it is closing.
const takeoverMemory = time.Minute

// OnTakenOver notes an ordinary takeover of a connection of this node, which publishes the will. If this node
// learns of it late, the client may have published on its new connection already, and the will is dropped.
func (p *Publisher) OnTakenOver(e state.WillTakenOver) {
	if message.NodeID(e.Will.GetNode()) != p.node.Self || !p.node.Meta.HasLease() {
		return
	}
	token := e.Will.GetToken()
	p.takeovers.Store(token, e.IsResumed)
	time.AfterFunc(takeoverMemory, func() { p.takeovers.Delete(token) })
}

// judgeWill returns the next step for a will that is due. isLate: it has waited.
func (p *Publisher) judgeWill(id message.SessionID, w *queue.Will, isLate bool) verdict {
	if w.Token == 0 {
		return p.judgeLocalWill(id, w, isLate)
	}
	stored := p.findCopy(id, w)
	if noted, ok := p.takeovers.Load(w.Token); ok && stored == nil {
		isResumed, _ := noted.(bool)
		isCancelled := w.Delay > 0 && isResumed // [MQTT-3.1.3-9]
		if isLate || isCancelled || p.isCutOffFromMajority(w) {
			return publishNever
		}
		return publishNow
	}
	switch {
	case p.node.Meta.Status().Merging:
		return publishLater
	case stored == nil || stored.GetOrphaned():
		return publishNever
	case p.isSpokenFor(w.Epoch), p.cfg.Failover.IsCatchingUp():
		return publishLater
	}
	return publishNow
}

// judgeLocalWill is judgeWill for a will that only this node has.
func (p *Publisher) judgeLocalWill(id message.SessionID, w *queue.Will, isLate bool) verdict {
	isRestored := w.Epoch.IsZero() // its connection ended with the previous process
	if isRestored && !p.cfg.Failover.KnowsAllRegistrations() {
		return publishLater
	}
	s, ok := p.node.Meta.Session(id)
	if !ok {
		return publishNow
	}
	isBackHere := s.IsConnected() && !s.HasEpoch(w.Epoch) && s.Incarnation == p.node.Meta.Incarnation()
	isBack := isBackHere || s.Owner != p.node.Self
	isCancelled := w.Delay > 0 && s.Present // [MQTT-3.1.3-9]
	isUnwanted := isLate || isRestored || isCancelled
	if isBack && isUnwanted {
		return publishNever
	}
	return publishNow
}

// isSpokenFor reports whether another node may have published the will of a registration, because a majority may have
// declared this node down.
func (p *Publisher) isSpokenFor(registration message.Epoch) bool {
	st := p.node.Meta.Status()
	switch {
	case st.NetsplitSince.IsZero():
		return len(p.node.Meta.Members()) > 1 && (st.Provisional || !p.node.Meta.HasLease())
	case registration.Index >= state.OverlayIndex(0): // only this side knows the registration
		return false
	}
	others := slices.DeleteFunc(slices.Clone(st.Voters), func(id message.NodeID) bool { return id == p.node.Self })
	return len(others) > len(st.Voters)/2
}

// isCutOffFromMajority reports whether this node is in a netsplit whose other side may have published w.
func (p *Publisher) isCutOffFromMajority(w *queue.Will) bool {
	return !p.node.Meta.Status().NetsplitSince.IsZero() && p.isSpokenFor(w.Epoch)
}
