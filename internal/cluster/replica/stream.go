package replica

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// stream sends one log to one holder. It ends when the process does, when the holder changes, or when changes are missing.
type stream struct {
	cfg    *Config
	gate   *gate
	fences *fenceReports
	id     uint64 // of the log
	holder message.NodeID
	// seal is the position that the first entry follows. With 0 the log begins with a snapshot.
	seal msgstore.Position
	// isRecorded: the metadata names the log, so the holder accepts it.
	isRecorded atomic.Bool
	onSnapshot func()

	layer     *layer
	transport *transport
	raft      *raft.Raft
	log       *ownerLog
	archiving sync.WaitGroup

	// last is the position of the last changes. Only the committer uses it.
	last msgstore.Position
	// begun is closed with the first changes. No snapshot is taken before, because the store may not have a position.
	begun latch.Latch
	// hasSnapshot: the holder has the content that the entries follow.
	hasSnapshot atomic.Bool
	// failure is why the holder does not follow the log at present, or nil.
	failure atomic.Pointer[error]
	// hasEnded: the log cannot be continued.
	hasEnded atomic.Bool
	// isOutdated: the holder has refused the log, because its replica has messages that the store has lost.
	isOutdated atomic.Bool
}

// startStream starts a log. The caller connects it to the gate.
func startStream(o *Owner, holder message.NodeID, id uint64, seal msgstore.Position) (_ *stream, err error) {
	cfg := &o.cfg
	s := &stream{cfg: cfg, gate: &o.gate, fences: &o.fences, onSnapshot: o.snapshots.Inc, id: id, holder: holder, seal: seal, last: seal}
	s.log = &ownerLog{
		fs: cfg.FS, path: temporaryPath(cfg, "log"), maxBytes: func() int64 { return cfg.Settings().MaxLogBytes }, logger: cfg.Logger, last: 1,
		isKeeping: seal != 0,
	}
	s.layer = newLayer(ownerID, s.dial)
	s.transport = &transport{NetworkTransport: newTransport(s.layer, cfg.Logger), s: s, requests: make(chan raft.RPC, 1)}
	s.transport.requestElection()
	if s.raft, err = startRaft(ownerID, lazyLog{s.log}, ownerSnapshots{s}, s.transport, cfg.Logger); err != nil {
		return nil, errors.Join(err, s.transport.Close())
	}
	<-s.raft.LeaderCh()
	return s, nil
}

// stop ends the log. Changes that the committer appends meanwhile are ignored.
func (s *stream) stop() {
	_ = errors.Join(s.transport.Close(), s.raft.Shutdown().Error()) // neither side has anything to save
	s.archiving.Wait()
	s.log.restart()
}

// dial connects to the holder. The connection begins with the id of the log, so that it cannot reach the follower of another one.
func (s *stream) dial(ctx context.Context) (net.Conn, error) {
	c, err := s.cfg.Port.DialReplica(ctx, s.holder)
	if err != nil {
		return nil, err
	}
	if _, err := c.Write(binary.BigEndian.AppendUint64(nil, s.id)); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// append adds the changes of a group to the log.
func (s *stream) append(c msgstore.Changes) {
	if s.last != 0 && c.Previous() != s.last { // the store was opened again after an error
		s.end()
	}
	if s.hasEnded.Load() {
		return
	}
	s.last = c.Position()
	s.raft.Apply(c, 0) // the transport reports when the holder has the entry
	s.begun.Close()
}

func (s *stream) end() {
	s.hasEnded.Store(true)
	s.gate.wake()
}

// setFailure records why the holder does not follow, or with nil that it does.
func (s *stream) setFailure(err error) {
	if err != nil {
		s.failure.Store(&err)
	} else if s.failure.Load() == nil || s.failure.Swap(nil) == nil {
		return
	}
	s.gate.update(func() {})
	s.gate.wake()
}

// Reasons for which the holder does not follow.
var (
	errHolderDown = errors.New("the node is down or unreachable")
	errCopying    = errors.New("the node is still receiving the message store")
	errLogEnded   = errors.New("the copy has to be made again from the beginning")
)

// err returns why the holder does not follow the log, or nil.
func (s *stream) err() error {
	switch failure := s.failure.Load(); {
	case !s.cfg.Port.IsUp(s.holder):
		return errHolderDown
	case s.hasEnded.Load():
		return errLogEnded
	case failure != nil:
		return *failure
	case !s.hasSnapshot.Load():
		return errCopying
	}
	return nil
}

func (s *stream) isWorking() bool { return s.err() == nil }

// ownerSnapshots is the raft.SnapshotStore of the owner. The store itself is the only snapshot.
type ownerSnapshots struct{ s *stream }

// List implements raft.SnapshotStore. At its start Raft takes the configuration from the result.
func (ownerSnapshots) List() ([]*raft.SnapshotMeta, error) {
	return []*raft.SnapshotMeta{describeSnapshot(1, 0)}, nil
}

// Create implements raft.SnapshotStore.
func (ownerSnapshots) Create(raft.SnapshotVersion, uint64, uint64, raft.Configuration, uint64, raft.Transport) (raft.SnapshotSink, error) {
	return nil, errUnused
}

// Open implements raft.SnapshotStore. It takes a checkpoint, which may include later entries than its index. The replica skips those.
func (o ownerSnapshots) Open(string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	s := o.s
	if err := s.transport.awaitHolder(); err != nil {
		return nil, nil, err
	}
	s.hasSnapshot.Store(false)
	index, position := s.log.restart(), s.gate.state().appended
	dir := temporaryPath(s.cfg, "checkpoint")
	err := s.cfg.Store.Checkpoint(dir) // creates Config.Dir too
	headers, size, listErr := listFiles(s.cfg.FS, dir)
	if err = cmp.Or(err, listErr); err != nil {
		err = fmt.Errorf("could not read the message store of this node: %w", errors.Join(err, s.cfg.FS.RemoveAll(dir)))
		s.transport.fail(err)
		return nil, nil, err
	}
	r, w := io.Pipe()
	s.archiving.Go(func() {
		err := writeArchive(limitRate(s.layer.ctx, w, s.cfg.Settings), s.cfg.FS, dir, headers)
		w.CloseWithError(err)
		s.cfg.Store.ReportFailure(err)
		_ = s.cfg.FS.RemoveAll(dir) // the next start deletes what is left
	})
	return describeSnapshot(index, size), archive{r, position}, nil
}

// archive is the content of a snapshot, which has at least the groups up to position.
type archive struct {
	io.ReadCloser
	position msgstore.Position
}
