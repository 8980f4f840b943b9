package queue

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

const largeSize = 100 << 10

// large delivers a message of largeSize whose payload begins with its number.
func (r *rig) large(qos byte) error {
	r.seq++
	m := r.message(qos)
	m.Payload = append(fmt.Appendf(nil, "%d ", r.seq), make([]byte, largeSize)...)
	done := make(chan error, 1)
	r.m.Deliver(sid, Delivery{Message: m, QoS: 2}, func(err error) { done <- err })
	return <-done
}

// drainLarge is drain for large messages. It returns their numbers.
func (r *rig) drainLarge(a *Attachment, c *consumer, want int) []string {
	r.t.Helper()
	got := r.drain(a, c, want)
	for i, p := range got {
		got[i], _, _ = strings.Cut(p, " ")
	}
	return got
}

// bytesInMemory returns the size of the messages in memory.
func (q *Queue) bytesInMemory() int {
	q.lock()
	defer q.mu.Unlock()
	return q.backlog.memory.bytes + q.inflight.bytes
}

// TestBytesInMemory: the memory for a client that does not read is bounded. Messages on disk
// are not lost for that; all others that do not fit are counted.
func TestBytesInMemory(t *testing.T) {
	const count, limit = 60, 10 * largeSize
	for _, c := range []struct {
		name       string
		disk, lifo bool
		qos        byte
		want       []string
	}{
		{"durable", true, false, 1, numberRange(1, count)},
		{"durable, QoS 2", true, false, 2, numberRange(1, count)},
		{"durable, QoS 0", true, false, 0, numberRange(1, 10)},
		{"clean", false, false, 1, numberRange(1, 10)},
		{"clean, QoS 0", false, false, 0, numberRange(1, 10)},
		{"clean, the newest first", false, true, 0, []string{"60", "59", "58", "57", "56", "55", "54", "53", "52", "51"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newRig(t, c.disk)
			defer r.stop()
			r.m.pageSize = defaultPageSize
			a, k := r.attach(Options{MaxOnline: -1, MaxOffline: -1, MaxInflight: 20, MaxOnlineBytes: limit, LIFO: c.lifo})
			for range count {
				_ = r.large(c.qos) // the publisher gets no error for a limit
				if n := a.q.bytesInMemory(); n > limit+msgstore.PageBytes+2*(largeSize+200) {
					t.Fatalf("%d bytes are in memory", n)
				}
			}
			if d := cmp.Diff(c.want, r.drainLarge(a, k, len(c.want))); d != "" {
				t.Error(d)
			}
			if out := a.Pull(nil, 10); len(out) != 0 {
				t.Errorf("%d more", len(out))
			}
			if n := a.q.bytesInMemory(); n != 0 {
				t.Errorf("an empty queue has %d bytes", n)
			}
			for _, name := range []string{"queue_message_drop", "queue_message_drop_bytes"} {
				if n := r.metric(name); n != int64(count-len(c.want)) {
					t.Errorf("%s is %d", name, n)
				}
			}
		})
	}
}

// TestLongQueueOfLargeMessages: a long queue of an offline client is read into memory in
// small parts, whatever its type.
func TestLongQueueOfLargeMessages(t *testing.T) {
	const count = 60
	newestFirst := numberRange(1, count)
	slices.Reverse(newestFirst)
	for _, lifo := range []bool{false, true} {
		t.Run(fmt.Sprintf("lifo %v", lifo), func(t *testing.T) {
			r := newRig(t, true)
			defer r.stop()
			r.m.pageSize = defaultPageSize
			o := Options{MaxOnline: -1, MaxOffline: -1, MaxInflight: 5, LIFO: lifo, MaxOnlineBytes: 5 * largeSize}
			r.open(o, false)
			for range count {
				r.must(r.large(1))
			}
			a, k := r.attach(o)
			var got []string
			for len(got) < count {
				got = append(got, r.drainLarge(a, k, 1)...)
				if n := a.q.bytesInMemory(); n > msgstore.PageBytes+7*(largeSize+200) {
					t.Fatalf("%d bytes are in memory", n)
				}
			}
			want := numberRange(1, count)
			if lifo {
				want = newestFirst
			}
			if d := cmp.Diff(want, got); d != "" {
				t.Error(d)
			}
		})
	}
}

