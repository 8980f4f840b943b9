package broker

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sync/errgroup"

	"github.com/mqadmin/mqadmin/internal/base/backoff"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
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

// diskGuard takes the node out of service while its disk stalls.
type diskGuard struct {
	cfg      *config.Config
	log      *logging.Logger
	disk     *watchedDisk
	metrics  *metrics.Registry
	id       *identity
	port     *peer.Port
	meta     *meta.Store
	sessions *session.Manager
	cluster  *cluster.Cluster
	settings *liveSettings
}

// start runs the guard until ctx ends.
func (g *diskGuard) start(ctx context.Context, group *errgroup.Group) {
	stalled := make(chan struct{}, 1)
	group.Go(func() error { g.watchDisk(ctx, stalled); return nil })
	group.Go(func() error { g.watchLog(ctx); return nil })
	group.Go(func() error { g.handleStalls(ctx, stalled); return nil })
}

// watchDisk isolates the node when its disk stalls. It does not write, not even to the log, so it never waits for the disk.
func (g *diskGuard) watchDisk(ctx context.Context, stalled chan<- struct{}) {
	defer close(stalled)
	for cadence.Sleep(ctx, diskPoll) {
		polls := max(int64(g.disk.fs.Poll()), g.disk.unwritablePolls.Load())
		waited, limit := time.Duration(polls)*diskPoll, g.cfg.Duration("disk.timeout")
		g.disk.isStalled.Store(limit > 0 && waited >= limit)
		if !g.disk.isStalled.Load() {
			continue
		}
		g.disk.isSlow.Store(true)
		if len(g.meta.OmitWitnesses(g.port.Linked())) > 0 { // the clients of the only running node have nowhere else to go
			g.stepAside(ctx)
		}
		select {
		case stalled <- struct{}{}:
		default:
		}
	}
}

// watchLog is separate from watchDisk, because the state of the metadata log may be locked while its disk hangs.
func (g *diskGuard) watchLog(ctx context.Context) {
	for cadence.Sleep(ctx, diskPoll) {
		if g.meta.LogError() != nil && (g.disk.isAside.Load() || g.canOthersContinue()) {
			g.disk.unwritablePolls.Add(1)
		} else {
			g.disk.unwritablePolls.Store(0)
		}
	}
}

// canOthersContinue reports whether the linked nodes would serve clients without this one.
func (g *diskGuard) canOthersContinue() bool {
	linked, voters := g.port.Linked(), g.meta.Status().Voters
	votes := 0
	for _, node := range linked {
		if slices.Contains(voters, node) {
			votes++
		}
	}
	return votes > len(voters)/2 || len(linked) > 0 && g.settings.servesAlone()
}

func (g *diskGuard) stepAside(ctx context.Context) {
	g.disk.isAside.Store(true)
	ctx, cancel := context.WithTimeout(ctx, announceTimeout)
	defer cancel()
	g.cluster.Failover.StepAside(ctx)
	g.port.SetIsolated(true)
	g.sessions.EvictClients("the disk of the node does not respond or is full")
}

// handleStalls reports each stall, and puts the node back into service when the disk responds.
func (g *diskGuard) handleStalls(ctx context.Context, stalled <-chan struct{}) {
	stalls := g.metrics.Counter("disk_stalls", "Number of times that the disk did not respond within disk.timeout.")
	var rest time.Duration
	var returnedAt time.Time
	for range stalled {
		if !g.disk.isSlow.Load() {
			continue
		}
		stalls.Inc()
		if g.disk.unwritablePolls.Load() > 0 {
			g.log.Error("the disk cannot be written; this node leaves its clients to the other nodes until it can", "error", g.meta.LogError())
		} else {
			g.log.Error("the disk does not respond; this node is not ready until it does", "disk.timeout", g.cfg.Duration("disk.timeout"),
				"other_nodes_take_over", g.disk.isAside.Load())
		}
		if time.Since(returnedAt) > maxDiskRest {
			rest = 0
		}
		rest = backoff.Next(rest, minDiskRest, maxDiskRest)
		for !g.returnToService(ctx, rest) {
			if ctx.Err() != nil {
				return
			}
		}
		returnedAt = time.Now()
		g.log.Info("the disk responds again, and this node serves clients")
	}
}

// returnToService reports whether the disk has responded for the time rest, and until the node has caught up.
func (g *diskGuard) returnToService(ctx context.Context, rest time.Duration) bool {
	for began := time.Now(); time.Since(began) < rest; {
		if !cadence.Sleep(ctx, 2*diskPoll) || g.disk.isStalled.Load() || !g.probeDisk() {
			return false
		}
	}
	g.port.SetIsolated(false)
	began := time.Now()
	cadence.Await(ctx, diskPoll, func() bool {
		st := g.meta.Status()
		return !g.disk.isAside.Load() || g.disk.isStalled.Load() || st.IsConfirmed() || !st.Quorum && time.Since(began) > reconnectTimeout
	})
	if g.disk.isStalled.Load() {
		return false
	}
	g.cluster.Failover.Resume()
	g.disk.isAside.Store(false)
	g.disk.isSlow.Store(false)
	g.port.SetIsolated(false) // after a stall between two looks
	return true
}

// probeDisk reports whether writes to both directories return in time. An error is an answer too, and the stores handle those.
func (g *diskGuard) probeDisk() bool {
	began := time.Now()
	for _, dir := range []string{g.id.dir, g.cfg.String("message_store.directory")} {
		path := filepath.Join(dir, probeFile)
		_ = atomicfile.Replace(g.disk.fs, path, []byte{0})
		_ = g.disk.fs.Remove(path)
	}
	limit := g.cfg.Duration("disk.timeout")
	return limit == 0 || time.Since(began) < limit
}
