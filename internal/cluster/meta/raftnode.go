package meta

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"path/filepath"
	"reflect"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
	"github.com/mqadmin/mqadmin/internal/storage/raftlog"
)

// Names of files and directories inside Config.Dir.
const (
	raftDir      = "raft"
	preJoinDir   = "raft.former"
	joinFile     = "join.state"
	journalFile  = "overlay.journal"
	payloadFile  = "retained.tmp"
	logDir       = "entries"
	formerLogDir = "log" // of releases up to 0.1.0
	snapshotKeep = 2
)

// raftNode is a running Raft instance with its log, its snapshots and the committed state. A Store has one at a time, and replaces it
// when the node joins a cluster or recovers one.
type raftNode struct {
	store *Store
	id    raft.ServerID
	raft  *raft.Raft
	log   *raftlog.Log
	snaps raft.SnapshotStore
	trans *transport
	// state is the committed state. It is guarded by Store.mu, and is replaced as a whole when a snapshot is restored.
	state *state.State
	// loggedBytes is the size of the entries applied since the last snapshot on disk, snapshotBytes
	// the size of that snapshot. A failed snapshot changes neither, so the next one is due at once.
	loggedBytes, snapshotBytes atomic.Int64
	snapshotting               atomic.Bool // from Snapshot to Release
	closing                    atomic.Bool // snapshots are written at full speed
	// failure is the reason why a command could not be applied. Once it is set, no later command is applied and no snapshot is taken.
	failure atomic.Pointer[error]
	// bootstrapped: the directory was empty, so this start began a cluster of one.
	bootstrapped bool
	// timeout is how long Raft waits for a leader. It belongs to the run loop.
	timeout timeouts
	ballot  ballot
	// inventory is the content of inventoryFile. It belongs to the run loop.
	inventory      inventory
	hasNewSnapshot atomic.Bool // since updateInventory
}

// HasState reports whether a directory has the state of a Store.
func HasState(fs vfs.FS, dir string) bool {
	return slices.ContainsFunc([]string{raftDir, preJoinDir, repairedDir}, func(name string) bool { return atomicfile.Exists(fs, filepath.Join(dir, name)) })
}

// startRaft starts Raft on a directory. In an empty directory it begins a cluster of one if
// bootstrap is set; otherwise the node waits for a leader.
func (s *Store) startRaft(dir string, bootstrap bool) (_ *raftNode, err error) {
	hl := logging.HCLog(slog.New(logging.LimitRepeated(s.log.Handler())).With("part", "raft"))
	l, err := openLog(dir, raftlog.Config{FS: s.cfg.Disk.FS(), Logger: s.log.With("part", "raft"), Latency: s.counters.latency.fsync})
	if err != nil {
		return nil, err
	}
	n := &raftNode{store: s, id: raft.ServerID(s.cfg.NodeID.String()), state: state.New(s.payloads), timeout: waitFor(s.cfg.LeaderTimeout), log: l}
	defer func() {
		if err != nil {
			err = errors.Join(err, n.close())
		}
	}()
	n.snaps, err = s.cfg.Disk.OpenSnapshots(dir, snapshotKeep, hl.Named("snapshot"))
	if err != nil {
		return nil, err
	}
	if err := n.verify(pebbledb.Unpaced); err != nil {
		return nil, err
	}
	if err := dropOutdatedLog(n.log, n.snaps); err != nil {
		return nil, fmt.Errorf("reading metadata log: %w", err)
	}
	cache := &logCache{Log: n.log}
	n.trans, err = newTransport(s.cfg.Transport)
	if err != nil {
		return nil, err
	}
	conf := s.raftConfig(hl)
	had, err := raft.HasExistingState(cache, n.log, n.snaps)
	if err != nil {
		return nil, fmt.Errorf("reading metadata log: %w", err)
	}
	n.bootstrapped = !had && bootstrap
	if n.bootstrapped {
		one := raft.Configuration{Servers: []raft.Server{{ID: n.id, Address: raft.ServerAddress(s.cfg.Address)}}}
		if err = raft.BootstrapCluster(conf, cache, n.log, n.snaps, n.trans, one); err != nil {
			return nil, fmt.Errorf("creating a single-node cluster: %w", err)
		}
	}
	n.raft, err = raft.NewRaft(conf, n, timedLog{cache, &n.ballot}, timedVotes{n.log, &n.ballot}, n.snaps, n.trans)
	if err != nil {
		return nil, fmt.Errorf("starting raft: %w", err)
	}
	n.updateInventory()
	n.trans.attach(n)
	n.raft.RegisterObserver(raft.NewObserver(nil, false, s.wakeForLeader))
	n.log.SetMembers(len(n.servers()))
	if n.isSoleVoter() {
		n.trans.elect(n.id, nil)
	}
	return n, nil
}

