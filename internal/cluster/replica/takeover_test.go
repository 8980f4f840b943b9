package replica

import (
	"log/slog"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/cluster/replica/protocol"
)

// The previous release writes the file of a fence with writeLogID, and reads it with readLogID.
func TestTakeoverOutlivesProcessesOfBothReleases(t *testing.T) {
	const log = 7
	stale := Takeover{Number: 3, Log: log, Basis: protocol.BasisStale}
	fetched := Takeover{Number: 3, Log: log, Basis: protocol.BasisFetched}
	earlier := Takeover{Number: 3, Log: 5, Basis: protocol.BasisCurrent}
	for name, c := range map[string]struct {
		stored Takeover
		// fenced is the log that the previous release has fenced afterwards.
		fenced     uint64
		want       Takeover
		wantFenced uint64
	}{
		"none":                   {},
		"this release":           {stored: stale, want: stale, wantFenced: log},
		"fetched by the primary": {stored: fetched, want: fetched},
		"previous release":       {fenced: log, want: Takeover{Number: 1, Log: log, Basis: protocol.BasisCurrent}, wantFenced: log},
		"after a rollback":       {stored: earlier, fenced: log, want: Takeover{Number: 4, Log: log, Basis: protocol.BasisCurrent}, wantFenced: log},
		"of an earlier log":      {stored: earlier, want: earlier, wantFenced: earlier.Log},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := &Config{FS: vfs.NewMem(), Dir: "replicas", Logger: slog.New(slog.DiscardHandler)}
			r, fencePath := &storedReplica{cfg: cfg, node: 2}, replicaPath(cfg, 2)+fencedSuffix
			err := cfg.FS.MkdirAll(cfg.Dir, 0o750)
			if err == nil && c.stored.Number != 0 {
				err = r.storeTakeover(c.stored)
			}
			if err == nil && c.fenced != 0 {
				err = writeLogID(cfg.FS, fencePath, c.fenced)
			}
			if err != nil {
				t.Fatal(err)
			}
			if got, err := r.loadTakeover(log); got.Takeover != c.want || err != nil {
				t.Errorf("loaded %+v, %v; want %+v", got.Takeover, err, c.want)
			}
			if got := readLogID(cfg.FS, fencePath); got != c.wantFenced {
				t.Errorf("the previous release reads the log %d, want %d", got, c.wantFenced)
			}
		})
	}
}
