package queue

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// State of a queue, as session show prints it.
type State string

// The states.
const (
	Online  State = "online"
	Offline State = "offline"
	// Drain: the new owner of the session is fetching the queue.
	Drain State = "drain"
)

// Info describes a queue.
type Info struct {
	ID      message.SessionID
	Epoch   message.Epoch
	State   State
	Durable bool
	// Expiry is the session expiry interval in seconds.
	Expiry uint32
	// Pending is the number of waiting messages, on disk and in memory.
	Pending int
	// SetAside is the part of Pending that the client has refused with the code SetAside.
	SetAside int
	// Inflight is the number of messages in the window: sent and not acknowledged, or about to be sent.
	Inflight int
	// InflightBytes is their size.
	InflightBytes int
	// Inbound is the number of QoS 2 messages for which the client has not sent PUBREL.
	Inbound   int
	StartedAt time.Time
	History
}

// Each calls fn with every queue until it returns false.
func (m *Manager) Each(fn func(Info) bool) {
	for _, q := range m.allQueues() {
		if !fn(q.Info()) {
			return
		}
	}
}

// Info describes the queue of a session.
func (m *Manager) Info(id message.SessionID) (Info, bool) {
	q := m.Get(id)
	if q == nil {
		return Info{}, false
	}
	return q.Info(), true
}

// Info describes the queue together with those of further connections. It reads nothing from
// disk, so it is cheap enough for a list of all sessions.
func (q *Queue) Info() Info {
	i := q.ownInfo()
	i.OfflineSince = q.m.clock().ToWall(i.OfflineSince)
	for _, further := range q.queues()[1:] {
		b := further.ownInfo()
		i.Pending += b.Pending
		i.Inflight += b.Inflight
		i.Inbound += b.Inbound
		i.InflightBytes += b.InflightBytes
		if b.State == Online && i.State == Offline {
			i.State = Online
			i.OfflineSince, i.OfflineReason = time.Time{}, ""
		}
	}
	return i
}

// ownInfo describes the queue without those of further connections.
func (q *Queue) ownInfo() Info {
	q.mu.Lock()
	defer q.mu.Unlock()
	n := q.readLengths()
	i := Info{
		ID: q.id, Epoch: q.epoch, State: Online, Durable: q.expiry > 0, Expiry: q.expiry,
		Pending: n.waiting, Inflight: n.inflight, InflightBytes: n.inflightBytes, Inbound: n.inbound,
		StartedAt: time.Unix(0, q.startedAt), History: q.history(),
	}
	if q.contents != nil {
		i.SetAside = q.backlog.blocked.countSetAside()
	}
	switch {
	case q.isBeingDrained():
		i.State = Drain
	case q.att == nil:
		i.State = Offline
	}
	return i
}

// minCachedQueues is the number of queues above which a count of the waiting messages is kept
// for a time: counting more takes milliseconds.
const minCachedQueues = 10_000

// maxCountShare limits the CPU time of counting to one part in this many.
const maxCountShare = 200

// maxLongest is the number of queues that Longest can return.
const maxLongest = 100

// waitingCache keeps the last count.
type waitingCache struct {
	mu    sync.Mutex
	last  queueCount
	until time.Time // end of its validity
}

// queueCount is the result of counting all queues.
type queueCount struct {
	messages, memoryBytes int64
	longest               []queueLength // the longest first
}

type queueLength struct {
	q       *Queue
	waiting int
}

// Waiting returns the number of waiting messages in all queues, without those in flight.
// With more than 10,000 queues the result may be a second old, with a million a few seconds.
func (m *Manager) Waiting() int64 { return m.countQueues().messages }

// Longest describes the n queues with the most waiting messages, 100 at most, the longest first.
// They are as old as the result of Waiting.
func (m *Manager) Longest(n int) []Info {
	longest := m.countQueues().longest
	var out []Info
	for _, l := range longest[:min(n, len(longest))] {
		if m.Get(l.q.id) == l.q { // it may have ended since
			out = append(out, l.q.Info())
		}
	}
	return out
}

