package queue

import (
	"errors"
	"flag"
	"fmt"
	"runtime"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// messageCount is how long the long queues are; `make soak` makes them a
// million. Few messages are larger, so that all of them would show in memory.
var messageCount = flag.Int("messages", 7000, "length of the long queues")

const (
	// longBytes is the minimum size of a long queue.
	longBytes = 84 << 20
	// flatBytes is the permitted growth of memory meanwhile. Depending on the timing of its flushes, Pebble keeps up to
	// four memory tables of 8 MiB. The rest is for the cache, the young messages and the last commit.
	flatBytes = 56 << 20
	// drainBytes is the same while a long queue is emptied, when tables are
	// rewritten as well; it shows with queues that are longer than that.
	drainBytes = 128 << 20
	// refCountBytes is the most that the store's cache of reference counts adds to both limits.
	refCountBytes = 16 << 20
	longPage      = 64
)

// countingStore counts the messages read.
type countingStore struct {
	*msgstore.Store
	reads, messages atomic.Int64
}

func (s *countingStore) ReadQueue(id message.SessionID, from uint64, limit int) ([]msgstore.Stored, error) {
	return s.count(s.Store.ReadQueue(id, from, limit))
}

func (s *countingStore) ListQueue(id message.SessionID, from uint64, limit int) ([]msgstore.Stored, error) {
	return s.count(s.Store.ListQueue(id, from, limit))
}

func (s *countingStore) count(list []msgstore.Stored, err error) ([]msgstore.Stored, error) {
	s.reads.Add(1)
	s.messages.Add(int64(len(list)))
	return list, err
}

func (s *countingStore) Queue(id message.SessionID) (msgstore.QueueInfo, error) {
	s.reads.Add(1)
	return s.Store.Queue(id)
}

// longQueueRig is a manager on a real disk.
type longQueueRig struct {
	*rig
	dir     string
	counts  *countingStore
	payload int
}

func newLong(t *testing.T) *longQueueRig {
	t.Helper()
	if clustertest.RaceEnabled {
		t.Skip("memory and time are measured without the race detector")
	}
	l := &longQueueRig{rig: &rig{t: t}, dir: t.TempDir(), payload: max(longBytes / *messageCount, 256)}
	l.start()
	return l
}

func (l *longQueueRig) start() {
	s, err := msgstore.Open(msgstore.Config{Dir: l.dir, MinFreeBytes: -1, Sync: msgstore.SyncNever, CacheBytes: 4 << 20})
	l.must(err)
	l.registry = metrics.New()
	l.store, l.counts = s, &countingStore{Store: s}
	l.m, err = New(Config{Metrics: l.registry, Store: l.counts})
	l.must(err)
	l.m.pageSize = longPage
	l.m.Start()
}

// session opens a session with the given client id.
func (l *longQueueRig) session(name string, durable bool, o Options) *Queue {
	l.t.Helper()
	r := OpenRequest{ID: message.SessionID{ClientID: name}, Durable: durable, Options: o}
	if durable {
		r.Expiry = message.NeverExpires
	}
	q, err := l.m.Open(r)
	l.must(err)
	return q
}

// publish delivers n messages of QoS 1 and waits for all answers.
func (l *longQueueRig) publish(q *Queue, n int) (full int) {
	l.t.Helper()
	left := make(chan error, 1024)
	go func() {
		for range n {
			l.seq++
			m := &message.Message{ID: message.ID{Origin: 1, Sequence: l.seq}, Topic: "t", Payload: make([]byte, l.payload), QoS: 1}
			copy(m.Payload, fmt.Sprint(l.seq))
			q.Deliver(Delivery{Message: m, QoS: 1}, func(err error) { left <- err })
		}
	}()
	for range n {
		switch err := <-left; {
		case errors.Is(err, ErrFull):
			full++
		case err != nil:
			l.t.Fatal(err)
		}
	}
	return full
}

func heapSize() int64 {
	runtime.GC()
	runtime.GC() // memory released by finalizers
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// flat fails the test if memory has grown.
func (l *longQueueRig) flat(t *testing.T, what string, before, limit int64) {
	t.Helper()
	limit += min(int64(*messageCount)*256, refCountBytes)
	grown := heapSize() - before
	for end := time.Now().Add(10 * time.Second); grown > limit && time.Now().Before(end); { // Pebble may be flushing several tables
		grown = heapSize() - before
	}
	t.Logf("%s: memory has grown by %.1f MiB", what, float64(grown)/(1<<20))
	if grown > limit {
		t.Errorf("%s: memory has grown by %d MiB", what, grown>>20)
	}
}

// roundTrips measures n messages from delivery to acknowledgement, one at a
// time, and returns the middle.
func (l *longQueueRig) roundTrips(q *Queue, n int) time.Duration {
	l.t.Helper()
	c := newConsumer()
	a, err := q.Attach(c)
	l.must(err)
	took := make([]time.Duration, n)
	for i := range took {
		begin := time.Now()
		l.publish(q, 1)
		l.must(a.Puback(pullNext(a, c).PacketID))
		took[i] = time.Since(begin)
	}
	slices.Sort(took)
	return took[n/2]
}

// countInMemory is the number of messages that a queue holds in memory.
func countInMemory(q *Queue) int {
	q.lock()
	defer q.mu.Unlock()
	return q.backlog.memory.Len() + q.inflight.len()
}

// TestLongOfflineQueue: one offline session with a million messages costs disk, not memory.
// A message for it costs no read, nor does one for another session, a start does not
// load it, and its client gets all messages page by page.
func TestLongOfflineQueue(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	l := newLong(t)
	defer func() { l.rig.stop() }()
	n := *messageCount
	other := l.session("other", true, unlimited())
	l.roundTrips(other, 100)
	alone := l.roundTrips(other, 1000)
	before := heapSize()
	q := l.session("long", true, unlimited())
	begin := time.Now()
	l.publish(q, n)
	t.Logf("%d messages of %d bytes for an offline session: %.0f per second", n, l.payload, float64(n)/time.Since(begin).Seconds())
	l.flat(t, "an offline queue", before, flatBytes)
	if k := countInMemory(q); k > 0 {
		t.Errorf("%d messages of an offline queue are in memory", k)
	}
	if r := l.counts.messages.Load(); r > 0 {
		t.Errorf("%d messages were read to write %d", r, n)
	}
	beside := l.roundTrips(other, 1000)
	t.Logf("round trip of an unrelated session: %v alone, %v beside", alone, beside)
	if r := l.counts.messages.Load(); r > 0 {
		t.Errorf("an unrelated session made %d messages be read", r)
	}

	l.rig.stop()
	before = heapSize()
	begin = time.Now()
	l.start()
	t.Logf("start with it: %v", time.Since(begin))
	if r := l.counts.reads.Load(); r > 0 {
		t.Errorf("%d reads of queues at the start", r)
	}
	l.flat(t, "a start", before, flatBytes)
	l.drainLong(t, n)
}

// drainLong receives all messages of the long queue.
func (l *longQueueRig) drainLong(t *testing.T, n int) {
	q := l.m.Get(message.SessionID{ClientID: "long"})
	o := unlimited()
	o.MaxInflight = 20
	c := newConsumer()
	before, begin := heapSize(), time.Now()
	a, err := q.Attach(c)
	l.must(err)
	if r := l.counts.messages.Load(); r > longPage {
		t.Errorf("%d messages were read when its client connected", r)
	}
	first, seen := uint64(0), 0
	for seen < n {
		out := pullNext(a, c)
		if first == 0 {
			first = out.Message.ID.Sequence
		}
		if got := out.Message.ID.Sequence - first; got != uint64(seen) {
			t.Fatalf("message %d comes as number %d", got, seen)
		}
		seen++
		l.must(a.Puback(out.PacketID))
		if seen == n/2 {
			if k := countInMemory(q); k > 20+longPage {
				t.Errorf("%d messages are in memory", k)
			}
			l.flat(t, "its client half way", before, drainBytes)
		}
	}
	t.Logf("drained: %.0f per second", float64(n)/time.Since(begin).Seconds())
	if r := l.counts.messages.Load(); r > int64(n)+longPage {
		t.Errorf("%d messages were read to deliver %d", r, n)
	}
}

// TestBurstToSlowSubscriber: a burst of a million messages to a client that
// reads nothing fills the memory up to the configured limits only.
func TestBurstToSlowSubscriber(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	for _, c := range []struct {
		name       string
		durable    bool
		online     int
		kept, disk int
	}{
		{"durable, unlimited", true, -1, *messageCount, *messageCount},
		{"durable, 1000", true, 1000, 1020, 1020},
		{"clean, 1000", false, 1000, 1020, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := newLong(t)
			defer l.rig.stop()
			o := Options{MaxOnline: c.online, MaxOffline: c.online, MaxInflight: 20}
			q := l.session("slow", c.durable, o)
			a, err := q.Attach(newConsumer())
			l.must(err)
			before := heapSize()
			full := l.publish(q, 20)
			a.Pull(nil, 20) // the window is full, and nothing is acknowledged
			full += l.publish(q, *messageCount-20)
			l.flat(t, "a burst", before, flatBytes)
			limit := longPage
			if !c.durable {
				limit = c.online
			}
			if k := countInMemory(q); k > 40+limit {
				t.Errorf("%d messages are in memory", k)
			}
			if want := *messageCount - c.kept; full != want || l.metric("queue_message_drop") != int64(want) {
				t.Errorf("%d were refused and %d counted, want %d", full, l.metric("queue_message_drop"), want)
			}
			if on, err := l.store.Queue(q.ID()); err != nil || on.Messages != c.disk {
				t.Errorf("%d are on disk (%v), want %d", on.Messages, err, c.disk)
			}
		})
	}
}
