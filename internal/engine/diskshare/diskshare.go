// Package diskshare divides the last free space of the disks among the backlogs of a node.
//
// Backlogs have no limit until only the reserve is left, on the node's own disk or on that of its second copy. From then on, the
// large ones cannot grow, and the reserve serves the short ones. Queues, groups and outboxes apply the Limits, and a Monitor
// updates them. Histories and the backlogs of clean sessions shrink before that happens.
package diskshare

import (
	"math"
	"slices"
	"sync/atomic"
)

// Class separates backlogs, so that thousands of abandoned sessions do not lower the limit of a working group.
type Class int

// The classes.
const (
	// Active backlogs are those of groups and of connected sessions.
	Active Class = iota
	// Offline backlogs are those of offline sessions.
	Offline
	// Spooled backlogs wait for another node.
	Spooled
	// Expendable backlogs are only for clean sessions. They never stop growing, and drop their oldest messages at their limit.
	Expendable
	// Leftover backlogs are the same, but no client waits for them.
	Leftover
	classCount
)

// Kind says what owns a backlog. It is empty for the broker's own lists.
type Kind string

// The kinds.
const (
	Session Kind = "session"
	Group   Kind = "group"
)

// Backlog describes the waiting messages of one owner. A message that several backlogs share counts for each.
type Backlog struct {
	Class            Class
	Kind             Kind
	Mountpoint, Name string
	Bytes            int64
}

// Limits are the sizes at which backlogs stop growing. The zero value and nil have no limits. The methods do not block.
type Limits struct{ bytes [classCount]atomic.Int64 }

// Set changes the limit of a class; 0 removes it.
func (l *Limits) Set(c Class, bytes int64) { l.bytes[c].Store(bytes) }

// IsShort reports whether room has run out, so that there are limits.
func (l *Limits) IsShort() bool { return l != nil && l.bytes[Active].Load() > 0 }

// IsReached reports whether a backlog must not grow. An empty one always may.
func (l *Limits) IsReached(c Class, bytes int64) bool {
	if l == nil {
		return false
	}
	limit := l.bytes[c].Load()
	return limit > 0 && bytes >= limit
}

// FindLimit returns the limit for backlogs of which the short ones may take share bytes together. It sorts sizes.
//
// The limit is half the size of the smallest backlog that no longer fits. With the full size, equal backlogs would take turns at
// being short, and would all keep growing.
func FindLimit(sizes []int64, share int64) int64 {
	slices.Sort(sizes)
	var sum int64
	for _, size := range sizes {
		sum += size
		if sum > share {
			return max(min(size/2, share), 1)
		}
	}
	return max(share, 1)
}

// Disk describes the disk of a message store, in bytes. It is zero if nothing is known.
type Disk struct {
	Size, Free int64
	// MinFree is the free space below which the node refuses all messages.
	MinFree int64
	// Stored is taken by the node's own messages and by the replicas of other nodes.
	Stored int64
	// Snapshot is the free space that the replacement of a replica needs, because the former one stays until that is complete.
	Snapshot int64
}

// AutoReserve returns the reserve for a disk. The least one covers the logs and compactions of a store.
func AutoReserve(size int64) int64 {
	const least, most = 64 << 20, 4 << 30
	return min(max(size/20, least), size/4, most)
}

// Room is the space of one disk in which backlogs may grow without a limit, in bytes.
type Room struct {
	Used int64
	// Left is negative once a part of the reserve is in use.
	Left    int64
	reserve int64
	// isOnlyForHistories: no reserve is configured, so the automatic one limits the histories, and other backlogs have no limit.
	isOnlyForHistories bool
}

func (d Disk) findRoom(reserve int64) Room {
	return Room{Used: d.Stored + d.Snapshot, Left: d.Free - d.MinFree - d.Snapshot - reserve, reserve: reserve}
}

// Total returns the size of the room.
func (r Room) Total() int64 { return r.Used + max(r.Left, 0) }

// Percent returns how much of the room is used.
func (r Room) Percent() int64 {
	if r.Left < 0 {
		return 100
	}
	return 100 * r.Used / max(r.Total(), 1)
}

// findShare returns the space for the short backlogs of one class. It shrinks with the reserve, but not to nothing, because the
// full disk may be that of another node.
func (r Room) findShare() int64 {
	return max(r.reserve+min(r.Left, 0), r.reserve/8) / int64(Expendable+1)
}

// Histories are the backlogs that give their room to all others.
type Histories interface {
	// Exist reports whether the cluster has a history. Its messages may be only in a replica on this node.
	Exist() bool
	// Limit makes the histories of this node shrink to a size, and returns the size that they have now.
	Limit(bytes int64) (used int64)
}

// historyFactor is the ratio of the histories' size to the room that is still left. The disk frees deleted messages only after some
// time, so a fixed threshold would let a history drop everything meanwhile. With a ratio, it shrinks only as far as the room does.
const historyFactor = 2

// findHistorySize returns the size that the histories of a node may have. It is 0 some time before any other backlog has to stop.
func (r Room) findHistorySize() int64 {
	if r.reserve == 0 { // the size of the disk is unknown
		return math.MaxInt64
	}
	return historyFactor * max(r.Left-r.reserve/2, 0)
}

// FindEqualShare returns the highest limit with which some backlogs take at most room bytes together. It sorts sizes.
func FindEqualShare(sizes []int64, room int64) int64 {
	slices.Sort(sizes)
	for len(sizes) > 1 && sizes[0] <= room/int64(len(sizes)) {
		sizes, room = sizes[1:], room-sizes[0]
	}
	return room / int64(max(len(sizes), 1))
}

type noHistories struct{}

func (noHistories) Exist() bool       { return false }
func (noHistories) Limit(int64) int64 { return 0 }
