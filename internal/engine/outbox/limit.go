package outbox

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/diskshare"
	"github.com/mqadmin/mqadmin/internal/engine/expiry"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// ErrFull refuses a publisher.
var ErrFull = errors.New("the disk buffer for the unreachable node is full (cluster_spool_max_bytes)")

var errNoDiskRoom = fmt.Errorf("%w, because the disk has only message_store.reserved_space left", ErrFull)

// entryBytes is the approximate size of an entry without its message.
const entryBytes = 32

// sizeNote is the key of the note with the mean size of the entries.
const sizeNote = 0

// usage is the size of the entries for one node.
type usage struct {
	bytes    int64
	forClean int64 // the part of bytes that gives way to the rest
	reported int   // the share of the limit that was last logged, in percent
	// searchAt is the time, in Unix milliseconds, from which some of the entries may have expired.
	searchAt int64
}

type counters struct {
	dropped, refused, rejected, ended, retried *metrics.Counter
	appendTimes                                *metrics.Histogram
}

func (m *Manager) registerMetrics(r *metrics.Registry) {
	m.dropped = r.Counter("cluster_spool_dropped", "Messages for an unreachable node that were dropped because the disk buffer for "+
		"that node was full. Those for durable sessions are dropped only if cluster_spool_full is set to drop.")
	m.refused = r.Counter("cluster_spool_full", "Messages that the broker did not acknowledge to their publishers, because the disk "+
		"buffer (spool) for an unreachable node was full.")
	m.rejected = r.Counter("cluster_spool_refused", "Number of times that another node did not take a message from the disk buffer (spool). "+
		"The message is offered again.")
	m.ended = r.Counter("cluster_spool_ended", "Messages that were deleted from the disk buffer (spool) because their session had ended.")
	m.retried = r.Counter("router_deliveries_retried", "Number of times that this node offered a message again that another node had not accepted.")
	m.appendTimes = r.Histogram("cluster_spool_append_microseconds", "Time taken to write a message to the disk "+
		"buffer (spool) for an unreachable node.", metrics.Latencies())
	r.Gauge("cluster_spool_bytes", "Bytes of messages that are stored on disk for unreachable nodes.", func() int64 {
		return m.sumWaiting(func(message.NodeID) bool { return true })
	})
	r.Gauge("router_shared_copies", "Messages of shared subscriptions that this node keeps until a subscriber with a clean session "+
		"has acknowledged them.", m.CountDispatched)
}

// Size returns the bytes of the entries that wait for a node.
func (m *Manager) Size(node message.NodeID) int64 {
	return m.sumWaiting(func(n message.NodeID) bool { return n == node })
}

// sumWaiting leaves out the outboxes whose entries are all on their way.
func (m *Manager) sumWaiting(isSelected func(message.NodeID) bool) (sum int64) {
	m.cfg.Txns.Do(func(*txn.Tx) {
		for b := range m.busy {
			hasReadyFront := len(b.list.Front()) > 0 && b.list.Front()[0].IsReady()
			if isSelected(b.node) && (b.list.HasUnread() || hasReadyFront) {
				sum += b.bytes
			}
		}
	})
	return sum
}

// Check returns the reason why a new message for a target has to be refused, or nil.
func (m *Manager) Check(tx *txn.Tx, t Target) error {
	node, isReachable := m.cfg.Network.Locate(t)
	b := m.boxes[t]
	hasBacklog := b != nil && (b.isStuck() || b.list.HasUnread())
	if isReachable && !hasBacklog {
		return nil
	}
	if t.Kind == ToCleanSessions {
		return m.cfg.Txns.Admit()
	}
	isFull := m.checkFull(tx, node)
	if isFull && !m.cfg.Settings.DropsWhenSpoolIsFull() {
		return ErrFull
	}
	if !isFull && b != nil && m.cfg.Disk.IsReached(diskshare.Spooled, b.bytes) {
		return errNoDiskRoom
	}
	return m.cfg.Txns.Admit()
}

// CountRefusal counts a publisher that is refused after ErrFull.
func (m *Manager) CountRefusal() { m.refused.Inc() }

// EachBacklog lists the outboxes.
func (m *Manager) EachBacklog(yield func(diskshare.Backlog) bool) {
	more := true
	txn.Visit(m.cfg.Txns, maps.Values(m.boxes), func(b *box, _ *txn.Tx) {
		class := diskshare.Spooled
		if b.target.Kind == ToCleanSessions {
			class = diskshare.Expendable
		}
		more = more && yield(diskshare.Backlog{Class: class, Bytes: b.bytes})
	})
}

func (m *Manager) isFull(node message.NodeID) bool {
	u := m.usage[node]
	return u != nil && m.cfg.MaxBytes > 0 && u.bytes-u.forClean >= m.cfg.MaxBytes
}

func (b *box) addBytes(n int64) {
	u := b.m.usage[b.node]
	if u == nil {
		u = &usage{}
		b.m.usage[b.node] = u
	}
	u.bytes += n
	if b.target.Kind == ToCleanSessions {
		u.forClean += n
	}
	b.bytes += n
}

