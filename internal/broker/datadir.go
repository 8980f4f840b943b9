package broker

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/broker/daemon"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/replica"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/legacy/upgrade"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// openData takes the data directory and opens the message store in it.
func (b *Broker) openData() (err error) {
	data := b.cfg.String("data_dir")
	lock, err := b.sys.LockDir(data)
	switch {
	case errors.Is(err, daemon.ErrLocked):
		return err
	case err != nil:
		return fmt.Errorf("data_dir = %s cannot be used: %w; set --data-dir or data_dir to a directory that this user can write to", data, err)
	}
	b.onClose(func() { _ = lock.Close() })
	b.markStopped(false)
	b.openLosses()
	b.openClock()
	if b.id, err = openIdentity(b.sys.Disk.FS(), data, len(seeds(b.cfg)) > 0, b.sys.DrawID); err != nil {
		return err
	}
	b.restoration = &restoration{log: b.log, id: b.id, name: b.name, runState: b.runState}
	mode, err := msgstore.ParseSyncMode(b.cfg.Enum("message_store.sync"))
	if err != nil {
		return err
	}
	b.waiting("opening the message store")
	b.store, err = msgstore.Open(msgstore.Config{
		Dir: b.cfg.String("message_store.directory"), Replacement: filepath.Join(replicasPath(b.cfg), replica.FetchedDir),
		FS: b.sys.Disk.FS(), CacheBytes: storeCache(b.cfg, b.memory.atStart), Sync: mode,
		Repairs:      &msgstore.Repairs{OnDamage: b.runState.reopenForRepair, OnLoss: b.restoration.markLoss, KeepBytes: b.cfg.Bytes("disk.max_damaged_bytes")},
		SyncInterval: b.cfg.Duration("message_store.sync_interval"), PendingBytes: b.memory.sizePendingWrites(),
		WindowBytes: b.memory.sizeWindow(), OpenFiles: b.limits.store, ContinuesLog: true,
		MinFreeBytes: minFreeBytes(b.cfg.Bytes("message_store.min_free_space")),
		Logger:       b.log.With("part", "msgstore"), Metrics: b.metrics,
	})
	if err != nil {
		return err
	}
	b.onClose(func() {
		if err := b.store.Close(); err != nil {
			b.log.Error("the message store did not close cleanly", "error", err)
		}
	})
	measureDisk(b.metrics, b.sys.Disk.FS(), b.cfg.String("message_store.directory"))
	if err := b.restoration.forgetStalePacketIDs(b.store); err != nil {
		return err
	}
	b.txns = txn.NewWithClock(b.store, b.clock)
	b.metrics.CounterFunc("queue_transactions",
		"Transactions that have read or changed the queues, the spool or the shared groups of the node.", b.txns.CountBegun)
	return nil
}

// measureDisk registers a metric for the use of the message store's disk, if the system provides
// it.
func measureDisk(r *metrics.Registry, disk vfs.FS, dir string) {
	usage := func() (vfs.DiskUsage, error) {
		return disk.GetDiskUsage(dir)
	}
	if _, err := usage(); err != nil {
		return
	}
	r.Gauge("disk_free_bytes", "Free space available to the broker on the disk that holds message_store.directory, in bytes.", func() int64 {
		du, _ := usage()
		return int64(du.AvailBytes)
	})
	r.Gauge("disk_size_bytes", "Size of the disk that holds message_store.directory, in bytes.", func() int64 {
		du, _ := usage()
		return int64(du.TotalBytes)
	})
}

// openStates reads the metadata and queues of the previous process, at the same time as they may be
// large.
func (b *Broker) openStates() error {
	b.waiting("reading the metadata and the queues")
	b.upgrader = &upgrader{live: b.live, log: b.log, waiting: b.waiting, sys: b.sys, losses: b.losses, id: b.id, port: b.port}
	b.openHooks()
	isOld, err := upgrade.IsNeeded(b.store)
	if isOld {
		err = b.openOldStates()
	} else if err == nil {
		queues := make(chan error, 1)
		go func() { queues <- b.openQueues() }()
		err = errors.Join(b.openMetadata(), <-queues)
	}
	b.onClose(func() { // after the queues, whose last writes are copied too
		if b.replica != nil {
			b.replica.Close()
		}
	})
	if b.queues != nil {
		b.onClose(b.queues.Close)
	}
	return err
}

