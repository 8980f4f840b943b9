package router

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
)

// This file decides whether a publisher has to wait for a destination, and whether it may be refused. DESIGN.md has the table.

func (a *acceptance) mayRefuse() bool { return a.m.QoS > 0 && !a.o.IsFinal }

// checkRoom returns the error that routing a message would now give for a full destination.
func (r *Router) checkRoom(recent *recentMatches, m *message.Message, o *session.PublishOptions) error {
	if m.QoS == 0 || o.IsRepeat {
		return nil
	}
	a := acceptance{r: r, m: m, o: *o, p: &pending{}}
	a.scratch = r.findDestinations(recent, m, forAll)
	if err := a.checkQueues(); err != nil || len(a.groups) == 0 {
		return err
	}
	a.jobs = a.groups
	tx := r.cfg.Txns.Begin(o.Waker)
	defer tx.Commit()
	return a.checkGroups(tx)
}

func (a *acceptance) checkGroups(tx *txn.Tx) error {
	for _, g := range a.jobs {
		if err := a.r.groups.Check(tx, a.arrivalAt(g)); errors.Is(err, groupinfo.ErrFull) {
			return &session.FullError{Destination: "the group " + g.key.String(), Subscription: g.key.Subscription()}
		} else if err != nil {
			return err
		}
	}
	return nil
}

func (a *acceptance) checkQueues() error {
	if !a.mayRefuse() {
		return nil
	}
	id, room := a.findFullest()
	waitsForReader := room == queue.Behind && a.o.Full != nil && a.r.patience.spend()
	if room == queue.Full || waitsForReader {
		return &session.FullError{Destination: "the queue of client " + id.String(), Session: id, IsBehind: room == queue.Behind}
	}
	return nil
}

// findFullest returns a session with the least room for the message.
func (a *acceptance) findFullest() (found message.SessionID, least queue.Room) {
	queues := a.r.cfg.Queues
	if queues.MayHaveFull() {
		for _, hits := range [...][]hit{a.hits, a.durable} {
			for i := range hits {
				if hits[i].sub.qos == 0 {
					continue
				}
				if room := queues.FindRoom(hits[i].id, a.m.Topic); room > least {
					found, least = hits[i].id, room
				}
			}
		}
	}
	for i := range a.nodes {
		full := a.r.findAnnouncement(a.nodes[i].id)
		if full == nil {
			continue
		}
		full.index.Match(a.m.Topic, func(id message.SessionID, room queue.Room) {
			waitsOnDisk := room == queue.Behind && a.r.outboxes.IsPacing()
			isFuller := room > least && !waitsOnDisk
			if isFuller && id.Mountpoint == a.m.Mountpoint && queues.MayReadByRules(id, a.m.Topic) {
				found, least = id, room
			}
		})
	}
	return found, least
}

// checkOutbox returns the reason why the outbox of a durable session has no room. It leaves out a session that may not read the message.
func (a *acceptance) checkOutbox(tx *txn.Tx, t outbox.Target) error {
	err := a.r.outboxes.Check(tx, t)
	switch {
	case err == nil || !errors.Is(err, outbox.ErrFull):
		return err
	case !a.r.cfg.Queues.MayReadByRules(t.Session, a.m.Topic):
		a.omitsUnreadable = true
		return nil
	case a.o.Full == nil:
		a.r.outboxes.CountRefusal()
	}
	return &session.FullError{Destination: "the spool for client " + t.Session.String(), Session: t.Session, Cause: err}
}

// isOmitted reports whether checkOutbox has left out a session, and counts the loss.
func (a *acceptance) isOmitted(tx *txn.Tx, t outbox.Target) bool {
	if a.r.cfg.Queues.MayReadByRules(t.Session, a.m.Topic) || a.r.outboxes.Check(tx, t) == nil {
		return false
	}
	a.r.recordLoss(loss.NotAuthorized, t.Session.ClientID, a.m)
	return true
}

// All clean sessions together may make the publishers of a node wait for so many ticks in any minute. A waiting publisher tries again
// several times in a tick.
const (
	patienceTick  = 100 * time.Millisecond
	patienceTicks = 40
)

// patience measures that time.
type patience struct {
	mu     sync.Mutex
	ends   [patienceTicks]time.Time // of the latest ticks in which somebody had to wait
	latest int
}

