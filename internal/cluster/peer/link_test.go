package peer

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// pair starts node 1, which sends, and node 2, which receives; the link is up.
func pair(t *testing.T, f *fabric, sender func(*testConfig)) (*Port, *inbox) {
	t.Helper()
	in := newInbox()
	two := startPort(t, f, 2, func(c *testConfig) { c.Receiver = in })
	one := startPort(t, f, 1, func(c *testConfig) {
		c.Receiver = newInbox()
		if sender != nil {
			sender(c)
		}
	})
	two.SetMembers([]Member{member(1), member(2)})
	one.SetMembers([]Member{member(1), member(2)})
	pass(time.Second)
	if !one.IsUp(2) {
		t.Fatal("link did not come up")
	}
	return one, in
}

func TestLinkCarriesFrames(t *testing.T) {
	bubble(t, func(t *testing.T) {
		one, in := pair(t, newFabric(), nil)
		out := newOutcomes()
		in.mu.Lock()
		in.answer = func(f Frame, done func(Code)) {
			if topicOf(f) == "full" {
				done(CodeFull)
				return
			}
			done(CodeAccepted)
		}
		in.mu.Unlock()
		frames := []Frame{publish("a", 0), publish("full", 1), direct("b"), publish("c", 2)}
		for _, f := range frames {
			send(one, 2, f, out.of(topicOf(f)))
		}
		send(one, 2, publish("nil done", 1), nil)
		send(one, 9, publish("x", 1), out.of("x"))
		synctest.Wait()
		if d := cmp.Diff(frames, in.frames[:4], cmpopts.IgnoreUnexported(message.Message{})); d != "" {
			t.Error(d)
		}
		if got := in.from[0]; got != identity(1) {
			t.Errorf("from %+v", got)
		}
		want := map[string]string{"a": "accepted", "full": "full", "b": "accepted", "c": "accepted", "x": ErrUnknownNode.Error()}
		if d := cmp.Diff(want, out.v); d != "" {
			t.Error(d)
		}
		if n := one.link(2).buffered(); n != 0 {
			t.Errorf("%d bytes are still buffered", n)
		}
		if counted(one, "cluster_bytes_sent") == 0 || counted(one, "cluster_bytes_received") == 0 {
			t.Error("bytes were not counted")
		}
	})
}

func TestAnswersInAnyOrder(t *testing.T) {
	bubble(t, func(t *testing.T) {
		one, in := pair(t, newFabric(), nil)
		dones := map[string]func(Code){}
		in.mu.Lock()
		in.answer = func(f Frame, done func(Code)) { dones[topicOf(f)] = done }
		in.mu.Unlock()
		out := newOutcomes()
		for _, n := range []string{"1", "2", "3"} {
			send(one, 2, publish(n, 1), out.of(n))
		}
		send(one, 2, direct("d"), out.of("d"))
		synctest.Wait()
		dones["3"](CodeAccepted)
		dones["2"](CodeError)
		dones["d"](CodeNoSession)
		synctest.Wait()
		if d := cmp.Diff(map[string]string{"2": "error", "d": "no session"}, out.v); d != "" {
			t.Error(d)
		}
		dones["1"](CodeAccepted)
		dones["1"](CodeFull) // a second answer is not heard
		synctest.Wait()
		if d := cmp.Diff(map[string]string{"1": "accepted", "2": "error", "3": "accepted", "d": "no session"}, out.v); d != "" {
			t.Error(d)
		}
	})
}

func TestBufferIsBounded(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFabric()
		one, in := pair(t, f, func(c *testConfig) { c.BufferSize = 3000; c.MaxFrame = 2500 })
		f.cut(true)
		synctest.Wait()
		out := newOutcomes()
		large := publish("too large", 1)
		large.Message.Payload = make([]byte, 2500)
		send(one, 2, large, out.of("too large"))
		n := 0
		for ; one.link(2).buffered()+300 < 3000; n++ {
			send(one, 2, publish(fmt.Sprint(n), 1), nil)
		}
		for _, q := range []byte{0, 1} {
			big := publish(fmt.Sprintf("big %d", q), q)
			big.Message.Payload = make([]byte, 1000)
			send(one, 2, big, out.of(big.Message.Topic))
		}
		want := map[string]string{
			"too large": ErrTooLarge.Error(), "big 0": ErrBufferFull.Error(), "big 1": ErrBufferFull.Error(),
		}
		if d := cmp.Diff(want, out.v); d != "" {
			t.Error(d)
		}
		if got := counted(one, "cluster_bytes_dropped"); got < 1000 || got > 1500 {
			t.Errorf("dropped %d bytes, want those of the QoS 0 frame", got)
		}
		f.cut(false)
		pass(5 * time.Second)
		if got := len(in.topics()); got != n {
			t.Errorf("%d frames arrived, want %d", got, n)
		}
	})
}

