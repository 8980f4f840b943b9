package group

import (
	"github.com/mqadmin/mqadmin/internal/engine/diskshare"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
)

// lacksDiskRoom reports whether the partition is among the backlogs that must not grow, and would grow by a job. At a limit of its
// own, it applies its overflow policy instead.
func (p *partition) lacksDiskRoom(tx *txn.Tx, a *Arrival) bool {
	disk := p.m.cfg.Disk
	if !disk.IsShort() || a.IsImported || p.isTransient() {
		return false
	}
	_, bytes := p.measureFor(a)
	return disk.IsReached(diskshare.Active, bytes) && !p.isFromBusyMember(a) && !p.checkFull(tx, a)
}

// lacksDiskRoomForExpendable reports whether the expendable dead letters are as large as a backlog that must not grow.
func (p *partition) lacksDiskRoomForExpendable() bool {
	expendable := p.measure(func(s *segment) bool { return s.isExpendable && s.isTrimmed() })
	return p.m.cfg.Disk.IsReached(diskshare.Active, expendable.bytes)
}

// isFromBusyMember reports whether a member publishes to its own group while it works. The partition can be far beyond the limit
// of the disk, and would never shrink if such a member could not finish.
func (p *partition) isFromBusyMember(a *Arrival) bool {
	count, _ := p.measureFor(a)
	return count < p.measure((*segment).isLimited).count
}

// EachBacklog lists the partitions, including that of the delayed messages.
func (m *Manager) EachBacklog(yield func(diskshare.Backlog) bool) {
	more := true
	m.visit(func(p *partition, _ *txn.Tx) {
		if p.isTransient() {
			more = more && yield(p.describeDroppable(diskshare.Expendable)) && yield(p.describeDroppable(diskshare.Leftover))
		} else {
			more = more && yield(p.describeBacklog())
		}
	})
}

func (p *partition) describeBacklog() diskshare.Backlog {
	if p.isDelayed() {
		return diskshare.Backlog{Bytes: p.measure((*segment).isOwn).bytes}
	}
	return diskshare.Backlog{Kind: diskshare.Group, Mountpoint: p.key.Mountpoint, Name: p.key.Subscription(), Bytes: p.measure((*segment).isLimited).bytes}
}
