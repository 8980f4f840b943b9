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
func TestReplaceTail(t *testing.T) {
	var replaced [2]int // by ReplaceTail and by DropTail
	for seed := range uint64(20) {
		fs, log := vfs.NewMem(), &recordingLog{}
		cfg := testConfig(fs)
		cfg.ContinuesLog = true
		s := open(t, cfg)
		s.SetLog(log)
		rng, m := rand.New(rand.NewPCG(seed, 0)), newModel()
		var next uint64
		for range 20 {
			commit(t, s, func(b *Batch) { m.step(rng, b, &next) })
		}
		waitPurged(t, s)
		commit(t, s, func(*Batch) {})
		r := openTestReplica(t, fs, s)
		commit(t, s, func(b *Batch) { b.Enqueue(sid("tail"), 1, msg(1<<20, 10), Entry{QoS: 1}) })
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
			commit(t, s, func(b *Batch) { b.PutMeta("causes a flush", make([]byte, 1<<20)) })
			err := r.Apply(log.changes, Progress{Log: 1})
			if diff := cmp.Diff(dumpRecords(t, s.in.db), dumpRecords(t, r.db)); diff != "" || err != nil {
				t.Errorf("seed %d: %v (-original +replica):\n%s", seed, err, diff)
			}
		}
		closeStore(t, s)
	}
	if replaced != [2]int{10, 10} {
		t.Errorf("only %v tails were replaced", replaced)
	}
}

func TestWritesOutsideAGroupHaveNoPosition(t *testing.T) {
	cfg := testConfig(vfs.NewMem())
	cfg.ContinuesLog = true
	s := open(t, cfg)
	s.SetLog(&recordingLog{})
	for _, hasPosition := range []bool{true, false} { // the second opening has no Log
		commit(t, s, func(b *Batch) { b.PutMeta("key", []byte("value")) })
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
	s.SetLog(&recordingLog{})
	commit(t, s, func(b *Batch) { b.PutNote(message.SessionID{ClientID: "c"}, 0, []byte("note")) })
	r := openTestReplica(t, fs, s)
	if err := r.db.Flush(); err != nil {
		t.Fatal(err)
	}
	want := r.lineage
	disk.set(func(op errorfs.Op) bool { return strings.HasSuffix(op.Path, ".sst") })
	r.cache.Reserve(replicaCacheBytes)() // empties the cache
	if _, err := r.ReadTail(); err == nil {
		t.Fatal("the tail was read from a disk that fails")
	}
	if r.lineage != want {
		t.Errorf("the replica has the lineage %+v, want %+v", r.lineage, want)
	}
}
