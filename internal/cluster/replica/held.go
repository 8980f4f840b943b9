package replica

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"math"
	"net"
	"sync/atomic"

	"golang.org/x/sync/semaphore"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// held is the replica of one node on its holder.
type held struct {
	cfg  *Config
	node message.NodeID

	// control orders the starts and stops of followers. It is taken before disk, which a follower takes for each write.
	control  *semaphore.Weighted
	follower atomic.Pointer[follower]
	// At the last fence, the follower had endedLog and the replica had fencedLog; they differ during a snapshot. thawed is woken
	// when another log begins. control guards them.
	endedLog, fencedLog uint64
	thawed              latch.Broadcast
	rescuedLog          uint64 // see rescueTail; control guards it

	disk     *semaphore.Weighted
	isClosed bool              // this node stops, so the replica is not opened again
	damage   error             // why the replica cannot be opened until it is replaced
	replica  *msgstore.Replica // nil while it is not open
	// reopenedAt is the position of the replica when its node last started. A seal at this position has been broken.
	reopenedAt msgstore.Position
	contact    atomic.Pointer[contact] // the last one
	// isRemoved: the replica was deleted, and no log has begun since.
	isRemoved atomic.Bool
}

// lock takes a semaphore that is held while the disk works, and returns the function that releases it.
func lock(s *semaphore.Weighted) (unlock func()) {
	_ = s.Acquire(context.Background(), 1) // fails only when the context ends
	return func() { s.Release(1) }
}

// open opens the replica if necessary. The error is fs.ErrNotExist if there is none. disk is held.
func (h *held) open() (err error) {
	if h.replica != nil && h.replica.Err() == nil {
		return nil
	}
	if h.isClosed {
		return net.ErrClosed
	}
	if h.closeReplica(); h.damage != nil {
		return h.damage
	}
	path := replicaPath(h.cfg, h.node)
	if err := restoreFormer(h.cfg, path); err != nil {
		return err
	}
	h.replica, err = msgstore.OpenReplica(h.cfg.FS, path, h.cfg.Logger)
	h.recordDamage(err)
	return err
}

// isMissing reports whether an error of open means that there is no replica, or only a damaged one.
func isMissing(err error) bool { return errors.Is(err, fs.ErrNotExist) || msgstore.IsDamaged(err) }

// closeReplica closes the replica if it is open. disk is held.
func (h *held) closeReplica() {
	if h.replica != nil {
		h.replica.Close()
		h.replica = nil
	}
}

// describe returns the store and the progress of the replica, which are zero if there is none or it is damaged.
func (h *held) describe() (msgstore.StoreID, msgstore.Progress, error) {
	defer lock(h.disk)()
	switch err := h.open(); {
	case isMissing(err):
		return 0, msgstore.Progress{}, nil
	case err != nil:
		return 0, msgstore.Progress{}, err
	}
	return h.replica.Store(), h.replica.Progress(), nil
}

// hold answers a HoldRequest of the replica's node.
func (h *held) hold(req *clusterpb.HoldRequest) (*clusterpb.HoldResponse, error) {
	defer lock(h.control)()
	fence := h.describeFence()
	store, progress, err := h.describe()
	copied := msgstore.Position(req.GetCopied())
	switch {
	case err != nil:
		return nil, err
	case progress.Copied > 0 && uint64(store) != req.GetStore():
		return &clusterpb.HoldResponse{Required: math.MaxUint64}, nil
	case copied < progress.Copied:
		return &clusterpb.HoldResponse{Required: uint64(progress.Copied)}, nil
	case req.GetLog() == 0:
		h.breakSeal()
		return &clusterpb.HoldResponse{Fence: fence}, nil
	case req.GetLog() == h.endedLog || req.GetLog() == h.fencedLog || h.isFenced(req.GetLog()):
		return &clusterpb.HoldResponse{LogEnded: true, Fence: fence}, nil
	}
	if err := cmp.Or(h.cfg.Store.Err(), h.rescueTail(req, fence)); err != nil {
		return nil, err
	}
	h.thawed.Wake()
	h.stopFollower()
	if err := h.followSeal(req); err != nil {
		return nil, err
	}
	if _, progress, err = h.describe(); err != nil { // the former follower may have advanced meanwhile
		return nil, err
	}
	if progress.Log == req.GetLog() {
		h.recordContact(progress.Log)
	} else {
		progress.Index = 0
	}
	h.follower.Store(startFollower(h, req.GetLog(), progress.Index, copied))
	h.isRemoved.Store(false)
	return &clusterpb.HoldResponse{Fence: fence}, nil
}

