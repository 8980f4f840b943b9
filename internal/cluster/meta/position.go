package meta

import (
	"cmp"

	"github.com/hashicorp/raft"
)

// Position identifies a log entry. Two logs that both have it are equal up to there.
type Position struct{ Term, Index uint64 }

// Compare orders the ends of two logs. Among members of one generation, the log with the highest
// end has every committed entry.
func (p Position) Compare(o Position) int {
	return cmp.Or(cmp.Compare(p.Term, o.Term), cmp.Compare(p.Index, o.Index))
}

// LastEntry returns the end of the log.
func (s *Store) LastEntry() Position { return s.findPosition((*raft.Raft).LastIndex) }

// LastAppliedEntry returns the last entry that Raft has passed to the state machine.
func (s *Store) LastAppliedEntry() Position { return s.findPosition((*raft.Raft).AppliedIndex) }

func (s *Store) findPosition(index func(*raft.Raft) uint64) Position {
	if n := s.currentRaftNode(); n != nil {
		return n.positionAt(index(n.raft))
	}
	return Position{}
}

// HasEntry reports whether the log of this node has an entry. It is false for an entry that is only in a
// snapshot.
func (s *Store) HasEntry(p Position) bool {
	n := s.currentRaftNode()
	return n != nil && p.Term != 0 && n.positionAt(p.Index) == p
}

// currentRaftNode returns the Raft instance, or nil while that is being restarted.
func (s *Store) currentRaftNode() *raftNode {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.raftNode
}

// positionAt returns the entry at an index. Its term is 0 if it is unknown.
func (n *raftNode) positionAt(index uint64) Position {
	var l raft.Log
	if err := n.log.GetLog(index, &l); err == nil {
		return Position{Term: l.Term, Index: index}
	}
	if list, err := n.snaps.List(); err == nil && len(list) > 0 && list[0].Index == index {
		return Position{Term: list[0].Term, Index: index}
	}
	return Position{Index: index}
}
