package meta

import (
	"math"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// Times and limits of Raft, apart from Config.LeaderTimeout.
const (
	// commitTimeout is how often idle followers receive the commit index. transport sends it
	// earlier, so this is only a safeguard. A shorter one costs an idle cluster more than anything else.
	commitTimeout    = 500 * time.Millisecond
	maxAppendEntries = 64
	// trailingLogs is how many entries stay in the log behind a snapshot, for members that were
	// unreachable for a moment.
	trailingLogs = 4096
)

// raftConfig uses one timeout for all purposes: how long a leader continues without answers from a
// majority, and how long followers wait for a leader. Heartbeats are sent every tenth to fifth of
// it.
func (s *Store) raftConfig(hl hclog.Logger) *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID = raft.ServerID(s.cfg.NodeID.String())
	t := s.cfg.LeaderTimeout
	c.HeartbeatTimeout = t
	c.ElectionTimeout = t
	c.LeaderLeaseTimeout = t
	c.CommitTimeout = commitTimeout
	c.MaxAppendEntries = maxAppendEntries
	c.BatchApplyCh = true
	c.TrailingLogs = s.cfg.trailingLogs
	// The run loop starts snapshots by the size of the log; see raftNode.isSnapshotDue.
	c.SnapshotInterval, c.SnapshotThreshold = 24*time.Hour, math.MaxInt64
	c.ShutdownOnRemove = false
	c.NoLegacyTelemetry = true
	c.Logger = hl
	return c
}

// timeouts say how long Raft waits for a leader, and for the result of an election.
type timeouts struct{ follower, candidate time.Duration }

func waitFor(d time.Duration) timeouts { return timeouts{d, d} }

// setTimeout changes how long Raft waits for a leader. A shorter timeout takes effect at once: if
// the leader has been silent for longer, the follower asks for pre-votes.
func (n *raftNode) setTimeout(t timeouts) error {
	if n.timeout == t {
		return nil
	}
	c := n.raft.ReloadableConfig()
	c.HeartbeatTimeout, c.ElectionTimeout = t.follower, t.candidate
	if err := n.raft.ReloadConfig(c); err != nil {
		return err
	}
	n.timeout = t
	return nil
}