// openQueues reads which sessions are on this node's disk.
func (b *Broker) openQueues() (err error) {
	b.queues, err = queue.New(queue.Config{
		Store: b.store, Losses: b.losses, Metrics: b.metrics, Logger: b.log.With("part", "queue"),
		Txns: b.txns, Budget: b.budget, Disk: &b.diskLimits, Settings: b.settings, Observer: queueObserver{b}, Tracer: b.sys.Tracer,
		OfflineRules: session.OfflineRules{Hooks: b.hooks, Source: offlineSource{b}},
		Cluster:      &b.late, Failover: &b.late, Upstream: &b.late,
	})
	return err
}

// metaDir is the subdirectory with the node id and the Raft state, so that they can only be deleted
// together.
const metaDir = "meta"

// identity identifies this process in the cluster.
type identity struct {
	fs          vfs.FS
	dir         string
	node        message.NodeID
	incarnation uint32
	seeking     bool // this node has seeds and has not found its cluster yet
}

// seekingFile lies in the metadata directory from a node's first start until it has a cluster.
const seekingFile = "seeking"

// unusedFile is in the metadata directory while a node without seeds is stopped, if it was alone and had stored nothing. The
// package starts such a node when it is installed. With seeds, it then searches for its cluster like a new node.
const unusedFile = "unused"

// openIdentity reads the node id of a data directory, or draws one for a new directory, and counts
// this start. An id without Raft state is not used again, because the node has lost its votes. A
// new node with seeds has no cluster yet.
func openIdentity(disk vfs.FS, data string, seeds bool, drawID func() uint64) (*identity, error) {
	seeds = seeds && !wasRemoved(disk, data) // otherwise the restart by a container runtime would undo the removal
	id := &identity{fs: disk, dir: filepath.Join(data, metaDir)}
	if err := atomicfile.MkdirAll(disk, id.dir, 0o750); err != nil {
		return nil, fmt.Errorf("creating the metadata directory: %w", err)
	}
	text, err := atomicfile.Read(disk, filepath.Join(id.dir, "node.id"))
	if err == nil && !meta.HasState(disk, id.dir) {
		err = fs.ErrNotExist
	}
	switch {
	case err == nil:
		if id.node, err = message.ParseNodeID(strings.TrimSpace(string(text))); err != nil {
			return nil, fmt.Errorf("%s is damaged: %w; write the id of this node into it (%s)", filepath.Join(id.dir, "node.id"), err,
				cmp.Or(meta.RecordedID(disk, id.dir), "see mqadmin cluster show --format api on another node"))
		}
	case errors.Is(err, fs.ErrNotExist):
		if drawID == nil {
			drawID = drawSystemID
		}
		id.node = message.NodeID(drawID() | 1)
		if seeds {
			if err := id.write(seekingFile, "cluster.seeds"); err != nil {
				return nil, err
			}
		}
		if err := id.write("node.id", id.node.String()); err != nil {
			return nil, err
		}
	default:
		return nil, fmt.Errorf("reading the node id: %w", err)
	}
	if err := id.takeUnusedMark(seeds); err != nil {
		return nil, err
	}
	if _, err := disk.Stat(filepath.Join(id.dir, seekingFile)); err == nil {
		if id.seeking = seeds; !seeds {
			if err := id.markClusterFound(); err != nil {
				return nil, err
			}
		}
	}
	last := 0
	if text, err := atomicfile.Read(disk, filepath.Join(id.dir, "incarnation")); err == nil {
		if last, err = strconv.Atoi(strings.TrimSpace(string(text))); err != nil {
			return nil, fmt.Errorf("%s is damaged: expected a number: %w; write a number into it that is higher than the number of "+
				"times that this node has started", filepath.Join(id.dir, "incarnation"), err)
		}
	} else if !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("reading the incarnation: %w", err)
	}
	return id, id.setIncarnation(uint32(last) + 1)
}

func drawSystemID() uint64 {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails
	return binary.BigEndian.Uint64(b[:])
}

