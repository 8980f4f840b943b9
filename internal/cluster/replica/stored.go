package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"sync/atomic"

	"golang.org/x/sync/semaphore"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/cluster/replica/protocol"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
)

// storedReplica is the replica of one node on its holder.
type storedReplica struct {
	cfg  *Config
	node message.NodeID

	// control orders the events of the state machine with their actions. It is taken before disk, which a follower takes for each write.
	control *semaphore.Weighted
	// follower is that of the log which state follows, or nil. It changes only while control is locked, and a moment later than state,
	// so each write asks state again.
	follower atomic.Pointer[follower]
	thawed   latch.Broadcast // see Frozen.Ended; control guards it
	// isRescuing: the replica may still have the only durable version of a rescued tail. control guards it.
	isRescuing bool
	// isRemoved: the replica was deleted, and no log has begun since.
	isRemoved atomic.Bool
	// hasLastWrites: the file of keepLastWrites may exist.
	hasLastWrites atomic.Bool
	// database is that of the open replica, and incoming counts the bytes of the snapshot that is arriving.
	database atomic.Pointer[pebbledb.DB]
	incoming atomic.Int64

	disk     *semaphore.Weighted // guards the fields below
	state    protocol.Holder
	isLoaded bool              // state has the takeover of former processes
	isClosed bool              // this node stops, so the replica is not opened again
	damage   error             // why the replica cannot be opened until it is replaced
	replica  *msgstore.Replica // nil while it is not open
}

// lock takes a semaphore that stays locked while the disk works, and returns the function that releases it.
func lock(s *semaphore.Weighted) (unlock func()) {
	_ = s.Acquire(context.Background(), 1) // fails only when the context ends
	return func() { s.Release(1) }
}

// open opens the replica if necessary. The error is fs.ErrNotExist if there is none. The caller has locked disk.
func (r *storedReplica) open() (err error) {
	if r.replica != nil && r.replica.Err() == nil {
		return nil
	}
	if r.isClosed {
		return net.ErrClosed
	}
	r.closeReplica()
	if r.damage != nil {
		return r.damage
	}
	path := replicaPath(r.cfg, r.node)
	if err := restoreFormer(r.cfg, path); err != nil {
		return err
	}
	r.replica, err = msgstore.OpenReplica(r.cfg.FS, path, r.cfg.Logger)
	r.recordDamage(err)
	if err == nil {
		r.replica.ShareDisk(r.cfg.Store)
		r.database.Store(r.replica.Database())
	}
	return err
}

// isMissing reports whether an error of open means that there is no replica, or only a damaged one.
func isMissing(err error) bool { return errors.Is(err, fs.ErrNotExist) || msgstore.IsDamaged(err) }

// closeReplica closes the replica if it is open. The caller has locked disk.
func (r *storedReplica) closeReplica() {
	if r.replica != nil {
		r.database.Store(nil)
		r.replica.Close()
		r.replica = nil
	}
}

// describe returns the store and the progress of the replica, which are zero if there is none or it is damaged.
func (r *storedReplica) describe() (msgstore.StoreID, msgstore.Progress, error) {
	defer lock(r.disk)()
	switch err := r.open(); {
	case isMissing(err):
		return 0, msgstore.Progress{}, nil
	case err != nil:
		return 0, msgstore.Progress{}, err
	}
	return r.replica.Store(), r.replica.Progress(), nil
}

// errNotFollowing fails a request that has reached a follower while it was being stopped.
var errNotFollowing = errors.New("the replica no longer follows this log")

// apply writes the changes of a log up to index to the replica.
func (r *storedReplica) apply(list []msgstore.Changes, log, index uint64) (err error) {
	defer lock(r.disk)()
	if !r.state.Follows(log) {
		return errNotFollowing
	}
	defer func() { r.reportFailure(err) }()
	if err := errors.Join(r.checkEntries(), r.open()); err != nil {
		return err
	}
	p := r.replica.Progress()
	if p.Log != log {
		return errors.New("the replica belongs to another log")
	}
	p.Index = max(p.Index, index)
	if err = r.replica.Apply(list, p); errors.Is(err, msgstore.ErrOtherJournal) {
		return fmt.Errorf("%w: %w", errGap, err)
	}
	return err
}

// install makes a received checkpoint the replica.
func (r *storedReplica) install(dir string, p msgstore.Progress) error {
	next, err := msgstore.OpenReplica(r.cfg.FS, dir, r.cfg.Logger)
	if err != nil {
		return err
	}
	err = next.Apply(nil, p)
	next.Close()
	if err != nil {
		return err
	}
	defer lock(r.disk)()
	if !r.state.Follows(p.Log) {
		return errNotFollowing
	}
	r.closeReplica()
	r.setDamagedAside()
	if err := replaceDirectory(r.cfg, replicaPath(r.cfg, r.node), dir); err != nil {
		return err
	}
	r.state, _ = r.state.Step(protocol.HolderView{Stalls: r.cfg.Stalls.Count()}, protocol.SnapshotInstalled{Log: p.Log})
	return r.open()
}

// reportFailure logs an error of this node's disk. The primary logs a connection that has ended.
func (r *storedReplica) reportFailure(err error) {
	if err != nil && !errors.Is(err, io.ErrUnexpectedEOF) && !errors.Is(err, errNotFollowing) {
		r.cfg.Logger.Warn("could not write the second copy of another node's message store", "node", r.cfg.Metadata.NameOf(r.node), "error", err)
	}
}

