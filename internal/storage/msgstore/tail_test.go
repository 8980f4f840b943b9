package msgstore

import (
	"errors"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// TestReplaceTail compares key by key after a tail was dropped and the log has continued.
func TestReplaceTail(t *testing.T) { forBothPaths(t, testReplaceTail) }

func testReplaceTail(t *testing.T, hasJournal bool) {
	var replaced [2]int // by ReplaceTail and by DropTail
	for seed := range uint64(20) {
		fs, log := vfs.NewMem(), &recordingLog{}
		cfg := testConfig(fs)
		cfg.ContinuesLog = true
		s := open(t, cfg)
		usePath(t, s, hasJournal)
		s.SetLog(log)
		w := workload{rng: rand.New(rand.NewPCG(seed, 0))}
		for range 20 {
			mustCommit(t, s, w.drawBatch())
		}
		waitPurged(t, s)
		mustCommit(t, s, func(*Batch) {})
		r := openTestReplica(t, fs, s)
		mustCommit(t, s, func(b *Batch) { b.Enqueue(sid("tail"), 1, msg(1<<20, 10), Entry{QoS: 1}) })
		tail, err := r.ReadTail()
		if seed%2 == 0 {
			err = firstError(err, s.ReplaceTail(tail))
		} else {
			err = s.DropTail(r.Position())
		}
		if err != nil && !errors.Is(err, ErrOtherBase) {
			t.Fatal(err)
		}
		closeStore(t, s)
		if s = open(t, cfg); (s.OpenedAt() == r.Position()) != (err == nil) {
			t.Fatalf("seed %d: positions %d and %d after the result %v", seed, s.OpenedAt(), r.Position(), err)
		}
		if err == nil {
			replaced[seed%2]++
			log.changes = nil
			s.SetLog(log)
			mustCommit(t, s, func(b *Batch) { b.PutMeta("causes a flush", make([]byte, 1<<20)) })
			if err := r.Apply(log.changes, Progress{Log: 1}); err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
			expectEqual(t, fs, s, r, w.next)
		}
		closeStore(t, s)
	}
	if replaced != [2]int{10, 10} {
		t.Errorf("only %v tails were replaced", replaced)
	}
}

// After a power failure, the replica may have commits that the store has lost.
func TestStoreFetchesTheCommitsThatItLacks(t *testing.T) {
	fs, log := vfs.NewCrashableMem(), &recordingLog{}
	c := testConfig(fs)
	c.ContinuesLog = true
	s := open(t, c)
	s.SetLog(log)
	w := workload{rng: rand.New(rand.NewPCG(1, 0))}
	for range 20 {
		mustCommit(t, s, w.drawBatch())
	}
	r := openTestReplica(t, fs, s)
	c.FS = fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: w.rng})
	for range 2 {
		mustCommit(t, s, w.drawBatch())
	}
	defer closeStore(t, s)
	err := r.Apply(log.changes, Progress{Log: 1})
	tail, readErr := r.ReadTail()
	behind := open(t, c)
	mustCommit(t, behind, func(b *Batch) { b.PutNote(sid("c0"), 99, []byte{1}) })
	if err := errors.Join(err, readErr, behind.ReplaceTail(tail), behind.Close()); err != nil {
		t.Fatal(err)
	}
	behind = open(t, c)
	defer closeStore(t, behind)
	if diff := cmp.Diff(describeContent(t, s, w.next), describeContent(t, behind, w.next)); diff != "" || behind.OpenedAt() != r.Position() {
		t.Errorf("positions %d and %d (-original +repaired):\n%s", r.Position(), behind.OpenedAt(), diff)
	}
}

func TestCommitInATableCannotBeDropped(t *testing.T) {
	s := openMem(t)
	s.SetLog(&recordingLog{})
	mustCommit(t, s, func(*Batch) {})
	before := s.Lineage().Position
	mustCommit(t, s, func(b *Batch) { b.PutMeta("key", []byte("value")) })
	if err := firstError(s.Database().FlushAndWait(t.Context()), s.DropTail(before)); !errors.Is(err, ErrOtherBase) {
		t.Errorf("DropTail returns %v", err)
	}
}

func TestWritesOutsideACommitHaveNoPosition(t *testing.T) {
	cfg := testConfig(vfs.NewMem())
	cfg.ContinuesLog = true
	s := open(t, cfg)
	s.SetLog(&recordingLog{})
	for _, hasPosition := range []bool{true, false} { // the second opening has no Log
		mustCommit(t, s, func(b *Batch) { b.PutMeta("key", []byte("value")) })
		closeStore(t, s)
		if s = open(t, cfg); (s.OpenedAt() != 0) != hasPosition {
			t.Errorf("the store was opened at %d", s.OpenedAt())
		}
	}
	closeStore(t, s)
}

// A replica that named no store made its holder tell the owner that the owner's store was outdated.
func TestFailedReadLeavesTheReplicaAsItWas(t *testing.T) {
	var disk faulty
	fs := disk.wrap(vfs.NewMem())
	s := open(t, testConfig(fs))
	defer func() { _ = s.Close() }()
	usePath(t, s, false)
	s.SetLog(&recordingLog{})
	mustCommit(t, s, func(b *Batch) { b.PutNote(message.SessionID{ClientID: "c"}, 0, []byte("note")) })
	r := openTestReplica(t, fs, s)
	if err := r.db.Flush(); err != nil {
		t.Fatal(err)
	}
	want := r.summary.lineage
	disk.set(func(op errorfs.Op) bool { return strings.HasSuffix(op.Path, ".sst") })
	r.cache.Reserve(replicaCacheBytes)() // empties the cache
	if _, err := r.ReadTail(); err == nil {
		t.Fatal("the tail was read from a disk that fails")
	}
	if r.summary.lineage != want {
		t.Errorf("the replica has the lineage %+v, want %+v", r.summary.lineage, want)
	}
}
