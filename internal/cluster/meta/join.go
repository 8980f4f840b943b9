package meta

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/membership/stage"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
)

// Contents of the join file. Prepared: the pre-join directory is the valid one. Committed: the new
// directory is valid, and the pre-join one is kept until it is merged.
const (
	joinPrepared  = "prepared\n"
	joinCommitted = "committed\n"
)

func (s *Store) path(name string) string { return filepath.Join(s.cfg.Dir, name) }

// writeJoinPhase writes the join file durably.
func (s *Store) writeJoinPhase(phase string) error {
	if err := atomicfile.Replace(s.cfg.Disk.FS(), s.path(joinFile), []byte(phase)); err != nil {
		return fmt.Errorf("recording the join: %w", err)
	}
	return nil
}

// resumeJoin completes or undoes a join that a former process began.
func (s *Store) resumeJoin() error {
	b, err := atomicfile.Read(s.cfg.Disk.FS(), s.path(joinFile))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("recovering a join: %w", err)
	}
	if string(b) != joinCommitted {
		s.log.Warn("this node did not finish joining a cluster; restoring the metadata that it had before the join")
		return s.restorePreJoinDir()
	}
	dir := s.path(preJoinDir)
	if !atomicfile.Exists(s.cfg.Disk.FS(), dir) {
		return s.removeFile(joinFile) // merged already
	}
	s.preJoinState, err = s.readDirectory(dir, s.log.With("part", "former"))
	if err != nil {
		return fmt.Errorf("could not read the metadata that this node had before the join: %w", err)
	}
	return s.removeFile(givenUpFile)
}

// restorePreJoinDir makes the pre-join directory the valid one again.
func (s *Store) restorePreJoinDir() error {
	if fs := s.cfg.Disk.FS(); atomicfile.Exists(fs, s.path(preJoinDir)) {
		if err := fs.RemoveAll(s.path(raftDir)); err != nil {
			return fmt.Errorf("could not restore the metadata that this node had before the join: %w", err)
		}
		if err := fs.Rename(s.path(preJoinDir), s.path(raftDir)); err != nil {
			return fmt.Errorf("could not restore the metadata that this node had before the join: %w", err)
		}
	}
	return s.removeFile(joinFile)
}

// removeFile deletes a file that records a join or its cause, if it exists.
func (s *Store) removeFile(name string) error {
	if err := s.cfg.Disk.FS().Remove(s.path(name)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("ending a join: %w", err)
	}
	return atomicfile.SyncDir(s.cfg.Disk.FS(), s.cfg.Dir)
}

// PrepareJoin stops the cluster of one of this node, sets its directory aside, and starts an empty
// replica that waits for the leader of another cluster. Reads continue from the old state;
// proposals wait. Call it after BeginJoin and before AddMember.
//
// A node that was given up drops its unanswered commands for the former leader.
func (s *Store) PrepareJoin(ctx context.Context) error {
	st, now := s.readStatus(), s.Stage()
	givenUp := now.IsGivenUp()
	switch {
	case now.Next(stage.SetAside) == now:
		return ErrNotJoining
	case !givenUp && st.Provisional:
		return ErrNoQuorum
	}
	s.proposer.setPaused(true)
	if !givenUp && !cadence.Await(ctx, time.Millisecond, func() bool { return s.proposer.status().isIdle }) {
		s.proposer.setPaused(false)
		return ctx.Err()
	}
	err := s.runOnLoop(ctx, s.prepareJoin)
	if err != nil && !s.Stage().IsCopying() {
		s.proposer.setPaused(false)
	}
	return err
}

// prepareJoin is the part of PrepareJoin that belongs to the run loop.
func (s *Store) prepareJoin() error {
	if err := s.writeJoinPhase(joinPrepared); err != nil {
		return err
	}
	s.endExchange()
	s.applyMu.Lock()
	s.beginProvisional()
	s.advanceStage(stage.SetAside)
	s.setMode(joining)
	s.finishChange()
	if err := s.restartRaft(s.setDirectoryAside); err != nil {
		return errors.Join(fmt.Errorf("could not save this node's current metadata before the join: %w", err), s.abortJoin())
	}
	return nil
}

// setDirectoryAside keeps the metadata that the join will merge. A node that was given up before it could merge still has that
// metadata from its previous join, and its present directory is only a copy of what the cluster had.
func (s *Store) setDirectoryAside() error {
	if s.PendingMerge() != nil {
		return s.cfg.Disk.FS().RemoveAll(s.path(raftDir))
	}
	return s.cfg.Disk.FS().Rename(s.path(raftDir), s.path(preJoinDir))
}

