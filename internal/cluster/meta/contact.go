package meta

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// Raft doubles the pause between two attempts to reach a member, up to ten seconds, and does not
// shorten it when the member is back. The member could serve no client in that time, because it
// lacks the latest entries. So transport delays requests to an unreachable member, and continues as
// soon as a heartbeat succeeds.

// lastMajorityContact returns the latest time at which a majority of the voters is known to have
// received a request of this node. It is now if this node is the only voter.
func (n *raftNode) lastMajorityContact(now time.Time) time.Time {
	servers := n.servers()
	n.trans.mu.Lock()
	defer n.trans.mu.Unlock()
	var times []time.Time
	for _, sv := range servers {
		switch {
		case sv.Suffrage != raft.Voter:
		case sv.ID == n.id:
			times = append(times, now)
		default:
			times = append(times, n.trans.follower(sv.ID).answeredAt)
		}
	}
	if len(times) == 0 {
		return time.Time{}
	}
	slices.SortFunc(times, func(a, b time.Time) int { return b.Compare(a) })
	return times[len(times)/2]
}

// findLastAnswer returns when this node sent the latest request that the member has answered.
func (t *transport) findLastAnswer(id raft.ServerID) time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.follower(id).answeredAt
}

// isHeartbeat reports whether a request is a heartbeat, which Raft sends apart from the log.
func isHeartbeat(req *raft.AppendEntriesRequest) bool {
	return req.PrevLogEntry == 0 && req.LeaderCommitIndex == 0 && len(req.Entries) == 0
}

// logError returns why the log cannot be written at the moment, or nil. It may be called without a node. The
// leader must then send no heartbeats, so that the other members elect another one: a change of members may
// wait for the disk on the goroutine that would step down.
func (n *raftNode) logError() error {
	if n == nil {
		return nil
	}
	return n.log.Err()
}

// contactCheck is how often awaitContact checks its conditions.
const contactCheck = 50 * time.Millisecond

// awaitContact returns when the member answers heartbeats, or when this node no longer leads it.
func (t *transport) awaitContact(id raft.ServerID) {
	for t.isUnreachable(id) && t.isLeaderOf(id) {
		select {
		case <-time.After(contactCheck):
		case <-t.stopping:
			return
		}
	}
}

// isUnreachable reports whether the member did not answer the last heartbeat.
func (t *transport) isUnreachable(id raft.ServerID) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.follower(id).unreachable
}

// isLeaderOf reports whether this node leads and has to send its log to the member.
func (t *transport) isLeaderOf(id raft.ServerID) bool {
	n := t.raftNode.Load()
	return n != nil && n.raft.State() == raft.Leader && slices.ContainsFunc(n.servers(), func(s server) bool { return s.ID == id })
}