func TestSmallBufferTakesMessagesWhileConnected(t *testing.T) {
	bubble(t, func(t *testing.T) {
		one, _ := pair(t, newFabric(), func(c *testConfig) { c.BufferSize = 1000 })
		out := newOutcomes()
		for i := range 20 {
			p := publish("t", 1)
			p.Message.Payload = make([]byte, 2000)
			send(one, 2, p, out.of(fmt.Sprint(i)))
		}
		pass(time.Second)
		for i := range 20 {
			if got := out.get(fmt.Sprint(i)); got != "accepted" {
				t.Errorf("frame %d: %q", i, got)
			}
		}
	})
}

func TestDeadPeerIsNoticed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFabric()
		var events []string
		one, _ := pair(t, f, func(c *testConfig) {
			c.OnLink = func(n message.NodeID, up bool) {
				events = append(events, fmt.Sprint(n, up))
			}
		})
		pass(time.Minute) // nothing happens: pings keep it up
		began := time.Now()
		f.freeze()
		for one.IsUp(2) {
			pass(10 * time.Millisecond)
		}
		if d := time.Since(began); d > 1500*time.Millisecond {
			t.Errorf("noticed after %v", d)
		}
		synctest.Wait()
		want := []string{"0000000000000002 true", "0000000000000002 false"}
		if d := cmp.Diff(want, events); d != "" {
			t.Error(d)
		}
		f.cut(false)
	})
}

func TestLinkWithoutAcknowledgements(t *testing.T) {
	bubble(t, func(t *testing.T) {
		one, in := pair(t, newFabric(), nil)
		in.mu.Lock()
		var pending func(Code)
		in.answer = func(_ Frame, done func(Code)) { pending = done }
		in.mu.Unlock()
		out := newOutcomes()
		began := time.Now()
		send(one, 2, publish("a", 0), out.of("a"))
		for one.IsUp(2) {
			pass(10 * time.Millisecond)
		}
		if d := time.Since(began); d < 2*time.Second || d > 2700*time.Millisecond {
			t.Errorf("declared down after %v, want link_ack_timeout", d)
		}
		pass(time.Second)
		pending(CodeNoSession) // answered between connections: remembered
		pass(time.Second)
		if got := out.get("a"); got != "no session" {
			t.Errorf("outcome %q", got)
		}
		if got := in.topics(); len(got) != 1 {
			t.Errorf("received %v", got)
		}
	})
}

func TestReceiverHoldsTheSourceBack(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFabric()
		in := newInbox()
		var mu sync.Mutex
		var pending []func(Code)
		in.answer = func(_ Frame, done func(Code)) { mu.Lock(); pending = append(pending, done); mu.Unlock() }
		two := startPort(t, f, 2, func(c *testConfig) { c.Receiver = in })
		one := startPort(t, f, 1, func(c *testConfig) { c.AckTimeout = time.Hour })
		for _, p := range []*Port{one, two} {
			p.SetMembers([]Member{member(1), member(2)})
		}
		out := newOutcomes()
		payload := make([]byte, 1<<20)
		for i := range 50 {
			f := publish(fmt.Sprint(i), 1)
			f.Message.Payload = payload
			send(one, 2, f, out.of(fmt.Sprint(i)))
		}
		pass(10 * time.Second)
		if n := len(in.topics()); n != receiveWindow>>20 {
			t.Errorf("took %d frames of 1 MiB with a window of %d bytes", n, receiveWindow)
		}
		if !one.IsUp(2) {
			t.Error("a receiver that holds back was taken for dead")
		}
		for range 50 {
			mu.Lock()
			dones := pending
			pending = nil
			mu.Unlock()
			for _, d := range dones {
				d(CodeAccepted)
			}
			synctest.Wait()
		}
		if n := len(in.topics()); n != 50 {
			t.Errorf("took %d frames in all", n)
		}
	})
}

