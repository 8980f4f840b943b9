package queue

import (
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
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
	// HasDenyRules reports whether Denies can return true.
	HasDenyRules() bool
}

// blocked has the waiting messages that the client may not receive at present. Stored ones keep their place on disk and
// count in backlog.onDisk, so moves, copies and restarts treat them like all others. A nil *blocked blocks nothing.
// Guarded by Queue.mu.
type blocked struct {
	permissions Permissions // nil allows everything
	stored      seqSet      // readers skip these messages
	unchecked   seqSet      // blocked by former permissions, and not read since
	memory      entryList   // the messages of a clean session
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

func (h *blocked) hasDenyRules() bool {
	return h != nil && h.permissions != nil && h.permissions.HasDenyRules()
}

func (h *blocked) isDenied(group, topic string) bool {
	return h != nil && h.permissions != nil && h.permissions.Denies(group, topic)
}

// isDiscarded reports whether a message is denied, and no other session can take it.
func (h *blocked) isDiscarded(group, topic string) bool { return group == "" && h.isDenied("", topic) }

func (h *blocked) isEntryForbidden(e *entry) bool {
	return h != nil && h.isForbidden(e.msg.Topic, e.group, e.filter)
}

func (h *blocked) len() int {
	if h == nil {
		return 0
	}
	return h.stored.count + h.unchecked.count + h.memory.Len()
}

// countSkipped returns the number of messages on disk that need not be read.
func (h *blocked) countSkipped() int {
	if h == nil {
		return 0
	}
	return h.stored.count
}

func (h *blocked) isSkipped(seq uint64) bool { return h != nil && h.stored.has(seq) }

// listUnstored returns the messages that are only in memory.
func (h *blocked) listUnstored() []*entry {
	if h == nil {
		return nil
	}
	return h.memory.All()
}

// remove forgets a stored message, and reports whether it was blocked.
func (h *blocked) remove(seq uint64) bool {
	return h != nil && (h.stored.remove(seq) || h.unchecked.remove(seq))
}

// clear forgets all messages.
func (h *blocked) clear() {
	if h != nil {
		*h = blocked{permissions: h.permissions}
	}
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
	q.m.restricted.Store(a, nil)
	if q.backlog.blocked == nil {
		q.backlog.blocked = &blocked{}
	}
	q.unblockMessages()
	q.backlog.blocked.permissions, q.backlog.diskBytes = p, 0
	q.blockInFlight()
	q.backlog.memory.Filter(func(e *entry) bool { return !q.blockIfForbidden(e) })
	q.mu.Unlock()
	a.wake()
	q.redispatchUnstored()
	q.redispatchOffline()
}

// unblockMessages ends the permissions, and returns the blocked messages to their places in the backlog. q.mu is held.
func (q *Queue) unblockMessages() {
	b, h := &q.backlog, q.backlog.blocked
	if h == nil {
		return
	}
	h.permissions = nil
	if h.stored.count > 0 {
		h.stored.moveTo(&h.unchecked)
		b.unloadMemory()
		b.rewind(q.transfer.NextSeq())
		b.layoutVersion++
	}
	if h.memory.Len() > 0 {
		for _, e := range b.memory.All() {
			h.memory.Push(e)
		}
		b.memory, h.memory = h.memory, entryList{}
	}
}

// blockInFlight returns forbidden messages from the window to the disk, unless this connection has seen them. One that
// a former connection may have seen keeps its packet identifier. q.mu is held.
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
		q.pending.corrections = append(q.pending.corrections, func(b *msgstore.Batch) {
			if !q.closed {
				b.SetEntry(q.id, e.seq, e.record())
			}
		})
	}
}

// blockIfForbidden blocks a message that the permissions forbid, and reports whether it did. The caller then removes e
// from its former place. QoS 0 is dropped, as for an offline client, and so is a denied message. q.mu is held.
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
		h.stored.add(e.seq)
		q.backlog.onDisk++
	}
	q.groups.addWaiting(e.group, e.filter)
	q.m.withheld.Inc()
	return true
}

