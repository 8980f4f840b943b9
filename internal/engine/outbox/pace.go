package outbox

import (
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/disklist"
)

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
