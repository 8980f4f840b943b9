package meta

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/cluster/membership/stage"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
	"github.com/mqadmin/mqadmin/internal/storage/payloadfile"
)

// openWait is how long Open waits for the next entry of the log to be applied, on a node that is
// the only voter.
const openWait = 10 * time.Second

// Store is one node's copy of the metadata, and its means to change that. Its methods may be called from any goroutine.
//
// A Store has up to three states. The committed state (raftNode.state) is the result of the Raft log, and is the same on all members.
// The provisional view is read in its place while no leader has confirmed that the committed state is current. preJoinState is what
// the node had before it joined its present cluster. activeState chooses between the first two for every read.
type Store struct {
	cfg     Config
	log     *slog.Logger
	started time.Time
	ctx     context.Context // ends with Close
	cancel  context.CancelFunc
	wg      latch.Tasks

	// A change begins in proposer, as a command with a stamp of clock.
	clock    clock
	proposer *proposer

	// applyMu serialises changes of the view and calls of the observer, and guards journal. It is
	// taken before mu.
	applyMu sync.Mutex
	journal *journal      // commands answered without a quorum
	changes latch.Changes // see Changes

	// mu guards the fields up to preJoinState, and all states.
	mu        stateLock
	mode      mode
	modeSince time.Time
	// raftNode is the Raft instance, which has the committed state. It is nil while a join or a forced recovery restarts Raft.
	raftNode *raftNode
	// provisional is the provisional view. It exists after the start, and from the beginning of a netsplit, a join or a forced recovery,
	// because the committed state may then be outdated. Changes that are accepted without a quorum are written to the journal and applied
	// to this copy only. readCommittedIfCurrent drops it once the node follows a leader with a quorum, and the committed state has all
	// commands of the journal and has reached currentFrom.
	//
	// Invariant: it is not nil in the modes isolated, joining and admitted.
	provisional *state.State
	// currentFrom is the index that the leader had applied when it confirmed its quorum to this node.
	currentFrom uint64
	// viewDelta collects the committed changes that follow the provisional view. If it is nil when that view is dropped, the observer gets
	// a Reset.
	viewDelta *viewDelta
	// preJoinState is the state from before a join. It is not nil from CommitJoin until Merge has proposed its content to the new cluster.
	preJoinState *state.State

	// The parts below have locks of their own, or are atomic.
	payloads *payloadfile.File // the large retained payloads of all states
	indexes  indexes
	lease    ownLease
	released atomic.Uint64              // see ReleaseTombstones
	leading  atomic.Pointer[leadership] // nil while another member leads
	links    linkTable
	stage    atomic.Uint32 // a stage.Stage; see advanceStage
	// catchUpTarget is the index of the latest call of AwaitCaughtUp.
	catchUpTarget atomic.Uint64
	// formerContactAt is the last contact with the leader of a former term, on the clock of monotonic; 0
	// if unknown.
	formerContactAt atomic.Int64
	// nextPassAt is the earliest time of the next attempt of passLeadership, on the same clock.
	nextPassAt atomic.Int64

	// Only the run loop uses these two, except for the fields whose comment says otherwise.
	loop     runLoop
	election election

	stall     stallWatch
	counters  counters
	fatalOnce sync.Once
	isRemoved atomic.Bool // see reportRemoved
}

// Open starts the store. An empty directory becomes a cluster of one node with a random id. Open
// returns when the store can be read: an only voter leads then, and other nodes have the
// provisional view from their disk. After pebbledb.ErrDamaged, the directory needs a Repair.
func Open(cfg Config) (*Store, error) {
	s := newStore(cfg)
	if err := s.open(); err != nil {
		s.cancel()
		return nil, errors.Join(err, s.closeDisk())
	}
	s.wg.Go(s.run)
	if s.raftNode.isSoleVoter() {
		s.awaitOwnLog()
	}
	if failure := s.raftNode.failure.Load(); failure != nil { // with a part of the log, the node would delete the queues of all later sessions
		return nil, errors.Join(*failure, s.Close())
	}
	return s, nil
}

// awaitOwnLog returns when the log is applied and the observer knows the result, or when no entry was applied for openWait. It polls,
// because the lack of progress raises no change.
func (s *Store) awaitOwnLog() {
	last, at := uint64(0), time.Now()
	cadence.Await(s.ctx, time.Millisecond, func() bool {
		if applied := s.indexes.raftApplied.load(); applied != last {
			last, at = applied, time.Now()
		}
		return !s.readStatus().Provisional || time.Since(at) > openWait
	})
	if !s.readStatus().Provisional {
		// The state becomes readable before the observer is told of it. Both happen while applyMu is locked.
		s.applyMu.Lock()
		defer s.applyMu.Unlock()
	}
}

