package msgstore

import (
	"bytes"
	"io"
	"math"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
)

func readFirst(t *testing.T, s *Store, name string) *message.Message {
	t.Helper()
	page, err := s.ReadQueue(sid(name), 0, 1)
	if err != nil || len(page) != 1 {
		t.Fatalf("ReadQueue returned %d messages, %v", len(page), err)
	}
	return page[0].Message
}

func TestReadersShareALargeMessage(t *testing.T) {
	s, m := openMem(t), msg(1, 100_000)
	mustCommit(t, s, func(b *Batch) {
		b.Enqueue(sid("a"), 1, m, Entry{})
		b.Enqueue(sid("b"), 7, m, Entry{})
	})
	first := readFirst(t, s, "a")
	byID, err := s.ReadMessage(m.ID)
	if err != nil || byID != first || readFirst(t, s, "b") != first || s.FindLoaded(m.ID) != first {
		t.Errorf("the readers got different copies; error %v", err)
	}
	if !bytes.Equal(first.Payload, m.Payload) {
		t.Error("the payload has changed")
	}

	changed := *m
	changed.Expires = 5
	mustCommit(t, s, func(b *Batch) {
		b.Dequeue(sid("a"), 1)
		b.Dequeue(sid("b"), 7)
		b.Enqueue(sid("c"), 1, &changed, Entry{})
	})
	if got := readFirst(t, s, "c"); got.Expires != changed.Expires || first.Expires != 0 {
		t.Errorf("a message that was stored again expires at %d, and the former one at %d", got.Expires, first.Expires)
	}
}

func TestListQueueOmitsLargeMessages(t *testing.T) {
	s, large := openWithKeys(t), msg(3, PageBytes)
	mustCommit(t, s, func(b *Batch) {
		for i, m := range []*message.Message{msg(1, 10), msg(2, 200), large, msg(4, 10)} {
			b.Enqueue(sid("a"), uint64(i+1), m, Entry{QoS: 2})
		}
	})
	page, err := s.ListQueue(sid("a"), 0, 10)
	if err != nil || len(page) != 3 {
		t.Fatalf("ListQueue returned %d entries, %v; want the same page as ReadQueue", len(page), err)
	}
	if page[0].Message == nil || page[1].Message == nil {
		t.Error("a small message was omitted")
	}
	const splitMark = 2 // a body in parts begins with formatSplit, and has a second size of the payload
	want := message.Reference{ID: large.ID, Size: len(large.AppendBinary(nil)) + splitMark}
	if got := page[2]; got.Message != nil || got.Omitted != want || got.Entry.QoS != 2 || s.FindLoaded(large.ID) != nil {
		t.Errorf("the large message was read, or has the reference %v instead of %v", got.Omitted, want)
	}
	if m, err := s.ReadMessage(msg(9, 0).ID); m != nil || err != nil {
		t.Errorf("ReadMessage of an unknown ID = %v, %v", m, err)
	}
}

func TestJobIsEmbeddedUnlessItIsLarge(t *testing.T) {
	s := openMem(t)
	for i, size := range []int{256, message.LargeSize} {
		seq, e := uint64(i+1), Entry{QoS: 2, Job: Job{Since: 1}}
		m := msg(seq, size)
		mustCommit(t, s, func(b *Batch) { b.Enqueue(sid("a"), seq, m, e) })
		e.State, e.PacketID = Sent, 1
		mustCommit(t, s, func(b *Batch) { b.SetEntry(sid("a"), seq, e) })
		if own, err := s.ReadMessage(m.ID); err != nil || (own != nil) != m.IsLarge() {
			t.Errorf("%d bytes: the job has its own record: %v (%v)", size, own != nil, err)
		}
		if page, err := s.ReadQueue(sid("a"), seq, 1); err != nil || len(page) != 1 || len(page[0].Message.Payload) != size {
			t.Errorf("%d bytes: read %v (%v)", size, page, err)
		}
	}
	mustAudit(t, s)
}