func TestBytesOnDisk(t *testing.T) {
	for _, c := range []struct {
		lifo bool
		want []string
	}{{false, numberRange(1, 5)}, {true, []string{"9", "8", "7", "6", "5"}}} {
		t.Run(fmt.Sprintf("lifo %v", c.lifo), func(t *testing.T) {
			r := newRig(t, true)
			defer r.stop()
			o := Options{MaxOnline: -1, MaxOffline: -1, MaxInflight: 20, MaxOfflineBytes: 5 * largeSize, LIFO: c.lifo}
			r.open(o, false)
			for range 9 {
				_ = r.large(1)
			}
			a, k := r.attach(o)
			if d := cmp.Diff(c.want, r.drainLarge(a, k, len(c.want))); d != "" {
				t.Error(d)
			}
			if n := r.metric("queue_message_drop_bytes"); n != 4 {
				t.Errorf("queue_message_drop_bytes is %d", n)
			}
		})
	}
}

// TestPullOfLargeMessages: the packets of one Pull fit into one buffer, and the consumer is
// woken for the rest.
func TestPullOfLargeMessages(t *testing.T) {
	r := newRig(t, false)
	defer r.stop()
	a, k := r.attach(Options{MaxOnline: -1, MaxOffline: -1})
	const count = 10
	for range count {
		r.must(r.large(0))
	}
	for got := 0; got < count; {
		<-k.woken
		out := a.Pull(nil, 64)
		if n := len(out); n == 0 || n > pullBytes/largeSize+1 {
			t.Fatalf("%d messages at once", n)
		}
		got += len(out)
	}
}

// TestBytesInFlight: MaxInflightBytes bounds what a client has to acknowledge. The rest waits.
func TestBytesInFlight(t *testing.T) {
	const count = 12
	for _, c := range []struct {
		name  string
		limit int64
		want  int
	}{
		{"no limit", 0, count},
		{"less than a message", 1, 1},
		{"a message", largeSize, 1},
		{"between two", largeSize + largeSize/2, 2},
		{"more than all", 2 * count * largeSize, count},
	} {
		for _, disk := range []bool{false, true} {
			for _, qos := range []byte{1, 2} {
				t.Run(fmt.Sprintf("%s, disk %v, QoS %d", c.name, disk, qos), func(t *testing.T) {
					r := newRig(t, disk)
					defer r.stop()
					a, k := r.attach(Options{MaxOnline: -1, MaxOffline: -1, MaxInflight: 20, MaxInflightBytes: c.limit})
					for range count {
						r.must(r.large(qos))
					}
					if n := len(pullUntil(a, k, c.want)); n != c.want {
						t.Fatalf("%d messages in flight, want %d", n, c.want)
					}
					if i := a.q.Info(); i.Inflight != c.want || i.InflightBytes < c.want*largeSize || i.InflightBytes > c.want*(largeSize+1000) {
						t.Errorf("%d messages of %d bytes in flight", i.Inflight, i.InflightBytes)
					}
					if n := r.metric("queue_window_full_bytes"); (n > 0) != (c.want < count) {
						t.Errorf("queue_window_full_bytes is %d", n)
					}
					a.Detach(DetachOptions{Expiry: message.NeverExpires})
					a, k = r.attach(Options{MaxOnline: -1, MaxOffline: -1, MaxInflight: 20, MaxInflightBytes: 1})
					if n := len(pullUntil(a, k, 1)); n != 1 {
						t.Errorf("%d messages in flight after the limit has become smaller", n)
					}
					a.Detach(DetachOptions{Expiry: message.NeverExpires})
					a, k = r.attach(Options{MaxOnline: -1, MaxOffline: -1, MaxInflight: 20, MaxInflightBytes: c.limit})
					if d := cmp.Diff(numberRange(1, count), r.drainLarge(a, k, count)); d != "" {
						t.Error(d)
					}
					if i := a.q.Info(); i.InflightBytes != 0 || r.metric("queue_message_drop") != 0 {
						t.Errorf("%d bytes in flight at the end, %d messages dropped", i.InflightBytes, r.metric("queue_message_drop"))
					}
				})
			}
		}
	}
}

func TestHasRoom(t *testing.T) {
	r := newRig(t, false)
	defer r.stop()
	a, _ := r.attach(Options{MaxOnline: 6, MaxOffline: -1, MaxOnlineBytes: 5 * largeSize})
	m := new(message.Pack(&message.Message{Payload: make([]byte, largeSize)}, nil))
	small := new(message.Pack(&message.Message{}, nil))
	for _, c := range []struct {
		list []*message.Packed
		want bool
	}{
		{[]*message.Packed{m, m}, true},
		{[]*message.Packed{m, m, m}, false},
		{[]*message.Packed{small, small, small}, true},
		{[]*message.Packed{small, small, small, small}, false},
	} {
		if got := a.q.HasRoom(c.list...); got != c.want {
			t.Errorf("%d messages: %v", len(c.list), got)
		}
	}
}

