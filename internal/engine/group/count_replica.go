package group

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// countPage is the number of entries that CountInReplica reads at once.
const countPage = 256

// CountInReplica returns the numbers of jobs and dead letters in the replica of another node that this node has not taken.
func (m *Manager) CountInReplica(store *msgstore.Store) (jobs, deadLetters int, err error) {
	segments, err := readStore(store, func(message.SessionID, *fields.Reader) {})
	if err != nil {
		return 0, 0, err
	}
	for name, on := range segments {
		taken, err := m.countTaken(store, name)
		if err != nil {
			return 0, 0, err
		}
		if class(name.ClientID[len(prefixSegment)]) == classDead {
			deadLetters += on.Messages - taken
		} else {
			jobs += on.Messages - taken
		}
	}
	return jobs, deadLetters, nil
}

// countTaken reads the segment, because the spans of taken jobs also cover jobs that its node had deleted itself.
func (m *Manager) countTaken(store *msgstore.Store, segment message.SessionID) (count int, err error) {
	var seqs ticket.Spans
	m.cfg.Txns.Do(func(*txn.Tx) {
		if t := m.taken[segment]; t != nil {
			seqs = slices.Clone(t.seqs)
		}
	})
	for from := uint64(0); len(seqs) > 0 && from <= uint64(seqs.Latest()); {
		page, err := store.ListQueue(segment, from, countPage)
		if len(page) == 0 {
			return count, err
		}
		for _, job := range page {
			from = job.Seq + 1
			if seqs.Has(ticket.Time(job.Seq)) {
				count++
			}
		}
	}
	return count, nil
}
