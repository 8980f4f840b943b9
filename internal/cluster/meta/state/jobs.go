package state

import (
	"encoding/binary"

	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// JobSet has the tickets of some jobs. It is a string, so that records stay immutable and comparable.
type JobSet string

const (
	ticketBytes = 16
	// maxFetchedJobs limits Replica.FetchedJobs. It is the sum of the windows of several thousand members.
	maxFetchedJobs = 1 << 15
)

// NewJobSet returns a set of tickets.
func NewJobSet(ids ...ticket.ID) JobSet {
	b := make([]byte, 0, len(ids)*ticketBytes)
	for _, id := range ids {
		b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, uint64(id.Run)), uint64(id.Time))
	}
	return JobSet(b)
}

// Has reports whether a ticket is in the set.
func (s JobSet) Has(id ticket.ID) bool {
	wanted := NewJobSet(id)
	for rest := s; len(rest) >= ticketBytes; rest = rest[ticketBytes:] {
		if rest[:ticketBytes] == wanted {
			return true
		}
	}
	return false
}

// keepFetchedJobs updates Replica.FetchedJobs for a session that ends. A node that has had the session again since the fetch may have
// the only version of a job.
func (s *State) keepFetchedJobs(ended *Session) {
	for _, q := range ended.Copied {
		if !ended.AwaitsNode(q.Node) {
			s.addFetchedJobs(q)
		}
	}
}

func (s *State) addFetchedJobs(q CopiedQueue) {
	if r, ok := s.replicas.Get(q.Node); ok && q.Jobs != "" {
		all := r.FetchedJobs + q.Jobs
		r.FetchedJobs = all[max(len(all)-maxFetchedJobs*ticketBytes, 0):]
		s.replicas.Set(r.Node, r)
	}
}
