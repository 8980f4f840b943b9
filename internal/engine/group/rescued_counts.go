package group

import (
	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// A store that lacks the tail of its replica also lacks the counts of the jobs in it, which the holder delivers. The holder cannot tell
// new jobs from those that the tail has only moved, so it sends the replica's counters, and the node compares them with its own.

// EncodeRescuedCounts returns the argument for MergeRescuedCounts on the node of a replica.
func EncodeRescuedCounts(node message.NodeID, replica disklist.Store, rescued []msgstore.Stored) (encoded []byte, err error) {
	jobs := map[Key]uint64{}
	for _, job := range rescued {
		if job.Entry.Group != "" && job.Message.ID.Origin == node {
			jobs[keyOf(&job)]++
		}
	}
	for k, n := range jobs {
		err := replica.Notes(nameOf(prefixCounters, k), func(_ uint64, r *fields.Reader) {
			encoded = fields.AppendNumbers(fields.AppendStrings(encoded, k.Mountpoint, k.Name, k.Filter), readCounters(r).Accepted, n)
		})
		if err != nil {
			return nil, err
		}
	}
	return encoded, nil
}

// MergeRescuedCounts counts the jobs that the previous process has accepted only in its replica. Repeating it changes nothing.
func (m *Manager) MergeRescuedCounts(encoded []byte) error {
	for r := (fields.Reader{Rest: encoded}); len(r.Rest) > 0; {
		k, accepted, rescued := Key{Mountpoint: r.Text(), Name: r.Text(), Filter: r.Text()}, r.Number(), r.Number()
		if r.Err != nil {
			return r.Err
		}
		m.cfg.Txns.Do(func(tx *txn.Tx) {
			if p := m.findPartition(k); accepted > p.acceptedAtStart {
				p.count(tx).Accepted += min(accepted-p.acceptedAtStart, rescued) // any others have also ended in the tail
				p.acceptedAtStart = accepted
			}
		})
	}
	return nil
}