func newStore(cfg Config) *Store {
	cfg.NetsplitGrace = cmp.Or(cfg.NetsplitGrace, 3*time.Second)
	cfg.LeaderTimeout = cmp.Or(cfg.LeaderTimeout, 1500*time.Millisecond)
	cfg.JoinTimeout = cmp.Or(cfg.JoinTimeout, time.Minute)
	cfg.MaxPending = cmp.Or(cfg.MaxPending, 65536)
	cfg.MaxOverlay = cmp.Or(cfg.MaxOverlay, 1_000_000)
	cfg.MaxTombstones = cmp.Or(cfg.MaxTombstones, 1_000_000)
	cfg.SnapshotBytes = cmp.Or(cfg.SnapshotBytes, 16<<20)
	cfg.Incarnation = cmp.Or(cfg.Incarnation, 1)
	cfg.MaxLevel = cmp.Or(cfg.MaxLevel, state.Level)
	cfg.trailingLogs = cmp.Or(cfg.trailingLogs, trailingLogs)
	cfg.Disk = cmp.Or(cfg.Disk, SystemDisk())
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	s := &Store{
		cfg: cfg, log: cfg.Logger, started: time.Now(), links: linkTable{members: map[message.NodeID]linkState{}},
		modeSince: time.Now(), loop: runLoop{calls: make(chan func())},
	}
	s.payloads = payloadfile.New(cfg.Disk.FS(), s.path(payloadFile), s.log)
	s.clock.steady = s.cfg.Clock
	s.proposer = newProposer(&s.cfg, &s.clock)
	s.ctx, s.cancel = context.WithCancel(cfg.Offset.Attach(context.Background()))
	s.counters.register(cfg.Metrics)
	return s
}

// open reads the disk and starts Raft.
func (s *Store) open() error {
	if s.cfg.NodeID == 0 || s.cfg.Address == "" || s.cfg.Transport == nil {
		return errors.New("metadata store: node id, address and transport are required")
	}
	if err := atomicfile.MkdirAll(s.cfg.Disk.FS(), s.cfg.Dir, 0o700); err != nil {
		return fmt.Errorf("opening metadata store: %w", err)
	}
	if err := cmp.Or(finishRepair(s.cfg.Disk, s.cfg.Dir), s.checkIdentity()); err != nil {
		return err
	}
	if err := s.resumeJoin(); err != nil {
		return err
	}
	s.stage.Store(uint32(stage.AtStart(s.preJoinState != nil, atomicfile.Exists(s.cfg.Disk.FS(), s.path(givenUpFile)))))
	j, commands, err := openJournal(s.cfg.Disk.FS(), filepath.Join(s.cfg.Dir, journalFile))
	if err != nil {
		return err
	}
	s.journal = j
	s.provisional = state.New(s.payloads) // until serveProvisional has read the disk, or this node leads
	n, err := s.startRaft(filepath.Join(s.cfg.Dir, raftDir), true)
	if err != nil {
		return err
	}
	s.mu.Lock()
	s.raftNode = n
	s.mu.Unlock()
	_, wall := s.clock.nextStamp()
	revived := reviveJournal(commands, wall)
	s.proposer.prependJournalled(revived)
	if n.bootstrapped {
		s.proposeBootstrap()
	}
	if n.isSoleVoter() && len(revived) == 0 {
		return nil // this node will lead within milliseconds
	}
	return s.serveProvisional(revived)
}

// proposeBootstrap proposes the random id and the first member of a new cluster.
func (s *Store) proposeBootstrap() {
	s.enqueue(&metapb.Bootstrap{
		Cluster: rand.Uint64() | 1, Level: cmp.Or(s.cfg.FirstLevel, s.cfg.MaxLevel),
		Member: state.MemberToPB(&state.Member{
			ID: s.cfg.NodeID, Name: s.cfg.Name, Address: s.cfg.Address, Version: s.cfg.Version, Level: s.cfg.MaxLevel,
			Witness: s.cfg.IsWitness, Zone: s.cfg.Zone,
		}),
	}, Options{})
}

// Close transfers the leadership, waits for writes in progress and stops the store.
func (s *Store) Close() error {
	if s.ctx.Err() != nil {
		return nil //nolint:nilerr // closed before
	}
	ctx, cancel := context.WithTimeout(s.ctx, time.Second)
	defer cancel()
	if err := s.TransferLeadership(ctx); err != nil {
		s.log.Warn("could not transfer leadership to another member", "error", err)
	}
	s.writeFinalSnapshot()
	s.cancel()
	s.changes.Wake()
	s.wg.Wait()
	s.proposer.failAll(ErrClosed)
	if s.raftNode != nil {
		s.raftNode.updateInventory()
	}
	return s.closeDisk()
}