// countQueues returns the last count if it is still valid. Otherwise it counts the messages of all queues.
func (m *Manager) countQueues() (c queueCount) {
	cache := &m.waitingCache
	cache.mu.Lock()
	defer cache.mu.Unlock()
	began := time.Now()
	if began.Before(cache.until) {
		return cache.last
	}
	queues := m.allQueues()
	for _, q := range queues {
		l := queueLength{q: q}
		for _, q := range q.queues() {
			n := q.measure()
			l.waiting += n.waiting
			c.memoryBytes += int64(n.backlogBytes + n.windowBytes)
		}
		c.messages += int64(l.waiting)
		if l.waiting == 0 || len(c.longest) == maxLongest && l.waiting <= c.longest[maxLongest-1].waiting {
			continue
		}
		at, _ := slices.BinarySearchFunc(c.longest, l, func(a, b queueLength) int { return cmp.Compare(b.waiting, a.waiting) })
		c.longest = slices.Insert(c.longest, at, l)
		c.longest = c.longest[:min(maxLongest, len(c.longest))]
	}
	if len(queues) > minCachedQueues {
		now := time.Now()
		cache.last, cache.until = c, now.Add(max(time.Second, maxCountShare*now.Sub(began)))
	}
	return c
}

// counters are the metrics of a Manager. registerMetrics has their meanings.
type counters struct {
	setup, teardown, initialized         *metrics.Counter
	messagesIn, messagesOut              *metrics.Counter
	dropped, droppedBytes                *metrics.Counter // for a limit; droppedBytes are those for a limit in bytes
	heavyWindows                         *metrics.Counter
	expired, unhandled, purged, withheld *metrics.Counter
	storeErrors                          *metrics.Counter
	inboundForgotten, sharedLost         *metrics.Counter
	droppedMemory, tooSlow               *metrics.Counter
}

func (m *Manager) registerMetrics(r *metrics.Registry) {
	m.setup = r.Counter("queue_setup", "Queues created for sessions, including the queues that were restored from the message store at startup.")
	m.teardown = r.Counter("queue_teardown", "Queues removed because their session ended.")
	m.initialized = r.Counter("queue_initialized_from_storage", "Queues of durable sessions restored from the message store at startup.")
	m.messagesIn = r.Counter("queue_message_in", "Messages that were routed to queues. "+
		"The count includes messages that a queue then dropped because of a limit. A job counts when it enters its shared group, and each time that it returns.")
	m.messagesOut = r.Counter("queue_message_out", "Messages passed from queues to connections, including retransmissions. "+
		"A job counts on the node where it has waited, when its group dispatches it.")
	m.dropped = r.Counter("queue_message_drop", "Messages dropped because a queue was at its limit.")
	m.droppedBytes = r.Counter("queue_message_drop_bytes", "Messages dropped because a queue had reached max_online_bytes or max_offline_bytes. "+
		"These messages are also counted in queue_message_drop.")
	m.droppedMemory = r.Counter("queue_message_drop_memory", "QoS 0 messages dropped because the node was short of memory; see memory_budget. "+
		"These messages are also counted in queue_message_drop.")
	m.tooSlow = r.Counter("queue_client_too_slow", "Clients with a clean session that were disconnected because they did not make room in their full queue.")
	m.heavyWindows = r.Counter("queue_window_full_bytes", "Number of times that delivery to a client paused because its in-flight "+
		"messages reached max_inflight_bytes or their share of memory_budget. "+
		"For a durable session, the metric also counts pauses that are caused by max_online_bytes.")
	m.expired = r.Counter("queue_message_expired", "Messages that expired before they were sent.")
	m.unhandled = r.Counter("queue_message_unhandled", "Messages discarded because their session ended. "+
		"The count also includes messages that the broker does not queue for offline sessions. "+
		"These are QoS 0 messages and messages that match online_only_topics.")
	m.withheld = r.Counter("mqtt_publish_withheld", "Times that a message was not sent because the client was not authorized for "+
		"its subscription or its topic. A QoS 1 or 2 message of a suspended subscription stays in the queue, and is counted again whenever it is checked.")
	m.purged = r.Counter("queue_message_purged", "Queued messages that were deleted with `mqadmin queue purge`.")
	m.storeErrors = r.Counter("queue_store_errors", "Queue updates that the message store failed to write.")
	m.sharedLost = r.Counter("queue_shared_message_lost", "QoS 2 messages of shared subscriptions that were in flight when their session ended.")
	m.inboundForgotten = r.Counter("queue_inbound_forgotten", "QoS 2 messages that may have been published twice, because several "+
		"connections share the publisher's session.")
	r.Counter("queue_given_forgotten", "Always 0, because a session recognizes a repeated message regardless of its age.")
	r.Gauge("queue_processes", "Queues on this node, one per session.", func() int64 { return int64(m.Len()) })
	r.Gauge("queue_message_waiting", "Messages waiting in sessions and groups, excluding those in flight.", func() int64 {
		if m.groups == nil {
			return m.Waiting()
		}
		return m.Waiting() + m.groups.CountWaiting()
	})
}

