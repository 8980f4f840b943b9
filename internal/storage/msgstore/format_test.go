package msgstore

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/storage/writebuf"
)

// An older version reads only Pebble's keys. It must either find every message there, or refuse the format.
func TestOlderVersionsMissNoMessage(t *testing.T) {
	fs := vfs.NewMem()
	c := testConfig(fs)
	c.KeepFormat = true
	s := open(t, c)
	var count uint64
	check := func(when string, wantFormat byte) {
		t.Helper()
		count++
		commit(t, s, func(b *Batch) { b.Enqueue(sid("c"), count, msg(count, 10), Entry{QoS: 1}) })
		db := writebuf.Direct{Reader: s.in.db}
		format, err := value(db, appendName(nil, keyStore, storeFormat))
		h, _, headerErr := readHeader(db, sid("c"))
		if err = errors.Join(err, headerErr); err != nil || format[0] != wantFormat || (h.count == count) != (wantFormat == formatStore) {
			t.Errorf("%s: format %v, %d of %d messages have their own keys, error %v", when, format, h.count, count, err)
		}
	}
	check("at first", formatStore)
	s.SetKeepFormat(false)
	check("after the upgrade", formatStoreRedo)
	s.SetKeepFormat(true)
	check("in a cluster with older members", formatStore)
	s.SetKeepFormat(false)
	check("after the second upgrade", formatStoreRedo)
	closeStore(t, s)
	s = open(t, c)
	check("after a restart", formatStore)
	closeStore(t, s)
}

func TestFailedBatchLeavesItsGroupIntact(t *testing.T) {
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
			b.AppendLog(string(make([]byte, 256)), 1, nil)
		}
		s.Commit(b, func(err error) { results <- err })
	}
	pause.Close()
	if a, b, c := <-results, <-results, <-results; a != nil || !errors.Is(b, errLogName) || c != nil {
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
		commit(t, s, func(*Batch) {})
		if d := <-took; d != 0 {
			t.Errorf("with another batch it took %v", d)
		}
		time.Sleep(lazyDelay / 2)
		if d := <-commitLazily(); d != lazyDelay {
			t.Errorf("it took %v, because the timer of an earlier batch has caused an fsync", d)
		}
	})
}
