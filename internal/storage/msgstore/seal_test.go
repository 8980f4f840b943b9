package msgstore

import (
	"errors"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/go-cmp/cmp"
)

// TestReplicaFollowsAcrossSeals compares key by key after each restart. The replica gets only one checkpoint.
func TestReplicaFollowsAcrossSeals(t *testing.T) {
	fs, log := vfs.NewMem(), &recordingLog{}
	cfg := testConfig(fs)
	cfg.ContinuesLog = true
	s := open(t, cfg)
	s.SetLog(log)
	mustCommit(t, s, func(*Batch) {})
	r := openTestReplica(t, fs, s)
	rng, m := rand.New(rand.NewPCG(1, 0)), newModel()
	var next uint64
	write := func() {
		for range 50 {
			mustCommit(t, s, func(b *Batch) { m.step(rng, b, &next) })
		}
	}
	follow := func(wantSealed bool) {
		t.Helper()
		if err := r.Apply(log.changes, Progress{Log: 1}); err != nil {
			t.Fatal(err)
		}
		log.changes = nil
		if isSealed, err := r.IsSealed(); isSealed != wantSealed || err != nil {
			t.Fatalf("IsSealed returns %v, %v", isSealed, err)
		}
	}
	for range 5 {
		write()
		follow(false)
		if err := s.Seal(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := s.CommitAndWait(t.Context(), s.NewBatch()); !errors.Is(err, ErrClosed) {
			t.Fatalf("a batch after the seal ends with %v", err)
		}
		follow(true)
		if diff := cmp.Diff(dumpRecords(t, s.in.db), dumpRecords(t, r.db)); diff != "" {
			t.Fatalf("(-original +replica):\n%s", diff)
		}
		closeStore(t, s)
		if s = open(t, cfg); s.SealedAt() != r.Position() {
			t.Fatalf("the store was sealed at %d, and the replica is at %d", s.SealedAt(), r.Position())
		}
		write() // before the store has its Log
		s.SetLog(log)
	}
	closeStore(t, s)
	if s = open(t, cfg); s.SealedAt() != 0 {
		t.Error("the seal has outlived writes that the replica lacks")
	}
	closeStore(t, s)
}
