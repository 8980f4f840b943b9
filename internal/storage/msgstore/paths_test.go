package msgstore

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/journal"
)

const comparedQueues = 4

// workload draws operations of all kinds, also those that callers rarely use: out of order, repeated, and on nothing.
type workload struct {
	rng  *rand.Rand
	next uint64
}

func (w *workload) drawBatch() func(*Batch) {
	var steps []func(*Batch)
	for range 1 + w.rng.IntN(6) {
		steps = append(steps, w.drawOperation())
	}
	return func(b *Batch) {
		for _, step := range steps {
			step(b)
		}
	}
}

func (w *workload) drawOperation() func(*Batch) {
	rng := w.rng
	id, recent := sid(fmt.Sprint("c", rng.IntN(comparedQueues))), w.next-min(w.next, rng.Uint64N(1+rng.Uint64N(40)))
	key, entry := uint16(rng.IntN(6)), Entry{QoS: 2, State: Sent, PacketID: uint16(rng.IntN(3)), Group: "group"}
	switch p := rng.IntN(200); {
	case p < 60:
		w.next++
		seq := w.next
		return func(b *Batch) { b.Enqueue(id, seq, messageOf(seq), entry) }
	case p < 75:
		m := messageOf(w.next)
		return func(b *Batch) { b.Enqueue(id, recent, m, entry) }
	case p < 140:
		return func(b *Batch) { b.Dequeue(id, recent) }
	case p < 160:
		return func(b *Batch) { b.SetEntry(id, recent, entry) }
	case p < 170:
		return func(b *Batch) { b.PutInbound(id, key, Inbound{Routed: true, Sum: uint32(recent)}) }
	case p < 180:
		return func(b *Batch) { b.DeleteInbound(id, key) }
	case p < 192:
		return func(b *Batch) { b.PutNote(id, uint64(key), fields.AppendNumbers(nil, recent)) }
	case p < 199:
		return func(b *Batch) { b.PutNote(id, uint64(key), nil) }
	}
	return func(b *Batch) { b.DeleteSession(id) }
}

func messageOf(n uint64) *message.Message { return msg(n+1, []int{10, 200, 600, 3000}[n%4]) }

// describeContent returns everything that the methods of a store show of its queues. Positions are left out.
func describeContent(t *testing.T, s *Store, messages uint64) (lines []string) {
	t.Helper()
	add := func(what ...any) { lines = append(lines, fmt.Sprintln(what...)) }
	addPage := func(page []Stored, err error) {
		add("page", err)
		for _, st := range page {
			if m := st.Message; m == nil {
				add(st.Seq, st.Entry, st.Omitted)
			} else {
				add(st.Seq, st.Entry, m.ID, string(m.Payload) == string(messageOf(m.ID.Sequence-1).Payload))
			}
		}
	}
	err := s.Queues(func(id message.SessionID, q QueueInfo) bool { add(id, q.Next, q.Messages, q.Bytes); return true })
	for i := range comparedQueues {
		id := sid(fmt.Sprint("c", i))
		add(s.Queue(id))
		add(s.Inbound(id))
		addPage(s.ReadQueue(id, 0, math.MaxInt))
		addPage(s.ListQueue(id, messages/2, 20))
		addPage(s.ReadQueueBelow(id, messages-messages/8, 50))
		err = errors.Join(err, s.InFlight(id, func(pid uint16, seq uint64) { add(pid, seq) }),
			s.Notes(id, func(key uint64, r *fields.Reader) { add("note", key, r.Number()) }),
			s.InspectQueue(id, 0, Inspection{}, func(m Inspected) bool { add(m.Seq, m.PayloadSize); return true }))
	}
	if err != nil {
		t.Fatal(err)
	}
	return lines
}

// The former path has everything under keys, so it is the reference for a store with young parts.
func TestBothPathsShowTheSame(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	for seed := range *seeds / 6 {
		w := workload{rng: rand.New(rand.NewPCG(seed, 0))}
		c := testConfig(vfs.NewMem())
		c.WindowBytes, c.memTable = []int64{4 << 10, 16 << 10, 64 << 10, 0}[seed%4], 256<<10
		s, former := open(t, c), openMem(t)
		usePath(t, former, false)
		for range 300 {
			fill := w.drawBatch()
			for _, store := range []*Store{s, former} {
				b := store.NewBatch()
				fill(b)
				store.Commit(b, nil)
			}
			if w.rng.IntN(3) == 0 {
				mustCommit(t, s, func(*Batch) {})
			}
			if w.rng.IntN(40) > 0 {
				continue
			}
			if mustCommit(t, former, func(*Batch) {}); w.rng.IntN(2) == 0 {
				closeStore(t, s)
				s = open(t, c)
			}
			mustCommit(t, s, func(*Batch) {})
			if diff := cmp.Diff(describeContent(t, former, w.next), describeContent(t, s, w.next)); diff != "" {
				t.Fatalf("seed %d (-former +journal):\n%s", seed, diff)
			}
			mustAudit(t, s)
		}
		closeStore(t, s)
	}
}

