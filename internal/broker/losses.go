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
	"github.com/mqadmin/mqadmin/internal/observe/logging"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
)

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
