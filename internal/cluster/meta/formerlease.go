package meta

import (
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// A new leader must not call a change visible while an unreachable member may still hold a lease
// from the former leader. The latest end of such a lease follows from the last contact of a
// majority with the former leader. So the wait runs during the election, and not after it.

// grantWithin is how long after its last contact with a majority a leader gives out leases.
const grantWithin = 500 * time.Millisecond

// formerLease is how long after the last contact of a leader with a majority a member, the leader
// included, may hold a lease from it.
const formerLease = memberLease + grantWithin

// noteTerm records the last contact with the former leader when the term has changed. It belongs to the
// run loop, which measures the silence of the leader afterwards.
func (s *Store) noteTerm(term uint64) {
	if at := s.election.silence.contactAt; term != s.election.term && !at.IsZero() {
		s.formerContactAt.Store(int64(at.Sub(s.started)) + 1)
	}
	s.election.term = term
}

// formerLeaderSilence returns the time since the last contact with the leader before the present
// one, 0 if that is unknown.
func (s *Store) formerLeaderSilence() int64 {
	at := s.formerContactAt.Load()
	if at == 0 {
		return 0
	}
	return max(s.monotonic()-at, 1)
}

// noteFormerContact records when a member last had contact with the former leader. Once a majority
// has reported that, it shortens the leases of silent members.
func (l *leadership) noteFormerContact(id message.NodeID, silence int64) {
	if silence <= 0 {
		return
	}
	voters := l.raftNode.voters()
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, ok := l.formerContacts[id]; ok {
		return // a later report may include contact with this leader
	}
	l.formerContacts[id] = time.Now().Add(-time.Duration(silence))
	var contacts []time.Time
	for _, v := range voters {
		if at, ok := l.formerContacts[v]; ok {
			contacts = append(contacts, at)
		}
	}
	if len(contacts) <= len(voters)/2 {
		return
	}
	end := slices.MaxFunc(contacts, time.Time.Compare).Add(formerLease)
	for _, pr := range l.progress {
		if pr.inherited && !pr.reported && end.Before(pr.validUntil) {
			pr.validUntil = end
		}
	}
}
