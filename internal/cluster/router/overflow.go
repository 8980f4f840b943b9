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
func (r *Router) checkRoom(m *message.Message, o *session.PublishOptions) error {
	if m.QoS == 0 || o.IsRepeat {
		return nil
	}
	recent := r.matches.Get().(*recentMatches)
	defer r.matches.Put(recent)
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
		if err := a.r.groups.Check(tx, new(a.arrivalAt(g))); errors.Is(err, groupinfo.ErrFull) {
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
	if a.r.cfg.Settings().QueuesRefuse || a.r.cfg.Queues.IsShortOfDisk() {
		for _, hits := range [...][]hit{a.hits, a.durable} {
			if i := slices.IndexFunc(hits, func(h hit) bool { return h.sub.qos > 0 && a.r.cfg.Queues.IsFull(h.id) }); i >= 0 {
				return &session.FullError{Destination: "the queue of client " + hits[i].id.String()}
			}
		}
	}
	for i := range a.nodes {
		if filter := a.r.findFullFilter(a.nodes[i].id, a.m); filter != "" {
			return &session.FullError{Destination: "the queue of a subscriber of " + filter}
		}
	}
	return nil
}

// A node does not know the clean sessions of others, so each node announces the filters of its full queues. This is a hint: if it is
// lost or late, a queue exceeds its limit.
const (
	// noteFullFilters is the first byte of an announcement. No note of package group begins with it.
	noteFullFilters  = 0
	fullPoll         = 5 * time.Millisecond
	restPerFullQueue = 100 * time.Microsecond
	fullRepeat       = time.Second
	// fullValidity ends the announcement of a node that has failed.
	fullValidity = 5 * fullRepeat
)

type fullFilters struct {
	index *topic.Index[string, string] // the filters by mountpoint
	until time.Time
}

func (r *Router) findFullFilter(node message.NodeID, m *message.Message) (found string) {
	value, _ := r.fullFilters.Load(node)
	if f, ok := value.(*fullFilters); ok && time.Now().Before(f.until) {
		f.index.Match(m.Topic, func(mountpoint, filter string) {
			if mountpoint == m.Mountpoint {
				found = max(found, filter)
			}
		})
	}
	return found
}

func (r *Router) receiveFullFilters(from message.NodeID, b []byte) error {
	if len(b) == 0 {
		r.fullFilters.Delete(from)
		return nil
	}
	f, in := &fullFilters{topic.NewIndex[string, string](), time.Now().Add(fullValidity)}, fields.Reader{Rest: b}
	for len(in.Rest) > 0 {
		mountpoint, filter := in.Text(), in.Text()
		f.index.Set(filter, mountpoint, filter)
	}
	r.fullFilters.Store(from, f)
	return in.Err
}

// AnnounceFullQueues tells the other nodes for which filters they have to refuse publishers, until ctx ends.
func (r *Router) AnnounceFullQueues(ctx context.Context) {
	filled := make(chan struct{}, 1)
	r.cfg.Queues.WatchFull(func() { latch.Signal(filled) })
	var announced map[routeKey]bool
	for sentAt := time.Now(); ctx.Err() == nil; {
		full := r.cfg.Queues.ListFull()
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

func (r *Router) collectFilters(sessions []message.SessionID) map[routeKey]bool {
	filters := map[routeKey]bool{}
	for _, id := range sessions {
		for _, sub := range r.Subscriptions(id) {
			if sub.QoS > 0 && !topic.IsShared(sub.Filter) {
				filters[routeKey{id.Mountpoint, sub.Filter}] = true
			}
		}
	}
	return filters
}

func (r *Router) sendFullFilters(filters map[routeKey]bool) {
	b := []byte{noteFullFilters}
	for k := range filters {
		b = fields.AppendStrings(b, k.mountpoint, k.filter)
	}
	for _, node := range r.cfg.Links.Linked() {
		r.SendNotes(node, b, wake.Waker{}, func() {})
	}
}