func TestReadNeighborsReturnsOnlyWantedMessages(t *testing.T) {
	const missing, distant = 10, 99
	s := openWithKeys(t)
	fill(t, s, 0, 20, 1000)
	commitUnbuffered(t, s, func(*Batch) {})
	fill(t, s, 20, 80, 1000)
	drain(t, s, missing, 1)
	list := []message.Reference{{ID: msg(distant, 0).ID, Size: 1000}}
	for seq := uint64(40); seq > 0; seq -= 2 {
		list = append(list, message.Reference{ID: msg(seq, 0).ID, Size: 1000})
	}
	found := map[message.ID]*message.Message{}
	s.ReadNeighbors(list, found)
	if len(found) != len(list)-2 {
		t.Errorf("it has found %d of %d messages, want all but the missing and the distant one", len(found), len(list))
	}
	for id, m := range found {
		if id.Sequence%2 != 0 || m != s.FindLoaded(id) || !bytes.Equal(m.Payload, msg(id.Sequence, 1000).Payload) {
			t.Errorf("message %v is not wanted, not shared or wrong", id)
		}
	}
}

// spyReader calls onSearch before each search of the database.
type spyReader struct {
	pebbledb.Reader
	onSearch func()
}

func (r spyReader) Get(key []byte) ([]byte, io.Closer, error) {
	r.onSearch()
	return r.Reader.Get(key)
}

func (r spyReader) Scan(lower, upper []byte, backwards bool, fn func(key, value []byte) (bool, error)) error {
	r.onSearch()
	return r.Reader.Scan(lower, upper, backwards, fn)
}

// A search costs more in a larger store, so one for each message would make a purge grow faster than its queue.
func TestPageOfABacklogNeedsThreeSearches(t *testing.T) {
	const count = 256
	for _, size := range []int{2 * DefaultEmbedBelow, 4 * message.LargeSize} {
		s := openMem(t)
		fill(t, s, 0, count, size)
		commitUnbuffered(t, s, func(*Batch) {})
		for _, isBackwards := range []bool{false, true} {
			searches := 0
			db := spyReader{s.in.reader, func() { searches++ }}
			page, err := s.readPageFrom(db, sid("c"), pageRequest{below: math.MaxUint64, limit: count, isBackwards: isBackwards})
			if err != nil || len(page) != count || searches > 3 { // the header, the records and the messages
				t.Fatalf("%d bytes: read %d messages with %d searches: %v", size, len(page), searches, err)
			}
			for _, st := range page {
				if want := msg(st.Seq, size); st.Message.ID != want.ID || !bytes.Equal(st.Message.Payload, want.Payload) || st.Omitted.Size != 0 {
					t.Fatalf("%d bytes: the entry %d has the message %v", size, st.Seq, st.Message.ID)
				}
			}
		}
	}
}

func TestPageSkipsMessagesThatAreDequeuedMeanwhile(t *testing.T) {
	const count, limit = 40, 16
	for _, tt := range []struct {
		isBackwards   bool
		from, removed uint64
		first         uint64
	}{{false, 0, 3, 3}, {false, 0, limit, limit}, {true, count - limit, limit, count - limit - 1}} {
		s := openMem(t)
		fill(t, s, 0, count, 2*DefaultEmbedBelow)
		searches := 0
		db := spyReader{s.in.reader, func() {
			if searches++; searches == 3 { // after the scan of the records
				drain(t, s, tt.from, tt.removed)
			}
		}}
		page, err := s.readPageFrom(db, sid("c"), pageRequest{below: math.MaxUint64, limit: limit, isBackwards: tt.isBackwards})
		if err != nil || len(page) == 0 || page[0].Seq != tt.first {
			t.Errorf("%+v: read %v (%v)", tt, page, err)
		}
	}
}

func TestBacklogDoesNotFillTheCache(t *testing.T) {
	const size, page = 4000, 256
	const count = 2 * smallCache / size
	c := testConfig(vfs.NewMem())
	c.CacheBytes = 8 * smallCache
	s := open(t, c)
	defer closeStore(t, s)
	fill(t, s, 0, count, size)
	pauseStore(t, s).Close()
	if err := s.in.db.FlushAndWait(t.Context()); err != nil {
		t.Fatal(err)
	}
	var list []message.Reference
	for seq := range uint64(count) {
		list = append(list, message.Reference{ID: msg(seq, 0).ID, Size: size})
	}
	found := map[message.ID]*message.Message{}
	for part := range slices.Chunk(list, page) {
		s.ReadNeighbors(part, found)
	}
	if cached := s.cache.Size(); len(found) != count || cached > smallCache*7/4 {
		t.Errorf("after %d of %d messages, the cache has %d KiB", len(found), count, cached>>10)
	}
}
