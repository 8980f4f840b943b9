package queue

import (
	"cmp"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// batchCounter counts the bytes of all batches.
type batchCounter struct {
	Store
	operations int
	bytes      int64
}

func (s *batchCounter) Submit(b *msgstore.Batch, done func(error)) bool {
	s.operations += b.Len()
	s.bytes += b.Bytes()
	return s.Store.Submit(b, done)
}

// subscriber is a session with subscriptions in the metadata.
type subscriber struct {
	*rig
	now    map[string]message.Subscription
	listed int // number of calls of list
}

func (s *subscriber) list() (all []message.Subscription) {
	s.listed++
	for _, sub := range s.now {
		all = append(all, sub)
	}
	slices.SortFunc(all, func(a, b message.Subscription) int { return cmp.Compare(a.Filter, b.Filter) })
	return all
}

func (s *subscriber) connect(returning bool) *Queue {
	s.index++
	q, err := s.m.Open(OpenRequest{
		ID: sid, Epoch: message.Epoch{Cluster: 1, Index: s.index}, Durable: true, Expiry: message.NeverExpires, Options: unlimited(),
		Subscriptions: s.list, IsReturning: returning,
	})
	s.must(err)
	return q
}

func (s *subscriber) subscribe(filters ...string) {
	for _, f := range filters {
		s.now[f] = message.Subscription{Filter: f, QoS: 1}
	}
	s.changed(filters...)
}

func (s *subscriber) changed(filters ...string) {
	s.m.SetSubscriptions(sid, filters, func(_ message.SessionID, f string) (message.Subscription, bool) {
		sub, ok := s.now[f]
		return sub, ok
	})
}

// check compares the copy on disk with the metadata.
func (s *subscriber) check(t *testing.T, when string) {
	t.Helper()
	s.must(s.m.Get(sid).flush(t.Context()))
	r, err := s.store.Session(sid)
	s.must(err)
	listed := s.listed
	if want := s.list(); !slices.Equal(r.Subscriptions, want) {
		t.Errorf("%s: stored %+v, the session has %+v", when, r.Subscriptions, want)
	}
	s.listed = listed
}

// The copy of the subscriptions follows each change, and is checked when it may have missed one.
func TestStoredSubscriptions(t *testing.T) {
	s := &subscriber{rig: newRig(t, true), now: map[string]message.Subscription{"old": {Filter: "old"}}}
	s.connect(false)
	s.check(t, "a session from another node")
	s.listed = 0
	s.subscribe("a", "b", "$share/g/c")
	delete(s.now, "a")
	s.changed("a", "unknown")
	s.check(t, "after changes")
	s.connect(false)
	if s.listed != 0 {
		t.Errorf("changes and a reconnect listed all subscriptions %d times", s.listed)
	}
	s.now["missed"] = message.Subscription{Filter: "missed"}
	delete(s.now, "old")
	s.connect(true)
	s.check(t, "after a tenure on another node")
	s.now["merged"] = message.Subscription{Filter: "merged"}
	s.m.OutdateSubscriptions()
	s.connect(false)
	s.check(t, "after the metadata was replaced")
	s.stop()
	delete(s.now, "merged")
	s.start()
	defer s.stop()
	if !s.m.Get(sid).subs.inGroups {
		t.Error("after a restart nobody knows that the session is in a group")
	}
	s.connect(false)
	s.check(t, "after a restart")
}

// A SUBSCRIBE, a CONNECT and the end of a connection write the same whether the session has ten
// subscriptions or thousands.
func TestWritesOfLargeSession(t *testing.T) {
	var cost [2]batchCounter
	for i, n := range []int{10, 5000} {
		s := &subscriber{rig: &rig{t: t, headPage: 8, fs: vfs.NewMem()}, now: map[string]message.Subscription{}}
		s.start()
		s.connect(false)
		for f := range n {
			s.now[fmt.Sprint("f/", f)] = message.Subscription{Filter: fmt.Sprint("f/", f)}
		}
		s.m.OutdateSubscriptions()
		s.connect(false)
		cost[i].Store = s.store
		s.must(s.m.cfg.Txns.Flush(t.Context()))
		s.m.cfg.Txns = txn.New(&cost[i])
		s.subscribe("one")
		a, err := s.connect(false).Attach(newConsumer())
		s.must(err)
		detachDurable(a)
		s.check(t, "at the end")
		s.stop()
	}
	if cost[0].bytes == 0 || cost[0].bytes != cost[1].bytes || cost[0].operations != cost[1].operations {
		t.Errorf("%d bytes in %d operations with 10 subscriptions, %d in %d with 5,000", cost[0].bytes, cost[0].operations, cost[1].bytes, cost[1].operations)
	}
}

func TestSubscriptionsAreStoredWithTheRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, replica := newCopiedRig(t)
		defer replica.Delay()()
		go func() {
			_, _ = r.m.Open(OpenRequest{ID: sid, Durable: true, Subscriptions: func() []message.Subscription { return []message.Subscription{{Filter: "t"}} }})
		}()
		synctest.Wait()
		if record, err := r.store.Session(sid); err != nil || record == nil || len(record.Subscriptions) != 1 {
			t.Errorf("a crash at this moment would leave %+v: %v", record, err)
		}
	})
}
