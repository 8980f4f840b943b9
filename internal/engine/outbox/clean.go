package outbox

import (
	"math"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/diskshare"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
)

// An outbox for clean sessions never refuses a publisher. If it cannot send and room is short, it drops its oldest entries. Before it
// offers another one, its node disconnects the clients that have missed a message, so none of them continues behind a gap.

// Route is a filter to which clean sessions of a node have subscribed.
type Route struct{ Mountpoint, Filter string }

// Missed describes the clean sessions that have missed a message.
type Missed struct {
	// Index is the highest index of the metadata at which such a message was matched.
	Index  uint64
	Routes map[Route]bool
}

// AppendBinary appends the encoding that ReadMissed reads.
func (m *Missed) AppendBinary(b []byte) []byte {
	b = fields.AppendNumbers(b, m.Index)
	for r := range m.Routes {
		b = fields.AppendStrings(b, r.Mountpoint, r.Filter)
	}
	return b
}

// ReadMissed reverses AppendBinary.
func ReadMissed(r *fields.Reader) *Missed {
	m := &Missed{Index: r.Number(), Routes: map[Route]bool{}}
	for len(r.Rest) > 0 && r.Err == nil {
		m.Routes[Route{Mountpoint: r.Text(), Filter: r.Text()}] = true
	}
	return m
}

// missedNote is the key of the note with box.missed.
const missedNote = math.MaxInt64

// covers reports whether all readers with some routes have missed a message already.
func (m *Missed) covers(routes []Route) bool {
	return m != nil && !slices.ContainsFunc(routes, func(r Route) bool { return !m.Routes[r] })
}

// mustGiveWay reports whether an outbox for clean sessions takes room that others may need.
func (b *box) mustGiveWay() bool {
	isSpoolFull := b.m.cfg.MaxBytes > 0 && b.m.usage[b.node].bytes >= b.m.cfg.MaxBytes
	return isSpoolFull || b.m.cfg.Disk.IsReached(diskshare.Expendable, b.bytes)
}

// isUnwanted reports whether a new entry that cannot be sent now need not be kept: the node has no clean sessions, or all its readers
// will be disconnected for an earlier loss. In the second case it counts the loss.
func (b *box) isUnwanted(tx *txn.Tx, it *disklist.Item) bool {
	readers := b.m.cfg.Network
	if _, isReachable := b.m.cfg.Network.Locate(b.target); isReachable || b.isReporting {
		return false
	}
	if !readers.HasReaders(b.node) {
		return true
	}
	if b.missed == nil || !b.missed.covers(readers.FindRoutes(b.node, it.Message)) {
		return false
	}
	if b.recordMiss(it, nil) {
		b.saveMissed(tx)
	}
	return true
}

// giveWay drops a page of entries while room is short, or while their readers will be disconnected anyway. The last entry stays, because
// only an outbox with entries sends its report.
func (b *box) giveWay(tx *txn.Tx) {
	isDue := b.isGivingWay || b.mustGiveWay()
	if !isDue || b.list.Len() < 2 || b.isReporting {
		return
	}
	page, err := b.list.Peek(0, disklist.PageSize)
	b.m.logRead(err)
	hasChanged := false
	for _, it := range page {
		routes := b.m.cfg.Network.FindRoutes(b.node, it.Message)
		mayDrop := it.IsReady() && b.list.Len() > 1
		b.isGivingWay = mayDrop && (b.mustGiveWay() || b.missed.covers(routes))
		if !b.isGivingWay {
			break
		}
		hasChanged = b.recordMiss(it, routes) || hasChanged
		b.skip(tx, it)
		b.remove(tx, it)
	}
	if hasChanged {
		b.saveMissed(tx)
	}
}

