package router

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/base/shellword"
	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// This file finds the full groups and queues for which a publisher has to wait.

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
	if a.r.cfg.Queues.MayHaveFull() {
		for _, hits := range [...][]hit{a.hits, a.durable} {
			if i := slices.IndexFunc(hits, func(h hit) bool { return h.sub.qos > 0 && a.r.cfg.Queues.IsFull(h.id) }); i >= 0 {
				return describeFullQueue(hits[i].id)
			}
		}
	}
	for i := range a.nodes {
		if full := a.r.findFullFilter(a.nodes[i].id, a.m); full.filter != "" {
			return describeFullQueue(message.SessionID{Mountpoint: a.m.Mountpoint, ClientID: full.clientID})
		}
	}
	return nil
}

func describeFullQueue(id message.SessionID) *session.FullError {
	purge := "mqadmin queue purge " + shellword.Quote("client-id="+id.ClientID)
	if id.Mountpoint != "" {
		purge += " " + shellword.Quote("mountpoint="+id.Mountpoint)
	}
	return &session.FullError{Destination: "the queue of client " + id.String(), Purge: purge}
}

// A node does not know the clean sessions of others, so each node announces the filters of its full queues. This is a hint: if it is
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

// fullFilter is a subscription of a session whose queue is full.
type fullFilter struct{ filter, clientID string }

type fullFilters struct {
	index *topic.Index[string, fullFilter] // by mountpoint
	until time.Time
}

func (r *Router) findFullFilter(node message.NodeID, m *message.Message) (found fullFilter) {
	value, _ := r.fullFilters.Load(node)
	if f, ok := value.(*fullFilters); ok && time.Now().Before(f.until) {
		f.index.Match(m.Topic, func(mountpoint string, full fullFilter) {
			if mountpoint == m.Mountpoint && full.filter > found.filter {
				found = full
			}
		})
	}
	return found
}

func isFullAnnouncement(b []byte) bool { return len(b) > 0 && b[0] == noteFullQueues }

func (r *Router) receiveFullFilters(from message.NodeID, b []byte) error {
	in := fields.Reader{Rest: b[1:]}
	if len(in.Rest) == 0 {
		r.fullFilters.Delete(from)
		return nil
	}
	f := &fullFilters{topic.NewIndex[string, fullFilter](), time.Now().Add(fullValidity)}
	for len(in.Rest) > 0 {
		mountpoint, full := in.Text(), fullFilter{filter: in.Text(), clientID: in.Text()}
		f.index.Set(full.filter, mountpoint, full)
	}
	r.fullFilters.Store(from, f)
	return in.Err
}

// AnnounceFullQueues tells the other nodes for which filters they have to refuse publishers, until ctx ends.
func (r *Router) AnnounceFullQueues(ctx context.Context) {
	filled := make(chan struct{}, 1)
	r.cfg.Queues.WatchFull(func() { latch.Signal(filled) })
	var announced map[routeKey]string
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

// collectFilters returns one client id for each filter of the sessions. The choice is stable, so that it causes no announcement.
func (r *Router) collectFilters(sessions []message.SessionID) map[routeKey]string {
	filters := map[routeKey]string{}
	for _, id := range sessions {
		for _, sub := range r.Subscriptions(id) {
			if k := (routeKey{id.Mountpoint, sub.Filter}); sub.QoS > 0 && !topic.IsShared(sub.Filter) {
				filters[k] = max(filters[k], id.ClientID)
			}
		}
	}
	return filters
}

func (r *Router) sendFullFilters(filters map[routeKey]string) {
	b := []byte{noteFullQueues}
	for k, clientID := range filters {
		b = fields.AppendStrings(b, k.mountpoint, k.filter, clientID)
	}
	for _, node := range r.cfg.Links.Linked() {
		r.SendNotes(node, b, wake.Waker{}, func() {})
	}
}