// restartRaft stops the Raft instance, changes its directory, and starts it again. It belongs to the
// run loop.
func (s *Store) restartRaft(change func() error) error {
	s.mu.Lock()
	old := s.raftNode
	s.raftNode, s.viewDelta = nil, nil
	s.mu.Unlock()
	if old != nil { // nil after a restart that has failed
		if err := old.close(); err != nil {
			s.log.Warn("could not stop Raft", "error", err)
		}
	}
	if err := change(); err != nil {
		return err
	}
	n, err := s.startRaft(s.path(raftDir), false)
	if err != nil {
		return err
	}
	s.mu.Lock()
	s.raftNode = n
	s.mu.Unlock()
	for _, w := range []*watermark{&s.indexes.raftApplied, &s.indexes.urgent, &s.indexes.visible, &s.indexes.retained} {
		w.reset(0)
	}
	s.loop.exchangeRetryAt = time.Now()
	return nil
}

// AwaitCaughtUp waits until this node has the metadata of the cluster that added it, and returns that metadata.
func (s *Store) AwaitCaughtUp(ctx context.Context, info JoinInfo) (*state.View, error) {
	if !s.Stage().IsCopying() {
		return nil, ErrNotJoining
	}
	s.catchUpTarget.Store(info.Commit)
	if err := s.indexes.raftApplied.wait(ctx, s.ctx.Done(), info.Commit); err != nil {
		return nil, fmt.Errorf("could not catch up with the cluster's metadata: %w", err)
	}
	// The leader reaches this node; this node must reach the leader too.
	if !s.changes.Await(ctx, func() bool { return s.readStatus().Quorum }) {
		return nil, fmt.Errorf("could not connect to the cluster's leader: %w", ctx.Err())
	}
	return s.committed(), nil
}

// CatchUpProgress returns the index that a joining node has applied, and whether AwaitCaughtUp needs a higher one.
func (s *Store) CatchUpProgress() (applied uint64, isWaiting bool) {
	applied = s.indexes.raftApplied.load()
	return applied, s.Stage().IsCopying() && applied < s.catchUpTarget.Load()
}

// CommitJoin waits until this node has caught up with the cluster that added it, and switches to
// its state. Merge follows. If it returns nil, this node is a member, even if ctx has ended.
func (s *Store) CommitJoin(ctx context.Context, info JoinInfo) error {
	if _, err := s.AwaitCaughtUp(ctx, info); err != nil {
		return err
	}
	if err := s.runOnLoop(ctx, func() error { return s.commitJoin(info) }); err != nil {
		return err
	}
	// The leader must accept this node as a member first. The end of ctx is no error here:
	// the caller would try to undo a join that is final.
	s.changes.Await(ctx, func() bool { return !s.readStatus().Provisional })
	return nil
}

// commitJoin is the part of CommitJoin that belongs to the run loop.
func (s *Store) commitJoin(info JoinInfo) error {
	st := s.committed()
	if st.ClusterID() != info.Cluster {
		return fmt.Errorf("this node received the metadata of cluster %s, but was joining cluster %s: %w", st.ClusterID(), info.Cluster, errOtherCluster)
	}
	if _, ok := st.Member(s.self()); !ok {
		return state.ErrNoMember
	}
	if err := s.writeJoinPhase(joinCommitted); err != nil {
		return err
	}
	o, _ := st.Origin(s.self())
	s.reincarnate(o, s.Stage().IsGivenUp()) // the cluster has no sequences of this node
	if err := s.removeFile(givenUpFile); err != nil {
		return err
	}
	s.mu.Lock()
	s.preJoinState = cmp.Or(s.preJoinState, s.provisional.Copy()) // see setDirectoryAside
	s.mu.Unlock()
	s.endCopying(stage.Commit) // the next exchange with the leader begins as a member
	return nil
}

// endCopying lets this node find its leader again, and propose.
func (s *Store) endCopying(outcome stage.Event) {
	s.endExchange()
	s.advanceStage(outcome)
	s.setMode(searching)
	s.proposer.setPaused(false)
	s.loop.exchangeRetryAt = time.Now()
}

// AbortJoin restores the old cluster of one. The caller has closed the connections to the other cluster.
func (s *Store) AbortJoin(ctx context.Context) error {
	if !s.Stage().IsCopying() {
		return ErrNotJoining
	}
	return s.runOnLoop(ctx, s.abortJoin)
}

// abortJoin is the part of AbortJoin that belongs to the run loop.
func (s *Store) abortJoin() error {
	s.endExchange()
	err := s.restartRaft(func() error {
		defer refuseWaitingRequests(s.cfg.Transport) // they are from the other cluster, and would contradict the restored log
		return s.restorePreJoinDir()
	})
	if err != nil {
		return err
	}
	s.mu.Lock()
	s.preJoinState = nil // its directory is the valid one again
	s.mu.Unlock()
	s.endCopying(stage.Abort)
	return nil
}
