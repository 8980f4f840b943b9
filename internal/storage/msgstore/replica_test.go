package msgstore

import (
	"errors"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
	"github.com/mqadmin/mqadmin/internal/test/faultfs"
)

// recordingLog keeps the changes of a store. The test reads it only while no batch is pending.
type recordingLog struct {
	changes []Changes
	refuses bool
	result  error
}

func (l *recordingLog) Begin() (Position, bool)      { return 0, l.refuses }
func (l *recordingLog) Append(c Changes)             { l.changes = append(l.changes, c) }
func (l *recordingLog) Await(Position, func()) error { return l.result }

func dumpRecords(t *testing.T, db pebble.Reader) map[string]string {
	t.Helper()
	all := map[string]string{}
	if err := each(pebbledb.Direct{Reader: db}, nil, nil, func(key, v []byte) (bool, error) { all[string(key)] = string(v); return true, nil }); err != nil {
		t.Fatal(err)
	}
	delete(all, string(appendName(nil, keyStore, storeProgress)))
	if all[journalMarkKey] != "" { // this record is only a hint then
		delete(all, string(keyStore)+storeLineage)
	}
	return all
}

func openTestReplica(t *testing.T, fs vfs.FS, s *Store) *Replica {
	t.Helper()
	if err := s.Checkpoint("replica"); err != nil {
		t.Fatal(err)
	}
	r, err := OpenReplica(fs, "replica", slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Close)
	return r
}

// expectEqual compares a store with its replica key by key, and by what a checkpoint of the replica shows as a store.
func expectEqual(t *testing.T, fs vfs.FS, s *Store, r *Replica, messages uint64) {
	t.Helper()
	want, got := dumpRecords(t, s.in.db), dumpRecords(t, r.db)
	if !maps.Equal(want, got) || r.Position() != s.Lineage().Position || !r.IsComplete() {
		t.Fatalf("positions %d and %d (-original +replica):\n%s", s.Lineage().Position, r.Position(), cmp.Diff(want, got))
	}
	c := testConfig(fs)
	c.Dir = "stand-in"
	if err := errors.Join(fs.RemoveAll(c.Dir), r.Checkpoint(c.Dir)); err != nil {
		t.Fatal(err)
	}
	standIn := open(t, c)
	defer closeStore(t, standIn)
	if diff := cmp.Diff(describeContent(t, s, messages), describeContent(t, standIn, messages)); diff != "" {
		t.Fatalf("(-original +stand-in):\n%s", diff)
	}
}

// TestReplicaEqualsItsOriginal takes the checkpoint while batches are being written. The store has a journal, or the former write
// path, or changes to the journal before or after the checkpoint.
func TestReplicaEqualsItsOriginal(t *testing.T) {
	for seed := range *seeds / 10 {
		fs, log := vfs.NewMem(), &recordingLog{}
		c := testConfig(fs)
		c.WindowBytes = []int64{8 << 10, 64 << 10, 0}[seed%3]
		s := open(t, c)
		usePath(t, s, seed%4 == 0)
		w := workload{rng: rand.New(rand.NewPCG(seed, 0))}
		write := func(batches int, beginsJournal bool) {
			for i := range batches {
				if beginsJournal && i == batches/2 {
					s.UseJournal(true)
				}
				b := s.NewBatch()
				w.drawBatch()(b)
				if s.Commit(b, nil); w.rng.IntN(8) == 0 {
					mustCommit(t, s, func(*Batch) {})
				}
			}
		}
		write(30, false)
		mustCommit(t, s, func(*Batch) {})
		s.SetLog(log)
		mustCommit(t, s, func(*Batch) {})
		write(100, seed%4 == 1)
		r := openTestReplica(t, fs, s)
		write(100, seed%4 == 2)
		waitPurged(t, s)
		mustCommit(t, s, func(*Batch) {}) // carries the writes of the purge
		for part := range slices.Chunk(log.changes, 3) {
			if err := r.Apply(part, Progress{Log: 1}); err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
		}
		expectEqual(t, fs, s, r, w.next)
		closeStore(t, s)
	}
}

// A takeover uses the replica as it is, so a power failure must leave it at the end of a commit that has the right progress.
func TestReplicaSurvivesPowerFailure(t *testing.T) {
	for seed := range *seeds / 10 {
		mem, log := vfs.NewCrashableMem(), &recordingLog{}
		rng := rand.New(rand.NewPCG(seed, 0))
		var images []*vfs.MemFS
		var mu sync.Mutex
		var isApplying atomic.Bool
		fs := faultfs.Wrap(mem, func(op errorfs.Op) error {
			if mu.Lock(); isApplying.Load() && isWrite(op) && rng.IntN(60) == 0 {
				images = append(images, mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50, RNG: rng}))
			}
			mu.Unlock()
			return nil
		})
		c := testConfig(fs)
		c.WindowBytes = 16 << 10
		s := open(t, c)
		usePath(t, s, seed%2 == 0)
		s.SetLog(log)
		mustCommit(t, s, func(*Batch) {})
		r := openTestReplica(t, fs, s)
		r.ShareDisk(s)
		w := workload{rng: rand.New(rand.NewPCG(seed, 1))}
		contents := map[Position][]string{r.Position(): describeContent(t, s, 100)}
		for i := range 60 {
			mustCommit(t, s, w.drawBatch())
			contents[s.Lineage().Position] = describeContent(t, s, 100)
			if i == 20 {
				s.pathRequest.Store(int32(requestJournal))
			}
		}
		closeStore(t, s)
		err := atomicfile.SyncDir(mem, "/")
		isApplying.Store(true)
		for i := 1; i < len(log.changes); i += 3 {
			err = errors.Join(err, r.Apply(log.changes[i:i+3], Progress{Log: 1, Index: uint64(log.changes[i+2].Position())}))
		}
		if isApplying.Store(false); err != nil {
			t.Fatal(err)
		}
		mu.Lock()
		taken := images
		mu.Unlock()
		for _, image := range taken {
			expectEndOfCommit(t, image, contents)
		}
	}
}

