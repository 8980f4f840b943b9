package broker

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"path/filepath"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/steady"
	"github.com/mqadmin/mqadmin/internal/cluster"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
)

const (
	// clockFile is in the data directory.
	clockFile = "clock"
	// checkClockEvery is the time after which a step of the wall clock is noticed and saved.
	checkClockEvery = time.Second
	// saveClockEvery limits the time that a crash can take from the clock, if the wall clock is behind at the next start.
	saveClockEvery = time.Minute
	// compareClocksEvery is short enough for clocks that drift apart without NTP.
	compareClocksEvery = 10 * time.Minute
	// clockTimeout limits the wait for the clock of another member at the start.
	clockTimeout = 2 * time.Second
)

// clockKeeper carries the steady clock of a node from one process to the next.
type clockKeeper struct {
	clock *steady.Clock
	disk  vfs.FS
	path  string
	log   *slog.Logger
	saved steady.Record
}

// openClock continues the steady clock of the previous process.
func (b *Broker) openClock() {
	k := &clockKeeper{disk: b.sys.Disk.FS(), path: filepath.Join(b.cfg.String("data_dir"), clockFile)}
	k.log = slog.New(logging.LimitRepeated(b.log.With("file", k.path).Handler()))
	encoded, err := atomicfile.Read(b.sys.Disk.FS(), k.path)
	if err == nil {
		k.saved, err = steady.DecodeRecord(encoded)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		k.log.Warn("cannot read the time at which this node stopped; expiry continues from the system clock", "error", err)
	}
	k.clock = steady.New(k.saved, b.sys.WallClock, b.log.With("part", "clock"))
	b.clock, b.clockKeeper = k.clock, k
}

// confirm gives the other members the chance to tell this node how long it was down. Nothing may expire before it returns.
func (k *clockKeeper) confirm(ctx context.Context, metadata *meta.Store, c *cluster.Cluster) (waited time.Duration) {
	clock, began := k.clock, time.Now()
	defer clock.Confirm()
	if clock.IsConfirmed() || len(metadata.Members()) <= 1 {
		return 0
	}
	ctx, cancel := context.WithTimeout(ctx, clockTimeout)
	var comparing sync.WaitGroup
	comparing.Go(func() {
		defer cancel()
		c.CompareClocks(ctx)
	})
	for !clock.IsConfirmed() && cadence.Pause(ctx, time.Millisecond) {
	}
	cancel()
	comparing.Wait()
	return time.Since(began)
}

// watch notices steps of the wall clock, and saves the clock after each change, for the last time when ctx ends.
func (k *clockKeeper) watch(ctx context.Context) {
	k.save(k.clock.Record())
	for isRunning := true; isRunning; {
		isRunning = cadence.Sleep(ctx, checkClockEvery)
		k.clock.Check()
		r := k.clock.Record()
		hasChanged := r.WallAhead != k.saved.WallAhead || r.Origin != k.saved.Origin || r.SetBack != k.saved.SetBack
		if hasChanged || !isRunning || r.Time.Sub(k.saved.Time) >= saveClockEvery {
			k.save(r)
		}
	}
}

func (k *clockKeeper) save(r steady.Record) {
	if err := atomicfile.Replace(k.disk, k.path, r.Encode()); err != nil {
		k.log.Warn("cannot save the time; if the system clock is set, data can expire at the wrong time after a restart", "error", err)
		return
	}
	k.saved = r
}

// compare keeps the clocks of the members equal. A node whose clock has taken the time of one member passes it on to the others.
func (k *clockKeeper) compare(ctx context.Context, port *peer.Port) {
	last, comparedAt := k.clock.Read(), time.Now()
	for cadence.Sleep(ctx, checkClockEvery) {
		r := k.clock.Read()
		if r.Origin != last.Origin || r.SetBack != last.SetBack || time.Since(comparedAt) >= compareClocksEvery {
			last, comparedAt = r, time.Now()
			port.CompareClocks(ctx)
		}
	}
}
