package msgstore

import (
	"testing"
	"testing/synctest"
)

func TestResizeShrinksTheCache(t *testing.T) {
	const messages, size, small = 400, 10_000, 1 << 20
	s := openMem(t)
	commitUnbuffered(t, s, func(b *Batch) {
		for seq := range uint64(messages) {
			b.Enqueue(sid("a"), seq, msg(seq+1, size), Entry{})
		}
	})
	if err := s.in.db.FlushAndWait(t.Context()); err != nil {
		t.Fatal(err)
	}
	s.Resize(small, 0, 0)
	fillCache := func() int64 {
		for seq := range uint64(messages) {
			if _, err := value(s.in.reader, appendMessageKey(nil, msg(seq+1, 0).ID)); err != nil {
				t.Fatal(err)
			}
		}
		return s.cache.Size()
	}
	// The cache also has the room of the memory tables that Pebble does not use at present.
	spare := s.cache.MaxSize() - DefaultCacheBytes - int64(s.in.db.Metrics().MemTable.Size)
	defer s.cache.Reserve(int(max(spare, 0)))()
	if got := fillCache(); got > 2*small {
		t.Errorf("the cache has grown to %d bytes", got)
	}
	s.Resize(2*DefaultCacheBytes, 0, 0)
	if got := fillCache(); got < messages*size/2 {
		t.Errorf("the cache has only %d bytes after its limit was raised", got)
	}
}

func TestResizeChangesThePendingLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openMem(t)
		pause := pauseStore(t, s)
		defer pause.Close()
		b := s.NewBatch()
		b.Enqueue(sid("a"), 1, msg(1, 2000), Entry{})
		s.Commit(b, nil)
		if s.Resize(0, 1000, 0); !s.IsCongested() {
			t.Error("the store is not congested above its new limit")
		}
		hasRoom := make(chan bool, 1)
		go func() { s.AwaitRoom(); hasRoom <- true }()
		if synctest.Wait(); len(hasRoom) > 0 {
			t.Error("a writer does not wait above the new limit")
		}
		s.Resize(0, 1<<20, 0)
		if synctest.Wait(); len(hasRoom) == 0 || s.IsCongested() {
			t.Error("a writer still waits after the limit was raised")
		}
	})
}