// CountGroupDrop adds a message that a shared group has dropped to the metrics of the queues.
func (m *Manager) CountGroupDrop(why loss.Reason) { m.countDrop(why) }

func (m *Manager) countDrop(why loss.Reason) {
	switch why { //nolint:exhaustive // the other reasons have no metric of their own
	case loss.QueueFull:
		m.dropped.Inc()
	case loss.Expired:
		m.expired.Inc()
	case loss.Purged:
		m.purged.Inc()
	}
}

// CountWithheld counts messages that were withheld before they reached a queue.
func (m *Manager) CountWithheld(n int) { m.withheld.Add(n) }

// Monitors for VerneMQ compute the backlog of each node as queue_message_in minus the messages that have left. A job waits on its
// publisher's node, so it is counted there both when it enters and when it leaves its group. The member's queue does not count it.

// CountJobIn counts a job that enters a group on this node, or returns to it.
func (m *Manager) CountJobIn() { m.messagesIn.Inc() }

// CountJobOut counts a job that a group passes to a member or to another node.
func (m *Manager) CountJobOut() { m.messagesOut.Inc() }

// CountJobDiscarded counts a waiting job that no member will get, unless CountGroupDrop has a metric for the reason.
func (m *Manager) CountJobDiscarded(why loss.Reason) {
	if why != loss.QueueFull && why != loss.Expired && why != loss.Purged {
		m.unhandled.Inc()
	}
}

// listAsWorker includes the queue in CountJobs. The caller has locked q.mu.
func (q *Queue) listAsWorker() {
	if !q.jobs.isListed {
		q.jobs.isListed = true
		q.m.workers.Store(q, nil)
	}
}

// CountJobs calls count for each job in a queue, under the lock of that queue.
func (m *Manager) CountJobs(count func(member message.SessionID, group, filter string, isUncounted bool)) {
	for key := range m.workers.Range {
		key.(*Queue).countJobs(count)
	}
}

func (q *Queue) countJobs(count func(member message.SessionID, group, filter string, isUncounted bool)) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.contents == nil || q.closed {
		q.m.workers.Delete(q)
		return
	}
	for _, g := range q.jobs.stored {
		count(q.sessionID(), g.group, g.filter, g.isUncounted)
	}
	for i := range q.jobs.finished {
		e := &q.jobs.finished[i].Entry
		count(q.sessionID(), e.Group, e.Filter, e.Job.IsUncounted)
	}
	for _, list := range [...][]*entry{q.inflight.byID.all(), q.backlog.blocked.listUnstored(), q.backlog.memory.All()} {
		for _, e := range list {
			if e.seq == 0 && e.isJob() {
				count(q.sessionID(), e.group, e.filter, e.job.IsUncounted)
			}
		}
	}
}

