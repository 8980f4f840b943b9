package router

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// This file handles sessions whose queues were fetched from the replica of a node that is down. They no longer wait for that node.

// forwardTimeout limits the wait for the answer to a forwarded frame, during which the link to its node stays down.
const forwardTimeout = 5 * time.Second

// ForwardSpooled removes from the spool for an unreachable node the frames whose sessions have all been fetched from its
// replica. It sends those that the stand-in did not have to the present owners, and returns the number of frames that it has read.
func (r *Router) ForwardSpooled(ctx context.Context, m *state.Member) (frames int) {
	node := m.ID
	r.cfg.Links.OfferSpooled(r.ctx, node, func(frame peer.Frame, _ bool, done func(taken bool)) {
		frames++
		if f, ok := frame.(*peer.Publish); ok && f.Narrowed && len(f.Recipients) == 0 {
			done(!m.Up) // the clean sessions of a node end when it is declared down
			return
		}
		if ctx.Err() != nil || !r.areAllCopied(node, frame) {
			done(false)
			return
		}
		var once sync.Once
		waiting, cancel := context.WithTimeout(ctx, forwardTimeout)
		context.AfterFunc(waiting, func() { once.Do(func() { done(false) }) })
		r.Reroute(node, frame, false, func(rest peer.Frame) {
			once.Do(func() { done(rest == nil) })
			cancel()
		})
	})
	return frames
}

// areAllCopied reports whether a frame has recipients that were fetched from the replica of node, and none that waits for the node.
func (r *Router) areAllCopied(node message.NodeID, frame peer.Frame) bool {
	var ids []message.SessionID
	switch f := frame.(type) {
	case *peer.Direct:
		ids = append(ids, f.Session)
	case *peer.Publish:
		for _, to := range f.Recipients {
			ids = append(ids, message.SessionID{Mountpoint: f.Message.Mountpoint, ClientID: to.ClientID})
		}
	}
	isAnyCopied := false
	for _, id := range ids {
		if s, ok := r.cfg.Metadata.Session(id); ok && s.AwaitsNode(node) {
			return false
		} else if ok && s.HasSource(node) {
			isAnyCopied = true
		}
	}
	return isAnyCopied
}

// listFormerOwners lists the other nodes that are sources of a session, each once, the most recent owner last. It leaves out
// unreachable nodes whose queue was fetched from a replica, because the owner has got their delivery records with that queue.
func (r *Router) listFormerOwners(s *state.Session) (nodes []message.NodeID) {
	for i, src := range s.Sources {
		again := slices.ContainsFunc(s.Sources[i+1:], func(o state.Source) bool { return o.Node == src.Node })
		isReplaced := src.Copied && src.Node != r.cfg.Self && !r.cfg.Links.IsUp(src.Node)
		if !again && !isReplaced && src.Node != s.Owner {
			nodes = append(nodes, src.Node)
		}
	}
	return nodes
}
