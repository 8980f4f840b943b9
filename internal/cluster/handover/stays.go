package handover

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// A stay is one source entry: a time in which a node owned the session. Each stay can add messages below the sequence numbers
// that were confirmed before it, so a confirmation is valid only if both nodes know the same stays.

// lastStay returns the last source entry of a node. A node that owned the session several times has one
// queue but several entries. The import progress names the last one and the first one, so a new entry at either end
// makes it invalid.
func lastStay(s *state.Session, node message.NodeID) (last state.Source) {
	for _, src := range s.Sources {
		if src.Node == node {
			last = src
		}
	}
	return last
}

// returnedAt returns the index at which a session has returned to a node that owns it and is one of its sources, and
// otherwise 0. A node that the session has only passed must not place messages among its imports, because the next
// owner would deliver them before those of earlier sources.
func returnedAt(s *state.Session, node message.NodeID) uint64 {
	if s.Owner != node || !s.HasSource(node) {
		return 0
	}
	return s.Since
}

// listStays returns the epochs of a node's source entries, in their order.
func listStays(s *state.Session, node message.NodeID) (epochs []uint64) {
	for _, src := range s.Sources {
		if src.Node == node {
			epochs = append(epochs, src.Epoch.Index)
		}
	}
	return epochs
}

// firstOfSeveralStays returns the epoch of a node's first source entry, or 0 if it has only one. A registration that loses
// after a netsplit is added at the front, although its stay may be the latest.
func firstOfSeveralStays(s *state.Session, node message.NodeID) uint64 {
	if stays := listStays(s, node); len(stays) > 1 {
		return stays[0]
	}
	return 0
}

// knowsAllStays reports whether the sender of a request knows every stay of the session on a node. An earlier
// release lists none.
func knowsAllStays(req *clusterpb.PullRequest, s *state.Session, node message.NodeID) bool {
	known := req.GetStays()
	return len(known) == 0 || !slices.ContainsFunc(listStays(s, node), func(epoch uint64) bool { return !slices.Contains(known, epoch) })
}
