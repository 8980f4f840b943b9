package cluster

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/backoff"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
)

// This file decides which node publishes a will, and whether it is still wanted. DESIGN.md has the rules.

const (
	// willPause is the time between two looks at a will that cannot be published yet, and at the orphaned wills.
	willPause = 250 * time.Millisecond
	// maxWillPause bounds the pause after a failed publication, which doubles each time.
	maxWillPause = time.Minute
	// takeoverMemory is how long this node remembers a takeover for the connection that it is closing.
	takeoverMemory = time.Minute
	// maxOrphansAtOnce is the number of orphaned wills that the leader publishes at the same time.
	maxOrphansAtOnce = 256
)

// willVerdict is the next step for a will that is due on this node.
type willVerdict byte

const (
	publishNow willVerdict = iota
	// publishLater: this node cannot know yet whether the leader publishes the will, or whether the client is back.
	publishLater
	// publishNever: the leader publishes the will, or the client is back.
	publishNever
)

// replicateWill returns the copy of a will for a registration, and gives w its token. It returns nil if w is nil or
// has to stay on this node's disk.
func (c *Cluster) replicateWill(w *queue.Will) *state.Will {
	if w == nil || w.Message.Size() > meta.MaxRetainedSize/2 || !c.cfg.Meta.KeepsWills() {
		return nil
	}
	if w.Token == 0 {
		w.Token = rand.Uint64() | 1
	}
	return &state.Will{Token: w.Token, Data: w.AppendBinary(nil)}
}

// findCopy returns the copy of w in the metadata, or nil.
func (c *Cluster) findCopy(id message.SessionID, w *queue.Will) *state.Will {
	if stored, ok := c.cfg.Meta.Will(id); ok && w.Token != 0 && stored.GetToken() == w.Token {
		return stored
	}
	return nil
}

// hasWillElsewhere reports whether another node may be about to publish a will of the session.
func (c *Cluster) hasWillElsewhere(id message.SessionID) bool {
	w, ok := c.cfg.Meta.Will(id)
	return ok && (w.GetOrphaned() || message.NodeID(w.GetNode()) != c.cfg.Self)
}

// WithdrawWill deletes the copy of a will that must not be published, or has been. It does not block.
func (c *Cluster) WithdrawWill(id message.SessionID, w *queue.Will) {
	if w == nil {
		return
	}
	token := w.Token
	if c.findCopy(id, w) == nil {
		c.begunWills.Delete(token)
		return
	}
	c.unrecordedEnds.Add(1)
	c.wg.Go(func() {
		defer c.unrecordedEnds.Add(-1)
		defer c.begunWills.Delete(token)
		for {
			err := c.cfg.Meta.DropWill(c.ctx, id, token)
			if err == nil || errors.Is(err, state.ErrOldMember) || !cadence.Pause(c.ctx, time.Second) {
				return
			}
		}
	})
}

// onWillTakenOver notes an ordinary takeover of a connection of this node, which publishes the will. If this node
// learns of it late, the client may have published on its new connection already, and the will is dropped.
func (c *Cluster) onWillTakenOver(e state.WillTakenOver) {
	if message.NodeID(e.Will.GetNode()) != c.cfg.Self || !c.cfg.Meta.HasLease() {
		return
	}
	token := e.Will.GetToken()
	c.takeovers.Store(token, e.IsResumed)
	time.AfterFunc(takeoverMemory, func() { c.takeovers.Delete(token) })
}

// isSpokenFor reports whether another node may have published the will of a registration, because a majority may have
// declared this node down.
func (c *Cluster) isSpokenFor(registration message.Epoch) bool {
	st := c.cfg.Meta.Status()
	switch {
	case st.NetsplitSince.IsZero():
		return len(c.cfg.Meta.Members()) > 1 && (st.Provisional || !c.cfg.Meta.HasLease())
	case registration.Index >= state.OverlayIndex(0): // only this side knows the registration
		return false
	}
	others := slices.DeleteFunc(slices.Clone(st.Voters), func(id message.NodeID) bool { return id == c.cfg.Self })
	return len(others) > len(st.Voters)/2
}

// judgeWill returns the next step for a will that is due. isLate: it has waited.
func (c *Cluster) judgeWill(id message.SessionID, w *queue.Will, isLate bool) willVerdict {
	if w.Token == 0 || !c.cfg.Meta.KeepsWills() {
		return c.judgeLocalWill(id, w, isLate)
	}
	stored := c.findCopy(id, w)
	if noted, ok := c.takeovers.Load(w.Token); ok && stored == nil {
		if isResumed, _ := noted.(bool); isLate || w.Delay > 0 && isResumed || c.isCutOffFromMajority(w) { // [MQTT-3.1.3-9]
			return publishNever
		}
		return publishNow
	}
	switch {
	case c.cfg.Meta.Status().Merging:
		return publishLater
	case stored == nil || stored.GetOrphaned():
		return publishNever
	case c.isSpokenFor(w.Epoch):
		return publishLater
	}
	return publishNow
}

