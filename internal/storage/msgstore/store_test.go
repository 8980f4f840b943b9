package msgstore

import (
	"errors"
	"fmt"
	"reflect"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// A queue returns its messages page by page, also after reopening.
func TestQueue(t *testing.T) {
	fs := vfs.NewMem()
	s := open(t, testConfig(fs))
	e := Entry{QoS: 2, Retain: true, State: Sent, PacketID: 7, SubscriptionIDs: []uint32{1, 300}, Group: "g", Filter: "a/#"}
	var want []Stored
	for i := range uint64(10) {
		st := Stored{Seq: i + 1, Entry: e, Message: msg(i, int(i)*40)} // some embedded, some shared
		want = append(want, st)
		mustCommit(t, s, func(b *Batch) { b.Enqueue(sid("c"), st.Seq, st.Message, e) })
	}
	check := func(from uint64, limit int, want []Stored) {
		t.Helper()
		got, err := s.ReadQueue(sid("c"), from, limit)
		if err != nil {
			t.Fatal(err)
		}
		if d := cmp.Diff(want, got, cmpopts.IgnoreUnexported(message.Message{})); d != "" {
			t.Error(d)
		}
	}
	for range 2 {
		check(0, 4, want[:4])
		check(5, 3, want[4:7])
		check(8, 100, want[7:])
		q, err := s.Queue(sid("c"))
		if q.First != 1 || q.Next != 11 || q.Messages != 10 || err != nil {
			t.Errorf("bounds %+v %v", q, err)
		}
		mustAudit(t, s)
		closeStore(t, s)
		s = open(t, testConfig(fs))
	}
	released := e
	released.State = Released
	mustCommit(t, s, func(b *Batch) {
		b.Dequeue(sid("c"), 1)
		b.SetEntry(sid("c"), 2, released)
		b.SetEntry(sid("c"), 99, released)
		b.Dequeue(sid("c"), 99)
		b.Dequeue(sid("nobody"), 1)
	})
	want[1].Entry = released
	check(0, 100, want[1:])
	mustAudit(t, s)
	closeStore(t, s)
}

// After the last message is gone, the sequence goes on where it was.
func TestBoundsOfDrainedQueue(t *testing.T) {
	s := openMem(t)
	for i := range uint64(3) {
		mustCommit(t, s, func(b *Batch) { b.Enqueue(sid("c"), 5+i, msg(i, 0), Entry{}) })
	}
	for i := range uint64(3) {
		mustCommit(t, s, func(b *Batch) { b.Dequeue(sid("c"), 5+i) })
	}
	q, err := s.Queue(sid("c"))
	if q.First != 8 || q.Next != 8 || q.Messages != 0 || err != nil {
		t.Errorf("bounds %+v %v", q, err)
	}
	if q, _ := s.Queue(sid("nobody")); q.Next != 0 {
		t.Errorf("a session without a queue has next %d", q.Next)
	}
}

// A message is on disk once however many queues hold it, and is gone with the
// last of them; the order and the batching of the dequeues do not matter.
func TestMessageIsShared(t *testing.T) {
	const queues = 50
	s := openWithKeys(t)
	m := msg(1, 4096)
	mustCommit(t, s, func(b *Batch) {
		for i := range queues / 2 {
			b.Enqueue(sid(fmt.Sprint(i)), 1, m, Entry{QoS: 1})
		}
	})
	for i := queues / 2; i < queues; i++ {
		mustCommit(t, s, func(b *Batch) { b.Enqueue(sid(fmt.Sprint(i)), 1, m, Entry{QoS: 1}) })
	}
	mustCommit(t, s, func(b *Batch) { b.Enqueue(sid("0"), 2, m, Entry{QoS: 1}) }) // one session, two copies
	mustAudit(t, s)
	if n := countKind(t, s, keyMessage); n != 1 {
		t.Errorf("%d bodies on disk", n)
	}
	mustCommit(t, s, func(b *Batch) { b.Dequeue(sid("0"), 2) })
	for i := range queues - 2 {
		mustCommit(t, s, func(b *Batch) { b.Dequeue(sid(fmt.Sprint(i)), 1) })
	}
	if got := seqs(t, s, sid("49")); len(got) != 1 {
		t.Errorf("queue 49 has %v", got)
	}
	mustCommit(t, s, func(b *Batch) {
		b.Dequeue(sid("48"), 1)
		b.Dequeue(sid("49"), 1)
	})
	mustAudit(t, s)
	if n := countKind(t, s, keyMessage) + countKind(t, s, keyRef) + countKind(t, s, keyQueue); n != 0 {
		t.Errorf("%d records left", n)
	}
}

func countKind(t testing.TB, s *Store, kind byte) int {
	t.Helper()
	n := 0
	if err := s.scan("test", []byte{kind}, func([]byte, []byte) (bool, error) { n++; return true, nil }); err != nil {
		t.Fatal(err)
	}
	return n
}

// Operations of one batch see those before them.
func TestWithinOneBatch(t *testing.T) {
	s := openMem(t)
	a, b2 := msg(1, 1000), msg(2, 1000)
	mustCommit(t, s, func(b *Batch) {
		b.Enqueue(sid("c"), 1, a, Entry{QoS: 1})
		b.Enqueue(sid("d"), 1, a, Entry{QoS: 1})
		b.SetEntry(sid("c"), 1, Entry{QoS: 1, State: Sent, PacketID: 3})
		b.Enqueue(sid("c"), 2, b2, Entry{})
		b.Dequeue(sid("c"), 2)
		b.Enqueue(sid("c"), 2, a, Entry{}) // replaced twice
		b.Enqueue(sid("c"), 2, b2, Entry{})
		b.Dequeue(sid("d"), 1)
		b.PutInbound(sid("c"), 9, Inbound{ID: a.ID})
	})
	mustAudit(t, s)
	got, _ := s.ReadQueue(sid("c"), 0, 10)
	if len(got) != 2 || got[0].Entry.PacketID != 3 || got[1].Message.ID != b2.ID {
		t.Errorf("%+v", got)
	}
	mustCommit(t, s, func(b *Batch) {
		b.DeleteSession(sid("c"))
		b.Enqueue(sid("c"), 1, b2, Entry{QoS: 2})
	})
	got, _ = s.ReadQueue(sid("c"), 0, 10)
	if len(got) != 1 || got[0].Entry.QoS != 2 {
		t.Errorf("%+v", got)
	}
	if in, _ := s.Inbound(sid("c")); len(in) != 0 {
		t.Errorf("inbound ids of the former session: %v", in)
	}
	waitPurged(t, s)
	mustAudit(t, s)
}

// Session ids that are prefixes of one another have nothing in common.
func TestSessionsDoNotMix(t *testing.T) {
	s := openMem(t)
	ids := []message.SessionID{
		{ClientID: ""},
		{ClientID: "a"},
		{ClientID: "ab"},
		{ClientID: "a\xff"},
		{Mountpoint: "a"},
		{Mountpoint: "a", ClientID: "b"},
		{Mountpoint: "ab", ClientID: ""},
	}
	for i, id := range ids {
		mustCommit(t, s, func(b *Batch) {
			b.Enqueue(id, uint64(i)+1, msg(uint64(i), 200), Entry{})
			b.PutInbound(id, uint16(i)+1, Inbound{ID: message.ID{Sequence: uint64(i)}})
			b.PutSession(&message.SessionRecord{ID: id, Expiry: uint32(i)})
			b.PutWill(id, []byte{byte(i)})
		})
	}
	for i, id := range ids {
		equal(t, seqs(t, s, id), uint64(i)+1)
		in, err := s.Inbound(id)
		if len(in) != 1 || in[uint16(i)+1].ID.Sequence != uint64(i) || err != nil {
			t.Errorf("%v: inbound %v %v", id, in, err)
		}
		if r, err := s.Session(id); err != nil || r == nil || r.Expiry != uint32(i) {
			t.Errorf("%v: %v %v", id, r, err)
		}
	}
	mustCommit(t, s, func(b *Batch) { b.DeleteSession(ids[1]); b.DeleteInbound(ids[2], 3); b.DeleteWill(ids[2]) })
	waitPurged(t, s)
	mustAudit(t, s)
	if got := seqs(t, s, ids[1]); len(got) != 0 {
		t.Errorf("deleted session has %v", got)
	}
	n, wills := 0, 0
	_ = s.Sessions(func(r *message.SessionRecord) bool { n++; return r.ID != ids[1] })
	_ = s.Wills(func(message.SessionID, []byte) bool { wills++; return true })
	if n != len(ids)-1 || wills != len(ids)-1 {
		t.Errorf("%d sessions, %d wills", n, wills)
	}
	if r, err := s.Session(ids[1]); r != nil || err != nil {
		t.Errorf("deleted session: %v %v", r, err)
	}
}

// The queue of a deleted session is deleted in the background, whatever its length, without shared
// messages that other queues still have.
func TestDeleteSessionPurges(t *testing.T) {
	s := openWithKeys(t)
	const n = 3*purgeChunk + 17
	for i := range uint64(n) {
		b := s.NewBatch()
		b.Enqueue(sid("c"), i, msg(i, 200), Entry{})
		if i%100 == 0 {
			b.Enqueue(sid("d"), i, msg(i, 200), Entry{})
		}
		s.Commit(b, nil)
	}
	mustCommit(t, s, func(b *Batch) { b.DeleteSession(sid("c")) })
	mustCommit(t, s, func(b *Batch) { b.Enqueue(sid("c"), 1, msg(n, 10), Entry{}) })
	equal(t, seqs(t, s, sid("c")), 1)
	waitPurged(t, s)
	mustAudit(t, s)
	equal(t, seqs(t, s, sid("d")), 0, 100, 200, 300, 400, 500, 600, 700)
	if got := countKind(t, s, keyMessage); got != 8 {
		t.Errorf("%d messages left", got)
	}
	if got := s.n.purged.Value(); got != n {
		t.Errorf("%d counted as purged", got)
	}
}

// Dequeues far from the head still leave a head that is close to the truth.
func TestHeadCatchesUp(t *testing.T) {
	s := openMem(t)
	const n = 4 * seekAfter
	for i := range uint64(n) {
		b := s.NewBatch()
		b.Enqueue(sid("c"), 2*i, msg(i, 0), Entry{}) // gaps
		s.Commit(b, nil)
	}
	for i := range uint64(n - 1) {
		b := s.NewBatch()
		b.Dequeue(sid("c"), 2*i)
		s.Commit(b, nil)
	}
	mustCommit(t, s, func(b *Batch) { b.Enqueue(sid("c"), 2*n, msg(n, 0), Entry{}) })
	mustAudit(t, s)
	equal(t, seqs(t, s, sid("c")), 2*n-2, 2*n)
	err := s.scan("test", []byte{keyHeader}, func(_, v []byte) (bool, error) {
		if h, err := decodeHeader(v); err != nil || h.head < 2*(n-2*seekAfter) {
			t.Errorf("%+v %v", h, err)
		}
		return true, nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// One directory, one store.
func TestLock(t *testing.T) {
	dir := t.TempDir()
	s := open(t, Config{Dir: dir})
	if _, err := Open(Config{Dir: dir}); err == nil {
		t.Error("the directory was opened twice")
	}
	closeStore(t, s)
	closeStore(t, open(t, Config{Dir: dir}))
}

func TestClosed(t *testing.T) {
	s := open(t, testConfig(vfs.NewMem()))
	n := 0
	for range 100 {
		b := s.NewBatch()
		b.PutMeta("k", []byte("v"))
		s.Commit(b, func(err error) {
			if err == nil {
				n++
			}
		})
	}
	closeStore(t, s)
	if n != 100 {
		t.Errorf("%d of 100 were made durable before Close returned", n)
	}
	if err := commitErr(s, func(b *Batch) { b.PutMeta("k", nil) }); !errors.Is(err, ErrClosed) {
		t.Error(err)
	}
	if _, err := s.Meta("k"); !errors.Is(err, ErrClosed) {
		t.Error(err)
	}
}

// A newer format is refused, not misread.
func TestNewerFormat(t *testing.T) {
	fs := vfs.NewMem()
	s := open(t, testConfig(fs))
	mustCommit(t, s, func(b *Batch) { b.PutRecord(appendName(nil, keyStore, storeFormat), []byte{formatJournal + 1}) })
	flushToTables(t, s)
	closeStore(t, s)
	if _, err := Open(testConfig(fs)); !errors.Is(err, ErrFormat) {
		t.Errorf("%v", err)
	}
}

// A queue of large messages is read once, so the cache does not keep them.
func TestLargeMessagesLeaveTheCache(t *testing.T) {
	const count, size = 8, 4 << 20
	c := testConfig(vfs.NewMem())
	c.CacheBytes = 1 << 30
	s := open(t, c)
	for i := range uint64(count) {
		mustCommit(t, s, func(b *Batch) { b.Enqueue(sid("c"), i+1, msg(i, size), Entry{QoS: 1}) })
	}
	closeStore(t, s)
	s = open(t, c) // now the messages are in tables
	defer closeStore(t, s)
	n := 0
	for from := uint64(0); ; {
		page, err := s.ReadQueue(sid("c"), from, 100)
		if err != nil {
			t.Fatal(err)
		}
		if len(page) == 0 {
			break
		}
		n, from = n+len(page), page[len(page)-1].Seq+1
	}
	if cached := s.cache.Size(); n != count || cached > smallCache {
		t.Errorf("after %d messages of %d MiB the cache has %d MiB", n, size>>20, cached>>20)
	}
}

// Without any cached block, each lookup reads and decompresses index blocks.
func TestMemoryTablesLeaveRoomInASmallCache(t *testing.T) {
	c := testConfig(vfs.NewMem())
	c.CacheBytes, c.memTable = 1<<20, 1<<20
	s := open(t, c)
	defer closeStore(t, s)
	for i := range uint64(5) { // each memory table is twice as large as the one before
		mustCommit(t, s, func(b *Batch) { b.Enqueue(sid("c"), i+1, msg(i, 200<<10), Entry{QoS: 1}) })
		if err := s.in.db.Flush(); err != nil {
			t.Fatal(err)
		}
	}
	tables := s.in.db.Metrics().MemTable
	if room := s.cache.MaxSize() - int64(tables.Size+min(tables.ZombieSize, c.memTable)); room < c.CacheBytes {
		t.Errorf("the cache has room for %d bytes of blocks", room)
	}
}

func TestForgetInboundKeepsMessages(t *testing.T) {
	s := openMem(t)
	mustCommit(t, s, func(b *Batch) {
		b.PutInbound(sid("a"), 7, Inbound{Routed: true})
		b.PutInbound(sid("b"), 8, Inbound{Routed: true})
		b.Enqueue(sid("b"), 1, msg(1, 10), Entry{QoS: 1})
	})
	if err := s.ForgetInbound(); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"a", "b"} {
		if ids, err := s.Inbound(sid(name)); len(ids) > 0 || err != nil {
			t.Errorf("%s still has %v, %v", name, ids, err)
		}
	}
	equal(t, seqs(t, s, sid("b")), 1)
}

func TestMeta(t *testing.T) {
	s := openMem(t)
	for _, want := range [][]byte{[]byte("v"), nil} {
		mustCommit(t, s, func(b *Batch) { b.PutMeta("k", want) })
		if v, err := s.Meta("k"); !reflect.DeepEqual(v, want) || err != nil {
			t.Errorf("%q %v", v, err)
		}
	}
}

func TestNotesEndWithTheirQueue(t *testing.T) {
	s := openMem(t)
	mustCommit(t, s, func(b *Batch) {
		b.PutNote(sid("c"), 1, []byte{0x80})
		b.PutNote(sid("ca"), 1, []byte{1})
		b.PutNote(sid("none"), 1, nil)
	})
	if err := s.Notes(sid("c"), func(_ uint64, r *fields.Reader) { r.Number() }); !errors.Is(err, ErrCorrupt) {
		t.Errorf("a truncated note: %v", err)
	}
	mustCommit(t, s, func(b *Batch) { b.DeleteSession(sid("c")) })
	waitPurged(t, s)
	flushToTables(t, s)
	equal(t, []int{countKind(t, s, keyNote), countKind(t, s, keyHeader)}, 1, 1)
}
