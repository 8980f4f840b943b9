// Package diskshare divides the last free space of the disks among the backlogs of a node.
//
// Backlogs have no limit until only the reserve is left, on the node's own disk or on that of its second copy. From then on, the
// large ones cannot grow, and the reserve serves the short ones. Queues, groups and outboxes apply the Limits, and a Monitor
// updates them. Histories and the backlogs of clean sessions shrink before that happens.
package diskshare

import (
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
