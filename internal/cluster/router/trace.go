package router

import (
	"cmp"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/tap"
)

// This file describes the routing of a message for the trace of a topic. It runs only while there is such a trace.

// beginTrace returns the record of m, and a replacement for done that reports it. The record is nil if m is not traced.
func (r *Router) beginTrace(m *message.Message, o *session.PublishOptions, done func(session.PublishResult)) (*tap.Record, func(session.PublishResult)) {
	record := r.cfg.Tap.Begin(m, o.Sender)
	if record == nil {
		return nil, done
	}
	record.IsWill = o.IsWill
	switch {
	case o.IsRepeat:
		record.Fate = tap.Repeated
	case o.Due != 0:
		record.Fate, record.Due = tap.Delayed, r.cfg.Clock.ToWall(time.UnixMicro(int64(o.Due)))
	}
	return record, func(result session.PublishResult) {
		endTrace(record, result)
		done(result)
	}
}

func endTrace(record *tap.Record, result session.PublishResult) {
	switch {
	case result.Err == nil:
		record.End(record.Fate, record.Reason)
	case !result.IsAccepted:
		record.End(tap.Refused, result.Err.Error())
	default:
		if record.Retention != tap.RetainFailed { // the error may be that of the retained message
			record.Retention = ""
		}
		record.End(record.Fate, result.Err.Error())
	}
}

// traceRetention takes the result of storeRetained.
func traceRetention(record *tap.Record, m *message.Message, exceeded error) {
	switch {
	case record == nil:
	case exceeded != nil:
		record.Retention, record.Reason = tap.RetainFailed, exceeded.Error()
	case len(m.Payload) == 0:
		record.Retention = tap.RetainDeleted
	default:
		record.Retention = tap.RetainStored
	}
}

// traceDestinations lists the destinations of an accepted message. Groups come first, so that very many sessions do not hide them.
func (r *Router) traceDestinations(record *tap.Record, to *scratch) {
	record.Fate = tap.Routed
	if to.isEmpty() {
		record.Fate = tap.Unmatched
	}
	for _, g := range to.groups {
		record.AddReceiver(describeGroup(g))
	}
	for _, g := range to.histories { // it has no members, and therefore no state
		record.AddReceiver(tap.Receiver{Kind: tap.Group, Name: g.key.Name, Filter: g.key.Filter})
	}
	for _, n := range to.nodes {
		if n.hasClean {
			record.AddReceiver(tap.Receiver{Kind: tap.Node, Name: r.nameNode(n.id), State: describeState(r.cfg.Links.IsUp(n.id))})
		}
	}
	r.traceSessions(record, to.durable)
	r.traceSessions(record, to.hits)
}

// traceArrival names the clean sessions that get the message of another node. That node has named the durable ones.
func (r *Router) traceArrival(from string, f *peer.Publish, hits []hit) {
	if len(hits) == 0 && len(f.Recipients) > 0 {
		return
	}
	if record := r.cfg.Tap.Begin(f.Message, message.Sender{}); record != nil {
		record.From = from
		r.traceSessions(record, hits)
		record.End(tap.Arrived, "")
	}
}

func (r *Router) traceSessions(record *tap.Record, hits []hit) {
	for i := range hits {
		if record.IsFull() {
			record.MoreReceivers += len(hits) - i
			return
		}
		h, node, isOnline := &hits[i], r.cfg.Self, true
		if h.sub.registration != nil {
			s := h.sub.session()
			node, isOnline = s.Owner, s.IsConnected()
		}
		to := tap.NewSessionReceiver(h.id)
		to.Node, to.QoS = r.nameNode(node), new(h.sub.qos)
		to.State = describeState(isOnline)
		record.AddReceiver(to)
	}
}

func describeGroup(g *roster) tap.Receiver {
	to := tap.Receiver{Kind: tap.Group, Name: g.key.Name, Filter: g.key.Filter}
	d, members := g.Declaration(), g.Members()
	if d.IsSink() {
		to.Kind = tap.Sink
	}
	switch {
	case d != nil && d.Paused:
		to.State = tap.Paused
	case len(members) == 0:
		to.State = tap.NoMembers
	default:
		to.State = describeState(slices.ContainsFunc(members, func(m dispatch.Member) bool { return m.IsOnline }))
	}
	return to
}

func describeState(isOnline bool) tap.State {
	if isOnline {
		return tap.Online
	}
	return tap.Offline
}

func (r *Router) nameNode(id message.NodeID) string {
	name := ""
	if m, ok := r.cfg.Metadata.Member(id); ok {
		name = m.Name
	}
	return cmp.Or(name, id.String())
}