// WaitingMessage is a message in a queue.
type WaitingMessage struct {
	// Message may lack its properties, and its payload may be truncated to Inspection.MaxPayload.
	Message *message.Message
	// PayloadSize is the size of the whole payload.
	PayloadSize int
	// Position is the place in the queue. It grows from message to message, with gaps.
	Position uint64
	QoS      byte
	Retain   bool
	InFlight bool
	// QueuedAt is the time of the message's ticket. It is 0 for most messages that are only in memory, which need no ticket.
	QueuedAt ticket.Time
	// Group, Filter and Job are zero unless a shared group has dispatched the message.
	Group, Filter string
	Job           msgstore.Job
}

// Messages calls fn with the messages of a session in the order of sending, starting at a
// position, until fn returns false. Nothing is locked meanwhile.
func (m *Manager) Messages(id message.SessionID, from uint64, how msgstore.Inspection, fn func(WaitingMessage) bool) error {
	q := m.Get(id)
	if q == nil {
		return ErrNoSession
	}
	more := true
	if q.stored {
		q.lock()
		window := map[uint64]entryState{} // the entries change after the lock is released
		for seq, e := range q.inflight.entriesBySeq() {
			window[seq] = e.state
		}
		q.mu.Unlock()
		err := m.cfg.Store.InspectQueue(id, from, how, func(s msgstore.Inspected) bool {
			if isRelease(s.Message) {
				return true
			}
			inFlight := s.Entry.State != msgstore.Queued
			if state, ok := window[s.Seq]; ok {
				inFlight = state != entryPreassigned
			}
			more = fn(WaitingMessage{
				Message: s.Message, PayloadSize: s.PayloadSize, Position: s.Seq, QoS: s.Entry.QoS, Retain: s.Entry.Retain, InFlight: inFlight,
				QueuedAt: s.Entry.Ticket.Time, Group: s.Entry.Group, Filter: s.Entry.Filter, Job: s.Entry.Job,
			})
			return more
		})
		if err != nil {
			return fmt.Errorf("could not read the queue of session %s: %w", id, err)
		}
	}
	if more {
		for _, w := range q.listUnstored() {
			if w.Position >= from && !fn(w) {
				break
			}
		}
	}
	return nil
}

// memoryBase is the position of the first message that is only in memory; it is behind all
// others.
const memoryBase = 1 << 62

// unstoredID identifies a message that is only in memory. Entries are used again.
type unstoredID struct {
	entry *entry
	id    message.ID
}

// listUnstored returns the messages that are only in memory. A message gets its position when it is first listed, and keeps it, so
// that a repeated GiveUp cannot remove the next one.
func (q *Queue) listUnstored() (list []WaitingMessage) {
	q.lock()
	defer q.mu.Unlock()
	former := q.positions
	q.positions = map[unstoredID]uint64{}
	for _, e := range slices.Concat(q.inflight.entries(), q.backlog.blocked.listUnstored(), q.backlog.memory.All()) {
		if e.seq != 0 || e.isRetired() {
			continue
		}
		id := unstoredID{e, e.msg.ID}
		q.positions[id] = former[id]
		if former[id] == 0 {
			q.positions[id] = memoryBase + q.m.lastPosition.Add(1) - 1
		}
		e.owned = false // the list refers to the message
		list = append(list, WaitingMessage{
			Message: e.msg, PayloadSize: len(e.msg.Payload), Position: q.positions[id], QoS: e.qos, Retain: e.retain, InFlight: e.pid != 0,
			Group: e.group, Filter: e.filter, Job: e.job,
			QueuedAt: e.ticket.Time,
		})
	}
	slices.SortFunc(list, func(a, b WaitingMessage) int { return cmp.Compare(a.Position, b.Position) })
	return list
}