// takeUnusedMark deletes unusedFile, because the node may now store something. With seeds, it turns the file into seekingFile.
func (id *identity) takeUnusedMark(seeds bool) (err error) {
	mark := filepath.Join(id.dir, unusedFile)
	switch {
	case !atomicfile.Exists(id.fs, mark):
		return nil
	case seeds:
		err = id.fs.Rename(mark, filepath.Join(id.dir, seekingFile))
	default:
		err = id.fs.Remove(mark)
	}
	if err == nil {
		err = atomicfile.SyncDir(id.fs, id.dir)
	}
	if err != nil {
		return fmt.Errorf("could not record that this node is in use: %w", err)
	}
	return nil
}

// markClusterFound records that this node has a cluster, so that it does not search for one at its next start.
func (id *identity) markClusterFound() error {
	err := id.fs.Remove(filepath.Join(id.dir, seekingFile))
	if err == nil {
		err = atomicfile.SyncDir(id.fs, id.dir)
	}
	if err != nil {
		return fmt.Errorf("could not record that this node has found its cluster: %w", err)
	}
	return nil
}

func (id *identity) setIncarnation(n uint32) error {
	id.incarnation = n
	return id.writeIncarnation(n)
}

// writeIncarnation makes the next start use an incarnation above n.
func (id *identity) writeIncarnation(n uint32) error {
	return id.write("incarnation", strconv.FormatUint(uint64(n), 10))
}

// write replaces a file of the metadata directory so that a crash leaves the
// old or the new content.
func (id *identity) write(name, text string) error {
	if err := atomicfile.Replace(id.fs, filepath.Join(id.dir, name), []byte(text+"\n")); err != nil {
		return fmt.Errorf("writing %s: %w", name, err)
	}
	return nil
}

// messageIDs hands out the ids of accepted messages.
type messageIDs struct {
	node        message.NodeID
	incarnation uint32
	sequence    atomic.Uint64
}

// next returns the first of n new ids with consecutive sequences.
func (m *messageIDs) next(n int) message.ID {
	return message.ID{Origin: m.node, Incarnation: m.incarnation, Sequence: m.sequence.Add(uint64(n)) - uint64(n) + 1}
}

// setAside makes the next start of a node that has left a fresh one.
func (id *identity) setAside() error {
	aside := id.dir + ".left-" + time.Now().UTC().Format("20060102T150405Z")
	if err := id.fs.Rename(id.dir, aside); err != nil {
		return fmt.Errorf("could not rename the metadata directory after leaving the cluster: %w", err)
	}
	return nil
}

const (
	// lossesFile is in the data directory.
	lossesFile = "losses"
	// saveLossesEvery limits the counts that a crash can lose. Nothing is written while they do not change.
	saveLossesEvery = 5 * time.Second
)

// openLosses restores the counts of lost messages, and saves them until the broker has closed everything that can add to them.
func (b *Broker) openLosses() {
	path := filepath.Join(b.cfg.String("data_dir"), lossesFile)
	log := slog.New(logging.LimitRepeated(b.log.With("file", path).Handler()))
	encoded, err := atomicfile.Read(b.sys.Disk.FS(), path)
	if err == nil {
		err = b.losses.Restore(encoded)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Warn("cannot read the earlier counts of lost messages; counting starts from zero", "error", err)
	}
	ctx, stop := context.WithCancel(context.Background())
	var saving sync.WaitGroup
	saving.Go(func() { saveLosses(ctx, path, log, b.losses, b.sys.Disk.FS()) })
	b.onClose(func() {
		stop()
		saving.Wait()
	})
}

// saveLosses writes the counts whenever they have changed, for the last time when ctx ends.
func saveLosses(ctx context.Context, path string, log *slog.Logger, losses *loss.Ledger, disk vfs.FS) {
	var saved uint64
	for isRunning := true; isRunning; {
		isRunning = cadence.Sleep(ctx, saveLossesEvery)
		changes := losses.Changes()
		if changes == saved {
			continue
		}
		encoded, err := losses.Encode()
		if err == nil {
			err = atomicfile.Replace(disk, path, encoded)
		}
		if err != nil {
			log.Warn("cannot save the counts of lost messages", "error", err)
			continue
		}
		saved = changes
	}
}
