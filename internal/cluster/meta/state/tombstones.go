package state

import "slices"

// tombstone remembers a deletion, so that an older change from a netsplit does not undo it.
//
// For example, an isolated node accepts a SUBSCRIBE at 10:00, and the client unsubscribes on the other side at 10:05. When the
// netsplit ends, the subscription arrives after its own deletion. The later stamp of the tombstone keeps it out.
type tombstone struct {
	stamp  Stamp  // of the deletion
	index  uint64 // of the log entry that last wrote the tombstone; the leader trims by that
	writer writer // of a retained message
}

// Prefixes of tombstone keys.
const (
	tombSession  = "s"
	tombSub      = "u"
	tombRetained = "r"
	tombGroup    = "g"
	// tombEpoch is for sessions that were deleted in the log entry that registered them.
	tombEpoch = "e"
	// tombExpiry is for sessions that were deleted with ExpiryStamp. Only a local state has it.
	tombExpiry = "x"
)

// addTombstone records a deletion.
func (s *State) addTombstone(kind, key string, st Stamp) {
	if old, ok := s.tombstones.Set(kind+key, tombstone{stamp: st, index: s.index}); ok && old.stamp.After(st) {
		s.tombstones.Set(kind+key, tombstone{stamp: old.stamp, index: s.index})
	}
}

// isDeletedAfter reports whether there is a tombstone later than st.
func (s *State) isDeletedAfter(kind, key string, st Stamp) bool {
	t, ok := s.tombstones.Get(kind + key)
	return ok && t.stamp.After(st)
}

// trimTombstones deletes all tombstones up to an index.
func (s *State) trimTombstones(upTo uint64) {
	for k, t := range s.tombstones.Copy().Scan { // a copy, because the loop deletes some
		if t.index <= upTo {
			s.tombstones.Delete(k)
		}
	}
}

// maxTrim bounds the tombstones that one command deletes, because all other commands wait for it.
const maxTrim = 10_000

// TrimSteps returns the indexes for a sequence of TrimTombstones commands that ends at last.
func (v *View) TrimSteps(last uint64) (steps []uint64) {
	left := v.tombstoneIndexes()
	for i := maxTrim; i < len(left) && left[i] <= last; i += maxTrim {
		steps = append(steps, left[i])
	}
	return slices.Compact(append(steps, last))
}

// IndexOfOldestTombstones returns the index up to which the n oldest tombstones were created.
func (v *View) IndexOfOldestTombstones(n int) uint64 {
	left := v.tombstoneIndexes()
	return left[min(n, len(left))-1]
}

// tombstoneIndexes returns the sorted indexes at which the tombstones were created.
func (v *View) tombstoneIndexes() []uint64 {
	list := make([]uint64, 0, v.tombstones.Len())
	for _, t := range v.tombstones.Scan {
		list = append(list, t.index)
	}
	slices.Sort(list)
	return list
}

// CountTombstones returns the number of remembered deletions.
func (v *View) CountTombstones() int { return v.tombstones.Len() }
