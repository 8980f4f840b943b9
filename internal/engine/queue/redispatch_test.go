package queue

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// otherMembers records the messages that are redispatched to other members.
type otherMembers struct {
	mu   sync.Mutex
	got  []string
	fail error
	all  chan struct{} // receives a value for each message
}

func (o *otherMembers) redispatch(_ message.SessionID, d Delivery, _ bool, done func(error)) {
	o.mu.Lock()
	err := o.fail
	if err == nil {
		o.got = append(o.got, string(d.Message.Payload))
	}
	o.mu.Unlock()
	done(err)
	o.all <- struct{}{}
}

// newGroupRig returns a rig with a disk, the other members of its shared groups, and the switch
// that says whether these are online.
func newGroupRig(t *testing.T) (r *rig, o *otherMembers, online *atomic.Bool) {
	o, online = &otherMembers{all: make(chan struct{}, 100)}, new(atomic.Bool)
	r = &rig{t: t, headPage: 8, redispatch: o.redispatch, online: func(message.SessionID, string, string) bool { return online.Load() }}
	r.disk()
	r.start()
	return r, o, online
}

func (r *rig) share(qos byte, n int) {
	r.t.Helper()
	for range n {
		r.seq++
		done := make(chan error, 1)
		r.m.Deliver(sid, Delivery{Message: r.message(qos), QoS: 2, Group: "g", Filter: "t"}, func(err error) { done <- err })
		r.must(<-done)
	}
}

// TestSharedMessagesOutliveTheirSession: when a session ends, other members get the group
// messages never sent to it, from disk and memory, if necessary after a restart. QoS 2
// messages that were sent to its client reach no other one [MQTT-4.8.2-5].
func TestSharedMessagesOutliveTheirSession(t *testing.T) {
	o := &otherMembers{fail: ErrClosed, all: make(chan struct{}, 100)}
	r := &rig{t: t, headPage: 8, redispatch: o.redispatch}
	r.disk()
	r.start()
	a, c := r.attach(Options{MaxInflight: 4, MaxOnline: -1, MaxOffline: -1})
	r.share(1, 2)
	r.share(2, 28)
	for range 4 {
		pullNext(a, c)
	}
	if !r.m.Delete(sid) {
		t.Fatal("there was no session")
	}
	for range 6 { // one page, without the sent messages
		<-o.all
	}
	if r.m.Len() != 0 {
		t.Error("the session is still there")
	}
	r.stop()
	o.mu.Lock()
	o.fail = nil
	o.mu.Unlock()
	r.start()
	for len(o.all) > 0 {
		<-o.all
	}
	want := append(numberRange(1, 2), numberRange(5, 30)...)
	for {
		o.mu.Lock()
		n := len(o.got)
		o.mu.Unlock()
		if n >= len(want) {
			break
		}
		<-o.all
	}
	r.stop()
	slices.Sort(o.got)
	slices.Sort(want)
	if !slices.Equal(o.got, want) {
		t.Errorf("others got %v, want %v", o.got, want)
	}
	if n := r.metric("queue_shared_message_lost"); n != 2 {
		t.Errorf("%d counted as lost, want the two of QoS 2 that were written", n)
	}
	r.start()
	if n := r.m.CountRedispatching(); n != 0 || len(o.got) != len(want) {
		t.Errorf("%d queues are left over", n)
	}
	r.stop()
}

// A clean session that its client has started anew on another node ends here. Its messages
// are not fetched.
func TestCleanSessionThatMoved(t *testing.T) {
	o := &otherMembers{all: make(chan struct{}, 10)}
	r := &rig{t: t, headPage: 8, redispatch: o.redispatch}
	r.start()
	defer r.stop()
	a, c := r.attach(Options{MaxInflight: 2, MaxOnline: -1, MaxOffline: -1})
	r.share(1, 5)
	pullNext(a, c)
	if !r.m.DeleteMoved(sid, alwaysTheirs) || !slices.Equal(o.got, numberRange(1, 5)) {
		t.Errorf("others got %v", o.got)
	}
}

// copyOf is a Copy whose answer the test gives.
type copyOf struct {
	asked   func(bool)
	deleted int
}

func (c *copyOf) Ask(answer func(bool)) { c.asked = answer }
func (c *copyOf) Delete()               { c.deleted++ }

// TestCopy: a QoS 2 message of which another node keeps a copy is sent after that node
// agrees, and the copy is deleted when the client has the message.
func TestCopy(t *testing.T) {
	r := newRig(t, false)
	defer r.stop()
	a, c := r.attach(unlimited())
	copies := []*copyOf{{}, {}, {}}
	for i, qos := range []byte{2, 2, 1} {
		r.seq++
		r.m.Deliver(sid, Delivery{Message: r.message(qos), QoS: 2, Group: "g", Filter: "t", Copy: copies[i]}, r.must)
	}
	if out := a.Pull(nil, 10); len(out) != 0 {
		t.Fatalf("%d written without leave", len(out))
	}
	copies[0].asked(false) // another member has it
	copies[1].asked(true)
	<-c.woken
	out := a.Pull(nil, 10)
	if len(out) != 2 || string(out[0].Message.Payload) != "2" || string(out[1].Message.Payload) != "3" {
		t.Fatalf("written: %+v", out)
	}
	r.must(a.Pubrec(out[0].PacketID, false))
	r.must(a.Puback(out[1].PacketID))
	if copies[0].deleted != 0 || copies[1].deleted != 1 || copies[2].deleted != 1 {
		t.Errorf("deleted: %+v %+v %+v", copies[0], copies[1], copies[2])
	}
	r.must(a.Pubcomp(out[0].PacketID))
	if copies[1].deleted != 1 {
		t.Error("deleted twice")
	}
}