func expectEndOfCommit(t *testing.T, image vfs.FS, contents map[Position][]string) {
	t.Helper()
	r, err := OpenReplica(image, "replica", slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	position, progress, isComplete := r.Position(), r.Progress(), r.IsComplete()
	r.Close()
	c := testConfig(image)
	c.Dir = "replica"
	s := open(t, c)
	defer closeStore(t, s)
	if diff := cmp.Diff(contents[position], describeContent(t, s, 100)); diff != "" || !isComplete || progress.Index > uint64(position) {
		t.Fatalf("at position %d with %+v, complete %v (-original +replica):\n%s", position, progress, isComplete, diff)
	}
}

func TestReplicaRefusesTheChangesOfAnotherJournal(t *testing.T) {
	fs, log := vfs.NewMem(), &recordingLog{}
	s := open(t, testConfig(fs))
	defer closeStore(t, s)
	s.SetLog(log)
	mustCommit(t, s, func(b *Batch) { b.PutMeta("k", []byte("first")) })
	r := openTestReplica(t, fs, s)
	first := log.changes[0]
	repeated := appendNumbers(slices.Clone(first[:len(first)-changesTrailer]), uint64(r.Position())+1, uint64(r.Position()), 0)
	if err := r.Apply([]Changes{repeated}, Progress{}); !errors.Is(err, ErrOtherJournal) || r.Position() != first.Position() {
		t.Errorf("got %v at position %d", err, r.Position())
	}
}

func TestReplicaRefusesAGap(t *testing.T) {
	fs, log := vfs.NewMem(), &recordingLog{}
	s := open(t, testConfig(fs))
	defer closeStore(t, s)
	s.SetLog(log)
	mustCommit(t, s, func(*Batch) {})
	r := openTestReplica(t, fs, s)
	for seq := range uint64(2) {
		mustCommit(t, s, func(b *Batch) { b.Enqueue(sid("a"), seq+1, msg(seq+1, 10), Entry{QoS: 1}) })
	}
	if err := r.Apply(log.changes[2:], Progress{}); err == nil || r.Position() != log.changes[0].Position() {
		t.Errorf("got %v at position %d", err, r.Position())
	}
}

// TestPositionsOfRecords: a message keeps the position at which it was queued, and positions grow across a restart without a log.
func TestPositionsOfRecords(t *testing.T) {
	fs := vfs.NewMem()
	s := open(t, testConfig(fs))
	enqueue := func(seq uint64) {
		mustCommit(t, s, func(b *Batch) { b.Enqueue(sid("a"), seq, msg(seq, 10), Entry{QoS: 1}) })
	}
	enqueue(1)
	s.SetLog(&recordingLog{})
	enqueue(2)
	before := s.Lineage()
	mustCommit(t, s, func(b *Batch) {
		b.SetEntry(sid("a"), 2, Entry{QoS: 1, State: Sent, PacketID: 1})
		b.Reinsert(sid("b"), Stored{Seq: 1, Message: msg(9, 0), Position: 5})
	})
	closeStore(t, s)
	s = open(t, testConfig(fs))
	defer closeStore(t, s)
	enqueue(3)
	list, err := s.ReadQueue(sid("a"), 0, 10)
	moved, _ := s.ReadQueue(sid("b"), 0, 1)
	if err != nil || len(list) != 3 || list[0].Position != 0 || list[1].Position != before.Position || list[2].Position <= before.Position+1+1 ||
		moved[0].Position != 5 || s.Lineage().Store != before.Store {
		t.Errorf("after position %d the queue has %+v and %+v: %v", before.Position, list, moved, err)
	}
}

func TestOnlyMessagesAreRefusedWithoutCopy(t *testing.T) {
	s := openMem(t)
	for _, log := range []*recordingLog{{refuses: true}, {result: ErrNoCopy}} {
		s.SetLog(log)
		if err := commitErr(s, func(b *Batch) { b.Enqueue(sid("a"), 1, msg(1, 10), Entry{QoS: 1}) }); !errors.Is(err, ErrUnavailable) {
			t.Errorf("a message got %v", err)
		}
		mustCommit(t, s, func(b *Batch) { b.Dequeue(sid("a"), 1) })
	}
}

func TestReplicaThatBecomesAStoreForgetsItsProgress(t *testing.T) {
	fs := vfs.NewMem()
	s := open(t, testConfig(fs))
	defer closeStore(t, s)
	s.SetLog(&recordingLog{})
	mustCommit(t, s, func(*Batch) {})
	r := openTestReplica(t, fs, s)
	if err := errors.Join(r.Apply(nil, Progress{Log: 1}), r.MarkComplete()); err != nil {
		t.Fatal(err)
	}
	if err := r.Checkpoint("again"); err != nil {
		t.Fatal(err)
	}
	again, err := OpenReplica(fs, "again", slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	defer again.Close()
	if p := again.Progress(); p != (Progress{}) {
		t.Errorf("the progress is %+v, want none", p)
	}
}
