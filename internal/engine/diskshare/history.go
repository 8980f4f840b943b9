package diskshare

import (
	"math"
	"slices"
)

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
