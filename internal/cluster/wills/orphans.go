package wills

import (
	"cmp"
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

// maxOrphansAtOnce is the number of orphaned wills that the leader publishes at the same time.
const maxOrphansAtOnce = 256

// PublishOrphans publishes the wills of failed nodes while this node is the leader, or the survivor of two. It returns
// when the node stops.
func (p *Publisher) PublishOrphans() {
	ctx := p.node.Context()
	var known map[uint64]*orphan // by token
	var found map[uint64]sighting
	for cadence.Sleep(ctx, checkInterval) {
		copies := p.node.Meta.OrphanedWills()
		found = recordFound(found, copies, p.isStillWaiting)
		if len(copies) == 0 || !p.inheritsOrphans() {
			known = nil
			continue
		}
		// A node that was declared down may be running. Until it knows that or has lost its lease, it publishes its wills itself.
		isNew := func(w *state.Will) bool { return known[w.GetToken()] == nil }
		if slices.ContainsFunc(copies, isNew) {
			if err := p.node.Meta.WaitVisible(ctx, p.node.Meta.Applied()); err != nil {
				return
			}
		}
		known = p.publishDue(copies, known, found)
	}
}

// sighting says when this node first saw that a will was orphaned.
type sighting struct {
	session message.SessionID
	at      time.Time
}

// recordFound returns the sightings by token. All members record them, so that a new leader does not begin a delay again. Neither does
// the end of a netsplit, at which a will can briefly belong to its failed node again.
func recordFound(before map[uint64]sighting, copies []*state.Will, isWaiting func(message.SessionID, uint64) bool) map[uint64]sighting {
	found := make(map[uint64]sighting, len(copies))
	for _, w := range copies {
		id := message.SessionID{Mountpoint: w.GetMountpoint(), ClientID: w.GetClient()}
		found[w.GetToken()] = cmp.Or(before[w.GetToken()], sighting{id, time.Now()})
	}
	for token, s := range before {
		if _, isOrphan := found[token]; !isOrphan && isWaiting(s.session, token) {
			found[token] = s
		}
	}
	return found
}

// isStillWaiting reports whether a session is offline, and has the will with a token.
func (p *Publisher) isStillWaiting(id message.SessionID, token uint64) bool {
	s, ok := p.node.Meta.Session(id)
	return ok && !s.IsConnected() && p.findCopy(id, &queue.Will{Token: token}) != nil
}

func (p *Publisher) inheritsOrphans() bool {
	if p.cfg.Failover.IsSurvivor() {
		return true
	}
	// A witness stores no message, so the wills wait until it has passed the leadership on.
	return p.node.Meta.Status().Leads && !p.node.IsWitness() && p.cfg.Failover.KnowsAllRegistrations()
}

// publishDue is one round of PublishOrphans. It returns the orphans that the next round knows.
func (p *Publisher) publishDue(copies []*state.Will, known map[uint64]*orphan, found map[uint64]sighting) map[uint64]*orphan {
	var g errgroup.Group
	g.SetLimit(maxOrphansAtOnce)
	next := make(map[uint64]*orphan, len(copies))
	for _, stored := range copies {
		id := message.SessionID{Mountpoint: stored.GetMountpoint(), ClientID: stored.GetClient()}
		o := known[stored.GetToken()]
		if o == nil {
			w, err := queue.DecodeWill(stored.GetData())
			if err != nil {
				p.node.Log.Error("a will message is unreadable and is lost", "client", id.String(), "error", err)
				p.cfg.Losses.Add(loss.Loss{Reason: loss.PublishFailed, Client: id})
				p.Discard(id, &queue.Will{Token: stored.GetToken()})
				continue
			}
			w.Token, w.Stamp = stored.GetToken(), stored.GetConnection()
			o = &orphan{will: w, foundAt: found[w.Token].at}
		}
		next[stored.GetToken()] = o
		if p.isDue(id, o) && !p.isHandingOver(message.NodeID(stored.GetNode()), id) {
			g.Go(func() error { p.publishOrphan(id, o); return nil })
		}
	}
	_ = g.Wait() // no function of the group fails
	return next
}

// minOwnWait is how long a leader measures the delay of a will by its own clock alone, because that of the node which ended the
// connection may be wrong. Without this limit, a leader that has just restarted would begin a long delay again.
const minOwnWait = time.Minute

// isDue reports whether the delay of an orphaned will has passed, or its session has ended.
func (p *Publisher) isDue(id message.SessionID, o *orphan) bool {
	now := time.Now()
	s, ok := p.node.Meta.Session(id)
	if !ok || o.will.Delay <= 0 {
		return now.After(o.retryAt)
	}
	delay := min(o.will.Delay, time.Duration(s.Expiry)*time.Second)
	offline := now.Sub(o.foundAt)
	if offline >= minOwnWait {
		offline = max(offline, p.cfg.Clock.Now().Sub(time.UnixMilli(s.OfflineSince)))
	}
	return now.After(o.retryAt) && !s.IsConnected() && offline >= delay
}

// isHandingOver reports whether a running node still has the queue of a session that has moved; see AwaitPublished.
func (p *Publisher) isHandingOver(node message.NodeID, id message.SessionID) bool {
	s, ok := p.node.Meta.Session(id)
	return ok && s.Owner != node && s.AwaitsNode(node) && p.node.IsRunning(node)
}

// orphanRetry is the pause after the publication of an orphaned will has failed.
const orphanRetry = 5 * time.Second

// publishOrphan publishes an orphaned will and then deletes it, unless its client has connected meanwhile.
func (p *Publisher) publishOrphan(id message.SessionID, o *orphan) {
	stored := p.findCopy(id, &o.will)
	// A member of two that is only cut off publishes its wills itself.
	hasEnded := p.node.Port.StateOf(message.NodeID(stored.GetNode())).HasEnded()
	isInherited := o.will.AllowNetsplit && p.cfg.Failover.IsSurvivor() && !p.cfg.Failover.MayHaveSources() && hasEnded
	mayPublish := isInherited || p.node.Meta.Status().Leads
	if stored == nil || !mayPublish {
		return
	}
	if !p.beginPublication() {
		return
	}
	defer p.unfinished.Add(-1)
	if !o.isPublished {
		published := make(chan error, 1)
		p.routeWill(id, o.will, func(err error) { published <- err })
		select {
		case err := <-published:
			o.isPublished = p.isFinal(id, &o.will, err)
		case <-p.node.Context().Done():
			return
		}
	}
	if !o.isPublished || p.node.Meta.DropWill(p.node.Context(), id, o.will.Token) != nil {
		o.retryAt = time.Now().Add(orphanRetry)
	}
}