// unreadStore fails the test when a queue is read.
type unreadStore struct {
	*msgstore.Store
	t *testing.T
}

func (s unreadStore) ReadQueue(message.SessionID, uint64, int) ([]msgstore.Stored, error) {
	s.t.Error("a queue was read")
	return nil, nil
}

func (s unreadStore) ListQueue(id message.SessionID, from uint64, limit int) ([]msgstore.Stored, error) {
	return s.ReadQueue(id, from, limit)
}

func (s unreadStore) Queue(message.SessionID) (msgstore.QueueInfo, error) {
	s.t.Error("a queue was opened")
	return msgstore.QueueInfo{}, nil
}

// TestCountingReadsNoQueues: the number of waiting messages is available without reading
// queues, also after a restart.
func TestCountingReadsNoQueues(t *testing.T) {
	r := newRig(t, true)
	r.open(unlimited(), false)
	for range 7 {
		_, err := r.deliver(1)
		r.must(err)
	}
	r.stop()
	s, err := msgstore.Open(msgstore.Config{Dir: "s", FS: r.fs, MinFreeBytes: -1})
	r.must(err)
	defer s.Close()
	m, err := New(Config{Store: unreadStore{s, t}})
	r.must(err)
	defer m.Close()
	if n := m.Waiting(); n != 7 {
		t.Errorf("%d messages wait", n)
	}
	if longest := m.Longest(5); len(longest) != 1 || longest[0].ID != sid || longest[0].Pending != 7 || len(m.Longest(0)) != 0 {
		t.Errorf("the longest queues are %+v", longest)
	}
	m.Each(func(i Info) bool {
		if i.ID != sid || i.Pending != 7 {
			t.Errorf("%+v", i)
		}
		return true
	})
}

// TestRepetitionsPassAFullWindow: an unacknowledged message is sent again although others wait behind it.
func TestRepetitionsPassAFullWindow(t *testing.T) {
	r := newRig(t, true)
	defer r.stop()
	a, k := r.attach(Options{MaxOnline: -1, MaxOffline: -1, MaxInflight: 1, RetryInterval: 20 * time.Millisecond})
	for range 3 {
		_, err := r.deliver(1)
		r.must(err)
	}
	first := pullUntil(a, k, 1)[0]
	if again := pullUntil(a, k, 1)[0]; again.PacketID != first.PacketID || !again.Dup {
		t.Errorf("%+v after %+v", again, first)
	}
	r.must(a.Puback(first.PacketID))
	if next := pullUntil(a, k, 1)[0]; next.PacketID == first.PacketID || next.Dup {
		t.Errorf("%+v behind %+v", next, first)
	}
}

// TestAckOfQueuedRepetition: the entry of an acknowledged message is not used for another one while its repetition
// is queued. Otherwise that message would be sent without a packet identifier.
func TestAckOfQueuedRepetition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, false)
		defer r.stop()
		a, k := r.attach(Options{MaxOnline: -1, RetryInterval: time.Second})
		_, err := r.deliver(1)
		r.must(err)
		first := pullNext(a, k)
		time.Sleep(time.Second)
		synctest.Wait()
		r.must(a.Puback(first.PacketID))
		second, err := r.deliver(1)
		r.must(err)
		if out := a.Pull(nil, 10); len(out) != 1 || out[0].Message != second || out[0].Dup || out[0].PacketID == 0 {
			t.Errorf("packets %+v, want the second message once", out)
		}
	})
}

// TestFullLifoQueueDropsSurplusOnce: a message over max_online_messages that a new one displaces leaves its place
// to the next oldest.
func TestFullLifoQueueDropsSurplusOnce(t *testing.T) {
	r := newRig(t, true)
	defer r.stop()
	o := Options{MaxOnline: 1, MaxOffline: -1, MaxInflight: 5, LIFO: true}
	r.open(o, false)
	deliver := func(qos byte) {
		_, err := r.deliver(qos)
		r.must(err)
	}
	deliver(1)
	deliver(1)
	r.attach(o)
	deliver(1)
	a, c := r.attach(o)
	deliver(0)
	if i := a.q.Info(); i.Pending != 1 {
		t.Errorf("%d messages wait", i.Pending)
	}
	if diff := cmp.Diff([]string{"4"}, r.drain(a, c, 1)); diff != "" {
		t.Error(diff)
	}
	if out := a.Pull(nil, 10); len(out) > 0 || a.q.Waiting() != 0 {
		t.Errorf("%d further packets, %d messages wait", len(out), a.q.Waiting())
	}
}
