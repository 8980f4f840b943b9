package router

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
)

// newAddressingWorld returns a router in a cluster whose frames name their sessions.
func newAddressingWorld(t *testing.T) *world {
	w := newWorld(t, func(c *testConfig) { c.Losses = loss.New(1) })
	w.Apply(0, []state.Event{state.LevelChanged{Level: state.Level}})
	return w
}

// putDurable adds or replaces a durable session that subscribes to "t".
func (w *world) putDurable(client string, s state.Session) {
	s.ID, s.Durable = clientID(client), true
	subs := []message.Subscription{{Filter: "t", QoS: 2}}
	w.meta.mu.Lock()
	w.meta.sessions[s.ID], w.meta.subs[s.ID] = &s, subs
	w.meta.mu.Unlock()
	w.Apply(w.meta.Applied(), []state.Event{state.SessionChanged{New: &s}, state.SubscriptionsChanged{Session: s.ID, Added: subs}})
}

func (w *world) countLosses() uint64 { return w.cfg.Losses.Total(time.Hour).Total.Sum() }

// addressedTo returns a frame with a message to "t" for the given clients, which are in order.
func addressedTo(index uint64, clients ...string) *peer.Publish {
	f := &peer.Publish{Applied: index, Addressed: true, Message: &message.Message{Topic: "t", QoS: 2}}
	for _, id := range clients {
		f.Recipients = append(f.Recipients, peer.Recipient{ClientID: id})
	}
	return f
}

// receive starts to receive a frame, and returns a channel for its answer. It needs a bubble.
func (w *world) receive(ctx context.Context, f peer.Frame) <-chan peer.Code {
	answer := make(chan peer.Code, 1)
	go w.Receive(ctx, peer.Identity{Node: other}, f, func(c peer.Code) { answer <- c })
	synctest.Wait()
	return answer
}

func TestFrameNamesTheSessionsOfItsNode(t *testing.T) {
	w := newAddressingWorld(t)
	w.putDurable("b", state.Session{Owner: other, Stamp: state.Stamp{Time: 7}})
	w.putDurable("a", state.Session{Owner: other, Sources: []state.Source{{Node: self}}})
	w.putDurable("moved here", state.Session{Owner: self, Sources: []state.Source{{Node: other}}})
	w.publish(t, &message.Message{Topic: "t", QoS: 1})
	if len(w.links.sent) != 1 || !slices.Equal(w.queues.names(), []string{"moved here"}) {
		t.Fatalf("sent %+v, delivered to %v", w.links.sent, w.queues.names())
	}
	f := w.links.sent[0].frame.(*peer.Publish)
	if d := cmp.Diff([]peer.Recipient{{ClientID: "a"}, {ClientID: "b", Stamp: 7}}, f.Recipients); d != "" || !f.Addressed {
		t.Errorf("addressed %v; %s", f.Addressed, d)
	}
	w.Apply(0, []state.Event{state.LevelChanged{Level: state.LevelWills - 1}})
	w.publish(t, &message.Message{Topic: "t", QoS: 1})
	if f := w.links.sent[1].frame.(*peer.Publish); f.Addressed {
		t.Error("a member of an older version was sent a frame that it cannot read")
	}
}

// The end of a clean session must not remove the subscription of the durable session that has taken its id elsewhere.
func TestCleanSessionEndsAfterItsSuccessorSubscribed(t *testing.T) {
	w := newAddressingWorld(t)
	w.subscribe(t, "c", message.Subscription{Filter: "t", QoS: 1})
	w.putDurable("c", state.Session{Owner: other})
	w.RemoveClean(clientID("c"))
	w.publish(t, &message.Message{Topic: "t", QoS: 1})
	if len(w.links.sent) != 1 || len(w.links.sent[0].frame.(*peer.Publish).Recipients) != 1 {
		t.Errorf("sent %+v", w.links.sent)
	}
}

func TestReceiverDeliversToTheRecipientsOnly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newAddressingWorld(t)
		w.subscribe(t, "clean", message.Subscription{Filter: "t", QoS: 1})
		w.putDurable("here", state.Session{Owner: self})
		w.putDurable("left", state.Session{Owner: other, Sources: []state.Source{{Node: self}}})
		w.putDurable("long gone", state.Session{Owner: 3})
		w.putDurable("restarted", state.Session{Owner: self, CleanStartStamp: 1})
		w.putDurable("served by the sender", state.Session{Owner: self})
		w.meta.sessions[clientID("ended")] = nil
		if code := <-w.receive(t.Context(), addressedTo(0, "ended", "here", "left", "long gone", "restarted")); code != peer.CodeAccepted {
			t.Fatal(code)
		}
		if got := w.queues.names(); !slices.Equal(got, []string{"clean", "here", "left"}) {
			t.Errorf("delivered to %v", got)
		}
		if len(w.links.sent) != 1 || w.links.sent[0].Session != clientID("long gone") || w.countLosses() != 2 {
			t.Errorf("%d losses, sent %+v", w.countLosses(), w.links.sent)
		}
	})
}

