package msgstore

import (
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
)

var (
	update = os.Getenv("UPDATE_GOLDEN") != ""
	seeds  = flag.Uint64("seeds", defaultSeeds, "crashes to try")
)

func testConfig(fs vfs.FS) Config {
	return Config{Dir: "store", FS: fs, Logger: slog.New(slog.DiscardHandler)}
}

func open(t testing.TB, c Config) *Store {
	t.Helper()
	s, err := Open(c)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func openMem(t testing.TB) *Store {
	t.Helper()
	s := open(t, testConfig(vfs.NewMem()))
	t.Cleanup(func() { closeStore(t, s) })
	return s
}

func closeStore(t testing.TB, s *Store) {
	t.Helper()
	if err := s.Close(); err != nil {
		t.Error(err)
	}
}

// mustCommit fills a batch, passes it to the store, and waits for its commit.
func mustCommit(t testing.TB, s *Store, fill func(b *Batch)) {
	t.Helper()
	if err := commitErr(s, fill); err != nil {
		t.Fatal(err)
	}
}

func commitErr(s *Store, fill func(b *Batch)) error {
	b := s.NewBatch()
	fill(b)
	done := make(chan error, 1)
	s.Commit(b, func(err error) { done <- err })
	return <-done
}

func sid(name string) message.SessionID { return message.SessionID{ClientID: name} }

// msg returns a message whose body has about n bytes.
func msg(seq uint64, n int) *message.Message {
	m := &message.Message{ID: message.ID{Origin: 1, Incarnation: 1, Sequence: seq}, Topic: "t", QoS: 1}
	if n > 0 {
		m.Payload = make([]byte, n)
		for i := range m.Payload { // incompressible enough
			m.Payload[i] = byte(uint64(i)*2654435761>>7 ^ seq*31 ^ uint64(i)>>3)
		}
	}
	return m
}

func seqs(t testing.TB, s *Store, id message.SessionID) []uint64 {
	t.Helper()
	out := []uint64{}
	for from := uint64(0); ; from = out[len(out)-1] + 1 {
		page, err := s.ReadQueue(id, from, 1<<30)
		if err != nil {
			t.Fatal(err)
		}
		if len(page) == 0 {
			return out
		}
		for _, st := range page {
			out = append(out, st.Seq)
		}
	}
}

// audit checks the store record by record: references and queues agree, bodies have references,
// headers have the right counts.
func audit(s *Store) error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.in == nil {
		return errors.New("no instance")
	}
	pinned := s.in.db.NewSnapshot()
	defer pinned.Close()
	if s.in.journaled.Load() != nil { // the keys are consistent without the young parts
		return auditDB(pebbledb.Direct{Reader: pinned})
	}
	return auditDB(s.in.reader)
}

type queueSeq struct{ queue, seq uint64 }

