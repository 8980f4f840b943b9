package queue

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/engine/transfer"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

const ownBase = transfer.OwnBase

// foreign delivers a QoS 2 message of another node.
func (r *rig) foreign(id message.ID, d Delivery) {
	r.t.Helper()
	d.Message, d.QoS, d.MayRepeat = &message.Message{ID: id, Topic: "t", Payload: []byte(id.String()), QoS: 2}, 2, true
	done := make(chan error, 1)
	r.m.Deliver(sid, d, func(err error) { done <- err })
	r.must(<-done)
}

// TestMessageOfAnotherNodeComesAgain: a QoS 2 message is accepted once, however often
// another node sends it: while it waits, after its completion, after a restart here, and
// after any number of messages from other nodes.
func TestMessageOfAnotherNodeComesAgain(t *testing.T) {
	r := newRig(t, true)
	defer func() { r.stop() }()
	id := message.ID{Origin: 7, Incarnation: 2, Sequence: 5}
	r.open(unlimited(), false)
	r.foreign(id, Delivery{})
	r.foreign(id, Delivery{})
	a, c := r.attach(unlimited())
	if diff := cmp.Diff([]string{id.String()}, r.drain(a, c, 1)); diff != "" {
		t.Errorf("messages (-want +got):\n%s", diff)
	}
	again := func(when string) {
		t.Helper()
		r.foreign(id, Delivery{})
		if out := a.Pull(nil, 10); len(out) > 0 {
			t.Errorf("%s it came again: %+v", when, out)
		}
	}
	again("when it was complete")
	for n := range uint64(defaultDedupMessages + 10) {
		r.foreign(message.ID{Origin: 7, Incarnation: 3, Sequence: n + 1}, Delivery{})
	}
	r.drain(a, c, defaultDedupMessages+10)
	again("after many others")
	r.restart()
	a, c = r.attach(unlimited())
	again("after a restart")
	r.foreign(id, Delivery{Group: "g", Filter: "t"}) // for a shared group of the session as well
	if diff := cmp.Diff([]string{id.String()}, r.drain(a, c, 1)); diff != "" {
		t.Errorf("messages of the group (-want +got):\n%s", diff)
	}
}

// TestDedupRingsAreBounded: the number of dedup rings is bounded, on disk too.
func TestDedupRingsAreBounded(t *testing.T) {
	r := newRig(t, true)
	defer r.stop()
	r.open(unlimited(), false)
	const limit = 4 * defaultDedupNodes // the keys are recent
	for n := range uint32(limit + 3) {
		r.foreign(message.ID{Origin: 7, Incarnation: n + 1, Sequence: 1}, Delivery{})
	}
	var got []uint32
	r.must(r.store.DedupKeys(sid, func(_ uint16, g msgstore.DedupKey) bool {
		got = append(got, g.Incarnation)
		return true
	}))
	if len(got) != limit || got[0] != 4 {
		t.Errorf("incarnations %v", got)
	}
}

// TestDedupLimits: the numbers of nodes and messages with dedup keys are settings, and
// possible repetitions beyond them are counted. A stored ring survives a change of the
// settings.
func TestDedupLimits(t *testing.T) {
	r := &rig{t: t, headPage: 8, memory: DedupLimits{Messages: 3, Nodes: 10}, dedupTime: -time.Hour}
	r.disk()
	r.start()
	defer func() { r.stop() }()
	r.open(unlimited(), false)
	id := func(node, n int) message.ID { return message.ID{Origin: message.NodeID(node), Sequence: uint64(n)} }
	count := func(when string, messages, forgotten int) {
		t.Helper()
		if i, _ := r.m.Info(sid); i.Pending != messages || r.metric("queue_given_forgotten") != int64(forgotten) {
			t.Errorf("%s: %d messages, want %d; %d forgotten, want %d", when, i.Pending, messages, r.metric("queue_given_forgotten"), forgotten)
		}
	}
	for range 2 {
		for node := range 10 {
			r.foreign(id(node+1, 1), Delivery{})
		}
	}
	count("ten nodes", 10, 0)
	for n := range 4 {
		r.foreign(id(1, n+2), Delivery{})
	}
	count("five messages of one", 14, 0)
	r.foreign(id(1, 2), Delivery{})
	count("the second again", 15, 1)
	r.memory.Messages = 2
	r.restart()
	r.foreign(id(1, 5), Delivery{})
	count("the last again", 15, 1)
	r.foreign(id(1, 6), Delivery{})
	r.foreign(id(1, 6), Delivery{})
	count("one more", 16, 1)
}

