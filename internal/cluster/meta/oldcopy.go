package meta

import (
	"bytes"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
)

// A node that starts from an old copy of its data directory has forgotten two things.
//
// It has forgotten starts, so it uses an incarnation for the second time. The cluster would take its commands,
// messages and frames for duplicates, and drop them. So a process proposes nothing until it has caught up, and then
// compares its incarnation with the one in the committed state.
//
// It has also forgotten log entries. The leader sends them again. But if a majority has forgotten them, their
// leader writes another history than the one that the other members have. Raft assumes that this cannot happen, and
// would leave such a member with a different state.

// incarnationGap is added to the last incarnation that the cluster knows of a restored node. The node may have had
// further starts without a quorum, which left no trace in the metadata.
const incarnationGap = 64

// OldCopyError reports that this process has started from an old copy of its data directory. The node can
// continue if it is opened again, with an incarnation above Incarnation.
type OldCopyError struct{ Incarnation uint32 }

func (e *OldCopyError) Error() string {
	return "this node was started from an old copy of its data directory; the node will catch up with the cluster the next time it starts"
}

// verifyIncarnation lets this node propose, once it has caught up for the first time and the committed state does not
// have its incarnation. The caller holds applyMu.
func (s *Store) verifyIncarnation() {
	st := s.proposer.status()
	if st.verified {
		return
	}
	s.mu.RLock()
	var o state.Origin
	caughtUp := s.mode == following && s.raftNode != nil && s.raftNode.state.Index() >= s.currentFrom
	if caughtUp {
		o, _ = s.raftNode.state.Origin(s.self())
	}
	s.mu.RUnlock()
	switch used := max(o.Incarnation, o.Fenced); {
	case !caughtUp:
	case used >= st.incarnation:
		s.fatal(&OldCopyError{Incarnation: used + incarnationGap})
	default:
		s.proposer.setVerified()
	}
}

// setVerified begins the batches of this process.
func (p *proposer) setVerified() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.verified = true
	p.resend()
}

// checkHistory returns ErrOtherHistory if a request of a leader would replace an entry that this node has
// applied, or has another entry with the same index and term.
func (n *raftNode) checkHistory(req *raft.AppendEntriesRequest) error {
	if len(req.Entries) == 0 || req.Term < n.raft.CurrentTerm() {
		return nil
	}
	last := n.raft.LastIndex()
	for _, theirs := range req.Entries {
		var own raft.Log
		if theirs.Index > last || n.log.GetLog(theirs.Index, &own) != nil {
			continue
		}
		isApplied := theirs.Index <= n.store.indexes.raftApplied.load()
		isSameTerm := own.Term == theirs.Term
		hasOtherData := isSameTerm && !bytes.Equal(own.Data, theirs.Data)
		replacesApplied := !isSameTerm && isApplied
		if hasOtherData || replacesApplied {
			return fmt.Errorf("%w at index %d, because the members were restored from backups of different ages. "+
				"Start this node again. "+
				"If the error repeats, remove the node from the cluster and delete the subdirectory \"meta\" of its data_dir. "+
				"Then start the node and join it to the cluster again. The node keeps its queued messages",
				ErrOtherHistory, theirs.Index)
		}
	}
	return nil
}
