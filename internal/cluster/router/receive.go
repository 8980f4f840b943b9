package router

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
)

// Receive handles a frame from another node; done gets the answer for the sender. A link calls Receive for one
// frame after the other, so queues get messages in the order in which they were sent. If this node stops, done
// is not called, and the sender keeps the frame.
func (r *Router) Receive(_ context.Context, from peer.Identity, frame peer.Frame, done func(peer.Code)) {
	switch f := frame.(type) {
	case *peer.Publish:
		switch {
		case f.Message.Topic == "":
			r.answerFrame(from.Name, done, r.receiveNote(from.Node, f.Message.Payload))
		case r.former.recordMessage(f.Message, f.Applied):
			r.counters.lateRefused.Inc()
			done(peer.CodeError)
		default:
			r.receivePublish(from.Name, f, false, done)
		}
	case *peer.Direct:
		r.receiveDirect(f, done)
	}
}

// receivePublish delivers a message to the matching clean sessions of this node, and QoS 0 to the recipients of the frame.
// mayRepeat says that a previous process may have delivered the message.
func (r *Router) receivePublish(from string, f *peer.Publish, mayRepeat bool, done func(peer.Code)) {
	recent := r.matches.Get().(*recentMatches)
	defer r.matches.Put(recent)
	s := r.findDestinations(recent, f.Message, forThisNode)
	hits := s.hits
	if mayRepeat {
		hits = slices.DeleteFunc(slices.Clone(hits), func(h hit) bool { return r.hasBegunSince(h.id, f.Applied) })
	}
	if r.cfg.Tap.IsOn() {
		r.traceArrival(from, f, hits)
	}
	p := r.newPending()
	p.reply, p.from = done, from
	recent.delivery.Waker, recent.delivery.Owned = f.Waker, s.isOwned(f.Message, f.Waker)
	r.deliverToSessions(hits, &recent.delivery, f.Message, p)
	found := 0
	for i := 0; len(f.Recipients) > 0 && i < len(s.durable); i++ {
		if _, isNamed := slices.BinarySearchFunc(f.Recipients, s.durable[i].id.ClientID, func(to peer.Recipient, id string) int {
			return strings.Compare(to.ClientID, id)
		}); isNamed {
			found++
			r.deliverToSessions(s.durable[i:i+1], &recent.delivery, f.Message, p)
		}
	}
	r.countMoved(f, found)
	r.countWithheld(s, p)
	recent.delivery = queue.Delivery{}
	p.finishDestination(nil)
}

// countMoved counts a QoS 0 message as lost for the recipients that have left this node since it was sent.
func (r *Router) countMoved(f *peer.Publish, found int) {
	if found == len(f.Recipients) && !r.cfg.SeparateOverlapping {
		return
	}
	for _, to := range f.Recipients {
		id := message.SessionID{Mountpoint: f.Message.Mountpoint, ClientID: to.ClientID}
		if s, ok := r.cfg.Metadata.Session(id); !ok || s.Owner != r.cfg.Self {
			r.recordLoss(loss.Offline, to.ClientID, f.Message)
		}
	}
}

// hasBegunSince reports whether a clean session began after a message was matched at index. A previous process may have delivered
// the message to the previous session of the same client.
func (r *Router) hasBegunSince(id message.SessionID, index uint64) bool {
	s, ok := r.cfg.Metadata.Session(id)
	return ok && s.Epoch.Index > index
}

// answerFrame answers a published frame of another node.
func (r *Router) answerFrame(from string, reply func(peer.Code), err error) {
	switch {
	case err == nil:
		reply(peer.CodeAccepted)
	case errors.Is(err, queue.ErrClosed): // this node stops: without an answer the sender keeps the frame
	default:
		r.cfg.Logger.Warn("could not store a message from another node", "from", from, "error", err)
		reply(peer.CodeError)
	}
}

// codeOf returns the answer for another node that corresponds to the error of a queue.
func codeOf(err error) peer.Code {
	switch {
	case err == nil:
		return peer.CodeAccepted
	case errors.Is(err, queue.ErrNoSession):
		return peer.CodeNoSession
	case errors.Is(err, queue.ErrFull):
		return peer.CodeFull
	}
	return peer.CodeError
}

