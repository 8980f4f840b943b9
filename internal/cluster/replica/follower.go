package replica

import (
	"context"
	"errors"
	"io"
	"net"
	"sync/atomic"

	"golang.org/x/sync/semaphore"

	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// follower writes one log to the replica on its holder. It is the receiver of all connections of that log.
type follower struct {
	held *held
	id   uint64 // of the log
	// copied is the Lineage.Copied that the primary has reported when the log began.
	copied msgstore.Position
	ctx    context.Context // ends with stop, and closes all connections
	cancel context.CancelFunc

	// turn is held during a request, because one from a former connection may arrive late.
	turn *semaphore.Weighted
	// last is the index of the last entry in the replica, or 0 if the replica is of another log.
	last atomic.Uint64
	// deferred is the group that follows the last entry and is only in memory, or nil.
	deferred atomic.Pointer[msgstore.Changes]
}

func newFollower(h *held, id, last uint64, copied msgstore.Position) *follower {
	f := &follower{held: h, id: id, copied: copied, turn: semaphore.NewWeighted(1)}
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
	serveFrames(bound, f)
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
	if err := f.held.apply(list, f.id, end); err != nil {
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
	cfg := f.held.cfg
	if planSnapshot(cfg.Store.MeasureSpace(), replicaSize{files: f.held.measureFiles()}, archive.N) != planBeside {
		f.held.reportFailure(errNoRoom)
		return errNoRoom
	}
	defer f.held.incoming.Store(0)
	dir := temporaryPath(cfg, "incoming")
	err := extractArchive(incomingReader{archive, f.held}, cfg.FS, dir, func() error { return f.held.checkDisk(snapshotDivisor) })
	if err == nil && archive.N > 0 {
		err = io.ErrUnexpectedEOF
	}
	if err == nil {
		err = f.held.install(dir, msgstore.Progress{Log: f.id, Index: index, Copied: f.copied})
	}
	if err != nil {
		f.held.reportFailure(err)
		return errors.Join(err, cfg.FS.RemoveAll(dir))
	}
	f.last.Store(index)
	return nil
}
