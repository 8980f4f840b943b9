package queue

import (
	"maps"
	"strings"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
)

// Permissions say which messages a connection may receive. They are immutable, and are used under the queue's lock.
type Permissions interface {
	// AllowsTopic is for messages of the session's own subscriptions.
	AllowsTopic(name string) bool
	// AllowsGroup is for messages of a shared subscription.
	AllowsGroup(group, filter string) bool
	// Denies reports whether a deny rule forbids a topic, whatever the methods above return. group is empty for the session's
	// own subscriptions, whose denied messages are discarded. Those of a group are blocked, because other members may read them.
	Denies(group, topic string) bool
}

// blocked has the waiting messages that the client may not receive at present. There are three reasons:
//
//   - The permissions of the connection forbid the message; see Attachment.Restrict.
//   - Another node may have delivered it, or it would overtake such a message; see move and isHeld.
//   - The client has refused it, and it is set aside.
//
// A stored message keeps its place on disk and counts in backlog.onDisk, so moves, copies and restarts treat it like all others. Only
// this record in memory makes readers skip it, and a message is judged when it arrives or is read. When a reason may have ended,
// unblockMessages rewinds the reader, so that all are judged again in their order.
//
// A nil *blocked blocks nothing. Guarded by Queue.mu.
type blocked struct {
	permissions Permissions // nil allows everything
	// move is a copy of Queue.move, by which the messages are judged. blockInDoubt and reviewDoubts update it.
	move move
	// stored has the sequence numbers that readers skip. The value is the result of isHeld.
	stored map[uint64]bool
	// unchecked has the messages that were in stored before the last unblockMessages, and have not been read since. Readers do not skip
	// them, but the limits still count them as blocked. The value has no meaning.
	unchecked map[uint64]bool
	// aside has the messages that are set aside. Readers skip them whatever the permissions are.
	aside map[uint64]bool
	// memory has the blocked messages that are not stored, which are those of a clean session.
	memory entryList
	// held is the number of true values in stored. firstHeld has the lowest sequence number of those messages for each topic.
	held      int
	firstHeld map[string]uint64
}

func newBlocked() *blocked {
	return &blocked{stored: map[uint64]bool{}, unchecked: map[uint64]bool{}, aside: map[uint64]bool{}, firstHeld: map[string]uint64{}}
}

// isHeld reports whether a QoS 2 message waits for a silent node, or behind such a message of its topic. For example, if message 5 of
// topic a waits, so does message 9 of that topic, while the messages of topic b pass both. The queue reads its messages in order, so it
// has judged the older ones before. A job holds up no other one, because its group decides about the order.
func (h *blocked) isHeld(e *entry) bool {
	if e.qos < 2 || e.isJob() {
		return false
	}
	first, hasHeld := h.firstHeld[e.msg.Topic]
	return hasHeld && first < e.seq || h.move.awaitsSilentNode(e)
}

// addStored blocks a message on disk.
func (h *blocked) addStored(e *entry) {
	isHeld := h.isHeld(e)
	h.stored[e.seq] = isHeld
	if !isHeld {
		return
	}
	h.held++
	if first, ok := h.firstHeld[e.msg.Topic]; !ok || e.seq < first {
		h.firstHeld[strings.Clone(e.msg.Topic)] = e.seq // the topic may share its memory with the payload
	}
}

func (h *blocked) countHeld() int {
	if h == nil {
		return 0
	}
	return h.held
}

func (h *blocked) isForbidden(topic, group, filter string) bool {
	switch {
	case h == nil || h.permissions == nil:
		return false
	case h.permissions.Denies(group, topic):
		return true
	case group != "":
		return !h.permissions.AllowsGroup(group, filter)
	}
	return !h.permissions.AllowsTopic(topic)
}

func (h *blocked) isDenied(group, topic string) bool {
	return h != nil && h.permissions != nil && h.permissions.Denies(group, topic)
}

// isGroupForbidden reports whether the client may receive nothing from a group.
func (h *blocked) isGroupForbidden(group, filter string) bool {
	return h != nil && h.permissions != nil && !h.permissions.AllowsGroup(group, filter)
}

// isDiscarded reports whether a message is denied, and no other session can take it.
func (h *blocked) isDiscarded(group, topic string) bool { return group == "" && h.isDenied("", topic) }

func (h *blocked) isEntryForbidden(e *entry) bool {
	return h != nil && (h.isForbidden(e.msg.Topic, e.group, e.filter) || h.awaitsNode(e))
}

func (h *blocked) awaitsNode(e *entry) bool { return h.move.isInDoubt(e) || h.isHeld(e) }

func (h *blocked) len() int {
	if h == nil {
		return 0
	}
	return len(h.stored) + len(h.unchecked) + len(h.aside) + h.memory.Len()
}

// countSkipped returns the number of messages on disk that need not be read.
func (h *blocked) countSkipped() int {
	if h == nil {
		return 0
	}
	return len(h.stored) + len(h.aside)
}

func (h *blocked) isSkipped(seq uint64) bool {
	if h == nil {
		return false
	}
	_, isStored := h.stored[seq]
	return isStored || h.aside[seq]
}

// listUnstored returns the messages that are only in memory.
func (h *blocked) listUnstored() []*entry {
	if h == nil {
		return nil
	}
	return h.memory.All()
}

