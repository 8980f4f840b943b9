package cluster

import (
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
)

// This file publishes the wills whose node has failed, or whose offline session has moved.

// orphan is an orphaned will that the leader has decoded.
type orphan struct {
	will    queue.Will
	foundAt time.Time
	retryAt time.Time // after a failure
	// isPublished: only the deletion of the copy is left to do.
	isPublished bool
}

// publishOrphans publishes the wills of failed nodes while this node is the leader, or the survivor of two.
func (c *Cluster) publishOrphans() {
	var known map[uint64]*orphan // by token
	for cadence.Sleep(c.ctx, willPause) {
		copies := c.cfg.Meta.OrphanedWills()
		if len(copies) == 0 || !c.isSurvivor() && !(c.cfg.Meta.Status().Leads && c.knowsAllRegistrations()) {
			known = nil
			continue
		}
		// A node that was declared down may be running. Until it knows that or has lost its lease, it publishes its wills itself.
		isNew := func(w *state.Will) bool { return known[w.GetToken()] == nil }
		if slices.ContainsFunc(copies, isNew) && c.cfg.Meta.WaitVisible(c.ctx, c.cfg.Meta.Applied()) != nil {
			return
		}
		var g errgroup.Group
		g.SetLimit(maxOrphansAtOnce)
		next := make(map[uint64]*orphan, len(copies))
		for _, stored := range copies {
			id, o := message.SessionID{Mountpoint: stored.GetMountpoint(), ClientID: stored.GetClient()}, known[stored.GetToken()]
			if o == nil {
				w, err := queue.DecodeWill(stored.GetData())
				if err != nil {
					c.log.Error("a will message is unreadable and is lost", "client", id.String(), "error", err)
					c.cfg.Losses.Add(loss.Loss{Reason: loss.PublishFailed, Client: id})
					c.WithdrawWill(id, &queue.Will{Token: stored.GetToken()})
					continue
				}
				w.Token = stored.GetToken()
				o = &orphan{will: w, foundAt: time.Now()}
			}
			if next[stored.GetToken()] = o; c.isDue(id, o) && !c.isHandingOver(message.NodeID(stored.GetNode()), id) {
				g.Go(func() error { c.publishOrphan(id, o); return nil })
			}
		}
		_, known = g.Wait(), next
	}
}

// minOwnWait is how long a leader measures the delay of a will by its own clock alone, because that of the node which ended the
// connection may be wrong. Without this limit, each new leader would begin a long delay again.
const minOwnWait = time.Minute

// isDue reports whether the delay of an orphaned will has passed, or its session has ended.
func (c *Cluster) isDue(id message.SessionID, o *orphan) bool {
	now := time.Now()
	s, ok := c.cfg.Meta.Session(id)
	if !ok || o.will.Delay <= 0 {
		return now.After(o.retryAt)
	}
	delay := min(o.will.Delay, time.Duration(s.Expiry)*time.Second)
	offline := now.Sub(o.foundAt)
	if offline >= minOwnWait {
		offline = max(offline, c.cfg.Clock.Now().Sub(time.UnixMilli(s.OfflineSince)))
	}
	return now.After(o.retryAt) && !s.IsConnected() && offline >= delay
}

// isHandingOver reports whether a running node still has the queue of a session that has moved; see awaitWill.
func (c *Cluster) isHandingOver(node message.NodeID, id message.SessionID) bool {
	s, ok := c.cfg.Meta.Session(id)
	return ok && s.Owner != node && s.AwaitsNode(node) && (node == c.cfg.Self || c.cfg.Port.IsUp(node))
}

// orphanRetry is the pause after the publication of an orphaned will has failed.
const orphanRetry = 5 * time.Second

// publishOrphan publishes an orphaned will and then deletes it, unless its client has connected meanwhile.
func (c *Cluster) publishOrphan(id message.SessionID, o *orphan) {
	stored := c.findCopy(id, &o.will)
	// A member of two that is only cut off publishes its wills itself.
	isInherited := o.will.AllowNetsplit && c.isSurvivor() && !c.holdsOldMessages() && c.hasEnded(message.NodeID(stored.GetNode()))
	if stored == nil || !isInherited && !c.cfg.Meta.Status().Leads || !c.beginWill() {
		return
	}
	defer c.unrecordedEnds.Add(-1)
	if !o.isPublished {
		published := make(chan error, 1)
		c.cfg.PublishWill(id, o.will, func(err error) { published <- err })
		select {
		case err := <-published:
			o.isPublished = c.isWillFinished(id, &o.will, err)
		case <-c.ctx.Done():
			return
		}
	}
	if !o.isPublished || c.cfg.Meta.DropWill(c.ctx, id, o.will.Token) != nil {
		o.retryAt = time.Now().Add(orphanRetry)
	}
}
