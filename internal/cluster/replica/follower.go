package replica

import (
	"errors"
	"io"
	"strings"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// follower is the Raft instance of the holder for one log. It is Raft's log store and snapshot store too: entries are written
// straight to the replica, so an entry that Raft has accepted is in the replica, and is written only once.
type follower struct {
	held      *held
	id        uint64 // of the log
	layer     *layer
	transport *raft.NetworkTransport
	raft      *raft.Raft
	// last is the index of the last entry in the replica, or 0 if the replica is of another log.
	last atomic.Uint64
	// copied is the Lineage.Copied that the owner has reported when the log began.
	copied msgstore.Position
}

func startFollower(h *held, id, last uint64, copied msgstore.Position) (f *follower, err error) {
	f = &follower{held: h, id: id, layer: newLayer(holderID, nil), copied: copied}
	f.last.Store(last)
	f.transport = newTransport(f.layer, h.cfg.Logger)
	if f.raft, err = startRaft(holderID, f, f, f.transport, h.cfg.Logger); err != nil {
		return nil, errors.Join(err, f.transport.Close())
	}
	return f, nil
}

// stop returns when the follower no longer changes the replica.
func (f *follower) stop() {
	_ = errors.Join(f.transport.Close(), f.raft.Shutdown().Error()) // the replica has everything that was accepted
}

// FirstIndex implements raft.LogStore. To Raft, all entries are in the snapshot.
func (*follower) FirstIndex() (uint64, error) { return 0, nil }

// LastIndex implements raft.LogStore.
func (*follower) LastIndex() (uint64, error) { return 0, nil }

// DeleteRange implements raft.LogStore. No entry is ever replaced, because a log has only one term.
func (*follower) DeleteRange(_, _ uint64) error { return nil }

// GetLog implements raft.LogStore. Raft needs only the term of an entry that the replica has.
func (f *follower) GetLog(index uint64, out *raft.Log) error {
	if index > f.last.Load() {
		return raft.ErrLogNotFound
	}
	*out = raft.Log{Index: index, Term: term, Type: raft.LogNoop}
	return nil
}

// StoreLog implements raft.LogStore.
func (f *follower) StoreLog(e *raft.Log) error { return f.StoreLogs([]*raft.Log{e}) }

// StoreLogs implements raft.LogStore.
func (f *follower) StoreLogs(entries []*raft.Log) error {
	var list []msgstore.Changes
	for _, e := range entries {
		if e.Type == raft.LogCommand {
			list = append(list, e.Data)
		}
	}
	last := max(entries[len(entries)-1].Index, f.last.Load())
	if err := f.held.apply(list, f.id, last); err != nil {
		return err
	}
	f.last.Store(last)
	return nil
}

// List implements raft.SnapshotStore.
func (f *follower) List() ([]*raft.SnapshotMeta, error) {
	if last := f.last.Load(); last > 0 {
		return []*raft.SnapshotMeta{describeSnapshot(last, 0)}, nil
	}
	return nil, nil
}

// Open implements raft.SnapshotStore. Raft passes the result to the state machine, which needs nothing.
func (f *follower) Open(string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	return describeSnapshot(f.last.Load(), 0), io.NopCloser(strings.NewReader("")), nil
}

// Create implements raft.SnapshotStore.
func (f *follower) Create(_ raft.SnapshotVersion, index, _ uint64, _ raft.Configuration, _ uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	if index < f.last.Load() {
		return nil, errors.New("the snapshot is older than the replica")
	}
	cfg := f.held.cfg
	r, w := io.Pipe()
	s := &sink{PipeWriter: w, f: f, index: index, dir: temporaryPath(cfg, "incoming"), extracted: make(chan error, 1)}
	go func() {
		err := extractArchive(r, cfg.FS, s.dir, cfg.Store.Err) // a replica must not take the last space from this node's own store
		r.CloseWithError(err)
		s.extracted <- err
	}()
	return s, nil
}

// sink receives a snapshot. The former replica stays in place until the new one is complete.
type sink struct {
	*io.PipeWriter
	f         *follower
	index     uint64
	dir       string
	extracted chan error
}

// ID implements raft.SnapshotSink.
func (*sink) ID() string { return "store" }

// Cancel implements raft.SnapshotSink.
func (s *sink) Cancel() error {
	s.CloseWithError(io.ErrUnexpectedEOF)
	s.f.held.reportFailure(<-s.extracted)
	return s.f.held.cfg.FS.RemoveAll(s.dir)
}

// Close implements raft.SnapshotSink.
func (s *sink) Close() error {
	err := errors.Join(s.PipeWriter.Close(), <-s.extracted)
	if err == nil {
		err = s.f.held.install(s.dir, msgstore.Progress{Log: s.f.id, Index: s.index, Copied: s.f.copied})
	}
	if err != nil {
		s.f.held.reportFailure(err)
		return errors.Join(err, s.f.held.cfg.FS.RemoveAll(s.dir))
	}
	s.f.last.Store(s.index)
	return nil
}