// blockStored is blockIfForbidden for a message that was read from disk. It drops the message if it has expired.
// q.mu is held.
func (q *Queue) blockStored(e *entry) bool {
	if e.state == entryReceived || !q.backlog.blocked.isEntryForbidden(e) { // PUBREL reveals nothing
		return false
	}
	if e.pid == 0 && e.msg.Expired(time.Now().UnixMilli()) {
		q.m.expired.Inc()
		q.discardEntry(e, loss.Expired)
		return true
	}
	return q.blockIfForbidden(e)
}

// refuseForGroup returns an error if another member of a shared group has to be tried, because the client may not
// receive the message. q.mu is held.
func (q *Queue) refuseForGroup(d *Delivery) error {
	switch {
	case !d.RefuseIfOffline || !q.backlog.blocked.isForbidden(d.Message.Topic, d.Group, d.Filter):
		return nil
	case q.backlog.blocked.isDenied(d.Group, d.Message.Topic): // offering it again would not help
	case !q.stored && d.Redispatched: // the router stores nothing in clean sessions, but offers the message to a full one again
		return ErrFull
	}
	return ErrOffline
}

// admitBlocked is admitMessage for a forbidden message. Blocked messages are counted apart from the others, so that they
// leave room for the topics that the client may read. q.mu is held.
func (q *Queue) admitBlocked(m *message.Message) bool {
	h, o := q.backlog.blocked, q.opts
	if !q.stored {
		return (o.MaxOnline < 0 || h.len() < o.MaxOnline) && (o.MaxOnlineBytes <= 0 || int64(h.memory.bytes) < o.MaxOnlineBytes)
	}
	if o.MaxOffline >= 0 && h.len() >= o.MaxOffline {
		return false
	}
	if o.MaxOfflineBytes > 0 {
		if q.checkDiskLimit() {
			q.m.reportByteLimit(q.sessionID(), "max_offline_bytes")
			return false
		}
		q.backlog.diskBytes += int64(m.Size())
	}
	return true
}

// countUnblocked returns the number of waiting messages that count against MaxOnline and MaxOffline. q.mu is held.
func (q *Queue) countUnblocked() int { return q.countWaiting() - q.backlog.blocked.len() }

// isReceiving reports whether a connection takes all messages of a shared group. q.mu is held.
func (q *Queue) isReceiving(g groupKey) bool {
	return !q.backlog.blocked.hasDenyRules() && q.isReceivingTopic(g, "")
}

// isReceivingTopic is isReceiving for the messages of one topic. q.mu is held.
func (q *Queue) isReceivingTopic(g groupKey, topic string) bool {
	return q.att != nil && !q.backlog.blocked.isForbidden(topic, g.group, g.filter)
}

// isReceivingAll reports whether the queue has a connection without restrictions. q.mu is held.
func (q *Queue) isReceivingAll() bool { return q.att != nil && q.backlog.blocked == nil }

// redispatchBlocked offers the blocked messages of all connections to other members of their groups.
func (m *Manager) redispatchBlocked() {
	for key := range m.restricted.Range {
		if a, ok := key.(*Attachment); ok {
			a.q.redispatchUnstored()
			m.redispatchFrom(a.q)
		}
	}
}

// redispatchUnstored sends the blocked messages of a clean session to other members of their groups that are online.
func (q *Queue) redispatchUnstored() {
	if q.stored || q.m.cfg.HasOnlineMember == nil {
		return
	}
	var list []Delivery
	q.lock()
	if h := q.backlog.blocked; h != nil && !q.closed {
		served := slices.DeleteFunc(slices.Clone(q.groups.waiting), func(g groupKey) bool {
			return !q.m.cfg.HasOnlineMember(q.sessionID(), g.group, g.filter)
		})
		h.memory.Filter(func(e *entry) bool {
			if !slices.Contains(served, groupKey{e.group, e.filter}) {
				return true
			}
			d := deliveryOf(Stored{Message: e.msg, Entry: e.record()})
			d.Copy = e.copy
			list = append(list, d)
			return false
		})
	}
	q.mu.Unlock()
	q.redispatchFromMemory(list)
}