// server is a member in the configuration of Raft.
type server struct {
	raft.Server
	node message.NodeID
}

// servers returns the latest configuration of Raft.
func (n *raftNode) servers() (list []server) {
	for _, sv := range n.raft.GetConfiguration().Configuration().Servers {
		if id, err := message.ParseNodeID(string(sv.ID)); err == nil {
			list = append(list, server{sv, id})
		}
	}
	return list
}

// server returns the entry of a node in the latest configuration of Raft.
func (n *raftNode) server(id message.NodeID) (server, bool) {
	for _, sv := range n.servers() {
		if sv.node == id {
			return sv, true
		}
	}
	return server{}, false
}

// setServer adds a member to the configuration of Raft, or changes its address or its vote.
func (n *raftNode) setServer(id raft.ServerID, address raft.ServerAddress, votes bool) error {
	add := n.raft.AddNonvoter
	if votes {
		add = n.raft.AddVoter
	}
	return n.awaitFuture(add(id, address, 0, barrierLimit))
}

// voters returns the members that vote, in the order of the configuration of Raft.
func (n *raftNode) voters() (list []message.NodeID) {
	for _, sv := range n.servers() {
		if sv.Suffrage == raft.Voter {
			list = append(list, sv.node)
		}
	}
	return list
}

// isSoleVoter reports whether this node is the only voter, which elects itself within milliseconds.
func (n *raftNode) isSoleVoter() bool {
	return slices.Equal(n.voters(), []message.NodeID{n.store.self()})
}

// leader returns the leader, or 0 if this node has none.
func (n *raftNode) leader() message.NodeID {
	_, id := n.raft.LeaderWithID()
	leader, err := message.ParseNodeID(string(id))
	if err != nil || id == n.id && n.raft.State() != raft.Leader {
		return 0
	}
	return leader
}

// close stops Raft and closes its disk. The transport of the caller stays open.
func (n *raftNode) close() error {
	var errs []error
	n.closing.Store(true)
	if n.trans != nil {
		close(n.trans.stopping)
	}
	n.log.Stop() // or the last write of Raft would wait for a failed disk
	if n.raft != nil {
		stopped := n.raft.Shutdown()
		if interrupt := n.store.cfg.Interrupt; interrupt != nil {
			interrupt()
		}
		errs = append(errs, stopped.Error())
	}
	if n.trans != nil {
		n.trans.SetHeartbeatHandler(nil) // the caller's transport stays open
		n.trans.wg.Wait()
	}
	return errors.Join(append(errs, n.log.Close())...)
}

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

// awaitFuture waits for the result of a Raft future. An instance that is stopped leaves some
// futures without a result; the outcome is then unknown, as after a loss of leadership.
func (n *raftNode) awaitFuture(f raft.Future) error {
	return n.awaitFutureWithin(context.Background(), f)
}

// awaitFutureWithin is awaitFuture until ctx ends. A leader without a majority answers only when it
// steps down.
func (n *raftNode) awaitFutureWithin(ctx context.Context, f raft.Future) error {
	endWithInstance(f, n.trans.stopping)
	done := make(chan error, 1)
	go func() { done <- f.Error() }()
	select {
	case err := <-done:
		return err
	case <-n.trans.stopping:
		return raft.ErrRaftShutdown
	case <-ctx.Done():
		return ctx.Err()
	}
}

// endWithInstance makes Error of f return when the instance stops. Raft gives some futures a channel for
// that, in their field ShutdownCh. Without it a goroutine would wait for ever.
func endWithInstance(f raft.Future, stopping chan struct{}) {
	if v := reflect.Indirect(reflect.ValueOf(f)); v.Kind() == reflect.Struct {
		if c := v.FieldByName("ShutdownCh"); c.CanSet() && c.IsNil() {
			c.Set(reflect.ValueOf(stopping))
		}
	}
}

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
