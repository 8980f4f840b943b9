package msgstore

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
)

func TestFailedBatchLeavesItsCommitIntact(t *testing.T) {
	s := openMem(t)
	pause, err := s.Pause(t.Context(), time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	results := make(chan error, 3)
	for i, name := range []string{"a", "b", "c"} {
		b := s.NewBatch()
		b.Enqueue(sid(name), 1, msg(1, 500), Entry{QoS: 1})
		if i == 1 {
			b.PutRecord(appendSessionKey(nil, keyHeader, sid("bad")), []byte{0})
			b.Dequeue(sid("bad"), 1)
		}
		s.Commit(b, func(err error) { results <- err })
	}
	pause.Close()
	if a, b, c := <-results, <-results, <-results; a != nil || !errors.Is(b, ErrCorrupt) || c != nil {
		t.Errorf("results: %v, %v, %v", a, b, c)
	}
	equal(t, seqs(t, s, sid("a")), 1)
	equal(t, seqs(t, s, sid("b")))
	equal(t, seqs(t, s, sid("c")), 1)
	mustAudit(t, s)
}

func TestLazyBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openMem(t)
		commitLazily := func() <-chan time.Duration {
			b, began, took := s.NewBatch(), time.Now(), make(chan time.Duration, 1)
			b.PutMeta("k", []byte("v"))
			b.SetLazy()
			s.Commit(b, func(error) { took <- time.Since(began) })
			return took
		}
		if d := <-commitLazily(); d != lazyDelay {
			t.Errorf("alone it took %v", d)
		}
		took := commitLazily()
		mustCommit(t, s, func(*Batch) {})
		if d := <-took; d != 0 {
			t.Errorf("with another batch it took %v", d)
		}
		time.Sleep(lazyDelay / 2)
		if d := <-commitLazily(); d != lazyDelay {
			t.Errorf("it took %v, because the timer of an earlier batch has caused an fsync", d)
		}
	})
}

// An older version reads the format from Pebble, without redo records. It can open its store until the first batch.
func TestFirstBatchRaisesTheFormat(t *testing.T) {
	c, key := testConfig(vfs.NewMem()), appendName(nil, keyStore, storeFormat)
	s := open(t, c)
	defer func() { closeStore(t, s) }()
	expect := func(format byte, needsUpgrade bool) {
		t.Helper()
		closeStore(t, s)
		s = open(t, c)
		got, err := value(pebbledb.Direct{Reader: s.in.db}, key)
		isNeeded, failure := s.NeedsUpgrade()
		if equal(t, got, format); isNeeded != needsUpgrade || err != nil || failure != nil {
			t.Errorf("NeedsUpgrade is %v: %v, %v", isNeeded, err, failure)
		}
	}
	expect(formatJournal, false)
	usePath(t, s, false)
	expect(formatTickets, false)
	for old := byte(1); old < formatTickets; old++ {
		commitUnbuffered(t, s, func(b *Batch) { b.PutRecord(key, []byte{old}) })
		expect(old, true)
		mustCommit(t, s, func(*Batch) {})
		expect(formatTickets, true)
		mustCommit(t, s, (*Batch).FinishUpgrade)
		expect(formatTickets, false)
	}
}