// A node that lacks metadata goes on serving the sessions that it knows.
func TestKnownRecipientsNeedNoMetadata(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newAddressingWorld(t)
		w.putDurable("here", state.Session{Owner: self})
		w.meta.sessions[clientID("unknown")] = nil
		m := &message.Message{Topic: "t", QoS: 1}
		for f, want := range map[peer.Frame]peer.Code{
			addressedTo(99, "here"): peer.CodeAccepted, addressedTo(99): peer.CodeAccepted, &peer.Mark{Index: 99}: peer.CodeAccepted,
			&peer.Publish{Applied: 99, Message: &message.Message{Topic: "t"}}:                          peer.CodeAccepted,
			&peer.Direct{Applied: 99, Message: m, Session: clientID("here")}:                           peer.CodeAccepted,
			&peer.Direct{Applied: 99, Message: m, Session: clientID("unknown"), RefuseIfOffline: true}: peer.CodeOffline,
		} {
			if answer := w.receive(t.Context(), f); len(answer) == 0 || <-answer != want {
				t.Errorf("%+v was not answered with %v at once", f, want)
			}
		}
	})
}

// A frame that may be for a session which this node does not know yet is not answered, however long that takes.
func TestUndecidedFrameIsNeverAcknowledged(t *testing.T) {
	m := &message.Message{Topic: "t", QoS: 1}
	for name, f := range map[string]peer.Frame{
		"addressed": addressedTo(99, "d"), "by index": &peer.Publish{Applied: 99, Message: m},
		"direct": &peer.Direct{Applied: 99, Message: m, Session: clientID("d"), Spooled: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newAddressingWorld(t)
			w.putDurable("d", state.Session{Owner: other})
			answer := w.receive(t.Context(), f)
			if time.Sleep(time.Hour); len(answer) > 0 {
				t.Fatalf("%s: answered %v without the metadata", name, <-answer)
			}
			w.putDurable("d", state.Session{Owner: self})
			w.meta.mu.Lock()
			w.meta.isCurrent = true // although the index was never reached
			w.meta.mu.Unlock()
			if code := <-answer; code != peer.CodeAccepted || len(w.queues.got["d"]) != 1 {
				t.Errorf("%s: %v, delivered %v", name, code, w.queues.got)
			}
		})
	}
}

// The queue that this node has for a session belongs to an earlier stay if the session has left and returned.
func TestFrameWaitsForTheRegistrationOfItsRecipient(t *testing.T) {
	for name, known := range map[string]state.Session{
		"owner":  {Owner: self, Stamp: state.Stamp{Time: 1}},
		"source": {Owner: other, Stamp: state.Stamp{Time: 2}, Sources: []state.Source{{Node: self}}},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newAddressingWorld(t)
			w.putDurable("d", known)
			f := addressedTo(99, "d")
			f.Recipients[0].Stamp = 3
			answer := w.receive(t.Context(), f)
			if got := w.queues.names(); len(got) > 0 {
				t.Fatalf("%s: delivered to %v before the session has returned", name, got)
			}
			w.putDurable("d", state.Session{Owner: self, Stamp: state.Stamp{Time: 3}})
			w.meta.mu.Lock()
			w.meta.isCurrent = true
			w.meta.mu.Unlock()
			if code := <-answer; code != peer.CodeAccepted || len(w.queues.got["d"]) != 1 {
				t.Errorf("%s: %v, delivered %v", name, code, w.queues.got)
			}
		})
	}
}

// The publisher of a spooled frame has its acknowledgement, so an error of the store must not end the delivery.
func TestSpooledFrameIsStoredAfterAnError(t *testing.T) {
	spooled := addressedTo(0, "d", "healthy")
	spooled.Spooled = true
	for _, f := range []peer.Frame{spooled, &peer.Direct{Message: spooled.Message, Session: clientID("d"), Spooled: true}} {
		synctest.Test(t, func(t *testing.T) {
			w := newAddressingWorld(t)
			w.putDurable("d", state.Session{Owner: self})
			w.putDurable("healthy", state.Session{Owner: self})
			fixedAt := time.Now().Add(time.Minute)
			w.queues.deliver = func(id message.SessionID, _ queue.Delivery) error {
				if id.ClientID == "d" && time.Now().Before(fixedAt) {
					return errors.New("disk is full")
				}
				return nil
			}
			if code := <-w.receive(t.Context(), f); code != peer.CodeAccepted || len(w.queues.got["d"]) != 1 || len(w.queues.got["healthy"]) > 1 {
				t.Errorf("%T: %v, delivered %v", f, code, w.queues.got)
			}
		})
	}
}