// endingCopy ends the session while the other node is asked.
type endingCopy struct{ end func() }

func (c endingCopy) Ask(func(bool)) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		c.end()
	}()
	<-done
}
func (endingCopy) Delete() {}

// TestCopyOfASessionThatEnds: a session may end while the nodes with its copies
// are asked one after the other.
func TestCopyOfASessionThatEnds(t *testing.T) {
	o := &otherMembers{all: make(chan struct{}, 10)}
	r := &rig{t: t, headPage: 8, redispatch: o.redispatch}
	r.start()
	defer r.stop()
	a, _ := r.attach(unlimited())
	for range 2 {
		r.seq++
		r.m.Deliver(sid, Delivery{
			Message: r.message(2), QoS: 2, Group: "g", Filter: "t", Copy: endingCopy{func() { r.m.Delete(sid) }},
		}, r.must)
	}
	if out := a.Pull(nil, 10); len(out) > 0 {
		t.Errorf("%d written without leave", len(out))
	}
	if !slices.Equal(o.got, numberRange(1, 2)) {
		t.Errorf("others got %v", o.got)
	}
}

// TestRedispatchOnce: a message that another member has accepted is not offered
// again while its deletion waits for a slow disk: QoS 2 would be delivered twice.
func TestRedispatchOnce(t *testing.T) {
	o := &otherMembers{fail: ErrClosed, all: make(chan struct{}, 100)}
	r := &rig{t: t, headPage: 8, redispatch: o.redispatch}
	r.disk()
	r.start()
	defer r.stop()
	r.open(unlimited(), false)
	r.share(2, 3)
	r.m.Delete(sid)
	for range 3 {
		<-o.all
	}
	var id message.SessionID
	r.must(r.store.Sessions(func(s *message.SessionRecord) bool {
		id = s.ID
		return true
	}))
	s := r.hold()
	var got []string
	offers := 0
	r.m.cfg.Redispatch = func(_ message.SessionID, d Delivery, _ bool, done func(error)) {
		if offers++; offers == 2 {
			done(ErrFull)
			return
		}
		got = append(got, string(d.Message.Payload))
		done(nil)
	}
	disperse := func() error {
		s.on.Store(true)
		done := make(chan error, 1)
		go func() { done <- r.m.emptyRedispatchQueue(redispatchQueue{id: id}) }()
		select {
		case err := <-done: // too early: the checks below fail
			return err
		case <-time.After(50 * time.Millisecond):
		}
		s.release()
		return <-done
	}
	if err := disperse(); !errors.Is(err, ErrFull) {
		t.Fatal(err)
	}
	r.must(disperse())
	s.release()
	if diff := cmp.Diff([]string{"1", "3", "2"}, got); diff != "" {
		t.Errorf("messages (-want +got):\n%s", diff)
	}
}

// One batch stores a message for its next member and deletes it from the redispatch queue. The store can write that batch
// and still report an error, after which the member deletes the message.
func TestRedispatchSurvivesAFailedBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, replica := newCopiedRig(t)
		r.open(noLimits, false)
		rq := redispatchQueue{id: r.m.redispatcher.newQueueID(message.SessionID{ClientID: "former"}, offlineSeparator)}
		r.m.cfg.Redispatch = func(_ message.SessionID, d Delivery, _ bool, done func(error)) {
			r.m.Deliver(sid, d, func(err error) {
				replica.refuses.Store(err != nil)
				go func() {
					_ = r.m.Get(sid).flush(t.Context()) // fails like the batch, but writes the member's deletion
					previous, _ := r.store.Queue(rq.id)
					if member, _ := r.store.Queue(sid); previous.Messages+member.Messages != 1 {
						t.Errorf("a crash would leave %d messages in the redispatch queue, and %d with the member", previous.Messages, member.Messages)
					}
					done(err)
				}()
			})
		}
		b := r.store.NewBatch()
		r.seq = 1
		b.Enqueue(rq.id, 1, r.message(2), msgstore.Entry{QoS: 2, Group: "g", Filter: "t"})
		r.must(r.store.CommitAndWait(t.Context(), b))

		replica.hasFailed.Store(true)
		r.m.startRedispatch(rq)
		synctest.Wait()
		replica.hasFailed.Store(false)
		replica.refuses.Store(false)
		time.Sleep(2 * redispatchRetryPause)
		if got := r.handOverPayloads(); !slices.Equal(got, []string{"1"}) {
			t.Errorf("the member has %v", got)
		}
	})
}
