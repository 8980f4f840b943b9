package msgstore

import (
	"fmt"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

func subscriptionsOf(t *testing.T, s *Store, id message.SessionID) []message.Subscription {
	t.Helper()
	r, err := s.Session(id)
	if err != nil || r == nil {
		t.Fatalf("%v: %+v %v", id, r, err)
	}
	return r.Subscriptions
}

// Each subscription has a record, which changes and ends with it.
func TestSubscriptions(t *testing.T) {
	fs := vfs.NewMem()
	s := open(t, testConfig(fs))
	a := message.Subscription{Filter: "a/#", QoS: 2, NoLocal: true, RetainHandling: 2, Identifier: 300}
	b := message.Subscription{Filter: "", QoS: 1}
	mustCommit(t, s, func(batch *Batch) {
		batch.PutSession(&message.SessionRecord{ID: sid("c")})
		batch.PutSession(&message.SessionRecord{ID: sid("d")})
		batch.PutSubscriptions(sid("c"), []message.Subscription{{Filter: "a/#"}, b, {Filter: "z"}})
		batch.PutSubscriptions(sid("d"), []message.Subscription{{Filter: "d"}})
	})
	mustCommit(t, s, func(batch *Batch) {
		batch.PutSubscriptions(sid("c"), []message.Subscription{a})
		batch.DeleteSubscriptions(sid("c"), []string{"z", "absent"})
		batch.DeleteSubscriptions(sid("nobody"), []string{"z"})
	})
	closeStore(t, s)
	s = open(t, testConfig(fs))
	defer closeStore(t, s)
	equal(t, subscriptionsOf(t, s, sid("c")), b, a)
	equal(t, subscriptionsOf(t, s, sid("d")), message.Subscription{Filter: "d"})
	mustCommit(t, s, func(batch *Batch) { batch.DeleteSession(sid("c")) })
	mustCommit(t, s, func(batch *Batch) { batch.PutSession(&message.SessionRecord{ID: sid("c")}) })
	equal(t, subscriptionsOf(t, s, sid("c")))
	waitPurged(t, s)
	if n := countKind(t, s, keyFilter); n != 1 {
		t.Errorf("%d subscriptions on disk, 1 session has one", n)
	}
}

// A session record of an older version has all subscriptions in itself.
func TestSubscriptionsInTheRecord(t *testing.T) {
	s := openMem(t)
	old := []message.Subscription{{Filter: "x", QoS: 1}, {Filter: "y"}}
	mustCommit(t, s, func(b *Batch) { b.PutSession(&message.SessionRecord{ID: sid("c"), Subscriptions: old}) })
	equal(t, subscriptionsOf(t, s, sid("c")), old...)
}

func TestSubscriptionFormat(t *testing.T) {
	s := openMem(t)
	want := message.Subscription{Filter: "a/#", QoS: 2, NoLocal: true, RetainAsPublished: true, RetainHandling: 2, Identifier: 300}
	mustCommit(t, s, func(b *Batch) { b.PutSubscriptions(sid("c"), []message.Subscription{want}) })
	v, err := value(s.in.reader, append(appendQueueRange(nil, keyFilter, 1), want.Filter...))
	if err != nil {
		t.Fatal(err)
	}
	golden(t, "subscription-v1", v)
	if got, err := decodeSubscription(want.Filter, v); got != want || err != nil {
		t.Errorf("%+v %v", got, err)
	}
}

// A damaged record is an error, not another subscription.
func TestDamagedSubscription(t *testing.T) {
	s := openMem(t)
	commitUnbuffered(t, s, func(b *Batch) { b.PutSubscriptions(sid("c"), []message.Subscription{{Filter: "x"}}) })
	for _, v := range [][]byte{{}, {formatSubscription}, {formatSubscription + 1, 0, 0, 0}, {formatSubscription, 0, 0, 1, 'x'}, {formatSubscription, 0, 0, 0, 0}} {
		if err := s.in.db.Set(append(appendQueueRange(nil, keyFilter, 1), 'x'), v, pebble.NoSync); err != nil {
			t.Fatal(err)
		}
		if subs, err := s.Subscriptions(sid("c")); err == nil {
			t.Errorf("%x was read as %+v", v, subs)
		}
	}
}

// The size of a change of one subscription does not depend on the others.
func TestBytesOfOneSubscription(t *testing.T) {
	s := openMem(t)
	write := func() uint64 {
		before := s.in.db.Metrics().WAL.BytesIn
		mustCommit(t, s, func(b *Batch) { b.PutSubscriptions(sid("c"), []message.Subscription{{Filter: "one"}}) })
		return s.in.db.Metrics().WAL.BytesIn - before
	}
	write()
	few := write()
	var many []message.Subscription
	for i := range 5000 {
		many = append(many, message.Subscription{Filter: fmt.Sprint("f/", i)})
	}
	mustCommit(t, s, func(b *Batch) { b.PutSubscriptions(sid("c"), many) })
	if now := write(); now > few+8 || few == 0 {
		t.Errorf("%d bytes with one subscription, %d with 5,000", few, now)
	}
	if got, err := s.Subscriptions(sid("c")); err != nil || !slices.Contains(got, many[4999]) || len(got) != 5001 {
		t.Errorf("%d subscriptions, %v", len(got), err)
	}
}
