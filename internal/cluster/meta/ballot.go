package meta

import (
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Raft gives an election a fixed time, and then discards the votes that are still on their way. A voter with a slow disk would thus
// make it start over for ever. This file measures how long votes take, so that an election can last longer than that.

const (
	// writesPerVote is how often Raft syncs for a vote: the term, the term of the vote, and the candidate.
	writesPerVote = 3
	// voteMargin is the time for an election as a multiple of the slowest vote, which may not have ended yet.
	voteMargin = 3
)

// ballot has the durations of the votes since this node last had a leader.
type ballot struct {
	mu      sync.Mutex
	open    []*openVote
	slowest time.Duration
}

// openVote is a request for a vote that has no answer yet.
type openVote struct {
	voter message.NodeID
	since time.Time
}

// measure calls ask, which requests a vote.
func (b *ballot) measure(voter message.NodeID, ask func() error) error {
	v := &openVote{voter, time.Now()}
	b.mu.Lock()
	b.open = append(b.open, v)
	b.mu.Unlock()
	err := ask()
	if err == nil {
		b.record(time.Since(v.since))
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.open = slices.DeleteFunc(b.open, func(o *openVote) bool { return o == v })
	return err
}

func (b *ballot) record(vote time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.slowest = max(b.slowest, vote)
}

func (b *ballot) forget() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.slowest = 0
}

// findSlowest includes the open votes of connected voters, and reports whether there is one.
func (b *ballot) findSlowest(links *linkTable) (slowest time.Duration, isOpen bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	slowest = b.slowest
	for _, v := range b.open {
		if links.get(v.voter) == connected {
			slowest, isOpen = max(slowest, time.Since(v.since)), true
		}
	}
	return slowest, isOpen
}

// chooseElectionTime returns a multiple of the leader timeout, so that Raft is seldom reconfigured. Its upper limit keeps a disk that has
// hung once from delaying the next attempts.
func (n *node) chooseElectionTime() time.Duration {
	const maxTimeouts = 10
	limit := n.store.cfg.LeaderTimeout
	slowest, _ := n.ballot.findSlowest(&n.store.links)
	return limit * min(1+voteMargin*slowest/limit, maxTimeouts)
}

// RequestVote implements raft.Transport.
func (t *transport) RequestVote(id raft.ServerID, at raft.ServerAddress, req *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	ask := func() error { return t.preVoter.RequestVote(id, at, req, resp) }
	n := t.node.Load()
	voter, err := message.ParseNodeID(string(id))
	if n == nil || err != nil {
		return ask()
	}
	return n.ballot.measure(voter, ask)
}

// timedVotes measures the votes of this node itself.
type timedVotes struct {
	raft.StableStore
	ballot *ballot
}

// SetUint64 implements raft.StableStore.
func (v timedVotes) SetUint64(key []byte, value uint64) error {
	began := time.Now()
	err := v.StableStore.SetUint64(key, value)
	v.ballot.record(writesPerVote * time.Since(began))
	return err
}