// recordMiss counts a loss, and reports whether it has changed b.missed.
func (b *box) recordMiss(it *disklist.Item, routes []Route) (hasChanged bool) {
	b.m.dropped.Inc()
	b.m.recordLoss(loss.SpoolFull, b.target, it.Message)
	hasChanged = !b.missed.covers(routes) || it.Entry.To.Index() > b.missed.Index
	if b.missed == nil {
		b.missed = &Missed{Routes: map[Route]bool{}}
		b.m.cfg.Logger.Warn("dropping the messages for clean sessions of another node, because room is short; their clients will be disconnected",
			"node", b.node.String(), "bytes", b.bytes)
	}
	b.missed.Index = max(b.missed.Index, it.Entry.To.Index())
	for _, r := range routes {
		b.missed.Routes[r] = true
	}
	return hasChanged
}

func (b *box) saveMissed(tx *txn.Tx) {
	tx.Batch().PutNote(b.list.Name, missedNote, b.missed.AppendBinary(nil))
}

func (b *box) forgetMissed(tx *txn.Tx) {
	b.missed, b.isGivingWay = nil, false
	tx.LazyBatch().PutNote(b.list.Name, missedNote, nil)
}

// reportMissed tells the node which readers it has to disconnect. Nothing is dropped until the answer.
func (b *box) reportMissed(tx *txn.Tx) {
	if b.isReporting {
		return
	}
	b.isReporting = b.m.cfg.Network.ReportMissed(b.node, b.missed, tx.LateWaker(), func(hasArrived bool) {
		b.m.cfg.Txns.Do(func(tx *txn.Tx) {
			b.isReporting = false
			if hasArrived {
				b.forgetMissed(tx)
				b.schedule(tx)
			}
		})
	})
}

// advanceForClean precedes the offers of an outbox for clean sessions, and reports whether they may follow.
func (b *box) advanceForClean(tx *txn.Tx, canSend bool) (mayOffer bool) {
	if !canSend {
		b.giveWay(tx)
	}
	b.updatePace(canSend)
	if b.missed != nil && b.locate() {
		b.reportMissed(tx)
		return false
	}
	return true
}

// After an outage, the messages for the clean sessions of a node may exceed the memory of their queues. So the outbox waits while a
// reader there is behind. All readers of that node share the outbox and wait with it, so it keeps to a schedule. A reader that is too slow
// for the schedule gets further messages while it is behind, and is disconnected.

const (
	// catchUpTime is the time in which the schedule sends the whole backlog.
	catchUpTime = 5 * time.Minute
	// maxReaderWait limits one wait.
	maxReaderWait = 10 * time.Second
)

// pace is the schedule of an outbox. Its times are zero during the outage.
type pace struct {
	deadline time.Time
	// nextOffer is the time up to which the offers so far allow the outbox to wait.
	nextOffer time.Time
}

// IsPacing reports whether an outbox is catching up. New messages for clean sessions then wait on disk behind the others.
func (m *Manager) IsPacing() bool { return m.pacing.Load() > 0 }

// updatePace begins or ends the schedule.
func (b *box) updatePace(isReachable bool) {
	hadBegun := b.pace.hasBegun()
	switch {
	case !b.list.HasUnread():
		b.pace = nil
	case !isReachable:
		b.pace = &pace{}
	case b.pace != nil && !hadBegun:
		b.pace.deadline = time.Now().Add(catchUpTime)
	}
	if hasBegun := b.pace.hasBegun(); hasBegun && !hadBegun {
		b.m.pacing.Add(1)
	} else if hadBegun && !hasBegun {
		b.m.pacing.Add(-1)
	}
}

func (p *pace) hasBegun() bool { return p != nil && !p.deadline.IsZero() }

// waitsForReader is false if the disk needs the room.
func (b *box) waitsForReader() bool {
	if !b.pace.hasBegun() || !b.m.cfg.Network.IsReaderBehind(b.node) {
		return false
	}
	return time.Now().Before(b.pace.nextOffer) && !b.mustGiveWay()
}

// recordOffer gives an entry its share of the time that is left.
func (p *pace) recordOffer(it *disklist.Item, backlogBytes int64) {
	now := time.Now()
	share := time.Duration(float64(p.deadline.Sub(now)) * float64(it.Message.Size()) / float64(max(backlogBytes, 1)))
	p.nextOffer = now.Add(min(max(p.nextOffer.Sub(now), 0)+share, maxReaderWait))
}
