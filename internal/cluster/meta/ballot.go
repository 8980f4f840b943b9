package meta

import (
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Raft gives an election a fixed time, and then discards the votes that are still on their way. A voter with a slow disk would thus
// make it start over for ever. A ballot measures how long votes take, so that an election can last longer than that.

const (
	// writesPerVote is how often Raft syncs for a vote: the term, the term of the vote, and the candidate.
	writesPerVote = 3
	// voteMargin is the time for an election as a multiple of the slowest vote, which may not have ended yet.
	voteMargin = 3
	// maxExtension, in leader timeouts, keeps a disk that has hung once from delaying the next attempts for as long.
	maxExtension = 10
	// othersTurn, in leader timeouts, is long enough for a voter whose first attempt was refused to try again.
	othersTurn = 3
)

// ballot records how long votes have taken since this node last had a leader. chooseTimeouts extends the timeouts of an election from
// that.
type ballot struct {
	mu   sync.Mutex
	open []*openVote
	// own is the slowest vote of this node, and others that of any other voter.
	own, others time.Duration
	// lastWrite is the duration of the last write to the log, and ledAt the last time at which this node had a leader.
	lastWrite time.Duration
	ledAt     time.Time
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
	b.mu.Lock()
	defer b.mu.Unlock()
	if err == nil {
		b.others = max(b.others, time.Since(v.since))
	}
	b.open = slices.DeleteFunc(b.open, func(o *openVote) bool { return o == v })
	return err
}

func (b *ballot) recordOwn(vote time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.own = max(b.own, vote)
}

func (b *ballot) forget() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.own, b.others = 0, 0
	b.ledAt = time.Now()
}

// letsOthersStand reports whether this node should delay its candidacy, because its disk is too slow for an election and the other
// voters have not had their turn. As a candidate it would spend seconds on writing its own vote. It could answer no request meanwhile,
// and afterwards it could no longer vote for another node in that term.
func (b *ballot) letsOthersStand(usual time.Duration) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return writesPerVote*b.lastWrite > usual && time.Since(b.ledAt) < othersTurn*usual
}

// chooseTimeouts returns the timeouts for a node without a leader. The node waits longer before it stands if its own votes are slow,
// and it gives an election more time if any vote is slow.
func (b *ballot) chooseTimeouts(usual time.Duration, links *linkTable) timeouts {
	b.mu.Lock()
	defer b.mu.Unlock()
	slowest := max(b.own, b.others)
	for _, v := range b.open {
		if links.get(v.voter) == connected {
			slowest = max(slowest, time.Since(v.since))
		}
	}
	// With whole multiples, fast votes change nothing.
	extend := func(by time.Duration) time.Duration { return min(usual+by.Truncate(usual), maxExtension*usual) }
	return timeouts{follower: extend(b.own), candidate: extend(voteMargin * slowest)}
}

// RequestVote implements raft.Transport.
func (t *transport) RequestVote(id raft.ServerID, at raft.ServerAddress, req *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	ask := func() error { return t.preVoter.RequestVote(id, at, req, resp) }
	n := t.raftNode.Load()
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
	v.ballot.recordOwn(writesPerVote * time.Since(began))
	return err
}

// timedLog measures the writes to the log of this node.
type timedLog struct {
	*logCache
	ballot *ballot
}

// StoreLogs implements raft.LogStore.
func (l timedLog) StoreLogs(entries []*raft.Log) error {
	began := time.Now()
	err := l.logCache.StoreLogs(entries)
	l.ballot.mu.Lock()
	defer l.ballot.mu.Unlock()
	l.ballot.lastWrite = time.Since(began)
	return err
}
