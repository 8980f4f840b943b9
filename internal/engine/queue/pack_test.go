package queue

import (
	"context"
	"reflect"
	"slices"
	"testing"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

func (r *rig) isPacked() bool {
	r.must(r.store.CommitAndWait(context.Background(), r.store.NewBatch()))
	q := r.m.Get(sid)
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.contents == nil
}

func TestOfflineQueueStaysPacked(t *testing.T) {
	for name, o := range map[string]Options{"fifo": {MaxOnline: -1, MaxOffline: -1}, "lifo": {MaxOnline: -1, MaxOffline: -1, LIFO: true}} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, true)
			defer r.stop()
			check := func(after string, waiting int) {
				t.Helper()
				info, _ := r.m.Info(sid)
				r.m.SetDefaultExpiry(3600)
				if info.Pending != waiting || r.m.Waiting() != int64(waiting) || !r.isPacked() {
					t.Fatalf("after %s: %d and %d messages wait, want %d; packed: %v", after, info.Pending, r.m.Waiting(), waiting, r.isPacked())
				}
			}
			deliver := func() {
				for range 10 {
					_, err := r.deliver(1)
					r.must(err)
				}
			}
			a, _ := r.attach(o)
			if r.isPacked() {
				t.Fatal("an online queue is packed")
			}
			a.Detach(DetachOptions{Expiry: message.NeverExpires})
			check("the connection", 0)
			deliver()
			check("deliveries", 10)
			r.stop()
			r.start()
			check("a restart", 10)
			deliver()
			check("further deliveries", 20)
			want := numberRange(1, 20)
			if o.LIFO {
				slices.Reverse(want)
			}
			a, c := r.attach(o)
			if got := r.drain(a, c, 20); !slices.Equal(got, want) {
				t.Errorf("got %v, want %v", got, want)
			}
		})
	}
}

func TestQueueWithAMessageInFlightIsNotPacked(t *testing.T) {
	r := newRig(t, true)
	defer r.stop()
	a, c := r.attach(Options{MaxOnline: -1, MaxOffline: -1})
	_, err := r.deliver(1)
	r.must(err)
	pullNext(a, c)
	if a.Detach(DetachOptions{Expiry: message.NeverExpires}); r.isPacked() {
		t.Error("the queue is packed")
	}
}

func TestUnpackReversesPack(t *testing.T) {
	q := (&Manager{}).newQueue(OpenRequest{UpperHalf: true, Options: Options{MaxInflight: 5, MaxInflightBytes: 6, LIFO: true}})
	q.backlog.onDisk, q.backlog.position, q.backlog.diskBytes = 1, 2, 3
	q.inflight.lastID, q.inflight.idOffset = 7, 8
	q.jobs.isUnread = true
	before := *q.contents
	if q.packIfIdle(); q.contents != nil {
		t.Fatal("the queue is not packed")
	}
	if q.unpack(); !reflect.DeepEqual(*q.contents, before) {
		t.Errorf("got %+v, want %+v", *q.contents, before)
	}
}

// A field that packIfIdle neither saves nor checks would be reset when the session goes offline.
func TestPackKnowsAllFields(t *testing.T) {
	var c contents
	for part, known := range map[reflect.Type]int{
		reflect.TypeOf(c): 8, reflect.TypeOf(c.backlog): 8, reflect.TypeOf(c.inflight): 22, reflect.TypeOf(c.inbound): 1,
		reflect.TypeOf(c.writes): 2, reflect.TypeOf(c.jobs): 5,
	} {
		if part.NumField() != known {
			t.Errorf("%v has %d fields instead of %d: update packIfIdle and this test", part, part.NumField(), known)
		}
	}
}
