package msgstore

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/base/fields"
)

func pauseStore(t *testing.T, s *Store) *Snapshot {
	t.Helper()
	sn, err := s.Pause(t.Context(), time.Second)
	if err != nil {
		t.Fatal(err)
	}
	return sn
}

func TestPauseHoldsBatchesUntilResumeOrItsLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := open(t, testConfig(vfs.NewMem()))
		defer closeStore(t, s)
		for seq, resumes := range []bool{true, false} {
			sn, done := pauseStore(t, s), make(chan error, 1)
			b := s.NewBatch()
			b.Enqueue(sid("a"), uint64(seq+1), msg(uint64(seq+1), 10), Entry{QoS: 1})
			s.Commit(b, func(err error) { done <- err })
			time.Sleep(time.Second / 2)
			if len(done) > 0 || len(seqs(t, s, sid("a"))) != seq {
				t.Fatal("a batch was written during the pause")
			}
			if resumes && !sn.Resume() {
				t.Error("the pause ended too early")
			}
			if err := <-done; err != nil || sn.Resume() {
				t.Errorf("the batch got %v, or the pause has not ended", err)
			}
			sn.Close()
		}
	})
}

func TestSnapshotKeepsWhatIsDeletedLater(t *testing.T) {
	const count = 600 // several pages
	s := open(t, testConfig(vfs.NewMem()))
	mustCommit(t, s, func(b *Batch) {
		for seq := uint64(1); seq <= count; seq++ {
			b.Enqueue(sid("a"), seq, msg(seq, 1000), Entry{QoS: 1})
			b.PutNote(sid("a"), seq, []byte{1})
		}
	})
	sn := pauseStore(t, s)
	defer sn.Close()
	sn.Resume()
	mustCommit(t, s, func(b *Batch) {
		b.DeleteSession(sid("a"))
		b.Enqueue(sid("b"), 1, msg(1000, 10), Entry{QoS: 1})
	})
	waitPurged(t, s)
	var last, records uint64
	err := sn.Queues(func(q SnapshotQueue) error {
		return sn.NewReader(q).Each(func(m Stored) error {
			if last++; q.ID != sid("a") || m.Seq != last {
				t.Errorf("got %d of %s, want %d of a", m.Seq, q.ID, last)
			}
			return nil
		})
	})
	err = errors.Join(err, sn.Notes(sid("a"), func(uint64, *fields.Reader) { records++ }))
	if err != nil || last != count || records != count {
		t.Errorf("%d messages and %d records, %v", last, records, err)
	}
	closeStore(t, s) // while the snapshot is open
	if err := sn.Notes(sid("a"), nil); !errors.Is(err, ErrClosed) {
		t.Errorf("reading after Close: %v", err)
	}
}
