package router

import (
	"context"
	"maps"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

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