// isCutOffFromMajority reports whether this node is in a netsplit whose other side may have published w.
func (c *Cluster) isCutOffFromMajority(w *queue.Will) bool {
	return !c.cfg.Meta.Status().NetsplitSince.IsZero() && c.isSpokenFor(w.Epoch)
}

// judgeLocalWill is judgeWill for a will that only this node has.
func (c *Cluster) judgeLocalWill(id message.SessionID, w *queue.Will, isLate bool) willVerdict {
	isRestored := w.Epoch.IsZero() // its connection ended with the previous process
	if isRestored && !c.knowsAllRegistrations() {
		return publishLater
	}
	s, ok := c.cfg.Meta.Session(id)
	isBack := ok && (s.Owner != c.cfg.Self || s.IsConnected() && !s.HasEpoch(w.Epoch) && s.Incarnation == c.cfg.Meta.Incarnation())
	if isBack && (isLate || isRestored || w.Delay > 0 && s.Present) {
		return publishNever
	}
	return publishNow
}

// PublishWill publishes a will of this node that is due, unless the leader does or the client is back. It waits for
// a quorum, and repeats a publication that fails. done gets an error only if this node stops before. It implements
// queue.Config.PublishWill.
func (c *Cluster) PublishWill(id message.SessionID, w queue.Will, done func(error)) {
	c.tryWill(id, &w, 0, done)
}

// tryWill makes one attempt. waited is the pause before it, 0 for the first.
func (c *Cluster) tryWill(id message.SessionID, w *queue.Will, waited time.Duration, done func(error)) {
	c.begunWills.Store(w.Token, nil) // before the verdict, which a move of the session may outdate
	retry := func(pause time.Duration) {
		c.begunWills.Delete(w.Token)
		stop := context.AfterFunc(c.ctx, func() { done(c.ctx.Err()) })
		time.AfterFunc(pause, func() {
			if stop() {
				c.tryWill(id, w, pause, done)
			}
		})
	}
	verdict := c.judgeWill(id, w, waited > 0)
	switch {
	case verdict == publishNever:
		c.begunWills.Delete(w.Token)
		done(nil)
		return
	case verdict == publishLater, !w.AllowNetsplit && c.quorumSince.Load() == 0, !c.beginWill():
		retry(willPause)
		return
	}
	c.cfg.PublishWill(id, *w, func(err error) {
		defer c.unrecordedEnds.Add(-1)
		if !c.isWillFinished(id, w, err) {
			retry(backoff.Next(waited, time.Second, maxWillPause))
			return
		}
		c.WithdrawWill(id, w)
		done(nil)
	})
}

// awaitWill waits while this node is publishing the will of a session that has moved. The leader has inherited that will, and leaves it
// alone for as long as this node is a source of the session.
func (c *Cluster) awaitWill(ctx context.Context, id message.SessionID) error {
	cadence.Await(ctx, stopPoll, func() bool {
		stored, ok := c.cfg.Meta.Will(id)
		_, hasBegun := c.begunWills.Load(stored.GetToken())
		return !ok || !hasBegun
	})
	return ctx.Err()
}

// beginWill counts a publication in unrecordedEnds, unless FinishWills has been called.
func (c *Cluster) beginWill() bool {
	c.unrecordedEnds.Add(1)
	if c.holdsWills.Load() {
		c.unrecordedEnds.Add(-1)
		return false
	}
	return true
}

// FinishWills is AwaitRecordedEnds for a node that stops or leaves. A will that falls due afterwards is left to another node or to
// the next start, because this process might publish it without deleting its copy, and it would be published again.
func (c *Cluster) FinishWills(ctx context.Context) {
	c.AwaitRecordedEnds(ctx)
	c.holdsWills.Store(true)
	c.AwaitRecordedEnds(ctx)
}

// isWillFinished reports whether a publication that ended with err needs no further attempt.
func (c *Cluster) isWillFinished(id message.SessionID, w *queue.Will, err error) bool {
	switch {
	case err == nil:
		return true
	case errors.Is(err, peer.ErrTooLarge):
		c.cfg.Losses.Add(loss.Loss{Reason: loss.PublishFailed, Client: id, Topic: w.Message.Topic})
		c.log.Error("a will message is too large to be sent between nodes; raise incoming_clustering_buffer_size",
			"client", id.String(), "topic", w.Message.Topic)
		return true
	}
	if c.ctx.Err() == nil {
		c.log.Warn("could not publish a will message; trying again", "client", id.String(), "topic", w.Message.Topic, "error", err)
	}
	return false
}