func auditDB(db pebbledb.Reader) error {
	type place struct {
		id message.ID
		qs queueSeq
	}
	bodies := map[message.ID]int{}
	refs := map[place]bool{}
	counts := map[uint64]header{}
	first := map[uint64]uint64{}
	headers := map[uint64]header{}
	purge := map[uint64]bool{}
	err := each(db, []byte{0}, []byte{0xff}, func(key, v []byte) (bool, error) {
		switch key[0] {
		case keyMessage:
			if len(key) > messageKeyBytes {
				id, _, _ := message.DecodeID(key[1:])
				if _, ok := bodies[id]; !ok {
					return false, fmt.Errorf("part %x has no body", key)
				}
				break
			}
			m, err := decodeBody(db, v)
			if m == nil {
				return false, firstError(err, fmt.Errorf("body %x lacks a part", key))
			}
			bodies[m.ID] = 0
		case keyQueue:
			r, err := decodeRecord(v)
			if err != nil {
				return false, err
			}
			queue := keySeq(key[:9])
			if _, ok := first[queue]; !ok {
				first[queue] = keySeq(key)
			}
			h := counts[queue]
			h.count++
			h.bytes += uint64(r.size)
			counts[queue] = h
			if r.shared {
				refs[place{r.id, queueSeq{queue, keySeq(key)}}] = true
			}
		case keyHeader:
			h, err := decodeHeader(v)
			if err != nil {
				return false, err
			}
			headers[h.queue] = h
		case keyPurge:
			purge[keySeq(key)] = true
		case keyRef:
			id, rest, err := message.DecodeID(key[1:])
			if err != nil || len(rest) != 16 {
				return false, fmt.Errorf("reference key %x", key)
			}
			p := place{id, queueSeq{keySeq(rest[:8]), keySeq(rest)}}
			if !refs[p] {
				return false, fmt.Errorf("reference %v has no queue record", p)
			}
			if _, ok := bodies[id]; !ok {
				return false, fmt.Errorf("reference %v has no message", p)
			}
			bodies[id]++
			delete(refs, p)
		}
		return true, nil
	})
	if err != nil {
		return err
	}
	if len(refs) != 0 {
		return fmt.Errorf("queue records without references: %v", refs)
	}
	for id, n := range bodies {
		if n == 0 {
			return fmt.Errorf("message %v has no reference", id)
		}
	}
	for q, h := range headers {
		c := counts[q]
		if h.count != c.count || h.bytes != c.bytes || c.count > 0 && first[q] < h.head {
			return fmt.Errorf("queue %d: header %+v, found %+v from %d", q, h, c, first[q])
		}
	}
	for q := range counts {
		if _, ok := headers[q]; !ok && !purge[q] {
			return fmt.Errorf("queue %d belongs to nobody", q)
		}
	}
	return nil
}

func mustAudit(t testing.TB, s *Store) {
	t.Helper()
	if err := audit(s); err != nil {
		t.Error(err)
	}
}

// waitPurged waits until no deleted queue is left, by committing batches: the
// committer purges between them.
func waitPurged(t testing.TB, s *Store) {
	t.Helper()
	for {
		mustCommit(t, s, func(b *Batch) { b.PutMeta("tick", []byte{1}) })
		left := false
		err := s.scan("test", []byte{keyPurge}, func([]byte, []byte) (bool, error) {
			left = true
			return false, nil
		})
		if err != nil {
			t.Fatal(err)
		}
		if !left {
			mustCommit(t, s, func(*Batch) {}) // the committer counts the last records after it has written them
			return
		}
	}
}

func equal[T comparable](t testing.TB, got []T, want ...T) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// commitUnbuffered is commit, after which a test can change the records directly in Pebble.
func commitUnbuffered(t *testing.T, s *Store, fill func(b *Batch)) {
	t.Helper()
	mustCommit(t, s, fill)
	pauseStore(t, s).Close()
}

// flushToTables leaves nothing that only the journal has.
func flushToTables(t testing.TB, s *Store) {
	t.Helper()
	if err := s.in.reclaimer().flushDeletions(t.Context()); err != nil {
		t.Fatal(err)
	}
	s.in.journaled.Load().releaseFlushed()
}

// usePath changes the write path, and waits until that has happened.
func usePath(t testing.TB, s *Store, hasJournal bool) {
	t.Helper()
	s.UseJournal(hasJournal)
	if mustCommit(t, s, func(*Batch) {}); s.HasJournal() != hasJournal {
		t.Fatalf("HasJournal is %v after the opposite was requested", !hasJournal)
	}
}

// forBothPaths runs a test with the journal, and with the former write path.
func forBothPaths(t *testing.T, test func(t *testing.T, hasJournal bool)) {
	t.Run("journal", func(t *testing.T) { test(t, true) })
	t.Run("former", func(t *testing.T) { test(t, false) })
}

// keysConfig is that of a store which gives each message keys at once, as it does for a backlog.
func keysConfig(fs vfs.FS) Config {
	c := testConfig(fs)
	c.WindowBytes = 1
	return c
}

func openWithKeys(t testing.TB) *Store {
	t.Helper()
	s := open(t, keysConfig(vfs.NewMem()))
	t.Cleanup(func() { closeStore(t, s) })
	return s
}
