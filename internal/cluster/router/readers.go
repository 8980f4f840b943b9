package router

import (
	"slices"
	"strings"
	"sync"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// This file implements outbox.Readers.

// isClean reports whether the queue of a session is only in memory.
func isClean(s *state.Session) bool { return !s.Durable && !s.Present }

// cleanCounts has the number of clean sessions that the metadata shows on each node.
type cleanCounts struct {
	mu     sync.Mutex
	byNode map[message.NodeID]int
}

func (c *cleanCounts) replace(byNode map[message.NodeID]int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.byNode = byNode
}

func (r *Router) countClean(e state.SessionChanged) {
	c := &r.cleanCounts
	c.mu.Lock()
	defer c.mu.Unlock()
	if e.Old != nil && isClean(e.Old) {
		c.byNode[e.Old.Owner]--
	}
	if e.New != nil && isClean(e.New) {
		c.byNode[e.New.Owner]++
	}
}

// HasReaders implements outbox.Readers. Only a node itself clears its routes, so those of a silent node outlast its sessions.
func (r *Router) HasReaders(node message.NodeID) bool {
	r.cleanCounts.mu.Lock()
	defer r.cleanCounts.mu.Unlock()
	return r.cleanCounts.byNode[node] > 0 || !r.IsReady()
}

// IsReaderBehind implements outbox.Readers.
func (r *Router) IsReaderBehind(node message.NodeID) bool {
	full := r.findAnnouncement(node)
	return full != nil && full.isReaderBehind
}

// FindRoutes implements outbox.Readers. This node has no routes to itself, so the topic takes their place.
func (r *Router) FindRoutes(node message.NodeID, m *message.Message) (routes []outbox.Route) {
	if node == r.cfg.Self {
		return []outbox.Route{{Mountpoint: m.Mountpoint, Filter: strings.Clone(m.Topic)}}
	}
	if t := r.tables.lookup(m.Mountpoint); t != nil {
		t.remote.Match(m.Topic, func(to message.NodeID, filter string) {
			if to == node {
				routes = append(routes, outbox.Route{Mountpoint: m.Mountpoint, Filter: filter})
			}
		})
	}
	return routes
}

// noteMissed is the first byte of a note with an outbox.Missed. No note of package group begins with it.
const noteMissed = 0xfe

func isMissedNote(b []byte) bool { return len(b) > 0 && b[0] == noteMissed }

// ReportMissed implements outbox.Readers.
func (r *Router) ReportMissed(node message.NodeID, missed *outbox.Missed, w wake.Waker, done func(hasArrived bool)) bool {
	note := missed.AppendBinary([]byte{noteMissed})
	if node == r.cfg.Self {
		r.ownOffers.Add(func() { done(r.endReaders(note) == nil) })
		return true
	}
	return r.cfg.Links.SendEnvelope(node, peer.Envelope{Header: note, Waker: w}, missedReply(done)) == nil
}

type missedReply func(hasArrived bool)

func (done missedReply) Answer(_ peer.Code, err error, _ wake.Waker) { done(err == nil) }

// endReaders ends the clean sessions that a note says have missed a message.
func (r *Router) endReaders(note []byte) error {
	in := fields.Reader{Rest: note[1:]}
	missed := outbox.ReadMissed(&in)
	if in.Err != nil {
		return in.Err
	}
	var ending []message.SessionID
	r.clean.mu.Lock()
	for id, cs := range r.clean.sessions {
		cs.subs.Each(func(filter string, sub message.Subscription) {
			if sub.QoS > 0 && missed.Routes[outbox.Route{Mountpoint: id.Mountpoint, Filter: filter}] {
				ending = append(ending, id)
			}
		})
	}
	r.clean.mu.Unlock()
	for route := range missed.Routes {
		if t := r.tables.lookup(route.Mountpoint); t != nil && !topic.HasWildcard(route.Filter) {
			t.clean.Match(route.Filter, func(id message.SessionID, sub subOptions) {
				if sub.qos > 0 {
					ending = append(ending, id)
				}
			})
		}
	}
	for _, id := range slices.DeleteFunc(ending, func(id message.SessionID) bool { return r.hasBegunSince(id, missed.Index) }) {
		r.cfg.Queues.EndReader(id)
	}
	return nil
}