// remove forgets a stored message, and reports whether it was blocked.
func (h *blocked) remove(seq uint64) bool {
	if h == nil {
		return false
	}
	if _, isUnchecked := h.unchecked[seq]; !isUnchecked && !h.isSkipped(seq) {
		return false
	}
	if isHeld := h.stored[seq]; isHeld {
		h.held--
	}
	if h.held == 0 { // a purge lets the topics continue
		clear(h.firstHeld)
	}
	delete(h.stored, seq)
	delete(h.unchecked, seq)
	delete(h.aside, seq)
	return true
}

// Restrict sends the connection only the messages that p allows. The others stay in the queue until later permissions
// allow them, or go to other members of their shared groups. Messages that this connection has been sent are completed.
func (a *Attachment) Restrict(p Permissions) {
	q := a.q
	q.lock()
	if q.att != a {
		q.mu.Unlock()
		return
	}
	if q.backlog.blocked == nil {
		q.backlog.blocked = newBlocked()
	}
	q.backlog.unblockMessages()
	q.backlog.blocked.permissions, q.backlog.diskBytes = p, 0
	q.blockInFlight()
	q.backlog.memory.Filter(func(e *entry) bool { return !q.blockIfForbidden(e) })
	q.mu.Unlock()
	a.wake()
	q.reportCapacity()
	q.offerJobsBack()
}

// unblockMessages ends the permissions, and returns the blocked messages to their places in the backlog.
func (b *backlog) unblockMessages() {
	h := b.blocked
	if h == nil {
		return
	}
	h.permissions = nil
	if len(h.stored) > 0 {
		maps.Copy(h.unchecked, h.stored)
		clear(h.stored)
		clear(h.firstHeld)
		h.held = 0
		b.unloadMemory()
		b.rewind()
	}
	if h.memory.Len() > 0 {
		for _, e := range b.memory.All() {
			h.memory.Push(e)
		}
		b.memory, h.memory = h.memory, entryList{}
	}
}

// blockInFlight returns forbidden messages from the window to the disk, unless this connection has seen them. One that
// a former connection may have seen keeps its packet identifier. The caller has locked q.mu.
func (q *Queue) blockInFlight() {
	for _, e := range q.inflight.entries() {
		if e.seq == 0 || e.sentHere || e.state == entryReceived {
			continue
		}
		wasSent := e.state == entrySent
		if !wasSent && q.backlog.blocked.isDiscarded(e.group, e.msg.Topic) {
			q.inflight.removeEntry(e)
			q.discardEntry(e, loss.NotAuthorized)
			continue
		}
		if !q.blockIfForbidden(e) {
			continue
		}
		q.inflight.removeEntry(e)
		if wasSent {
			q.inflight.reserveID(e.pid)
			continue
		}
		e.pid = 0
		q.updateStored(e)
	}
}

// blockIfForbidden blocks a message that the permissions forbid, and reports whether it did. The caller then removes e
// from its former place. QoS 0 is dropped, as for an offline client, and so is a denied message. The caller has locked q.mu.
func (q *Queue) blockIfForbidden(e *entry) bool {
	h := q.backlog.blocked
	switch {
	case !h.isEntryForbidden(e):
		return false
	case e.qos == 0, e.pid == 0 && h.isDiscarded(e.group, e.msg.Topic):
		q.discardEntry(e, loss.NotAuthorized)
	case e.seq == 0:
		h.memory.Push(e)
	default:
		h.addStored(e)
		q.backlog.onDisk++
	}
	if h.held == 1 {
		q.m.holding.Store(q, nil)
	}
	if h.awaitsNode(e) {
		q.reportMerge(e.msg, true)
	} else {
		q.m.withheld.Inc()
	}
	return true
}

// blockStored is blockIfForbidden for a message that was read from disk. It drops the message if it has expired.
// The caller has locked q.mu.
func (q *Queue) blockStored(e *entry) bool {
	if e.state == entryReceived || !q.backlog.blocked.isEntryForbidden(e) { // PUBREL reveals nothing
		return false
	}
	if e.pid == 0 && e.msg.Expired(q.m.clock().Millis()) {
		q.discardEntry(e, loss.Expired)
		return true
	}
	return q.blockIfForbidden(e)
}

// A client with message.KeepsRefused can refuse a message without losing it, as a bridge does if its remote broker refuses one. The
// message is then set aside: it stays on disk like a blocked one, and readers skip it. Only the memory knows which messages these are,
// so they are tried again after a restart or a move.

// SetAside is the reason code with which such a client acknowledges a message that has to stay.
const SetAside = packet.ImplementationSpecificError

// asksToSetAside reports whether an acknowledgement sets a message aside. It never does so with a job, because the job's group decides
// about a refusal. The caller has locked q.mu.
func (q *Queue) asksToSetAside(e *entry, code packet.Reason) bool {
	return code == SetAside && q.id.Has(message.KeepsRefused) && e.seq != 0 && !e.isJob()
}

// setAside returns a message from the window to the disk. The caller has locked q.mu.
func (q *Queue) setAside(e *entry) {
	q.inflight.removeEntry(e)
	e.pid = 0
	q.updateStored(e)
	b := &q.backlog
	if b.blocked == nil {
		b.blocked = newBlocked()
	}
	b.blocked.aside[e.seq] = true
	b.onDisk++
}

// RetrySetAside returns the messages that were set aside to their places in the queue.
func (q *Queue) RetrySetAside() {
	defer q.wakeConsumer()
	q.lock()
	defer q.mu.Unlock()
	if b := &q.backlog; b.blocked.countSetAside() > 0 {
		clear(b.blocked.aside)
		b.unloadMemory()
		b.rewind()
	}
}

func (h *blocked) countSetAside() int {
	if h == nil {
		return 0
	}
	return len(h.aside)
}