// A message moves between the young and the old part of queues all the time, and a reader has to find it at any moment.
func TestReadersMissNothingThatIsPromotedOrMoved(t *testing.T) {
	const waiting = 60
	c := testConfig(vfs.NewMem())
	c.WindowBytes = 64 << 10
	s := open(t, c)
	defer closeStore(t, s)
	moved := msg(1<<40, 300)
	mustCommit(t, s, func(b *Batch) { b.Enqueue(sid("moved"), 0, moved, Entry{}) })
	done := make(chan struct{})
	var reading sync.WaitGroup
	reading.Go(func() {
		for {
			select {
			case <-done:
				return
			default:
			}
			page, err := s.ReadQueue(sid("flowing"), 0, math.MaxInt)
			for i := 1; i < len(page); i++ {
				if q, _ := s.Queue(sid("flowing")); page[i].Seq != page[i-1].Seq+1 && q.First < page[i].Seq {
					t.Errorf("sequence %d follows %d", page[i].Seq, page[i-1].Seq)
				}
			}
			q, queueErr := s.Queue(sid("moved"))
			if m, readErr := s.ReadMessage(moved.ID); m == nil || q.Messages != 1 || errors.Join(err, queueErr, readErr) != nil {
				t.Errorf("the message is %v, and its queue has %d: %v", m, q.Messages, errors.Join(err, queueErr, readErr))
				return
			}
		}
	})
	for seq := range uint64(1500) {
		mustCommit(t, s, func(b *Batch) {
			b.Enqueue(sid("flowing"), seq, msg(seq+1, 400), Entry{})
			b.Dequeue(sid("flowing"), seq-waiting)
			b.PutNote(sid("other"), 0, make([]byte, 600))
			if seq%100 == 99 {
				b.Dequeue(sid("moved"), seq/100)
				b.Enqueue(sid("moved"), seq/100+1, moved, Entry{})
			}
		})
	}
	close(done)
	reading.Wait()
}

func TestMessagesThatFlowGetNoKeys(t *testing.T) {
	const window = 256 << 10
	fs := vfs.NewMem()
	c := testConfig(fs)
	c.WindowBytes = window
	synctest.Test(t, func(t *testing.T) {
		s := open(t, c)
		defer closeStore(t, s)
		for seq := range uint64(5000) {
			mustCommit(t, s, func(b *Batch) {
				b.Enqueue(sid("c"), seq, msg(seq+1, 1000), Entry{QoS: 2})
				b.PutInbound(sid("p"), uint16(seq), Inbound{})
				b.Dequeue(sid("c"), seq-50)
				b.DeleteInbound(sid("p"), uint16(seq-50))
			})
			synctest.Wait() // for a flush
			if size := s.in.journaled.Load().journal.Bytes(); size > 3*window {
				t.Fatalf("the journal has %d KiB after %d messages", size>>10, seq)
			}
		}
		if flushed := s.Database().Metrics().Levels[0].TableBytesFlushed; flushed > 100<<10 {
			t.Errorf("%d KiB have reached the tables", flushed>>10)
		}
	})
}

// Only the messages of the first window are written twice, once young and once with keys.
func TestBacklogIsWrittenOnce(t *testing.T) {
	const messages, size = 4000, 1000
	c := testConfig(vfs.NewMem())
	c.WindowBytes = 256 << 10
	s := open(t, c)
	defer closeStore(t, s)
	for from := uint64(0); from < messages; from += 20 {
		fill(t, s, from, 20, size)
	}
	if written := s.n.written.Value(); written > messages*size*13/10 {
		t.Errorf("the store has written %d bytes for each message of %d", written/messages, size)
	}
}

func TestIdleStoreEmptiesItsJournal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := testConfig(vfs.NewMem())
		c.WindowBytes = 4 << 20
		s := open(t, c)
		defer closeStore(t, s)
		fill(t, s, 0, 1000, 1000)
		time.Sleep(3 * reclaimInterval)
		synctest.Wait()
		records := 0
		err := s.in.journaled.Load().journal.Read(func(journal.Record) error { records++; return nil })
		if young := s.in.journal.view.young.Len(); young != 0 || records > 1 || err != nil {
			t.Errorf("the store has %d young items, and its journal %d records: %v", young, records, err)
		}
		if got := seqs(t, s, sid("c")); len(got) != 1000 {
			t.Errorf("the queue has %d messages", len(got))
		}
	})
}

func TestHugeMessageIsWrittenOnce(t *testing.T) {
	const size = 1 << 20
	c := testConfig(vfs.NewMem())
	c.WindowBytes = size
	s := open(t, c)
	defer closeStore(t, s)
	for seq, n := range []int{100, size, 100} {
		mustCommit(t, s, func(b *Batch) { b.Enqueue(sid("c"), uint64(seq), msg(uint64(seq)+1, n), Entry{}) })
	}
	equal(t, seqs(t, s, sid("c")), 0, 1, 2)
	if written := s.n.written.Value(); written > size*11/10 {
		t.Errorf("the store has written %d KiB", written>>10)
	}
}
