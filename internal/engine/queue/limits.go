package queue

import (
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/diskshare"
	"github.com/mqadmin/mqadmin/internal/engine/group/fate"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
)

// The number of messages that a queue may hold depends on its options, on whether its client is online, and on the quota of its user.

// messageLimit returns the limit for the waiting messages, or -1. The caller has locked q.mu.
func (q *Queue) messageLimit() int {
	if q.att != nil {
		return q.onlineLimit()
	}
	return q.offlineLimit()
}

func (q *Queue) onlineLimit() int { return q.adjustLimit(q.opts.MaxOnline, q.opts.HasAutoOnline) }

func (q *Queue) offlineLimit() int {
	return q.adjustLimit(q.opts.MaxOffline, q.opts.HasAutoOffline)
}

// adjustLimit returns the limit that applies to messages of QoS 1 and 2, or -1. An automatic limit does not apply to them, and a queue
// above its user's quota is full with one message.
func (q *Queue) adjustLimit(configured int, isAuto bool) int {
	switch {
	case q.stored && configured != 0 && q.isOverQuota():
		return 1 // with 0, the queue would not refuse publishers
	case isAuto:
		return -1
	}
	return configured
}

// updateOfflineLimits applies changed settings, because an offline client cannot fetch them by connecting. The caller has locked q.mu.
func (q *Queue) updateOfflineLimits() {
	isLive := q.opts.HasLiveOfflineCount || q.opts.HasLiveOfflineBytes
	if q.att != nil || !isLive {
		return
	}
	o, live := *q.opts, q.m.cfg.Settings.QueueOptions()
	if o.HasLiveOfflineCount {
		o.MaxOffline, o.HasAutoOffline = live.MaxOffline, live.HasAutoOffline
	}
	if o.HasLiveOfflineBytes && o.MaxOfflineBytes != live.MaxOfflineBytes {
		o.MaxOfflineBytes = live.MaxOfflineBytes
		q.backlog.diskBytes = 0 // it is not counted without a limit
	}
	if o != *q.opts {
		q.opts = q.m.shareOptions(o)
		q.eviction = nil // its debt refers to the former limits
	}
}

// hasUnstoredRoom reports whether the count admits another QoS 0 message. With an automatic limit, only the messages in
// memory count. The caller has locked q.mu.
func (q *Queue) hasUnstoredRoom() bool {
	count := q.countUnblocked()
	if q.opts.HasAutoOnline {
		count = q.backlog.memory.Len()
	}
	return q.opts.MaxOnline < 0 || count < q.opts.MaxOnline
}

// admitUnstored is admitMessage for a QoS 0 message in a queue with an automatic limit. It displaces only others of its kind.
func (in *arrival) admitUnstored() bool {
	q := in.q
	if memory := &q.backlog.memory; !q.hasUnstoredRoom() && q.opts.LIFO && memory.Len() > 0 {
		if oldest := memory.Front(); oldest.seq != 0 {
			q.backlog.unloadMemory()
		} else if !q.mustKeep(oldest.msg, oldest.qos) {
			q.dropEntry(memory.PopFront())
		}
	}
	return q.hasUnstoredRoom() && in.freeMemory()
}

// isMemoryFull reports whether the messages in memory have reached MaxOnlineBytes or the memory budget. The caller has locked q.mu.
func (q *Queue) isMemoryFull() bool { return q.isAtOnlineBytes() || q.isOverBudget() }

func (q *Queue) isAtOnlineBytes() bool {
	return q.opts.MaxOnlineBytes > 0 && q.countMemoryBytes() >= q.opts.MaxOnlineBytes
}

func (q *Queue) countMemoryBytes() int64 { return int64(q.backlog.memory.bytes + q.inflight.bytes) }

// reportByteLimit counts a message that is dropped for a limit in bytes, and logs one such
// message per minute.
func (m *Manager) reportByteLimit(id message.SessionID, setting string) {
	m.droppedBytes.Inc()
	now := time.Now().Unix()
	if last := m.lastByteWarning.Load(); now-last >= 60 && m.lastByteWarning.CompareAndSwap(last, now) {
		m.log.Warn("dropping messages because a client's queue has reached its size limit in bytes", slog.Any("client", id), slog.String("setting", setting))
	}
}

// HasRoom reports whether the queue of an online client stays within half of each limit with all messages of list.
// It is for callers that can wait with them, and leaves the other half to messages that cannot. An empty queue has
// room for one message of any size.
func (q *Queue) HasRoom(list ...*message.Packed) bool {
	q.lock()
	defer q.mu.Unlock()
	if limit := q.opts.MaxOnline; limit >= 0 && q.countUnblocked()+len(list) > limit-limit/2 {
		return false
	}
	added := 0
	for _, m := range list {
		if q.isTooLarge(m.Size()) && q.inflight.len() > 0 { // an acknowledgement will follow
			return false
		}
		added += m.Size()
	}
	fits := func(used int, limit int64) bool {
		isOnlyMessage := used == 0 && len(list) == 1
		return limit <= 0 || isOnlyMessage || int64(used+added) <= limit/2
	}
	waiting := q.backlog.memory.bytes
	return fits(waiting+q.inflight.bytes, q.opts.MaxOnlineBytes) && fits(waiting, q.m.maxBacklogBytes.Load()) && fits(waiting, maxPacedBytes)
}

// maxPacedBytes is a further limit of HasRoom. A longer backlog would not make a client faster, and the memory budget might
// have to drop it.
const maxPacedBytes = 4 << 20