// countNew counts a new entry, and has it sent. The mean size is stored, because the store counts a shared message once for each outbox.
func (b *box) countNew(tx *txn.Tx, it *disklist.Item, sharers int) {
	b.isIdle = false
	if b.recordJob(it) {
		b.m.groups.OnJobUnderway(&it.Stored, b.node)
	}
	b.addBytes(int64(it.Message.Size()/sharers + entryBytes))
	if b.list.HasUnread() {
		tx.LazyBatch().PutNote(b.list.Name, sizeNote, fields.AppendNumbers(nil, uint64(b.bytes)/uint64(b.list.Len())))
		b.m.logUsage(b.node)
	}
	if u := b.m.usage[b.node]; it.Message.Expires != 0 {
		u.searchAt = min(u.searchAt, it.Message.Expires)
	}
	b.schedule(tx)
}

// logUsage logs when the entries for a node pass 50, 80 and 95 % of the limit.
func (m *Manager) logUsage(node message.NodeID) {
	u, now := m.usage[node], 0
	for _, percent := range [...]int{50, 80, 95} {
		if m.cfg.MaxBytes > 0 && u.bytes >= m.cfg.MaxBytes/100*int64(percent) {
			now = percent
		}
	}
	if now > u.reported {
		m.cfg.Logger.Warn("messages for an unreachable node are accumulating on disk", "node", node.String(), "bytes", u.bytes,
			"percent_of_cluster_spool_max_bytes", now)
	}
	u.reported = now
}

func (m *Manager) timeAppend(tx *txn.Tx) {
	began := tx.Now()
	tx.OnDurable(func(*txn.Tx) { m.appendTimes.Since(began) })
}

// recordLoss counts one loss, even for the clean sessions of a node, whose number is not known here.
func (m *Manager) recordLoss(why loss.Reason, t Target, msg *message.Message) {
	t.Session.Mountpoint = msg.Mountpoint
	m.cfg.Losses.Add(loss.Loss{Reason: why, Client: t.Session, Topic: msg.Topic, Message: msg})
}

func (m *Manager) logRead(err error) {
	if err != nil && !errors.Is(err, msgstore.ErrUnavailable) && !errors.Is(err, msgstore.ErrClosed) { // the store has logged these
		m.cfg.Logger.Warn("could not read the messages that wait for another node; retrying", "error", err)
	}
}

// HasRoomFor reports whether messages of a total size may wait for one unreachable node.
func (m *Manager) HasRoomFor(bytes int64) bool { return m.cfg.MaxBytes == 0 || bytes < m.cfg.MaxBytes }

// DropExpired deletes the expired entries that wait for unreachable nodes, and counts them as losses. Jobs are left to their members.
func (m *Manager) DropExpired(ctx context.Context) {
	boxes := maps.Keys(m.busy)
	for ctx.Err() == nil {
		var unfinished []*box
		txn.Visit(m.cfg.Txns, boxes, func(b *box, tx *txn.Tx) {
			if m.isRunning && !b.canSend() && b.dropExpired(tx) {
				unfinished = append(unfinished, b)
			}
		})
		if len(unfinished) == 0 {
			return
		}
		boxes = slices.Values(unfinished)
		m.cfg.Txns.AwaitRoom(wake.Waker{})
	}
}

func (b *box) dropExpired(tx *txn.Tx) (more bool) {
	more, err := b.list.DropExpired(tx, b.newExpirer(tx))
	b.m.logRead(err)
	return more
}

// newExpirer returns the function that counts an expired entry of the outbox, or keeps it.
func (b *box) newExpirer(tx *txn.Tx) func(*disklist.Item) bool {
	return func(it *disklist.Item) bool {
		if it.Entry.Job.Since != 0 || b.missed != nil && b.list.Len() == 1 { // see giveWay
			return false
		}
		b.m.recordLoss(loss.Expired, b.target, it.Message)
		b.addBytes(-b.bytes / int64(b.list.Len()))
		b.schedule(tx)
		tx.Answer(it.TakeDone())
		return true
	}
}

// maxSearchPause limits usage.searchAt, in milliseconds, because an outbox can move to another node or become unreachable.
const maxSearchPause = 1000

// checkFull reports whether the entries for a node leave no room for another, after it has dropped expired ones.
func (m *Manager) checkFull(tx *txn.Tx, node message.NodeID) bool {
	isFull := func() bool { return m.isFull(node) }
	if !isFull() || !m.isRunning {
		return isFull()
	}
	u, now := m.usage[node], tx.Millis()
	if u.searchAt <= now || u.searchAt > now+maxSearchPause {
		effort := expiry.NewEffort()
		u.searchAt = now + maxSearchPause
		for b := range m.busy {
			if b.node != node || b.list.ExpiresAt() <= now && b.canSend() { // a reachable node drops its own
				continue
			}
			m.logRead(b.list.MakeRoom(tx, &effort, isFull, b.newExpirer(tx)))
			u.searchAt = min(u.searchAt, b.list.ExpiresAt())
			hasToStop := !isFull() || !effort.IsLeft()
			if hasToStop && u.searchAt <= now { // the next arrival searches again, whatever the other outboxes have
				break
			}
		}
	}
	if u.searchAt <= now {
		return expiry.Discount(u.bytes-u.forClean) >= m.cfg.MaxBytes
	}
	return isFull()
}
