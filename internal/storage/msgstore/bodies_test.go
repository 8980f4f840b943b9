package msgstore

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

func TestMovedMessageIsWrittenAgainOnlyIfItHasChanged(t *testing.T) {
	const size = 10_000
	s, m := openMem(t), msg(1, size)
	mustCommit(t, s, func(b *Batch) { b.Enqueue(sid("a"), 1, m, Entry{}) })
	move := func(from, to string) (written uint64) {
		before := s.n.written.Value()
		mustCommit(t, s, func(b *Batch) {
			b.Dequeue(sid(from), 1)
			b.Enqueue(sid(to), 1, m, Entry{})
		})
		mustAudit(t, s)
		return s.n.written.Value() - before
	}
	if n := move("a", "b"); n >= size {
		t.Errorf("the move wrote %d bytes", n)
	}
	m = msg(1, size)
	m.Expires = 12345
	move("b", "c")
	if page, err := s.ReadQueue(sid("c"), 0, 1); err != nil || len(page) != 1 || page[0].Message.Expires != m.Expires {
		t.Errorf("the changed message was not stored: %v, %v", page, err)
	}
}

// A stored body that was taken for a new one would be deleted while another queue still needs it.
func TestBodiesOfThePreviousProcessAreCounted(t *testing.T) {
	c := testConfig(vfs.NewMem())
	s := open(t, c)
	mustCommit(t, s, func(b *Batch) {
		b.Enqueue(sid("a"), 1, msg(7, 500), Entry{})
		b.Enqueue(sid("a"), 2, msg(3, 500), Entry{})
	})
	closeStore(t, s)
	s = open(t, c)
	defer closeStore(t, s)
	for _, id := range []uint64{9, 7, 5, 3} {
		mustCommit(t, s, func(b *Batch) { b.Enqueue(sid("b"), 1, msg(id, 500), Entry{}) })
		mustCommit(t, s, func(b *Batch) { b.Dequeue(sid("b"), 1) })
		mustAudit(t, s)
	}
}

func TestEvictedBodiesRaiseTheFloor(t *testing.T) {
	c, idOf := newBodies(), func(n uint64) message.ID { return msg(n, 0).ID }
	c.floors[originOf(idOf(1))] = 0
	const count = maxBodies + 100
	for n := range uint64(count) {
		c.counts[idOf(n+1)] = body{refs: 1, size: 500}
	}
	c.trim(maxBodies)
	if len(c.counts) != maxBodies {
		t.Errorf("the cache has %d bodies", len(c.counts))
	}
	for n := c.floors[originOf(idOf(1))] + 1; n <= count; n++ {
		if _, ok := c.counts[idOf(n)]; !ok {
			t.Fatalf("body %d is above the floor, but not in the cache", n)
		}
	}
}