// spend reports whether a publisher may wait now.
func (p *patience) spend() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	now, end, oldest := time.Now(), p.ends[p.latest], (p.latest+1)%patienceTicks
	switch {
	case now.Before(end):
		return true
	case now.Sub(p.ends[oldest]) < time.Minute:
		return false
	case now.Sub(end) >= patienceTick: // otherwise the wait has continued
		end = now
	}
	p.latest, p.ends[oldest] = oldest, end.Add(patienceTick)
	return true
}

// A node does not know the queues of others, so each node announces the filters of those that have no room. This is a hint: if it is
// lost or late, a queue exceeds its limit.
const (
	// noteFullQueues is the first byte of an announcement. No note of package group begins with it.
	noteFullQueues   = 0xff
	fullPoll         = 5 * time.Millisecond
	restPerFullQueue = 100 * time.Microsecond
	fullRepeat       = time.Second
	// fullValidity ends the announcement of a node that has failed.
	fullValidity = 5 * fullRepeat
)

// fullFilter is a subscription of a session whose queue has no room.
type fullFilter struct {
	session message.SessionID
	filter  string
}

// fullFilters is the last announcement of a node.
type fullFilters struct {
	index          *topic.Index[message.SessionID, queue.Room]
	isReaderBehind bool
	until          time.Time
}

// findAnnouncement returns nil if all queues of a node have room.
func (r *Router) findAnnouncement(node message.NodeID) *fullFilters {
	value, _ := r.fullFilters.Load(node)
	if f, ok := value.(*fullFilters); ok && time.Now().Before(f.until) {
		return f
	}
	return nil
}

func isFullAnnouncement(b []byte) bool { return len(b) > 0 && b[0] == noteFullQueues }

func (r *Router) receiveFullFilters(from message.NodeID, b []byte) error {
	in := fields.Reader{Rest: b[1:]}
	if r.outboxes.IsPacing() {
		defer r.outboxes.Wake()
	}
	if len(in.Rest) == 0 {
		r.fullFilters.Delete(from)
		return nil
	}
	f := &fullFilters{index: topic.NewIndex[message.SessionID, queue.Room](), until: time.Now().Add(fullValidity)}
	for len(in.Rest) > 0 {
		mountpoint, filter := in.Text(), in.Text()
		id, room := message.SessionID{Mountpoint: mountpoint, ClientID: in.Text()}, queue.Full
		if s, ok := r.cfg.Metadata.Session(id); !ok || isClean(s) {
			room, f.isReaderBehind = queue.Behind, true
		}
		f.index.Set(filter, id, room)
	}
	r.fullFilters.Store(from, f)
	return in.Err
}

// AnnounceFullQueues tells the other nodes for which filters their publishers have to wait, until ctx ends.
func (r *Router) AnnounceFullQueues(ctx context.Context) {
	filled := make(chan struct{}, 1)
	r.cfg.Queues.WatchFull(func() { latch.Signal(filled) })
	var announced map[fullFilter]bool
	for sentAt := time.Now(); ctx.Err() == nil; {
		full := r.cfg.Queues.ReviewFull()
		if filters := r.collectFilters(full); !maps.Equal(filters, announced) || len(filters) > 0 && time.Since(sentAt) >= fullRepeat {
			announced, sentAt = filters, time.Now()
			r.sendFullFilters(filters)
		}
		if len(full) > 0 {
			cadence.Pause(ctx, min(fullPoll+time.Duration(len(full))*restPerFullQueue, fullRepeat))
			continue
		}
		select {
		case <-filled:
		case <-ctx.Done():
		}
	}
}

func (r *Router) collectFilters(sessions []message.SessionID) map[fullFilter]bool {
	filters := map[fullFilter]bool{}
	for _, id := range sessions {
		for _, sub := range r.Subscriptions(id) {
			if sub.QoS > 0 && !topic.IsShared(sub.Filter) {
				filters[fullFilter{id, sub.Filter}] = true
			}
		}
	}
	return filters
}

func (r *Router) sendFullFilters(filters map[fullFilter]bool) {
	b := []byte{noteFullQueues}
	for f := range filters {
		b = fields.AppendStrings(b, f.session.Mountpoint, f.filter, f.session.ClientID)
	}
	for _, node := range r.cfg.Links.Linked() {
		r.SendNotes(node, b, wake.Waker{}, func() {})
	}
}
