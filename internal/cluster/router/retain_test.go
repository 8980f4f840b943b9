package router

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

func retain(topic, payload string, qos byte) *message.Message {
	return &message.Message{Topic: topic, Payload: []byte(payload), Retain: true, QoS: qos}
}

// A retained message of QoS 1 or 2 is acknowledged when it is committed. A message that is
// overwritten before it was proposed is never proposed.
func TestRetainedIsAcknowledgedWhenCommitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, nil)
		w.meta.blockRoutes = make(chan struct{})
		acked := map[string]bool{}
		publish := func(m *message.Message) {
			w.Publish(m, session.PublishOptions{}, func(r session.PublishResult) { acked[string(m.Payload)] = r.Err == nil })
		}
		publish(retain("t", "first", 1))
		synctest.Wait()
		for i := range 10 {
			publish(retain("t", fmt.Sprint("at most once ", i), 0))
		}
		publish(retain("t", "last", 2))
		synctest.Wait()
		if acked["first"] || acked["last"] || !acked["at most once 9"] {
			t.Errorf("before the commit: %v", acked)
		}
		close(w.meta.blockRoutes)
		synctest.Wait()
		if !acked["first"] || !acked["last"] {
			t.Errorf("after the commit: %v", acked)
		}
		var got []string
		w.Retained("", "#", func(m *message.Packed) { got = append(got, payloadOf(m)) })
		if len(w.meta.proposals) != 2 || !slices.Equal(got, []string{"last"}) {
			t.Errorf("proposed %v, retained %v", w.meta.proposals, got)
		}
	})
}

// A message too large to be retained is refused if its client can get a reason code, and routed
// without being retained otherwise.
func TestTooLargeToBeRetained(t *testing.T) {
	w := newWorld(t, func(c *testConfig) { c.MaxRetainedMessage = 4 })
	w.subscribe(t, "c", message.Subscription{Filter: "#"})
	for _, strict := range []bool{true, false} {
		done := make(chan session.PublishResult, 1)
		w.Publish(retain("t", "12345", 1), session.PublishOptions{MustRetain: strict}, func(r session.PublishResult) { done <- r })
		if r := <-done; errors.Is(r.Err, session.ErrRetainTooLarge) != strict || (len(w.received()["c"]) == 0) != strict {
			t.Errorf("strict %v: %+v, %d delivered", strict, r, len(w.received()["c"]))
		}
	}
	if n := w.counters.retainTooLarge.Value(); n != 2 {
		t.Errorf("%d counted", n)
	}
}

// Without max_retained_message_size the limit of the metadata applies, to the properties too.
func TestTooLargeForTheMetadata(t *testing.T) {
	w := newWorld(t, nil)
	w.subscribe(t, "c", message.Subscription{Filter: "#"})
	m := retain("t", "x", 1)
	m.Properties = &message.Properties{CorrelationData: make([]byte, meta.MaxRetainedSize)}
	if r := w.publish(t, m); r.Err != nil || len(w.received()["c"]) != 1 {
		t.Errorf("%+v, %d delivered", r, len(w.received()["c"]))
	}
	if n := w.counters.retainTooLarge.Value(); n != 1 || slices.Contains(w.meta.proposals, "retain t") {
		t.Errorf("%d counted, proposed %v", n, w.meta.proposals)
	}
}

// At max_retained_bytes a message can still be replaced by one of about the same size.
func TestMaxRetainedBytes(t *testing.T) {
	w := newWorld(t, func(c *testConfig) { c.MaxRetainedBytes = int64(2 * retain("a", "12345", 1).Size()) })
	for _, m := range []*message.Message{
		retain("a", "12345", 1), retain("b", "12345", 1), retain("c", "12345", 1),
		retain("a", "54321", 1), retain("b", "123456", 1),
	} {
		w.publish(t, m)
	}
	var got []string
	w.Retained("", "#", func(m *message.Packed) { got = append(got, m.Topic()+" "+payloadOf(m)) })
	slices.Sort(got)
	if !slices.Equal(got, []string{"a 54321", "b 123456"}) {
		t.Errorf("retained %v", got)
	}
}

// TestRetainedWaitsForTheMembers: a retained message is acknowledged, and sent to new subscribers,
// when no member answers with the former one any more.
func TestRetainedWaitsForTheMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, nil)
		seen := make(chan struct{})
		w.meta.visible = func() { <-seen }
		var acked, read atomic.Bool
		w.Publish(&message.Message{Topic: "t", Payload: []byte("new"), QoS: 1, Retain: true}, session.PublishOptions{},
			func(r session.PublishResult) { acked.Store(r.Err == nil) })
		synctest.Wait() // the message is committed
		go w.Retained("", "t", func(*message.Packed) { read.Store(true) })
		synctest.Wait()
		if acked.Load() || read.Load() {
			t.Errorf("not every member has it; acknowledged %v, read %v", acked.Load(), read.Load())
		}
		close(seen)
		synctest.Wait()
		if !acked.Load() || !read.Load() {
			t.Errorf("every member has it; acknowledged %v, read %v", acked.Load(), read.Load())
		}
		w.Close()
	})
}

// Retained waits for the last change of a retained message, not for later changes of other
// metadata.
func TestRetainedWaitsForRetainedOnly(t *testing.T) {
	w := newWorld(t, nil)
	value := &message.Message{Topic: "t", Payload: []byte("v"), Retain: true}
	w.Apply(7, []state.Event{state.RetainedChanged{Topic: "t", Message: new(message.Pack(value, nil))}})
	w.Apply(9, []state.Event{state.RouteChanged{Filter: "f", Node: 2, Present: true}})
	w.Retained("", "t", func(*message.Packed) {})
	if w.meta.awaited != 7 {
		t.Errorf("waited for %d, not for 7", w.meta.awaited)
	}
}

// TestSharedCommandWithoutQuorum: a SUBSCRIBE that needs a quorum does not succeed with the command of one that
// needs none.
func TestSharedCommandWithoutQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, nil)
		w.Quorum(false)
		w.meta.blockRoutes = make(chan struct{})
		for _, c := range []struct {
			allow bool
			want  error
		}{{true, nil}, {false, session.ErrNotReady}} {
			go func() {
				res, err := w.Subscribe(t.Context(), session.Subject{ID: clientID(fmt.Sprint(c.allow)), AllowNetsplit: c.allow}, []message.Subscription{{Filter: "t"}})
				if err != nil || !errors.Is(res[0].Err, c.want) {
					t.Errorf("allowed %v: %v, %v", c.allow, res, err)
				}
			}()
			synctest.Wait()
		}
		close(w.meta.blockRoutes)
		synctest.Wait()
	})
}

// TestKnownRouteWithoutQuorum: without quorum a SUBSCRIBE that needs no command fails like one that
// does, unless a setting allows it.
func TestKnownRouteWithoutQuorum(t *testing.T) {
	w := newWorld(t, nil)
	w.subscribe(t, "first", message.Subscription{Filter: "t"})
	w.Quorum(false)
	for allow, want := range map[bool]error{false: session.ErrNotReady, true: nil} {
		res, err := w.Subscribe(context.Background(), session.Subject{ID: clientID("second"), AllowNetsplit: allow}, []message.Subscription{{Filter: "t"}})
		if err != nil || !errors.Is(res[0].Err, want) {
			t.Errorf("allowed %v: %v, %v", allow, res, err)
		}
	}
}

func payloadOf(p *message.Packed) string {
	m, err := p.Unpack()
	if err != nil {
		return err.Error()
	}
	return string(m.Payload)
}
