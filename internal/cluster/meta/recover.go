package meta

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/raftlog"
)

// termLeap bounds the growth of the term at a recovery.
const termLeap = 1 << 40

// Recover makes this node the only voter of a new generation of its cluster, without the members in
// gone. The other members follow it. It returns once this node leads. Reads and connections
// continue meanwhile, and changes that were answered without a quorum are kept. A crash leaves
// either the former generation or the new one.
func (s *Store) Recover(ctx context.Context, gone []message.NodeID) (message.Generation, error) {
	g := message.Generation{}
	err := s.runOnLoop(ctx, func() error {
		_, now := s.View().Cluster()
		g = message.Generation{Number: now.Number + 1, Random: rand.Uint64() | 1}
		return s.beginRecovery(g, gone)
	})
	if err != nil {
		return g, err
	}
	isRecovered := func() bool { st := s.readStatus(); return !st.Provisional && st.Generation == g || s.ctx.Err() != nil }
	if !s.changes.Await(ctx, isRecovered) {
		return g, fmt.Errorf("the recovered metadata did not become available: %w", ctx.Err())
	}
	return g, s.ctx.Err()
}

// HasLostRegistration reports whether a forced recovery has dropped the registration of a session with an epoch.
func (s *Store) HasLostRegistration(id message.SessionID, e message.Epoch) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.activeState().HasLostRegistration(id, e)
}

// beginRecovery is the part of Recover that belongs to the run loop.
func (s *Store) beginRecovery(g message.Generation, gone []message.NodeID) error {
	old := s.raftNode
	switch {
	case s.readStatus().Merging:
		return ErrJoining
	case s.mode.hasLeader():
		return ErrQuorum
	case old == nil:
		return ErrClosed
	}
	s.endExchange()
	s.applyMu.Lock()
	s.beginProvisional()
	s.finishChange()
	entries, err := s.newGenerationEntries(old, g, gone)
	if err != nil {
		return err
	}
	serr := s.restartRaft(func() error {
		err = s.appendEntries(old.raft.LastIndex(), old.raft.CurrentTerm(), entries)
		return nil // without the entries, the former generation goes on
	})
	if serr != nil {
		s.fatal(serr)
	} else if err == nil {
		s.log.Warn("the cluster's metadata was recovered by force, without a majority of the previous members", "generation", g.Number, "given_up", gone)
	}
	return errors.Join(err, serr)
}

// newGenerationEntries returns the first log entries of a generation: the configuration of Raft and
// the command for the state machine.
func (s *Store) newGenerationEntries(old *raftNode, g message.Generation, gone []message.NodeID) ([]*raft.Log, error) {
	var left raft.Configuration
	for _, sv := range old.servers() {
		if slices.Contains(gone, sv.node) {
			continue
		}
		sv.Suffrage = raft.Nonvoter
		if sv.node == s.self() {
			sv.Suffrage = raft.Voter
		}
		left.Servers = append(left.Servers, sv.Server)
	}
	if _, ok := old.server(s.self()); !ok || slices.Contains(gone, s.self()) {
		return nil, state.ErrNoMember
	}
	begin := &metapb.BeginGeneration{Number: g.Number, Random: g.Random}
	for _, id := range gone {
		begin.Gone = append(begin.Gone, uint64(id))
	}
	c := state.NewCommand(begin)
	c.Origin = uint64(s.self())
	c.Stamp, c.Wall = s.clock.nextStamp()
	raw, err := proto.Marshal(c)
	if err != nil {
		return nil, fmt.Errorf("encoding a new generation: %w", err)
	}
	return []*raft.Log{
		{Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(left)},
		{Type: raft.LogCommand, Data: state.EncodeEntry([][]byte{raw})},
	}, nil
}

// appendEntries writes entries behind the last one in one commit, while no Raft instance uses the
// log. All earlier entries count as committed, because the new voter commits them. The entries get
// a random term that no other member can have used: Raft takes entries with the same index and term
// for equal.
func (s *Store) appendEntries(last, term uint64, entries []*raft.Log) (err error) {
	l, err := openLog(s.path(raftDir), raftlog.Config{FS: s.cfg.Disk.FS(), Logger: s.log.With("part", "recovery")})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.Close()) }()
	term += 1 + rand.Uint64N(termLeap)
	if err := l.SetUint64([]byte(raftlog.CurrentTerm), term); err != nil { // without the entries it only raises the term of the next election
		return fmt.Errorf("beginning a new generation: %w", err)
	}
	for i, e := range entries {
		e.Index = last + 1 + uint64(i)
		e.Term = term
		e.AppendedAt = time.Now()
	}
	if err := l.StoreLogs(entries); err != nil {
		return fmt.Errorf("beginning a new generation: %w", err)
	}
	return nil
}
