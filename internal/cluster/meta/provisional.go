package meta

import (
	"errors"
	"fmt"
	"log/slog"

	"github.com/hashicorp/raft"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
	"github.com/mqadmin/mqadmin/internal/storage/raftlog"
)

// serveProvisional makes the view that is read until a leader has confirmed its quorum. Raft
// restores only the snapshot, and applies the log once there is a leader; a cluster of two with one
// member down never has one. So the provisional view gets the whole log on disk, and the journal of the
// former process.
func (s *Store) serveProvisional(revived []*op) error {
	s.mu.Lock()
	st := s.raftNode.state.Copy()
	s.mu.Unlock()
	from := st.Index()
	term, err := replayLog(s.raftNode.log, st)
	if err != nil {
		return err
	}
	if err := s.checkLevel(st); err != nil {
		return err
	}
	st.SetLocal()
	for _, o := range revived {
		o.outcome, err = st.ApplyRevived(o.cmd)
		if err != nil {
			return err
		}
		st.TakeEvents() // they would keep overwritten retained messages in memory
	}
	s.clock.observe(st.LastStamp())
	s.applyMu.Lock()
	defer s.finishChange()
	s.mu.Lock()
	s.provisional = st
	if len(revived) == 0 && s.raftNode.state.Index() == from {
		s.viewDelta = &viewDelta{index: st.Index(), term: term, confirmed: st.Index() == from}
	}
	v := &st.Copy().View
	s.mu.Unlock()
	s.indexes.applied.reset(st.Index())
	s.cfg.Observer.Reset(v.Index(), v)
	return nil
}

// replayLog applies the log entries behind the state, and returns the term of the last one.
func replayLog(l raft.LogStore, st *state.State) (term uint64, err error) {
	first, err := l.FirstIndex()
	last, err2 := l.LastIndex()
	if err := errors.Join(err, err2); err != nil {
		return 0, fmt.Errorf("replaying metadata log: %w", err)
	}
	for i := max(first, st.Index()+1, 1); i <= last; i++ {
		var e raft.Log
		if err := l.GetLog(i, &e); errors.Is(err, raft.ErrLogNotFound) {
			continue
		} else if err != nil {
			return 0, fmt.Errorf("replaying metadata log: %w", err)
		}
		if e.Type != raft.LogCommand {
			continue
		}
		commands, err := state.DecodeEntry(e.Data)
		if err != nil {
			return 0, err
		}
		for _, c := range commands {
			if _, err := st.Apply(i, c); err != nil {
				return 0, err
			}
		}
		st.TakeEvents()
		term = e.Term
	}
	return term, nil
}

// readDirectory reads the state from a data directory that no Raft instance uses.
func (s *Store) readDirectory(dir string, log *slog.Logger) (_ *state.State, err error) {
	disk := s.cfg.Disk
	l, err := openLog(dir, raftlog.Config{FS: disk.FS(), Logger: log})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, l.Close()) }()
	snaps, err := disk.OpenSnapshots(dir, snapshotKeep, logging.HCLog(log))
	if err != nil {
		return nil, err
	}
	st := state.New(s.payloads)
	list, err := snaps.List()
	if err != nil {
		return nil, fmt.Errorf("listing metadata snapshots: %w", err)
	}
	if len(list) > 0 {
		_, r, err := snaps.Open(list[0].ID)
		if err != nil {
			return nil, fmt.Errorf("opening metadata snapshot: %w", err)
		}
		st, err = readSnapshot(r, s.payloads, nil)
		if err = errors.Join(err, r.Close()); err != nil {
			return nil, err
		}
	}
	_, err = replayLog(l, st)
	return st, err
}