func TestCloseAndRemovalCallEveryDone(t *testing.T) {
	for _, removal := range []bool{false, true} {
		bubble(t, func(t *testing.T) {
			f := newFabric()
			one, in := pair(t, f, nil)
			in.mu.Lock()
			in.answer = func(Frame, func(Code)) {}
			in.mu.Unlock()
			out := newOutcomes()
			send(one, 2, publish("written", 1), out.of("written"))
			send(one, 2, direct("direct"), out.of("direct"))
			synctest.Wait()
			if removal {
				one.SetMembers([]Member{member(1)})
				synctest.Wait()
			} else {
				one.Close()
			}
			send(one, 2, publish("late", 1), out.of("late"))
			late := ErrClosed
			if removal {
				late = ErrUnknownNode
			}
			want := map[string]string{"written": ErrClosed.Error(), "direct": ErrUnknownOutcome.Error(), "late": late.Error()}
			if d := cmp.Diff(want, out.v); d != "" {
				t.Error(d)
			}
			if removal { // and back: the sequence goes on
				in.mu.Lock()
				in.answer = func(_ Frame, done func(Code)) { done(CodeAccepted) }
				in.mu.Unlock()
				one.SetMembers([]Member{member(1), member(2)})
				send(one, 2, publish("again", 1), out.of("again"))
				pass(3 * time.Second)
				if got := in.topics(); !slices.Contains(got, "again") {
					t.Errorf("received %v", got)
				}
			}
		})
	}
}

// A restarted node has no record of received frames: they are not sent again, because the clean sessions
// that they were for have ended.
func TestRestartedPeer(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFabric()
		one, in := pair(t, f, nil)
		in.mu.Lock()
		in.answer = func(Frame, func(Code)) {} // so that nothing is acknowledged
		in.mu.Unlock()
		out := newOutcomes()
		send(one, 2, publish("at least once", 1), out.of("at least once"))
		send(one, 2, publish("at most once", 0), out.of("at most once"))
		synctest.Wait()
		f.cut(true)
		synctest.Wait()
		again := newInbox()
		two := startPort(t, f, 2, func(c *testConfig) { c.Receiver, c.Identity.Incarnation = again, 2 })
		two.SetMembers([]Member{member(1), member(2)})
		send(one, 2, publish("not sent yet", 0), out.of("not sent yet"))
		f.cut(false)
		pass(3 * time.Second)
		if d := cmp.Diff([]string{"not sent yet"}, again.topics()); d != "" {
			t.Error(d)
		}
		want := map[string]string{"at least once": "accepted", "at most once": ErrUnknownOutcome.Error(), "not sent yet": "accepted"}
		if d := cmp.Diff(want, out.v); d != "" {
			t.Error(d)
		}
	})
}

func TestNewIncarnationInPlace(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFabric()
		one, in := pair(t, f, nil)
		id := one.Identity()
		id.Incarnation = 5
		one.SetIdentity(id)
		out := newOutcomes()
		send(one, 2, publish("a", 1), out.of("a"))
		pass(2 * time.Second)
		if got := out.get("a"); got != "accepted" {
			t.Errorf("outcome %q", got)
		}
		if got := in.from[len(in.from)-1].Incarnation; got != 5 {
			t.Errorf("incarnation %d", got)
		}
	})
}

func TestRestartWithoutNewIncarnation(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFabric()
		one, in := pair(t, f, nil)
		send(one, 2, publish("before", 1), nil)
		synctest.Wait()
		one.Close()
		again := startPort(t, f, 1, nil)
		again.SetMembers([]Member{member(1), member(2)})
		send(again, 2, publish("after", 1), nil)
		pass(3 * time.Second)
		if d := cmp.Diff([]string{"before", "after"}, in.topics()); d != "" {
			t.Error(d)
		}
	})
}

// The senders of these frames have another way for them, so the link never sends them again.
func TestFramesThatFailWithTheirConnection(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFabric()
		one, in := pair(t, f, nil)
		in.mu.Lock()
		in.answer = func(Frame, func(Code)) {}
		in.mu.Unlock()
		out, offer := newOutcomes(), Envelope{Header: []byte{1}, Message: publish("offer", 2).Message}
		send(one, 2, direct("direct"), out.of("direct"))
		if err := one.SendEnvelope(2, offer, ReplyFunc(out.of("offer"))); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		f.cut(true)
		synctest.Wait()
		send(one, 2, direct("late"), out.of("late"))
		if err := one.SendEnvelope(2, offer, ReplyFunc(out.of("late offer"))); !errors.Is(err, ErrLinkDown) {
			t.Errorf("an offer without a connection: %v", err)
		}
		f.cut(false)
		pass(3 * time.Second)
		want := map[string]string{"direct": ErrUnknownOutcome.Error(), "offer": ErrUnknownOutcome.Error(), "late": ErrLinkDown.Error()}
		if d := cmp.Diff(want, out.v) + cmp.Diff([]string{"direct", "offer"}, in.topics()); d != "" {
			t.Error(d)
		}
	})
}
