package membership

import (
	"maps"
	"slices"
	"sync"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// separatedNode is a node that a forced recovery has separated from the cluster.
type separatedNode struct {
	peer.Identity
	kind pb.PartingKind
}

// separatedNodes holds the known nodes of other generations.
type separatedNodes struct {
	mu    sync.Mutex // guards the fields below
	known map[message.NodeID]separatedNode
	dueAt map[message.NodeID]time.Time // when a node is to be asked next
	// answeredAt is when a node last answered such a question.
	answeredAt map[message.NodeID]time.Time
	// successors are the members of the cluster that was recovered without this node, while it is given up.
	successors []peer.Member
}

func newSeparatedNodes() *separatedNodes {
	return &separatedNodes{
		known: map[message.NodeID]separatedNode{}, dueAt: map[message.NodeID]time.Time{}, answeredAt: map[message.NodeID]time.Time{},
	}
}

// isDue reports whether a node has to be asked now.
func (s *separatedNodes) isDue(id message.NodeID, now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !now.Before(s.dueAt[id])
}

// planQuery sets the time at which a node is asked next.
func (s *separatedNodes) planQuery(id message.NodeID, at time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dueAt[id] = at
}

// recordAnswer records that a node has just answered.
func (s *separatedNodes) recordAnswer(id message.NodeID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.answeredAt[id] = time.Now()
}

// isAnswering reports whether a node has answered the last question. There is no link to it that could show that it runs.
func (s *separatedNodes) isAnswering(id message.NodeID, port *peer.Port) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Since(s.answeredAt[id]) < separatedAgain+port.StretchLimit(separatedTimeout)
}

// add stores a node and reports whether it is new, has restarted or is of another kind.
func (s *separatedNodes) add(remote peer.Identity, kind pb.PartingKind) (changed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	old := s.known[remote.Node]
	s.known[remote.Node] = separatedNode{remote, kind}
	return old.Incarnation != remote.Incarnation || old.kind != kind
}

func (s *separatedNodes) forget(id message.NodeID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.known, id)
}

func (s *separatedNodes) list() []separatedNode {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.known))
}

func (s *separatedNodes) setSuccessors(members []peer.Member) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.successors = members
}

// listSuccessors returns a slice that must not be changed.
func (s *separatedNodes) listSuccessors() []peer.Member {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.successors
}
