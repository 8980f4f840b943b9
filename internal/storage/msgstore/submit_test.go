package msgstore

import (
	"errors"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// Once a batch has succeeded, all earlier submitted ones are on the disk in their order, whichever of them have failed.
func TestSubmittedBatchesSurviveDiskFailures(t *testing.T) {
	for seed := range uint64(10) {
		synctest.Test(t, func(t *testing.T) {
			var disk faulty
			fs, rng, m := vfs.NewCrashableMem(), rand.New(rand.NewPCG(seed, 1)), newModel()
			s := open(t, testConfig(disk.wrap(fs)))
			defer closeStore(t, s)
			var next uint64
			for range 3 {
				var writes atomic.Int64
				writes.Store(rng.Int64N(6))
				disk.set(func(op errorfs.Op) bool { return isWrite(op) && writes.Add(-1) < 0 })
				for range 30 {
					b := s.NewBatch()
					m.step(rng, b, &next)
					s.Submit(b, func(error) {})
					time.Sleep(time.Duration(rng.IntN(2)) * DefaultRetryInterval)
				}
				if err := s.Admit(); !errors.Is(err, ErrUnavailable) {
					t.Errorf("seed %d: Admit returned %v", seed, err)
				}
				writes.Store(rng.Int64N(60)) // the next attempt may fail during the replay
				time.Sleep(maxBackoff * DefaultRetryInterval)
				disk.clear()
				for commitErr(s, func(*Batch) {}) != nil {
					time.Sleep(DefaultRetryInterval)
				}
				crashed := open(t, testConfig(fs.CrashClone(vfs.CrashCloneCfg{})))
				if err := errors.Join(m.matches(s), m.matches(crashed), audit(crashed)); err != nil {
					t.Errorf("seed %d: %v", seed, err)
				}
				closeStore(t, crashed)
			}
		})
	}
}
