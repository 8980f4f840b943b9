package broker

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/base/backoff"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
	"github.com/mqadmin/mqadmin/internal/storage/stallfs"
)

// A node whose disk hangs still sends heartbeats, so the other nodes would wait for it. It therefore disconnects from them. They
// then elect another leader and use the second copy of its messages, as they do after a crash. A node whose disk is full does the
// same if the others can continue without it.

const (
	diskPoll = 250 * time.Millisecond
	// A node returns when its disk has responded for minDiskRest. The time doubles while the stalls keep coming back.
	minDiskRest = time.Second
	maxDiskRest = time.Minute
	// announceTimeout limits the wait for the other nodes. One that misses the announcement handles the stall like a netsplit.
	announceTimeout = 500 * time.Millisecond
	// reconnectTimeout is how long a returning node tries to reach another one before it serves clients alone.
	reconnectTimeout = 5 * time.Second
	// probeFile is written to find out whether a disk responds again, because a node without clients writes nothing else.
	probeFile = "probe.tmp"
)

var errAside = fmt.Errorf("%w: the disk of this node does not respond or is full", session.ErrNotReady)

// watchedDisk is the meta.Disk of a broker.
type watchedDisk struct {
	meta.Disk
	fs *stallfs.FS
	// unwritablePolls counts the polls in a row at which the metadata log could not be written, and other nodes could take over.
	unwritablePolls atomic.Int64
	// isStalled: an operation has been running, or unwritablePolls has been rising, for longer than disk.timeout.
	isStalled atomic.Bool
	// isSlow lasts from a stall until the node serves again, and isAside too if it refuses clients meanwhile.
	isSlow, isAside atomic.Bool
}

// FS implements meta.Disk.
func (d *watchedDisk) FS() vfs.FS { return d.fs }

// wrapDisk must be the first step of New.
func (b *Broker) wrapDisk() error {
	b.sys = new(*b.sys)
	b.disk = &watchedDisk{Disk: b.sys.Disk, fs: stallfs.Wrap(b.sys.Disk.FS())}
	b.sys.Disk = b.disk
	return nil
}

// watchDisk isolates the node when its disk stalls. It does not write, not even to the log, so it never waits for the disk.
func (b *Broker) watchDisk(ctx context.Context, stalled chan<- struct{}) {
	defer close(stalled)
	for cadence.Sleep(ctx, diskPoll) {
		polls := max(int64(b.disk.fs.Poll()), b.disk.unwritablePolls.Load())
		waited, limit := time.Duration(polls)*diskPoll, b.cfg.Duration("disk.timeout")
		b.disk.isStalled.Store(limit > 0 && waited >= limit)
		if !b.disk.isStalled.Load() {
			continue
		}
		b.disk.isSlow.Store(true)
		if len(b.meta.OmitWitnesses(b.port.Linked())) > 0 { // the clients of the only running node have nowhere else to go
			b.stepAside(ctx)
		}
		select {
		case stalled <- struct{}{}:
		default:
		}
	}
}

// watchLog is separate from watchDisk, because the state of the metadata log may be locked while its disk hangs.
func (b *Broker) watchLog(ctx context.Context) {
	for cadence.Sleep(ctx, diskPoll) {
		if b.meta.LogError() != nil && (b.disk.isAside.Load() || b.canOthersContinue()) {
			b.disk.unwritablePolls.Add(1)
		} else {
			b.disk.unwritablePolls.Store(0)
		}
	}
}

// canOthersContinue reports whether the linked nodes would serve clients without this one.
func (b *Broker) canOthersContinue() bool {
	linked, voters := b.port.Linked(), b.meta.Status().Voters
	votes := 0
	for _, node := range linked {
		if slices.Contains(voters, node) {
			votes++
		}
	}
	return votes > len(voters)/2 || len(linked) > 0 && b.settings.servesAlone()
}

func (b *Broker) stepAside(ctx context.Context) {
	b.disk.isAside.Store(true)
	ctx, cancel := context.WithTimeout(ctx, announceTimeout)
	defer cancel()
	b.cluster.Failover.StepAside(ctx)
	b.port.SetIsolated(true)
	b.sessions.EvictClients("the disk of the node does not respond or is full")
}

// handleStalls reports each stall, and puts the node back into service when the disk responds.
func (b *Broker) handleStalls(ctx context.Context, stalled <-chan struct{}) {
	stalls := b.metrics.Counter("disk_stalls", "Number of times that the disk did not respond within disk.timeout.")
	var rest time.Duration
	var returnedAt time.Time
	for range stalled {
		if !b.disk.isSlow.Load() {
			continue
		}
		stalls.Inc()
		if b.disk.unwritablePolls.Load() > 0 {
			b.log.Error("the disk cannot be written; this node leaves its clients to the other nodes until it can", "error", b.meta.LogError())
		} else {
			b.log.Error("the disk does not respond; this node is not ready until it does", "disk.timeout", b.cfg.Duration("disk.timeout"),
				"other_nodes_take_over", b.disk.isAside.Load())
		}
		if time.Since(returnedAt) > maxDiskRest {
			rest = 0
		}
		rest = backoff.Next(rest, minDiskRest, maxDiskRest)
		for !b.returnToService(ctx, rest) {
			if ctx.Err() != nil {
				return
			}
		}
		returnedAt = time.Now()
		b.log.Info("the disk responds again, and this node serves clients")
	}
}

// returnToService reports whether the disk has responded for the time rest, and until the node has caught up.
func (b *Broker) returnToService(ctx context.Context, rest time.Duration) bool {
	for began := time.Now(); time.Since(began) < rest; {
		if !cadence.Sleep(ctx, 2*diskPoll) || b.disk.isStalled.Load() || !b.probeDisk() {
			return false
		}
	}
	b.port.SetIsolated(false)
	began := time.Now()
	cadence.Await(ctx, diskPoll, func() bool {
		st := b.meta.Status()
		return !b.disk.isAside.Load() || b.disk.isStalled.Load() || st.IsConfirmed() || !st.Quorum && time.Since(began) > reconnectTimeout
	})
	if b.disk.isStalled.Load() {
		return false
	}
	b.cluster.Failover.Resume()
	b.disk.isAside.Store(false)
	b.disk.isSlow.Store(false)
	b.port.SetIsolated(false) // after a stall between two looks
	return true
}

// probeDisk reports whether writes to both directories return in time. An error is an answer too, and the stores handle those.
func (b *Broker) probeDisk() bool {
	began := time.Now()
	for _, dir := range []string{b.id.dir, b.cfg.String("message_store.directory")} {
		path := filepath.Join(dir, probeFile)
		_ = atomicfile.Replace(b.disk.fs, path, []byte{0})
		_ = b.disk.fs.Remove(path)
	}
	limit := b.cfg.Duration("disk.timeout")
	return limit == 0 || time.Since(began) < limit
}