// A message for clean sessions can wait in a link while its publisher continues on another node. These sessions have no tickets by
// which they could sort it, so it is refused once the next connection has passed it. Its publisher has had no acknowledgement.

// formerConnections has the connections that have ended without the help of their nodes, whose frames may still arrive.
type formerConnections struct {
	isUsed atomic.Bool // byClient is not nil, and forgetFormer runs

	mu       sync.Mutex
	byClient map[message.SessionID]formerConnection
}

type formerConnection struct {
	node message.NodeID
	// endedAt is the index of the metadata that has ended it. Its messages were matched before.
	endedAt uint64
	// isPassed: a clean session of this node has a message from a later connection.
	isPassed bool
	// linkedChecks counts the consecutive checks at which its node had a link.
	linkedChecks uint8
}

// A connection is forgotten when its node has had a link at so many checks. A link sends its oldest frames first.
const (
	formerCheckInterval = 5 * time.Second
	formerChecks        = 6
)

// recordFormer records a connection that was replaced, or whose node was declared down.
func (r *Router) recordFormer(index uint64, e state.SessionChanged) {
	if e.Old == nil || !e.Old.IsConnected() || e.Old.Owner == r.cfg.Self {
		return
	}
	isReplaced := e.New != nil && e.New.Owner != e.Old.Owner && !e.New.WithoutQuorum // otherwise both connections may be served
	hasEnded := e.New == nil || !e.New.IsConnected()
	isCutOff := hasEnded && !r.cfg.Links.IsUp(e.Old.Owner) && r.quorum.Load()
	if !isReplaced && !isCutOff {
		return
	}
	f := &r.former
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.isUsed.Swap(true) {
		f.byClient = map[message.SessionID]formerConnection{}
		r.startTask(r.forgetFormer)
	}
	if earlier, ok := f.byClient[e.Old.ID]; !ok || r.cfg.Links.IsUp(earlier.node) {
		f.byClient[e.Old.ID] = formerConnection{node: e.Old.Owner, endedAt: index}
	}
}

// forgetFormer runs until no connection is left.
func (r *Router) forgetFormer() {
	for cadence.Sleep(r.ctx, formerCheckInterval) && r.checkFormer() {
	}
}

func (r *Router) checkFormer() (hasMore bool) {
	linked := r.cfg.Links.Linked()
	f := &r.former
	f.mu.Lock()
	defer f.mu.Unlock()
	for id, c := range f.byClient {
		c.linkedChecks++
		if !slices.Contains(linked, c.node) {
			c.linkedChecks = 0
		}
		f.byClient[id] = c
	}
	maps.DeleteFunc(f.byClient, func(_ message.SessionID, c formerConnection) bool { return c.linkedChecks >= formerChecks })
	if len(f.byClient) == 0 {
		f.byClient = nil
		f.isUsed.Store(false)
	}
	return f.byClient != nil
}

// forgetNode forgets the connections of a node that was removed.
func (f *formerConnections) forgetNode(node message.NodeID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	maps.DeleteFunc(f.byClient, func(_ message.SessionID, c formerConnection) bool { return c.node == node })
}

// recordMessage precedes the delivery of a message to clean sessions. index is the one at which its node has matched it.
// isLate reports that a later connection of its publisher has passed it. QoS 0 has no order across connections.
func (f *formerConnections) recordMessage(m *message.Message, index uint64) (isLate bool) {
	if m.QoS == 0 || !f.isUsed.Load() {
		return false
	}
	id := message.SessionID{Mountpoint: m.Mountpoint, ClientID: m.Publisher}
	f.mu.Lock()
	defer f.mu.Unlock()
	c, ok := f.byClient[id]
	if ok && index >= c.endedAt && m.ID.Origin != c.node {
		c.isPassed = true
		f.byClient[id] = c
	}
	return c.isPassed && index < c.endedAt && m.ID.Origin == c.node
}
