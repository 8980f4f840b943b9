package msgstore

import (
	"cmp"
	"slices"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/writebuf"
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
	slices.SortFunc(ids, func(a, b message.ID) int {
		return cmp.Or(cmp.Compare(a.Origin, b.Origin), cmp.Compare(a.Incarnation, b.Incarnation), cmp.Compare(a.Sequence, b.Sequence))
	})
	for len(ids) > 0 {
		n := 1
		for n < len(ids) && areNeighbors(ids[n-1], ids[n]) {
			n++
		}
		if n >= minNeighbors {
			_ = s.read("reading messages", func(db writebuf.Reader) error { return s.scanMessages(db, ids[:n], found) })
		}
		ids = ids[n:]
	}
}

func areNeighbors(a, b message.ID) bool {
	return originOf(a) == originOf(b) && b.Sequence-a.Sequence <= maxNeighborGap
}

// scanMessages reads sorted messages of one origin. It gives up when it has to pass a large message of another queue.
func (s *Store) scanMessages(db writebuf.Reader, ids []message.ID, found map[message.ID]*message.Message) error {
	defer s.shrinkCache(s.cache.Size())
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
		if err == nil {
			found[ids[0]] = s.loaded.Add(m)
		}
		return true, err
	})
}