// checkpointStore is checkpoint for a replica that has to be that of a certain store.
func (r *storedReplica) checkpointStore(store uint64, purpose string) (string, error) {
	defer lock(r.disk)()
	if err := r.open(); err != nil || uint64(r.replica.Store()) != store {
		return "", cmp.Or(err, ErrNoReplica)
	}
	return r.checkpoint(purpose)
}

// readCheckpoint calls read with a temporary checkpoint of the replica of a store. It succeeds for a replica that is missing or
// damaged, because only a snapshot helps then.
func (r *storedReplica) readCheckpoint(store uint64, purpose string, read func(dir string) error) error {
	dir, err := r.checkpointStore(store, purpose)
	if err == nil {
		err = errors.Join(read(dir), r.cfg.FS.RemoveAll(dir))
	}
	if errors.Is(err, ErrNoReplica) || msgstore.IsDamaged(err) {
		return nil
	}
	return err
}

// checkpoint copies the open replica to a new directory. The caller has locked disk.
func (r *storedReplica) checkpoint(purpose string) (string, error) {
	dir := temporaryPath(r.cfg, purpose)
	if err := r.replica.Checkpoint(dir); err != nil {
		return dir, errors.Join(err, r.cfg.FS.RemoveAll(dir))
	}
	return dir, nil
}

// close stops the follower and closes the replica for good.
func (r *storedReplica) close() {
	defer lock(r.control)()
	r.notify(protocol.Released{})
	defer lock(r.disk)()
	r.closeReplica()
	r.isClosed = true
}

// removeIf deletes the replica if isUnused returns true. No log can begin between the two.
func (r *storedReplica) removeIf(isUnused func() bool) error {
	defer lock(r.control)()
	if !isUnused() {
		return nil
	}
	r.notify(protocol.Released{})
	defer lock(r.disk)()
	if err := r.keepLastWrites(); err != nil { // a full disk needs the space of the replica
		r.cfg.Logger.Warn("could not keep the last writes of a removed node; it may repeat some messages if it joins again",
			"node", r.cfg.Metadata.NameOf(r.node), "error", err)
	}
	r.closeReplica()
	r.deleteTakeover()
	err := removeDirectory(r.cfg, replicaPath(r.cfg, r.node))
	r.isRemoved.Store(err == nil)
	r.damage = nil
	return err
}

// follower writes one log to the replica on its holder. It is the receiver of all connections of that log.
type follower struct {
	stored *storedReplica
	id     uint64 // of the log
	// copied is the Lineage.Copied that the primary has reported when the log began.
	copied msgstore.Position
	ctx    context.Context // ends with stop, and closes all connections
	cancel context.CancelFunc

	// turn is locked during a request, because one from a former connection may arrive late.
	turn *semaphore.Weighted
	// last is the index of the last entry in the replica, or 0 if the replica is of another log.
	last atomic.Uint64
	// deferred is the commit that follows the last entry and is only in memory, or nil.
	deferred atomic.Pointer[msgstore.Changes]
}

func newFollower(r *storedReplica, id, last uint64, copied msgstore.Position) *follower {
	f := &follower{stored: r, id: id, copied: copied, turn: semaphore.NewWeighted(1)}
	f.last.Store(last)
	f.ctx, f.cancel = context.WithCancel(context.Background())
	return f
}

// stop returns when the follower no longer changes the replica.
func (f *follower) stop() {
	f.cancel()
	lock(f.turn)()
}

// serve answers the requests on a connection, until it ends or the follower stops.
func (f *follower) serve(c net.Conn) {
	bound := bind(f.ctx, c)
	defer f.storeDeferred()
	defer bound.Close()
	cfg := f.stored.cfg
	serveFrames(bound, f, restorer{cache: cfg.Bodies, primary: f.stored.node, appendStored: cfg.Store.AppendBody})
}

func (f *follower) applyEntries(after uint64, list []msgstore.Changes) error {
	defer lock(f.turn)()
	end := after + uint64(len(list))
	switch {
	case f.ctx.Err() != nil:
		return errNotFollowing
	case after > f.last.Load():
		return errGap
	case end <= f.last.Load():
		return nil
	}
	if err := f.stored.apply(list, f.id, end); err != nil {
		return err
	}
	f.last.Store(end)
	f.deferred.Store(nil)
	return nil
}

// installSnapshot leaves the former replica in place until the new one is complete.
func (f *follower) installSnapshot(index uint64, archive *io.LimitedReader) error {
	defer lock(f.turn)()
	switch {
	case f.ctx.Err() != nil:
		return errNotFollowing
	case index < f.last.Load():
		return errors.New("the snapshot is older than the replica")
	}
	cfg := f.stored.cfg
	if planSnapshot(cfg.Store.MeasureSpace(), replicaSize{files: f.stored.measureFiles()}, archive.N) != planBeside {
		f.stored.reportFailure(errNoRoom)
		return errNoRoom
	}
	defer f.stored.incoming.Store(0)
	dir := temporaryPath(cfg, "incoming")
	err := extractArchive(incomingReader{archive, f.stored}, cfg.FS, dir, func() error { return f.stored.checkDisk(snapshotDivisor) })
	if err == nil && archive.N > 0 {
		err = io.ErrUnexpectedEOF
	}
	if err == nil {
		err = f.stored.install(dir, msgstore.Progress{Log: f.id, Index: index, Copied: f.copied})
	}
	if err != nil {
		f.stored.reportFailure(err)
		return errors.Join(err, cfg.FS.RemoveAll(dir))
	}
	f.last.Store(index)
	return nil
}
