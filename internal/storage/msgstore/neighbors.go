package msgstore

import (
	"cmp"
	"iter"
	"slices"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
)

// A scan is cheaper than a search for each message if the messages share their blocks.
const (
	minNeighbors     = 8
	maxNeighborBytes = blockBytes / 8
	// maxNeighborGap is the largest difference between the sequences of two neighbors.
	maxNeighborGap = 8
)

// ReadNeighbors adds those messages of a list to found that are stored close together, as the messages of a backlog usually are.
// The caller has to read the others with ReadMessage, which also reports any error.
func (s *Store) ReadNeighbors(list []message.Reference, found map[message.ID]*message.Message) {
	var ids []message.ID
	for _, r := range list {
		if r.Size <= maxNeighborBytes && found[r.ID] == nil {
			ids = append(ids, r.ID)
		}
	}
	for run := range findNeighbors(ids) {
		_ = s.read("reading messages", func(db pebbledb.Reader) error {
			defer s.shrinkCache(s.cache.Size())
			return s.scanMessages(db, run, found)
		})
	}
}

// findNeighbors sorts ids, and yields the runs of them that are worth a scan.
func findNeighbors(ids []message.ID) iter.Seq[[]message.ID] {
	slices.SortFunc(ids, func(a, b message.ID) int {
		return cmp.Or(cmp.Compare(a.Origin, b.Origin), cmp.Compare(a.Incarnation, b.Incarnation), cmp.Compare(a.Sequence, b.Sequence))
	})
	return func(yield func([]message.ID) bool) {
		for rest := ids; len(rest) > 0; {
			n := 1
			for n < len(rest) && areNeighbors(rest[n-1], rest[n]) {
				n++
			}
			if n >= minNeighbors && !yield(rest[:n]) {
				return
			}
			rest = rest[n:]
		}
	}
}

func areNeighbors(a, b message.ID) bool {
	return originOf(a) == originOf(b) && b.Sequence-a.Sequence <= maxNeighborGap
}

// scanMessages reads sorted messages of one origin. It gives up when it has to pass a large message of another queue.
func (s *Store) scanMessages(db pebbledb.Reader, ids []message.ID, found map[message.ID]*message.Message) error {
	lower, upper := appendMessageKey(nil, ids[0]), append(appendMessageKey(nil, ids[len(ids)-1]), 0)
	return each(db, lower, upper, func(key, v []byte) (bool, error) {
		if len(key) > messageKeyBytes { // a part
			return false, nil
		}
		for ids[0].Sequence < keySeq(key) {
			ids = ids[1:]
		}
		if ids[0].Sequence != keySeq(key) {
			return len(v) <= blockBytes, nil
		}
		m, err := decodeMessage(v)
		if err != nil {
			return false, err
		}
		if len(v) >= message.LargeSize {
			m = s.loaded.Add(m)
		}
		found[ids[0]] = m
		return true, nil
	})
}
