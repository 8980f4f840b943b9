package msgstore

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// storeOnDisk returns a store whose queue "c" has messages of the given sizes, all in tables.
func storeOnDisk(t *testing.T, sizes []int) *Store {
	t.Helper()
	c := testConfig(vfs.NewMem())
	c.CacheBytes = 1 << 30
	s := open(t, c)
	mustCommit(t, s, func(b *Batch) {
		for i, size := range sizes {
			b.Enqueue(sid("c"), uint64(i+1), msg(uint64(i), size), Entry{QoS: 1})
		}
	})
	closeStore(t, s)
	s = open(t, c)
	t.Cleanup(func() { closeStore(t, s) })
	return s
}

func TestInspectQueueLeavesTheCacheSmall(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	var sizes []int
	for i := range 2 * inspectedRecords {
		sizes = append(sizes, []int{3, 150 << 10}[i%2]) // embedded and shared
	}
	s := storeOnDisk(t, sizes)
	next := uint64(2)
	err := s.InspectQueue(sid("c"), next, Inspection{MaxPayload: 10}, func(m Inspected) bool {
		if size := sizes[next-1]; m.Seq != next || m.PayloadSize != size || len(m.Message.Payload) != min(size, 10) {
			t.Fatalf("at %d: sequence %d with %d of %d bytes", next, m.Seq, len(m.Message.Payload), m.PayloadSize)
		}
		next++
		return true
	})
	if cached := s.cache.Size(); err != nil || int(next) != len(sizes)+1 || cached > smallCache {
		t.Errorf("ended before sequence %d with %d MiB in the cache, error %v", next, cached>>20, err)
	}
}

// A message above the limit is not loaded, not even as part of the block of a small message.
func TestInspectQueueStopsBeforeALargeMessage(t *testing.T) {
	const limit = 1 << 20
	s := storeOnDisk(t, []int{200, 4 * limit, 200})
	n := 0
	err := s.InspectQueue(sid("c"), 0, Inspection{MaxMessage: limit}, func(Inspected) bool { n++; return true })
	if cached := s.cache.Size(); !errors.Is(err, ErrMessageTooLarge) || n != 1 || cached > limit {
		t.Errorf("%d messages, %d bytes in the cache, error %v", n, cached, err)
	}
}