// writeFinalSnapshot writes a snapshot at full speed if the next start would otherwise have to
// apply much of the log.
func (s *Store) writeFinalSnapshot() {
	n := s.currentRaftNode()
	if n == nil || n.loggedBytes.Load() < stopSnapshotBytes {
		return
	}
	n.closing.Store(true)
	if err := n.raft.Snapshot().Error(); err != nil {
		s.log.Info("could not write a metadata snapshot during shutdown", "error", err)
	}
}

// closeDisk stops Raft and closes the journal.
func (s *Store) closeDisk() error {
	var errs []error
	if s.raftNode != nil {
		errs = append(errs, s.raftNode.close())
	}
	if s.journal != nil {
		errs = append(errs, s.journal.close())
	}
	if err := s.payloads.Close(); err != nil {
		s.log.Warn("could not delete the temporary file with large retained messages", "error", err)
	}
	return errors.Join(errs...)
}

// fatal ends the process, because this node would otherwise diverge from the other members or block
// them.
func (s *Store) fatal(err error) {
	s.fatalOnce.Do(func() {
		s.log.Error("metadata store must stop", "error", err)
		go s.cfg.OnFatal(err)
	})
}

// reportRemoved calls Config.OnRemoved, once.
func (s *Store) reportRemoved() {
	if !s.isRemoved.Swap(true) {
		s.log.Warn("this node was removed from the cluster")
		go s.cfg.OnRemoved()
	}
}

// self returns this node's id.
func (s *Store) self() message.NodeID { return s.cfg.NodeID }

// stateLock guards the states of a Store, and caches the values that routing reads several times for each message. Readers fill the
// cache under RLock, and Lock empties it. A cached value is therefore always current, and can be read without the lock.
type stateLock struct {
	sync.RWMutex
	cluster  atomic.Uint64 // a message.ClusterID, or 0
	sessions [256]atomic.Pointer[state.Session]
}

var sessionSeed = maphash.MakeSeed()

// Lock locks the states for a change.
func (l *stateLock) Lock() {
	l.RWMutex.Lock()
	l.cluster.Store(0)
	for i := range l.sessions {
		if l.sessions[i].Load() != nil { // Store takes longer than Load
			l.sessions[i].Store(nil)
		}
	}
}

// findSlot returns the place of a session in the cache. Other sessions share it.
func (l *stateLock) findSlot(id message.SessionID) *atomic.Pointer[state.Session] {
	return &l.sessions[maphash.String(sessionSeed, id.ClientID)%uint64(len(l.sessions))]
}

// counters are the metrics of a Store. Those of netsplits must survive a reset of the metrics: a
// netsplit is in progress while more were detected than resolved.
type counters struct {
	netsplitsDetected, netsplitsResolved metrics.Counter
	overlayCommands, overlayRefusals     *metrics.Counter
	tombstonesForgotten                  *metrics.Counter
	latency                              latencies
}

// latencies are histograms of the duration of commands in microseconds, and of commands per entry.
type latencies struct{ propose, commit, apply, fsync, commands *metrics.Histogram }

func (c *counters) register(m *metrics.Registry) {
	c.overlayCommands = m.Counter("metadata_overlay_commands", "Metadata changes that this node accepted while it could not reach a "+
		"majority of the cluster.")
	c.tombstonesForgotten = m.Counter("metadata_tombstones_forgotten", "Records of deleted metadata entries that were discarded "+
		"before an unreachable node had received them. "+
		"The broker discards such records when their number reaches metadata.max_tombstones.")
	c.overlayRefusals = m.Counter("metadata_overlay_full", "Metadata changes that this node refused while it could not reach a "+
		"majority of the cluster. A node in that state accepts only a limited number of changes.")
	c.latency = latencies{
		propose: m.Histogram("metadata_put_microseconds", "Time from when this node submits a metadata change until it has "+
			"applied the change.", metrics.Decades()),
		commit: m.Histogram("raft_commit_microseconds", "Time that Raft took to commit and apply one log entry, measured on the leader.",
			metrics.Latencies()),
		apply: m.Histogram("raft_apply_microseconds", "Time that this node takes to apply a Raft log entry. "+
			"This includes updating the routing tables and other data that depends on the entry.", metrics.Latencies()),
		fsync: m.Histogram("raft_fsync_microseconds", "Time to write to the metadata log and sync it to disk.", metrics.Latencies()),
		commands: m.Histogram("raft_entry_commands", "Number of metadata changes in each Raft log entry that this node wrote while it was the leader.",
			metrics.Sizes()),
	}
	m.CounterFunc("netsplit_detected", "Number of times that this node lost contact with a majority of the cluster.",
		func() int64 { return int64(c.netsplitsDetected.Value()) })
	m.CounterFunc("netsplit_resolved", "Number of times that this node regained contact with a majority of the cluster.",
		func() int64 { return int64(c.netsplitsResolved.Value()) })
}