// TestDedupKeepsRecentMessages: a node may have more messages on their way to a session than
// a ring has in the long run. All of them are recognised when the node repeats them after a
// crash.
func TestDedupKeepsRecentMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, false)
		defer r.stop()
		r.open(unlimited(), false)
		send := func(from, n int) {
			for i := range n {
				r.foreign(message.ID{Origin: 7, Sequence: uint64(from + i)}, Delivery{})
			}
		}
		const n = 3 * defaultDedupMessages
		for range 2 {
			send(1, n)
			if got := r.m.Get(sid).Waiting(); got != n {
				t.Fatalf("%d messages wait, want %d", got, n)
			}
		}
		time.Sleep(defaultDedupTime + time.Second)
		send(n+1, n)
		if keys := new(r.copyContents().transfer).ExportKeys(nil); len(keys) != n {
			t.Errorf("%d are remembered, want %d", len(keys), n)
		}
		r.certain()
		send(2*n+1, n)
		send(n+1, n)
		if got := r.m.Get(sid).Waiting(); got != 3*n {
			t.Errorf("%d messages wait after the client's return, want %d", got, 3*n)
		}
	})
}

// TestDedupKeysOfFormerOwner: a message that the session received on its former node is
// not accepted here when its publisher repeats it. The same message is accepted when the
// former owner hands it over.
func TestDedupKeysOfFormerOwner(t *testing.T) {
	r := newRig(t, true)
	defer r.stop()
	id := func(n uint64) message.ID { return message.ID{Origin: 7, Sequence: n} }
	r.open(unlimited(), false)
	for n := range uint64(3) {
		r.foreign(id(n+1), Delivery{})
	}
	a, c := r.attach(unlimited())
	o := pullNext(a, c)
	r.must(a.Pubrec(o.PacketID, false))
	for o = pullNext(a, c); !o.Pubrel; o = pullNext(a, c) {
	}
	r.must(a.Pubcomp(o.PacketID))
	yes := func() bool { return true }
	h, err := r.m.HandOverPart(t.Context(), sid, 0, 10, yes)
	r.must(err)
	if len(h.Entries) != 2 || len(h.DedupKeys) != 3 {
		t.Fatalf("handed over %d messages, %d were given", len(h.Entries), len(h.DedupKeys))
	}
	// Another node, whose store is empty.
	n := newRig(t, true)
	defer n.stop()
	q := n.open(unlimited(), true)
	n.must(n.m.Import(t.Context(), sid, h, ImportPart{Source: 2, Next: h.Next}))
	n.certain()
	n.m.EndImport(sid)
	for i := range uint64(3) {
		n.foreign(id(i+1), Delivery{})
	}
	c = newConsumer()
	a, err = q.Attach(c)
	n.must(err)
	if diff := cmp.Diff([]string{id(2).String(), id(3).String()}, n.drain(a, c, 2)); diff != "" {
		t.Errorf("messages (-want +got):\n%s", diff)
	}
	if i := q.Info(); i.Pending+i.Inflight != 0 {
		t.Errorf("%d messages are left", i.Pending+i.Inflight)
	}
}

// TestImportAfterTheClientHasReadOn: a part that arrives after the client has connected,
// disconnected and connected again is delivered.
func TestImportAfterTheClientHasReadOn(t *testing.T) {
	r := newRig(t, true)
	defer r.stop()
	a, c := r.attach(unlimited())
	_, err := r.deliver(1)
	r.must(err)
	r.drain(a, c, 1)
	a.Detach(DetachOptions{Expiry: message.NeverExpires})
	q := r.open(unlimited(), true)
	r.must(r.m.Import(t.Context(), sid, Part{Entries: []Stored{storedMessage(ownBase, "late")}}, ImportPart{Source: 2, Next: ownBase + 1}))
	r.m.EndImport(sid)
	_, err = r.deliver(1)
	r.must(err)
	c = newConsumer()
	a, err = q.Attach(c)
	r.must(err)
	if diff := cmp.Diff([]string{"late", "2"}, r.drain(a, c, 2)); diff != "" {
		t.Errorf("messages (-want +got):\n%s", diff)
	}
}

// TestClosedManagerHasItsSessions: a node that shuts down does not answer ErrNoSession for a
// durable session, as its message would count as delivered.
func TestClosedManagerHasItsSessions(t *testing.T) {
	r := newRig(t, true)
	defer r.stop()
	q := r.open(unlimited(), false)
	r.m.Close()
	for what, deliver := range map[string]func(Delivery, func(error)){
		"manager": func(d Delivery, done func(error)) { r.m.Deliver(sid, d, done) }, "queue": q.Deliver,
	} {
		var got error
		deliver(Delivery{Message: &message.Message{Topic: "t", QoS: 1}, QoS: 1}, func(err error) { got = err })
		if !errors.Is(got, ErrClosed) {
			t.Errorf("%s: %v", what, got)
		}
	}
}
