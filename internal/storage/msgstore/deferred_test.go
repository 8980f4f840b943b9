package msgstore

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
)

// deferringLog defers every commit that it is offered.
type deferringLog struct{ recordingLog }

func (l *deferringLog) Defer(c Changes) bool {
	l.Append(c)
	return true
}

// deferral is a store whose last commit is deferred, and has deleted the first of two messages.
type deferral struct {
	*Store
	fs       *vfs.MemFS
	answered chan error
}

func (d *deferral) dequeueLazily(seq uint64) {
	b := d.NewBatch()
	b.Dequeue(sid("a"), seq)
	b.SetLazy()
	d.Submit(b, func(err error) { d.answered <- err })
	time.Sleep(lazyDelay)
	synctest.Wait()
}

func runDeferral(t *testing.T, name string, test func(*testing.T, *deferral)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			d := &deferral{fs: vfs.NewCrashableMem(), answered: make(chan error, 2)}
			d.Store = open(t, testConfig(d.fs))
			defer func() { closeStore(t, d.Store) }()
			d.SetLog(&deferringLog{})
			mustCommit(t, d.Store, func(b *Batch) {
				b.Enqueue(sid("a"), 1, msg(1, 10), Entry{QoS: 1})
				b.Enqueue(sid("a"), 2, msg(2, 10), Entry{QoS: 1})
			})
			if d.dequeueLazily(1); len(d.answered) > 0 {
				t.Fatal("a batch was answered before its fsync")
			}
			test(t, d)
		})
	})
}

// expectAfterCrash compares the queue on a disk that has kept a percentage of its unsynced data.
func (d *deferral) expectAfterCrash(t *testing.T, percent int, want ...uint64) {
	t.Helper()
	if err := atomicfile.SyncDir(d.fs, "/"); err != nil {
		t.Fatal(err)
	}
	s := open(t, testConfig(d.fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: percent, RNG: rand.New(rand.NewPCG(1, 0))})))
	defer closeStore(t, s)
	equal(t, seqs(t, s, sid("a")), want...)
}

func (d *deferral) reopen(t *testing.T) {
	closeStore(t, d.Store)
	d.Store = open(t, testConfig(d.fs))
}

func TestDeferredCommit(t *testing.T) {
	runDeferral(t, "outlives the process without an fsync", func(t *testing.T, d *deferral) {
		d.expectAfterCrash(t, 100, 2)
		d.expectAfterCrash(t, 0, 1, 2)
	})
	for name, end := range map[string]func(*testing.T, *deferral){
		"the next batch":      func(t *testing.T, d *deferral) { mustCommit(t, d.Store, func(*Batch) {}) },
		"the next lazy batch": func(_ *testing.T, d *deferral) { d.dequeueLazily(3) },
		"its time":            func(*testing.T, *deferral) { time.Sleep(maxDeferral) },
		"Close":               func(t *testing.T, d *deferral) { d.reopen(t) },
		"an I/O error": func(_ *testing.T, d *deferral) {
			d.Database().Fail(ErrUnavailable)
			time.Sleep(time.Minute)
		},
	} {
		runDeferral(t, "is durable after "+name, func(t *testing.T, d *deferral) {
			end(t, d)
			if synctest.Wait(); len(d.answered) == 0 {
				t.Error("the batch was not answered")
			}
			d.expectAfterCrash(t, 0, 2)
			mustAudit(t, d.Store)
		})
	}
	runDeferral(t, "is dropped together with the next commit", func(t *testing.T, d *deferral) {
		synced := d.Lineage().Position
		mustCommit(t, d.Store, func(b *Batch) { b.Enqueue(sid("a"), 3, msg(3, 10), Entry{QoS: 1}) })
		if err := d.DropTail(synced); err != nil {
			t.Fatal(err)
		}
		d.reopen(t)
		equal(t, seqs(t, d.Store, sid("a")), 1, 2)
	})
}
