package meta

import "time"

// mode is the contact of this node with a leader that has a quorum. Only the run loop changes it.
//
//	                  a leader answers
//	Open ──▶ searching ──────────────▶ following        any ── PrepareJoin ──▶ joining
//	          │     ▲                   │    ▲                                  │   ▲
//	          │     └─ the leader is lost    │          the new leader answers  │   │  it is lost
//	          │                              │                                  ▼   │
//	          └─ NetsplitGrace ─▶ isolated ──┘                                 admitted
//
// CommitJoin and AbortJoin lead back to searching.
type mode byte

const (
	// searching: no leader is known. Changes wait for one.
	searching mode = iota
	// following: the leader, which may be this node, has confirmed its quorum.
	following
	// isolated: there is a netsplit. Permitted changes are journalled and applied to the provisional view.
	isolated
	// joining: this node is an empty replica of another cluster, whose leader it has not found yet.
	joining
	// admitted: the leader of the other cluster has confirmed its quorum.
	admitted
)

// hasLeader reports whether a leader has confirmed its quorum.
func (m mode) hasLeader() bool { return m == following || m == admitted }

// setMode changes the mode, and counts netsplits.
func (s *Store) setMode(m mode) {
	defer s.changes.Wake()
	s.mu.Lock()
	defer s.mu.Unlock()
	if m == isolated {
		s.counters.netsplitsDetected.Inc()
	} else if s.mode == isolated {
		s.counters.netsplitsResolved.Inc()
	}
	s.mode, s.modeSince = m, time.Now()
}
