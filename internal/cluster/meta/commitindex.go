package meta

import "github.com/hashicorp/raft"

// Raft would inform the other members of the commit index with the next entry, or after up to two
// commit timeouts. So transport sends it at once, with the same request as Raft would: an
// AppendEntries without entries, which costs no write. It learns from the requests of Raft which
// entries a member has, and mentions no entry that is still on its way.

// onAccepted records that the member has accepted the entries of a request up to last.
func (f *follower) onAccepted(req *raft.AppendEntriesRequest, last *raft.Log) {
	f.lastAccepted = raft.AppendEntriesRequest{
		RPCHeader: req.RPCHeader, Term: req.Term, PrevLogEntry: last.Index, PrevLogTerm: last.Term,
	}
	f.hasFailedTransfer = false
	f.knownCommit = max(f.knownCommit, min(req.LeaderCommitIndex, last.Index))
}

// announceCommit records the commit index and sends it to the other members.
func (t *transport) announceCommit(index uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.committed = max(t.committed, index)
	for _, f := range t.followers {
		t.notify(f)
	}
}

// notify sends the commit index to a member that does not have it. The caller holds mu.
func (t *transport) notify(f *follower) {
	if f.notifying || min(t.committed, f.lastAccepted.PrevLogEntry) <= f.knownCommit {
		return
	}
	f.notifying = true
	t.wg.Go(func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		for min(t.committed, f.lastAccepted.PrevLogEntry) > f.knownCommit {
			req, at := f.lastAccepted, f.address
			req.LeaderCommitIndex = min(t.committed, req.PrevLogEntry)
			f.knownCommit = req.LeaderCommitIndex
			t.mu.Unlock()
			// The answer does not matter: the next request of Raft gets the same one.
			_ = t.preVoter.AppendEntries(f.id, at, &req, new(raft.AppendEntriesResponse))
			t.mu.Lock()
		}
		f.notifying = false
	})
}
