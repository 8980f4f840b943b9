package queue

import (
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/engine/transfer"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// receive records a QoS 2 PUBLISH and stores its identifier.
func (r *rig) receive(a *Attachment, pid uint16) (message.ID, InboundState) {
	r.t.Helper()
	id, state := a.ReceivePublish(Incoming{PacketID: pid}, func() message.ID {
		r.seq++
		return message.ID{Origin: 1, Sequence: r.seq}
	}, func(error) {})
	if state == InboundNew {
		done := make(chan error, 1)
		a.q.StoreInbound(pid, id, func(err error) { done <- err })
		r.must(<-done)
	}
	return id, state
}

// notes returns the stored entries of destination lists.
func (r *rig) notes() []string {
	r.t.Helper()
	done := make(chan error, 1)
	b := r.store.NewBatch()
	b.PutMeta("flush", nil)
	r.store.Commit(b, func(err error) { done <- err })
	r.must(<-done)
	var out []string
	r.must(r.store.Destinations(func(id message.ID, destination string) bool {
		out = append(out, id.String()+" "+destination)
		return true
	}))
	return out
}

func (r *rig) restart() {
	r.stop()
	r.start()
}

func unlimited() Options { return Options{MaxOnline: -1, MaxOffline: -1} }

// Destinations on other nodes have no entry; the end of the routing is stored instead.
func TestRoutedElsewhereIsRememberedOverRestart(t *testing.T) {
	for _, elsewhere := range []bool{false, true} {
		r := newRig(t, true)
		a, _ := r.attach(unlimited())
		id, _ := r.receive(a, 7)
		a.q.FinishRouting(7, id, RoutingResult{Remote: elsewhere})
		if got, state := r.receive(a, 7); got != id || state != InboundRouted {
			t.Errorf("elsewhere %v: %v %v", elsewhere, got, state)
		}
		r.restart()
		want := InboundResumed
		if elsewhere {
			want = InboundRouted
		}
		a, _ = r.attach(unlimited())
		if got, state := r.receive(a, 7); got != id || state != want {
			t.Errorf("after a restart, elsewhere %v: %v %v", elsewhere, got, state)
		}
		r.stop()
	}
}

// A message whose identifier the store refused was not routed: the identifier must be on
// disk first, as for a new message.
func TestRefusedPublishIsNew(t *testing.T) {
	r := newRig(t, true)
	defer r.stop()
	a, _ := r.attach(unlimited())
	id, _ := a.ReceivePublish(Incoming{PacketID: 7}, func() message.ID { return message.ID{Origin: 1, Sequence: 1} }, nil)
	a.q.FinishRouting(7, id, RoutingResult{Err: errors.New("disk is full")})
	if got, state := r.receive(a, 7); got != id || state != InboundNew {
		t.Errorf("%v %v", got, state)
	}
	a.q.FinishRouting(7, id, RoutingResult{Err: errors.New("a destination failed")})
	if got, state := r.receive(a, 7); got != id || state != InboundResumed {
		t.Errorf("%v %v", got, state)
	}
}

// Entries of a destination list are on disk from the delivery on, whatever the progress of
// the message. They end with PUBREL, with the session, or at a start that finds no list for
// them.
func TestNotesOfDestinations(t *testing.T) {
	r := newRig(t, true)
	defer func() { r.stop() }()
	a, c := r.attach(unlimited())
	id, _ := r.receive(a, 7)
	give := func(d Delivery) {
		t.Helper()
		d.Message, d.QoS = &message.Message{ID: id, Topic: "t", Payload: []byte("m"), QoS: 2}, 2
		done := make(chan error, 1)
		r.m.Deliver(sid, d, func(err error) { done <- err })
		r.must(<-done)
	}
	give(Delivery{})
	give(Delivery{Group: "g", Filter: "t"})
	r.drain(a, c, 2) // complete: the queue has no trace of it
	want := []string{id.String() + " gg\x00t", id.String() + " s\x00c"}
	if diff := cmp.Diff(want, r.notes()); diff != "" {
		t.Error(diff)
	}
	r.restart()
	a, _ = r.attach(unlimited())
	if !r.hasGroupReceived(id, "g", "t", nil, false) || r.hasGroupReceived(id, "g", "u", nil, false) {
		t.Error("the group's note is wrong")
	}
	give(Delivery{MayRepeat: true})
	if out := a.Pull(nil, 10); len(out) > 0 {
		t.Errorf("it came again: %+v", out)
	}
	if diff := cmp.Diff(want, r.notes()); diff != "" {
		t.Error(diff)
	}
	done := make(chan error, 1)
	a.Pubrel(7, func(known bool, err error) {
		if !known {
			err = errors.New("unknown identifier")
		}
		done <- err
	})
	r.must(<-done)
	if got := r.notes(); got != nil {
		t.Errorf("after PUBREL: %q", got)
	}

	id, _ = r.receive(a, 8)
	give(Delivery{})
	r.restart() // the session is not loaded when it ends
	r.m.Delete(sid)
	if got := r.notes(); got != nil {
		t.Errorf("after the session's end: %q", got)
	}

	b := r.store.NewBatch()
	b.PutDestination(message.ID{Sequence: 99}, "s\x00c")
	r.store.Commit(b, func(err error) { done <- err })
	r.must(<-done)
	r.restart()
	if got := r.notes(); got != nil {
		t.Errorf("after a start: %q", got)
	}
}

// Entries of clean sessions are in memory, and end with the process.
func TestNotesOfCleanSessionsStayInMemory(t *testing.T) {
	r := newRig(t, true)
	defer r.stop()
	a, _ := r.attach(unlimited())
	id, _ := r.receive(a, 7)
	clean := message.SessionID{ClientID: "clean"}
	q, err := r.m.Open(OpenRequest{ID: clean, Options: unlimited()})
	r.must(err)
	c := newConsumer()
	b, err := q.Attach(c)
	r.must(err)
	for range 2 {
		q.Deliver(Delivery{Message: &message.Message{ID: id, Topic: "t", QoS: 2}, QoS: 2, MayRepeat: true}, r.must)
	}
	if out := b.Pull(nil, 10); len(out) != 1 {
		t.Errorf("%d copies", len(out))
	}
	if got := r.notes(); got != nil {
		t.Errorf("%q", got)
	}
}

// TestGroupMessageComesBack: a group member got a message from a publisher here and gave it
// up. It may return from another node before the publisher has sent PUBREL. The first time
// it is no repetition, the second time it is.
func TestGroupMessageComesBack(t *testing.T) {
	r := newRig(t, true)
	defer r.stop()
	a, c := r.attach(unlimited())
	id, _ := r.receive(a, 7)
	r.foreign(id, Delivery{Group: "g", Filter: "t"})
	r.drain(a, c, 1)
	if !r.hasGroupReceived(id, "g", "t", nil, false) || r.hasGroupReceived(id, "g", "t", []message.SessionID{sid}, true) {
		t.Error("a node that was given it by a member would be told that the group has it")
	}
	for range 2 {
		r.foreign(id, Delivery{Group: "g", Filter: "t", Redispatched: true})
	}
	if diff := cmp.Diff([]string{id.String()}, r.drain(a, c, 1)); diff != "" {
		t.Errorf("what came back (-want +got):\n%s", diff)
	}
	if out := a.Pull(nil, 10); len(out) > 0 {
		t.Errorf("it came back twice: %+v", out)
	}
	if !r.hasGroupReceived(id, "g", "t", []message.SessionID{sid}, true) {
		t.Error("the group does not know that it has it again")
	}
}

// TestGroupHasRedispatched: hasGroupReceived returns true for a QoS 2 message that a member here
// had, also while it is redispatched, for the node of a publisher that does not know which
// member got it.
func TestGroupHasRedispatched(t *testing.T) {
	r, o, online := newGroupRig(t)
	defer r.stop()
	a, _ := r.attach(unlimited())
	id := message.ID{Origin: 7, Incarnation: 1, Sequence: 5}
	done := make(chan error, 1)
	r.m.Deliver(sid, Delivery{
		Message: &message.Message{ID: id, Topic: "t", QoS: 2}, QoS: 2, Group: "g", Filter: "t", Redispatched: true,
	}, func(err error) { done <- err })
	r.must(<-done)
	has := func(handed bool) bool { return r.hasGroupReceived(id, "g", "t", []message.SessionID{sid}, handed) }
	if !has(false) || !has(true) {
		t.Error("a member has it, and the group does not know")
	}
	online.Store(true)
	detachOffline(a)
	<-o.all
	if !has(false) || !has(true) {
		t.Error("the member has passed it on under a new id, and the group does not know the old one")
	}
}

// TestMessageComesBackAfterItsRelease: a message that its publisher repeats after a crash
// goes to the node that now has the subscriber. That node asks this one, perhaps by way of
// its spool, after the publisher has sent PUBREL. The session still counts as having
// received the message.
func TestMessageComesBackAfterItsRelease(t *testing.T) {
	for _, parked := range []bool{false, true} {
		r := newRig(t, true)
		a, c := r.attach(unlimited())
		id, _ := r.receive(a, 7)
		d := Delivery{Message: &message.Message{ID: id, Topic: "t", Payload: []byte("m"), QoS: 2}, QoS: 2}
		give := func() {
			t.Helper()
			done := make(chan error, 1)
			r.m.Deliver(sid, d, func(err error) { done <- err })
			r.must(<-done)
		}
		give()
		r.drain(a, c, 1)
		r.restart()
		a, _ = r.attach(unlimited())
		if parked {
			r.m.Expect(sid)
		}
		if _, state := r.receive(a, 7); state != InboundResumed {
			t.Errorf("state %v", state)
		}
		released := make(chan bool, 1)
		a.Pubrel(7, func(known bool, _ error) { released <- known })
		if !<-released || len(r.notes()) > 0 {
			t.Error("the notes have not ended")
		}
		if parked {
			r.open(unlimited(), false)
		}
		r.restart()
		d.MayRepeat = true
		give()
		if n := r.m.Get(sid).Waiting(); n > 0 {
			t.Errorf("parked %v: it waits again", parked)
		}
		r.stop()
	}
}

// The session of a publisher moves before PUBREL, which ends the destination list of its message. When the publisher
// repeats the message on its new node, this node must still know who has received it.
func TestDestinationsOutliveTheMoveOfThePublisher(t *testing.T) {
	r := newRig(t, true)
	defer r.stop()
	publisher, _ := r.attach(unlimited())
	id, _ := r.receive(publisher, 7)
	cleanID := message.SessionID{ClientID: "clean"}
	clean, err := r.m.Open(OpenRequest{ID: cleanID, Clean: true, Options: unlimited()})
	r.must(err)
	m := &message.Message{ID: id, Topic: "t", QoS: 2}
	clean.Deliver(Delivery{Message: m, QoS: 2}, r.must)
	clean.Deliver(Delivery{Message: m, QoS: 2, Group: "g", Filter: "t"}, r.must)
	if !r.m.DeleteDrained(sid, func() bool { return true }) {
		t.Fatal("the queue of the publisher was not deleted")
	}
	if !r.hasReceived(cleanID, id) {
		t.Error("the clean session would get the message again")
	}
	if !r.hasGroupReceived(id, "g", "t", nil, false) {
		t.Error("another member of the group would get the message")
	}
}

func (r *rig) hasReceived(id message.SessionID, msg message.ID) bool {
	has, err := r.m.HasReceived(id, msg)
	r.must(err)
	return has
}

func (r *rig) hasGroupReceived(id message.ID, group, filter string, members []message.SessionID, handed bool) bool {
	has, err := r.m.hasGroupReceived(id, group, filter, members, handed)
	r.must(err)
	return has
}

// unreadableKeys is a Store whose dedup keys cannot be read.
type unreadableKeys struct{ Store }

func (unreadableKeys) DedupKeys(message.SessionID, func(uint16, transfer.Key) bool) error {
	return msgstore.ErrUnavailable
}

// The answer "no" would let another queue accept the message a second time.
func TestUnreadableRecordsGiveNoAnswer(t *testing.T) {
	r := newRig(t, true)
	r.open(unlimited(), false)
	r.restart()
	defer r.stop()
	r.m.cfg.Store = unreadableKeys{r.store}
	id := r.message(2).ID
	if _, err := r.m.HasReceived(sid, id); !errors.Is(err, msgstore.ErrUnavailable) {
		t.Errorf("HasReceived returned %v", err)
	}
	if _, err := r.m.hasGroupReceived(id, "g", "t", []message.SessionID{sid}, false); !errors.Is(err, msgstore.ErrUnavailable) {
		t.Errorf("hasGroupReceived returned %v", err)
	}
}
