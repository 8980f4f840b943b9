package queue

import (
	"context"
	"runtime"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// sources of a session, as DeliverWithheld is told.
func withoutNodes(nodes ...message.NodeID) func(message.NodeID, message.Epoch) bool {
	return func(n message.NodeID, _ message.Epoch) bool { return slices.Contains(nodes, n) }
}

// importWithheld imports three QoS 2 messages from source, which has not confirmed that it deleted them.
func (r *rig) importWithheld(source *rig) {
	r.t.Helper()
	source.open(unlimited(), false)
	for range 3 {
		_, err := source.deliver(2)
		source.must(err)
	}
	r.open(unlimited(), true)
	r.pull(source, 1, 0)
	r.m.EndImport(sid)
}

// certain confirms all sources: none will hand over its messages again.
func (r *rig) certain() {
	r.t.Helper()
	r.must(r.m.DeliverWithheld(sid, func(message.NodeID, message.Epoch) bool { return true }))
}

// pull imports the next part of the queue of from, which is node, into r, and returns the
// sequence number to confirm. It confirms the previous part first.
func (r *rig) pull(from *rig, node message.NodeID, confirmed uint64) uint64 {
	r.t.Helper()
	h, err := from.m.HandOverPart(r.t.(*testing.T).Context(), sid, confirmed, 400, alwaysTheirs)
	r.must(err)
	if confirmed > 0 {
		r.must(r.m.DeliverWithheld(sid, withoutNodes(node)))
	}
	r.must(r.m.Import(context.Background(), sid, h, ImportPart{Source: node, From: confirmed, Next: h.Next, SeveralSources: true, First: confirmed == 0}))
	return h.Next
}

// all imports the whole queue of from, and ends it there.
func (r *rig) all(from *rig, node message.NodeID) {
	r.t.Helper()
	for at := uint64(0); ; {
		next := r.pull(from, node, at)
		if next == at {
			break
		}
		at = next
	}
	if !from.m.DeleteDrained(sid, alwaysTheirs) {
		r.t.Fatalf("node %d has something left", node)
	}
}

// TestUnconfirmedImportComesBack: the metadata is wiped during a move. The former owner keeps the session, and the
// node that had imported its messages becomes its source.
func TestUnconfirmedImportComesBack(t *testing.T) {
	first, second := newRig(t, true), newRig(t, true)
	defer first.stop()
	defer second.stop()
	second.importWithheld(first)
	first.restart()
	first.all(second, 2)
	first.certain()
	if i := first.m.Get(sid).Info(); i.Pending+i.Inflight != 3 {
		t.Errorf("the queue has %d messages, want 3", i.Pending+i.Inflight)
	}
}

// TestSourceHandsOverAgain: node 1 becomes unreachable after handing a part to node 2, and
// does not learn that it has arrived. The session moves on while node 2 is unreachable. Its
// next owner gets the part from node 1 again or, if node 1 has deleted it, from node 2.
// Either way the client gets each QoS 2 message once.
func TestSourceHandsOverAgain(t *testing.T) {
	for _, deleted := range []bool{false, true} {
		first, second, third := newRig(t, true), newRig(t, true), newRig(t, true)
		first.open(unlimited(), false)
		for _, qos := range []byte{2, 1, 2} {
			_, err := first.deliver(qos)
			first.must(err)
		}
		second.open(unlimited(), true)
		next := second.pull(first, 1, 0)
		second.m.EndImport(sid)
		c := newConsumer()
		a, err := second.m.Get(sid).Attach(c)
		second.must(err)
		if got := second.drain(a, c, 1); got[0] != "2" || len(a.Pull(nil, 1)) > 0 {
			t.Errorf("deleted %v: sent %v before the source has answered", deleted, got)
		}
		if deleted {
			_, err := first.m.HandOverPart(t.Context(), sid, next, 10, alwaysTheirs)
			first.must(err)
		}

		third.open(unlimited(), true)
		third.all(first, 1)
		third.all(second, 2)
		third.certain()
		third.m.EndImport(sid)
		c = newConsumer()
		a, err = third.m.Get(sid).Attach(c)
		third.must(err)
		want := []string{"1", "3"}
		if !deleted { // of QoS 1
			want = []string{"1", "2", "3"}
		}
		if diff := cmp.Diff(want, third.drain(a, c, len(want))); diff != "" {
			t.Errorf("deleted %v: sent in the end (-want +got):\n%s", deleted, diff)
		}
		first.stop()
		second.stop()
		third.stop()
	}
}

// TestSourceGivesItItself: node 2 has fetched messages of node 1, and becomes unreachable
// before node 1 has deleted them. The session returns to node 1 and moves to node 3: each
// QoS 2 message is in one queue, or the client has received it.
func TestSourceGivesItItself(t *testing.T) {
	for i := range 16 {
		deleted, sent, restart, secondFirst := i&1 > 0, i&2 > 0, i&4 > 0, i&8 > 0
		const n = 20 // in several pages
		first, second, third := newRig(t, true), newRig(t, true), newRig(t, true)
		first.open(unlimited(), false)
		for range n {
			_, err := first.deliver(2)
			first.must(err)
		}
		second.open(unlimited(), true)
		next := second.pull(first, 1, 0)
		if deleted {
			_, err := first.m.HandOverPart(t.Context(), sid, next, 10, alwaysTheirs)
			first.must(err)
		}
		first.m.Expect(sid)
		first.open(unlimited(), true)
		first.m.EndImport(sid)
		if sent && !deleted {
			c := newConsumer()
			a, err := first.m.Get(sid).Attach(c)
			first.must(err)
			first.drain(a, c, n)
		}
		if restart {
			first.restart()
			second.restart()
		}
		third.open(unlimited(), true)
		if secondFirst {
			third.all(second, 2)
			third.all(first, 1)
		} else {
			third.all(first, 1)
			third.all(second, 2)
		}
		third.certain()
		third.m.EndImport(sid)
		want := n
		if sent && !deleted {
			want = 0
		}
		if got := third.m.Get(sid).Waiting(); got != want {
			t.Errorf("deleted %v, sent %v, restart %v, node 2 asked first %v: %d messages wait, want %d", deleted, sent, restart, secondFirst, got, want)
		}
		first.stop()
		second.stop()
		third.stop()
	}
}

// TestSourceAnswersLate: messages that wait for the answer of a source are sent when it
// arrives, even if this node has restarted meanwhile.
func TestSourceAnswersLate(t *testing.T) {
	for _, restart := range []bool{false, true} {
		source, r := newRig(t, true), newRig(t, true)
		r.importWithheld(source)
		if restart {
			r.restart()
		}
		r.seq = 3
		_, err := r.deliver(2)
		r.must(err)
		c := newConsumer()
		a, err := r.m.Get(sid).Attach(c)
		r.must(err)
		if got := r.drain(a, c, 1); got[0] != "4" || r.m.Get(sid).Waiting() != 0 {
			t.Errorf("restart %v: sent %v, %d wait", restart, got, r.m.Get(sid).Waiting())
		}
		r.must(r.m.DeliverWithheld(sid, withoutNodes(1)))
		if diff := cmp.Diff(numberRange(1, 3), r.drain(a, c, 3)); diff != "" {
			t.Errorf("restart %v: sent late (-want +got):\n%s", restart, diff)
		}
		source.stop()
		r.stop()
	}
}

// TestReturnToUnconfirmedImport: node 2 has fetched messages of node 1, which has handed them to
// node 3 as well while node 2 was away. When the session returns to node 2, only node 3
// knows whether the client has received them, whatever their number and however many it has
// received since.
func TestReturnToUnconfirmedImport(t *testing.T) {
	const n = defaultDedupMessages + 44
	for i := range 8 {
		sent, handing, restart := i&1 > 0, i&2 > 0, i&4 > 0
		first, second, third := newRig(t, true), newRig(t, true), newRig(t, true)
		third.m.dedupTime = -time.Hour
		first.open(unlimited(), false)
		for range n {
			_, err := first.deliver(2)
			first.must(err)
		}
		second.open(unlimited(), true)
		second.pull(first, 1, 0)
		third.open(unlimited(), true)
		third.pull(first, 1, third.pull(first, 1, 0))
		if sent {
			c := newConsumer()
			a, err := third.m.Get(sid).Attach(c)
			third.must(err)
			third.drain(a, c, n)
			third.m.EndImport(sid)
			for i := range uint64(n) {
				third.foreign(message.ID{Origin: 1, Sequence: 1000 + i}, Delivery{})
			}
			third.drain(a, c, n)
		}
		if handing { // node 2 had begun to hand them over, unconfirmed by node 3
			third.pull(second, 2, 0)
		}
		if restart { // restart while it applies the move from a snapshot
			second.restart()
			_, err := second.m.Open(OpenRequest{ID: sid, Durable: true, Expiry: message.NeverExpires, Options: unlimited(), Importing: true, Returning: true})
			second.must(err)
		} else {
			second.m.Expect(sid)
			second.open(unlimited(), true)
		}
		second.pull(third, 3, second.pull(third, 3, 0))
		second.certain()
		second.m.EndImport(sid)
		if got, want := second.m.Get(sid).Waiting(), map[bool]int{false: n, true: 0}[sent]; got != want {
			t.Errorf("sent %v, handing over %v, restart %v: %d messages wait, want %d", sent, handing, restart, got, want)
		}
		first.stop()
		second.stop()
		third.stop()
	}
}

// TestCertainIsRefused: withheld messages are sent although the store refuses to record that their
// source has deleted them.
func TestCertainIsRefused(t *testing.T) {
	source, r := newRig(t, true), newRig(t, true)
	defer source.stop()
	defer r.stop()
	r.importWithheld(source)
	a, c := r.attach(unlimited())
	if out := a.Pull(nil, 9); len(out) > 0 {
		t.Fatalf("sent %v", out)
	}
	s := &watchedStore{Store: r.store}
	r.m.cfg.Store = s
	s.refuse.Store(true)
	r.must(r.m.DeliverWithheld(sid, withoutNodes(1)))
	if n := r.m.Get(sid).Waiting(); n != 3 {
		t.Fatalf("%d messages wait", n)
	}
	if diff := cmp.Diff(numberRange(1, 3), r.drain(a, c, 3)); diff != "" {
		t.Error(diff)
	}
}

// readStore calls after once, when a page has been read.
type readStore struct {
	Store
	after atomic.Pointer[func()]
}

func (s *readStore) ReadQueue(id message.SessionID, from uint64, limit int) ([]msgstore.Stored, error) {
	page, err := s.Store.ReadQueue(id, from, limit)
	if f := s.after.Swap(nil); f != nil {
		(*f)()
	}
	return page, err
}

// TestCertainWhileReading: the source answers while a connection reads the messages that it
// has handed over. Each is sent once.
func TestCertainWhileReading(t *testing.T) {
	for _, reading := range []bool{false, true} {
		source, r := newRig(t, true), newRig(t, true)
		source.open(unlimited(), false)
		for i := range 11 { // of which the first page has 8
			_, err := source.deliver(map[bool]byte{true: 1, false: 2}[i > 0 && i < 8 || i == 10])
			source.must(err)
		}
		r.open(unlimited(), true)
		r.pull(source, 1, 0)
		r.m.EndImport(sid)
		a, _ := r.attach(unlimited())
		if out := a.Pull(nil, 7); len(out) != 7 {
			t.Fatalf("sent %v", out)
		}
		certain := func() {
			r.must(r.m.DeliverWithheld(sid, withoutNodes(1)))
		}
		var got []string
		pull := func() {
			for _, o := range a.Pull(nil, 20) {
				got = append(got, string(o.Message.Payload))
			}
		}
		if reading {
			s := &readStore{Store: r.store}
			r.m.cfg.Store = s
			s.after.Store(&certain)
			pull()
		} else {
			s := r.hold()
			s.on.Store(true)
			answered, pulled := make(chan struct{}), make(chan struct{})
			go func() { defer close(answered); certain() }()
			first := <-s.batches
			go func() { defer close(pulled); pull() }()
			select {
			case <-pulled:
				first()
			case second := <-s.batches:
				first()
				s.on.Store(false)
				second()
				<-pulled
			}
			s.release()
			<-answered
		}
		for range 3 { // identifiers reach the disk
			r.must(r.m.Get(sid).flush(t.Context()))
			pull()
		}
		slices.Sort(got)
		if diff := cmp.Diff([]string{"1", "10", "11", "9"}, got); diff != "" {
			t.Errorf("reading %v: %s", reading, diff)
		}
		source.stop()
		r.stop()
	}
}

// TestWithheldOverTheLimit: withheld messages do not count among those that max_online_messages
// keeps or drops.
func TestWithheldOverTheLimit(t *testing.T) {
	source, r := newRig(t, true), newRig(t, true)
	defer source.stop()
	defer r.stop()
	r.importWithheld(source)
	for r.seq = 3; r.seq < 7; {
		_, err := r.deliver(1)
		r.must(err)
	}
	o := unlimited()
	o.MaxOnline = 4
	a, c := r.attach(o)
	if diff := cmp.Diff(numberRange(4, 7), r.drain(a, c, 4)); diff != "" {
		t.Error(diff)
	}
	if b := r.copyContents().backlog; b.surplus.count != 0 || b.surplus.keep != 0 || b.onDisk != 0 {
		t.Errorf("%d messages are to be dropped, %d kept, %d read", b.surplus.count, b.surplus.keep, b.onDisk)
	}
}

// TestRedispatchAfterImport: if a client has disconnected before the import of its queue is
// complete, messages of its shared groups go to other members.
func TestRedispatchAfterImport(t *testing.T) {
	source := newRig(t, true)
	defer source.stop()
	source.open(unlimited(), false)
	source.share(1, 1)
	source.share(2, 2)
	r, o, online := newGroupRig(t)
	online.Store(true)
	defer r.stop()
	r.open(unlimited(), true)
	r.pull(source, 1, 0)
	r.m.EndImport(sid)
	if got := o.await(1); !slices.Equal(got, numberRange(1, 1)) { // the QoS 2 messages are unconfirmed
		t.Errorf("others got %v before the source has answered", got)
	}
	r.certain()
	r.m.EndImport(sid)
	if got := o.await(3); !slices.Equal(got, numberRange(1, 3)) {
		t.Errorf("others got %v", got)
	}
}

// TestRedispatchWhileConfirmed: withheld messages of a group are delivered while others are being
// redispatched. Each goes to one member, once.
func TestRedispatchWhileConfirmed(t *testing.T) {
	source := newRig(t, true)
	defer source.stop()
	source.open(unlimited(), false)
	source.share(2, 3)
	r, o, online := newGroupRig(t)
	defer r.stop()
	r.open(unlimited(), true)
	r.pull(source, 1, 0)
	r.m.EndImport(sid)
	a, _ := r.attach(unlimited())
	a.Pull(nil, 9) // withholds them
	detachOffline(a)
	online.Store(true)
	s := r.hold()
	s.on.Store(true)
	r.m.spawnRedispatch(r.m.Get(sid).moveGroupMessages)
	begins := <-s.batches
	answered := make(chan struct{})
	go func() {
		defer close(answered)
		r.must(r.m.DeliverWithheld(sid, withoutNodes(1)))
	}()
	certain := <-s.batches
	begins()
	next := <-s.batches
	certain()
	next()
	s.release()
	<-answered
	for r.m.CountRedispatching() > 0 {
		runtime.Gosched()
	}
	if got := o.await(3); !slices.Equal(got, numberRange(1, 3)) {
		t.Errorf("others got %v", got)
	}
	if _, _, n, err := r.store.Bounds(sid); n != 0 || err != nil {
		t.Errorf("the session has %d of them as well, %v", n, err)
	}
}

// A node repeats a message to the new owner before the keys of the source have arrived there.
func TestRepetitionDuringTheImport(t *testing.T) {
	for _, wasDelivered := range []bool{false, true} {
		first, second := newRig(t, true), newRig(t, true)
		id := message.ID{Origin: 7, Incarnation: 1, Sequence: 5}
		a, c := first.attach(unlimited())
		first.foreign(id, Delivery{})
		want := 1
		if wasDelivered {
			first.drain(a, c, 1)
			want = 0
		}
		second.open(unlimited(), true)
		second.foreign(id, Delivery{})
		second.all(first, 1)
		second.certain()
		if info, _ := second.m.Info(sid); info.Pending+info.Inflight != want {
			t.Errorf("delivered before %v: %d messages wait and %d are in flight, want %d in all", wasDelivered, info.Pending, info.Inflight, want)
		}
		first.stop()
		second.stop()
	}
}