// isOnlineWithRoom reports whether the queue has a connection, and admits d without dropping a message.
func (q *Queue) isOnlineWithRoom(d *Delivery) bool {
	q.lock()
	defer q.mu.Unlock()
	waitsOnDisk := q.stored && d.outgoingQoS(q.opts) > 0
	if q.att == nil || q.backlog.blocked.isDenied(d.Group, d.Message.Topic) {
		return false
	}
	if !waitsOnDisk {
		return q.hasUnstoredRoom() && !q.isMemoryFull()
	}
	limit := q.onlineLimit()
	return limit < 0 || q.countUnblocked() < limit
}

// applyMaxOnline applies max_online_messages to the messages that arrived while the session
// was offline: a fifo queue keeps the oldest, a lifo queue the newest. The caller has locked q.mu.
func (q *Queue) applyMaxOnline() {
	b := &q.backlog
	countOver := func() int { return b.len() - b.blocked.len() - q.opts.MaxOnline }
	if q.opts.OverrideMaxOnline || q.opts.MaxOnline < 0 || q.opts.HasAutoOnline || q.isRefusing() {
		return
	}
	isUnfinished := q.dropExpiredWhile(func() bool { return countOver() > 0 })
	over := countOver()
	if over <= 0 || isUnfinished { // the rest of the surplus may have expired too
		return
	}
	if !q.stored {
		for range over {
			q.dropEntry(b.order.popLast(&b.memory))
		}
		return
	}
	b.onDisk -= over
	b.surplus = surplus{count: b.surplus.count + over, keep: b.onDisk - b.blocked.len(), end: q.ledger.endSeq()}
}

// dropEntry drops a waiting message that exceeds a limit. The caller has locked q.mu.
func (q *Queue) dropEntry(e *entry) {
	if e.isJob() { // only the limits of its group may drop it
		q.finishJob(e, fate.Unavailable)
		q.deleteStored(e.seq)
		return
	}
	q.discardEntry(e, loss.QueueFull)
}

// discardEntry deletes a message that is not in the backlog any more, and reports it. The caller has locked q.mu.
func (q *Queue) discardEntry(e *entry, why loss.Reason) {
	e.state = entryRemoved
	q.finishJob(e, fate.Deleted)
	q.deleteStored(e.seq)
	q.reportDrop(why, e.msg)
}

// When the disks have no more room, a queue that is too large refuses its publishers. If it is also at a limit that the user has set,
// that limit decides, as it would with free disks.

// recordSize adds a stored message to the mean size. The queue estimates its bytes as the mean times its length, because it often
// deletes a message without reading it, and so could not keep a sum. The caller has locked q.mu.
func (q *Queue) recordSize(size int32) {
	q.meanSize += (float32(size) - q.meanSize) / float32(max(q.countWaiting(), 1))
}

// estimateBacklog returns the class and the size of the waiting messages, without unpacking the queue. The caller has locked q.mu.
func (q *Queue) estimateBacklog() (diskshare.Class, int64) {
	bytes := int64(float64(q.meanSize) * float64(q.readLengths().waiting))
	if q.att == nil {
		return diskshare.Offline, bytes
	}
	return diskshare.Active, bytes
}

// lacksDiskRoom reports whether the queue is among the backlogs that must not grow. The caller has locked q.mu.
func (q *Queue) lacksDiskRoom() bool {
	return q.stored && q.m.cfg.Disk.IsShort() && q.m.cfg.Disk.IsReached(q.estimateBacklog())
}

// refusesForDisk reports whether the queue must not grow, and no limit would drop a message.
func (in *arrival) refusesForDisk() bool {
	return in.q.lacksDiskRoom() && !in.isAtLimit(0)
}

// EachBacklog lists the stored queues.
func (m *Manager) EachBacklog(yield func(diskshare.Backlog) bool) {
	for _, q := range m.everyQueue() {
		if !q.stored {
			continue
		}
		q.mu.Lock()
		class, bytes := q.estimateBacklog()
		id := q.sessionID()
		q.mu.Unlock()
		if !yield(diskshare.Backlog{Class: class, Kind: diskshare.Session, Mountpoint: id.Mountpoint, Name: id.ClientID, Bytes: bytes}) {
			return
		}
	}
}

// ApplyStoredQuota limits the longest queues of each user whose stored messages exceed a quota, until the next call. It returns
// those users. A quota of 0 is none, and the empty user has none.
func (m *Manager) ApplyStoredQuota(quota int64, findUser func(message.SessionID) string) (exceeding []string) {
	if quota <= 0 {
		m.quotaLimits.Store(nil)
		return nil
	}
	byUser, totals := map[string]map[message.SessionID]int64{}, map[string]int64{}
	for b := range m.EachBacklog {
		id := message.SessionID{Mountpoint: b.Mountpoint, ClientID: b.Name}
		if b.Bytes == 0 {
			continue
		}
		user := findUser(id)
		if byUser[user] == nil {
			byUser[user] = map[message.SessionID]int64{}
		}
		byUser[user][id] += b.Bytes
		totals[user] += b.Bytes
	}
	limits := map[message.SessionID]int64{}
	for user, sizes := range byUser {
		if user == "" || totals[user] <= quota {
			continue
		}
		exceeding = append(exceeding, user)
		limit := diskshare.FindLimit(slices.Collect(maps.Values(sizes)), quota)
		for id := range sizes {
			limits[id] = limit
		}
	}
	m.quotaLimits.Store(&limits)
	return exceeding
}

// isOverQuota reports whether ApplyStoredQuota keeps the queue from growing. The caller has locked q.mu.
func (q *Queue) isOverQuota() bool {
	limits := q.m.quotaLimits.Load()
	if limits == nil {
		return false
	}
	limit, isLimited := (*limits)[q.sessionID()]
	_, bytes := q.estimateBacklog()
	return isLimited && bytes >= limit
}
