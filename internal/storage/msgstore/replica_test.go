package msgstore

import (
	"errors"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/go-cmp/cmp"
	"github.com/mqadmin/mqadmin/internal/storage/writebuf"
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
	if err := each(writebuf.Direct{Reader: db}, nil, nil, func(key, v []byte) (bool, error) { all[string(key)] = string(v); return true, nil }); err != nil {
		t.Fatal(err)
	}
	delete(all, string(appendName(nil, keyStore, storeProgress)))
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

// TestReplicaEqualsItsOriginal takes the checkpoint while batches are being written, and compares key by key.
func TestReplicaEqualsItsOriginal(t *testing.T) {
	for seed := range uint64(10) {
		fs, log := vfs.NewMem(), &recordingLog{}
		s := open(t, testConfig(fs))
		rng, m := rand.New(rand.NewPCG(seed, 0)), newModel()
		var next uint64
		write := func(batches int) {
			for range batches {
				b := s.NewBatch()
				m.step(rng, b, &next)
				s.Commit(b, nil)
			}
		}
		write(30)
		commit(t, s, func(*Batch) {})
		s.SetLog(log)
		commit(t, s, func(*Batch) {})
		write(100)
		r := openTestReplica(t, fs, s)
		write(100)
		commit(t, s, func(*Batch) {})
		waitPurged(t, s)
		commit(t, s, func(*Batch) {}) // carries the writes of the purge
		for part := range slices.Chunk(log.changes, 3) {
			if err := r.Apply(part, Progress{Log: 1}); err != nil {
				t.Fatal(err)
			}
		}
		if want, got := dumpRecords(t, s.in.db), dumpRecords(t, r.db); !maps.Equal(want, got) || r.Position() != s.Lineage().Position {
			t.Errorf("seed %d: positions %d and %d (-original +replica):\n%s", seed, s.Lineage().Position, r.Position(), cmp.Diff(want, got))
		}
		closeStore(t, s)
	}
}

func TestReplicaRefusesAGap(t *testing.T) {
	fs, log := vfs.NewMem(), &recordingLog{}
	s := open(t, testConfig(fs))
	defer closeStore(t, s)
	s.SetLog(log)
	commit(t, s, func(*Batch) {})
	r := openTestReplica(t, fs, s)
	for seq := range uint64(2) {
		commit(t, s, func(b *Batch) { b.Enqueue(sid("a"), seq+1, msg(seq+1, 10), Entry{QoS: 1}) })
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
		commit(t, s, func(b *Batch) { b.Enqueue(sid("a"), seq, msg(seq, 10), Entry{QoS: 1}) })
	}
	enqueue(1)
	s.SetLog(&recordingLog{})
	enqueue(2)
	before := s.Lineage()
	commit(t, s, func(b *Batch) {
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
		commit(t, s, func(b *Batch) { b.Dequeue(sid("a"), 1) })
	}
}

func TestReplicaThatBecomesAStoreForgetsItsProgress(t *testing.T) {
	fs := vfs.NewMem()
	s := open(t, testConfig(fs))
	defer closeStore(t, s)
	s.SetLog(&recordingLog{})
	commit(t, s, func(*Batch) {})
	r := openTestReplica(t, fs, s)
	if err := errors.Join(r.Apply(nil, Progress{Log: 1}), r.MarkComplete()); err != nil {
		t.Fatal(err)
	}
	if v, err := value(writebuf.Direct{Reader: r.db}, appendName(nil, keyStore, storeProgress)); v != nil || err != nil {
		t.Errorf("the progress is %x, %v; want no record", v, err)
	}
}
