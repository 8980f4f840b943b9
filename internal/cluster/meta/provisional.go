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

// maxDeltaEvents bounds the events that are kept for an observer. Above it a new view is cheaper.
const maxDeltaEvents = 1 << 16

// maxDeltaBytes bounds the entries of those events, which keep overwritten retained messages in memory.
const maxDeltaBytes = 8 << 20

// viewDelta collects the events applied after the entry with which the provisional view ended. If
// that entry was committed, the observer needs only these events instead of a new view.
type viewDelta struct {
	// index and term are those of the last entry in the view. confirmed: a leader has committed
	// that entry, and so all earlier ones.
	index, term uint64
	confirmed   bool
	events      []state.Event
	bytes       int
}

// onApplied adds the events of an entry. It returns nil if the observer needs a new view.
func (p *viewDelta) onApplied(l *raft.Log, events []state.Event) *viewDelta {
	switch {
	case p == nil:
		return nil
	case p.confirmed:
		p.events = append(p.events, events...)
		p.bytes += len(l.Data)
	case l.Index == p.index && l.Term == p.term:
		p.confirmed = true
	case l.Index >= p.index:
		return nil // another entry was committed in place of the last one of the view
	}
	if len(p.events) > maxDeltaEvents || p.bytes > maxDeltaBytes {
		return nil
	}
	return p
}

// eventsSinceView returns the events that turn the view into the committed state, or false if the
// observer needs a new view.
func (p *viewDelta) eventsSinceView() ([]state.Event, bool) {
	if p == nil || !p.confirmed {
		return nil, false
	}
	return append(p.events, state.ViewConfirmed{}), true
}