// stopFollower stops the follower, if there is one. control is held.
func (h *held) stopFollower() {
	if f := h.follower.Swap(nil); f != nil {
		f.stop()
	}
}

// apply writes the changes of a log up to index to the replica.
func (h *held) apply(list []msgstore.Changes, log, index uint64) (err error) {
	defer lock(h.disk)()
	defer func() { h.reportFailure(err) }()
	if err := errors.Join(h.cfg.Store.Err(), h.open()); err != nil {
		return err
	}
	p := h.replica.Progress()
	if p.Log != log {
		return errors.New("the replica belongs to another log")
	}
	p.Index = max(p.Index, index)
	return h.replica.Apply(list, p)
}

// install makes a received checkpoint the replica.
func (h *held) install(dir string, p msgstore.Progress) error {
	next, err := msgstore.OpenReplica(h.cfg.FS, dir, h.cfg.Logger)
	if err != nil {
		return err
	}
	err = next.Apply(nil, p)
	if next.Close(); err != nil {
		return err
	}
	defer lock(h.disk)()
	h.closeReplica()
	h.setDamagedAside()
	if err := replaceDirectory(h.cfg, replicaPath(h.cfg, h.node), dir); err != nil {
		return err
	}
	h.recordContact(p.Log)
	return h.open()
}

// reportFailure logs an error of this node's disk. The owner logs a connection that has ended.
func (h *held) reportFailure(err error) {
	if err != nil && !errors.Is(err, io.ErrUnexpectedEOF) {
		h.cfg.Logger.Warn("could not write the second copy of another node's message store", "node", h.cfg.nameOf(h.node), "error", err)
	}
}

// Frozen is a checkpoint of a replica that no longer follows its log.
type Frozen struct {
	// Dir can be opened as a message store. The caller deletes it.
	Dir string
	// Log is the last log that the replica has followed, up to Position.
	Log      uint64
	Position msgstore.Position
	// Ended is closed when the node has returned and begins another log, or the replica is deleted.
	Ended <-chan struct{}
	// IsIncomplete: the replica was damaged, and has lost records.
	IsIncomplete bool
}

// ErrNoReplica means that this node has no usable replica of a store.
var ErrNoReplica = errors.New("this node has no current copy of the message store")

// freeze calls fence, and takes a checkpoint before another log can begin.
func (h *held) freeze(fence func() error) (Frozen, error) {
	defer lock(h.control)()
	if err := fence(); err != nil {
		return Frozen{}, err
	}
	defer lock(h.disk)()
	if err := h.open(); err != nil {
		return Frozen{}, err
	}
	dir, err := h.checkpoint("standin")
	return Frozen{Dir: dir, Log: h.replica.Progress().Log, Position: h.replica.Position(), Ended: h.thawed.Next()}, err
}

// checkpointStore is checkpoint for a replica that has to be that of a certain store.
func (h *held) checkpointStore(store uint64, purpose string) (string, error) {
	defer lock(h.disk)()
	if err := h.open(); err != nil || uint64(h.replica.Store()) != store {
		return "", cmp.Or(err, ErrNoReplica)
	}
	return h.checkpoint(purpose)
}

// checkpoint copies the open replica to a new directory. disk is held.
func (h *held) checkpoint(purpose string) (string, error) {
	dir := temporaryPath(h.cfg, purpose)
	if err := h.replica.Checkpoint(dir); err != nil {
		return dir, errors.Join(err, h.cfg.FS.RemoveAll(dir))
	}
	return dir, nil
}

// close stops the follower and closes the replica for good.
func (h *held) close() {
	defer lock(h.control)()
	h.thawed.Wake()
	h.stopFollower()
	defer lock(h.disk)()
	h.closeReplica()
	h.isClosed = true
}

// removeIf deletes the replica if isUnused returns true. No log can begin between the two.
func (h *held) removeIf(isUnused func() bool) error {
	defer lock(h.control)()
	if !isUnused() {
		return nil
	}
	h.thawed.Wake()
	h.stopFollower()
	defer lock(h.disk)()
	h.closeReplica()
	_ = h.cfg.FS.Remove(h.fencePath()) // if it stays, it names a log that has ended
	err := removeDirectory(h.cfg, replicaPath(h.cfg, h.node))
	h.isRemoved.Store(err == nil)
	h.damage = nil
	return err
}
