package group

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// countPage is the number of entries that a scan of a list reads at once.
const countPage = 256

// CountInReplica returns the jobs of each group, and all dead letters, that this node has not taken from the replica of another node.
func (m *Manager) CountInReplica(store *msgstore.Store) (jobs map[Key]int64, deadLetters int, err error) {
	segments, err := readStore(store, func(message.SessionID, *fields.Reader) {})
	if err != nil {
		return nil, 0, err
	}
	jobs = map[Key]int64{}
	for name, on := range segments {
		taken, err := m.countTaken(store, name)
		if err != nil {
			return nil, 0, err
		}
		switch k, _ := ParseSegment(name); classOf(name) {
		case classDead:
			deadLetters += on.Messages - taken
		case classHistory: // no member ever gets them
		default:
			jobs[k] += int64(on.Messages - taken)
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

// visitEntries calls visit for the stored entries of a list up to a sequence number, until it returns false. Large messages are omitted.
func visitEntries(store disklist.Store, name message.SessionID, last uint64, visit func(*msgstore.Stored) bool) error {
	for from := uint64(1); ; {
		page, err := store.ListQueue(name, from, countPage)
		for i := range page {
			if page[i].Seq > last || !visit(&page[i]) {
				return nil
			}
			from = page[i].Seq + 1
		}
		if len(page) == 0 {
			return err
		}
	}
}
