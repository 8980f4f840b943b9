package group

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// countPage is the number of entries that a scan of a list reads at once.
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
		if classOf(name) == classDead {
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
	if len(seqs) == 0 {
		return 0, nil
	}
	err = visitEntries(store, segment, uint64(seqs.Latest()), func(job *msgstore.Stored) bool {
		if seqs.Has(ticket.Time(job.Seq)) {
			count++
		}
		return true
	})
	return count, err
}
