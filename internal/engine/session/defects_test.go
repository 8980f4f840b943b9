package session

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// TestSubscribesInOrder: many SUBSCRIBEs sent at once take effect in order, and those that arrive
// during one command of the cluster share the next.
func TestSubscribesInOrder(t *testing.T) {
	n := newNode(t)
	block := make(chan struct{})
	var order []string
	var together []int
	n.router.subscribe = func(_ Subject, subs []message.Subscription) ([]SubscribeResult, error) {
		<-block
		for _, s := range subs {
			order = append(order, s.Filter)
		}
		together = append(together, len(subs))
		return make([]SubscribeResult, len(subs)), nil
	}
	c := n.join(packet.V5, &packet.Connect{ClientID: "a", CleanStart: true})
	const many, first = 192, 64
	sent := make(chan struct{})
	go func() {
		defer close(sent)
		for i := range many {
			c.send(&packet.Subscribe{PacketID: uint16(i + 1), Subscriptions: []message.Subscription{{Filter: fmt.Sprint("f", i)}}})
		}
	}()
	size := len(packet.Append(nil, c.version, &packet.Subscribe{PacketID: 1, Subscriptions: []message.Subscription{{Filter: "f0"}}}))
	for n.metric("bytes_received") < int64((first+10)*size) { // CONNECT included
		runtime.Gosched()
	}
	close(block)
	<-sent
	for i := range many {
		if a := expect[*packet.Suback](c); int(a.PacketID) != i+1 {
			t.Fatalf("SUBACK %d is that of %d", i+1, a.PacketID)
		}
	}
	for i := range many { // the last SUBACK came after the last subscription
		if want := fmt.Sprint("f", i); order[i] != want {
			t.Fatalf("subscription %d was %s, want %s", i, order[i], want)
		}
	}
	if len(together) < 2 || together[0]+together[1] < first {
		t.Errorf("entered together: %v", together)
	}
}

// TestSubscribesAroundUnsubscribe: SUBSCRIBEs before and after an UNSUBSCRIBE are not in the same
// batch.
func TestSubscribesAroundUnsubscribe(t *testing.T) {
	n := newNode(t)
	var order []string
	n.router.subscribe = func(_ Subject, subs []message.Subscription) ([]SubscribeResult, error) {
		for _, s := range subs {
			order = append(order, "+"+s.Filter)
		}
		return make([]SubscribeResult, len(subs)), nil
	}
	n.router.unsubscribed = func(filters []string) { order = append(order, "-"+filters[0]) }
	c := n.join(packet.V5, &packet.Connect{ClientID: "a", CleanStart: true})
	sub := func(id uint16, f string) packet.Packet {
		return &packet.Subscribe{PacketID: id, Subscriptions: []message.Subscription{{Filter: f}}}
	}
	c.send(sub(1, "a"), &packet.Unsubscribe{PacketID: 2, Filters: []string{"a"}}, sub(3, "a"), sub(4, "b"))
	expect[*packet.Suback](c)
	expect[*packet.Unsuback](c)
	expect[*packet.Suback](c)
	if a := expect[*packet.Suback](c); a.PacketID != 4 || !slices.Equal(order, []string{"+a", "-a", "+a", "+b"}) {
		t.Errorf("SUBACK %d last, done in the order %v", a.PacketID, order)
	}
}

// TestRetainedFeedDoesNotStopTheReader: while retained messages wait for acknowledgements, the
// reader handles these and further SUBSCRIBEs.
func TestRetainedFeedDoesNotStopTheReader(t *testing.T) {
	n := newNode(t, with(func(s *Settings) { s.MaxOnline, s.MaxInflight = 5, 1 }))
	const topics, subs = 8, 192
	for i := range topics {
		name := fmt.Sprint("r/", i)
		n.router.retained[name] = &message.Message{Topic: name, Payload: []byte("x"), QoS: 1, Retain: true}
	}
	c := n.join(packet.V311, &packet.Connect{ClientID: "a", CleanStart: true})
	go func() {
		for i := range subs {
			c.send(&packet.Subscribe{PacketID: uint16(i + 1), Subscriptions: []message.Subscription{{Filter: "r/#", QoS: 1}}})
		}
		c.send(&packet.Pingreq{})
	}()
	for acks, pong := 0, false; !pong || acks < subs; { // no PUBLISH is acknowledged until all is answered
		switch c.recv().(type) {
		case *packet.Suback:
			acks++
		case *packet.Pingresp:
			pong = true
		}
	}
}

// TestSubscriptionEndsWithItsConnection: a SUBSCRIBE in progress ends before the end of the
// connection is reported. Otherwise the subscription would outlive the session.
func TestSubscriptionEndsWithItsConnection(t *testing.T) {
	n := newNode(t)
	entered, leave := make(chan struct{}), make(chan struct{})
	calls := 0
	n.router.subscribe = func(_ Subject, subs []message.Subscription) ([]SubscribeResult, error) {
		calls++
		close(entered)
		<-leave
		n.registrar.mu.Lock()
		defer n.registrar.mu.Unlock()
		if len(n.registrar.ends) > 0 {
			t.Error("the end was told before the subscription was over")
		}
		return make([]SubscribeResult, len(subs)), nil
	}
	c := n.join(packet.V311, &packet.Connect{ClientID: "a", CleanStart: true})
	for i := range 3 {
		c.send(&packet.Subscribe{PacketID: uint16(i + 1), Subscriptions: []message.Subscription{{Filter: "f"}}})
	}
	<-entered
	c.send(&packet.Disconnect{})
	c.closed()
	close(leave)
	n.wg.Wait()
	if calls != 1 {
		t.Errorf("%d subscriptions were entered, want only the one under way", calls)
	}
}

// TestTakeoverWaitsForTheFormerConnection: the former connection of a session has ended before the
// new one is accepted.
func TestTakeoverWaitsForTheFormerConnection(t *testing.T) {
	n := newNode(t)
	entered, leave := make(chan struct{}), make(chan struct{})
	n.router.subscribe = func(_ Subject, subs []message.Subscription) ([]SubscribeResult, error) {
		entered <- struct{}{}
		<-leave
		return make([]SubscribeResult, len(subs)), nil
	}
	a := n.join(packet.V5, &packet.Connect{ClientID: "a", CleanStart: true})
	a.send(&packet.Subscribe{PacketID: 1, Subscriptions: []message.Subscription{{Filter: "f"}}})
	<-entered
	b := n.dial(packet.V5)
	b.send(&packet.Connect{Version: packet.V5, ClientID: "a", CleanStart: true, ReceiveMaximum: 10, RequestProblem: true})
	if d := expect[*packet.Disconnect](a); d.Reason != packet.SessionTakenOver {
		t.Fatalf("reason %v", d.Reason)
	}
	close(leave)
	if k := expect[*packet.Connack](b); k.Reason != packet.Success {
		t.Fatalf("CONNACK %v", k.Reason)
	}
	n.registrar.mu.Lock()
	defer n.registrar.mu.Unlock()
	if len(n.registrar.ends) != 1 {
		t.Errorf("%d ends were told before CONNACK, want that of the former connection", len(n.registrar.ends))
	}
}

// TestAnswersNotReadAreBounded: a client that sends but does not read is not read either.
func TestAnswersNotReadAreBounded(t *testing.T) {
	for name, p := range map[string]packet.Packet{
		"PUBREL":         ackOf(packet.TypePubrel, 7),
		"QoS 2 repeated": &packet.Publish{Topic: "t", QoS: 2, PacketID: 7, Dup: true},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t, with(func(s *Settings) { s.ReceiveMaxBroker = 100 }))
			c := n.dial(packet.V5)
			c.connect(&packet.Connect{ClientID: "a", CleanStart: true})
			var unanswered func(PublishResult)
			n.router.publish = func(_ *message.Message, _ PublishOptions, done func(PublishResult)) {
				if unanswered == nil { // the first is not answered: all acknowledgements wait
					unanswered = done
					return
				}
				done(PublishResult{})
			}
			c.send(&packet.Publish{Topic: "t", QoS: 1, PacketID: 1})
			var b []byte
			for range 1000 {
				b = packet.Append(b, c.version, p)
			}
			for i := 0; ; i++ {
				if i > 4*65535/1000 {
					t.Fatalf("%d packets were taken, and their answers kept", i*1000)
				}
				c.nc.SetWriteDeadline(time.Now().Add(200 * time.Millisecond))
				if _, err := c.nc.Write(b); err != nil {
					break
				}
			}
			unanswered(PublishResult{})
		})
	}
}

// TestTakenOverWhileRegistering: a client is refused if another node registers the session during
// its CONNECT.
func TestTakenOverWhileRegistering(t *testing.T) {
	n := newNode(t)
	id := message.SessionID{ClientID: "a"}
	n.registrar.registered = func() {
		n.m.Disconnect(id, DisconnectOptions{Reason: packet.SessionTakenOver, Only: func(message.Epoch) bool { return true }})
	}
	c := n.dial(packet.V5)
	if a := c.connect(&packet.Connect{ClientID: "a"}); a.Reason != packet.ServerUnavailable {
		t.Fatalf("CONNACK %v", a.Reason)
	}
	c.closed()
	n.wg.Wait()
	if len(n.registrar.ends) != 1 {
		t.Errorf("%d ends were told, want that of the registration", len(n.registrar.ends))
	}
	if n.queues.Get(id) != nil {
		t.Error("the queue is still there")
	}
}

// TestWillToTheBrokersTopics: bridges publish their state by PUBLISH and by will. Other topics that
// begin with $ belong to the broker; a client with such a will is accepted without the will.
func TestWillToTheBrokersTopics(t *testing.T) {
	const state = "$SYS/broker/connection/a/state"
	n := newNode(t)
	sub := n.join(packet.V311, &packet.Connect{ClientID: "sub", CleanStart: true})
	sub.subscribe("$SYS/broker/#", 0)
	for _, c := range []struct{ topic, want string }{{"$SYS/x", ""}, {state, "10"}} {
		a := n.join(packet.V311, &packet.Connect{ClientID: "a", CleanStart: true, Will: &packet.Will{Topic: c.topic, Payload: []byte("0")}})
		a.send(&packet.Publish{Topic: c.topic, QoS: 1, PacketID: 1, Payload: []byte("1")})
		expect[*packet.Ack](a)
		a.nc.Close()
		n.join(packet.V311, &packet.Connect{ClientID: "a", CleanStart: true}) // the will has been published
		got := ""
		for range c.want {
			got += string(expect[*packet.Publish](sub).Payload)
		}
		sub.send(&packet.Pingreq{})
		if expect[*packet.Pingresp](sub); got != c.want {
			t.Errorf("%s: got %q", c.topic, got)
		}
	}
}

// takenOver expects the end of an MQTT 5 connection whose session was taken over before or after its CONNACK.
func (c *client) takenOver() {
	c.t.Helper()
	switch a := expect[*packet.Connack](c); a.Reason {
	case packet.Success:
		c.ended(packet.SessionTakenOver)
	case packet.ServerUnavailable:
		c.closed()
	default:
		c.t.Errorf("CONNACK %v", a.Reason)
	}
}

// TestOnlyTheNewestConnectWaits: a client that reconnects again and again while its first
// registration hangs has at most one waiting CONNECT.
func TestOnlyTheNewestConnectWaits(t *testing.T) {
	n := newNode(t)
	hang := make(chan struct{})
	var registered atomic.Int32
	n.registrar.registered = func() {
		registered.Add(1)
		<-hang
	}
	waiting := func() int {
		n.m.mu.Lock()
		defer n.m.mu.Unlock()
		s := n.m.slots[message.SessionID{ClientID: "same"}]
		if s == nil || s.lock == nil {
			return 0
		}
		return s.lock.callers
	}
	var clients []*client
	for i := range 10 {
		c := n.dial(5)
		c.send(&packet.Connect{Version: 5, ClientID: "same", ReceiveMaximum: 1, RequestProblem: true})
		clients = append(clients, c)
		for waiting() <= i || registered.Load() == 0 { // the first must hold the lock before the others ask for it
			runtime.Gosched()
		}
	}
	close(hang)
	for i, c := range clients[1:] {
		want := packet.ServerUnavailable
		if c == clients[9] {
			want = packet.Success
		}
		if a := expect[*packet.Connack](c); a.Reason != want {
			t.Errorf("connection %d: CONNACK %v, want %v", i+1, a.Reason, want)
		}
	}
	clients[0].takenOver()
	clients[9].send(&packet.Pingreq{})
	expect[*packet.Pingresp](clients[9])
	if got := registered.Load(); got != 2 {
		t.Errorf("%d registrations", got)
	}
}

// TestWaitForAClientIDEnds: a CONNECT that waits for the lock of a client id is answered when its
// own time is over, and then does not block others.
func TestWaitForAClientIDEnds(t *testing.T) {
	n := newNode(t)
	hang, once := make(chan struct{}), sync.Once{}
	defer once.Do(func() { close(hang) })
	registering := make(chan struct{}, 3)
	n.registrar.registered = func() {
		registering <- struct{}{}
		<-hang
	}
	id := message.SessionID{ClientID: "same"}
	first, second := n.dial(5), n.dial(5)
	first.send(&packet.Connect{Version: 5, ClientID: "same", ReceiveMaximum: 1, RequestProblem: true})
	<-registering
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := n.m.Subscribe(ctx, id, message.Subscription{Filter: "f"}); !errors.Is(err, context.Canceled) {
		t.Errorf("subscribing for the client: %v", err)
	}
	if _, err := n.m.Unsubscribe(ctx, id, "f", false); !errors.Is(err, context.Canceled) {
		t.Errorf("unsubscribing for the client: %v", err)
	}
	if _, _, err := n.m.Reauthorize(ctx, id, "u"); !errors.Is(err, context.Canceled) {
		t.Errorf("asking for the client's rights: %v", err)
	}
	if unlock, err := n.m.lockSession(ctx, id, &conn{}); !errors.Is(err, context.Canceled) { // a CONNECT that gives up
		unlock()
		t.Errorf("another CONNECT: %v", err)
	}
	second.send(&packet.Connect{Version: 5, ClientID: "same", ReceiveMaximum: 1, RequestProblem: true})
	once.Do(func() { close(hang) })
	if a := expect[*packet.Connack](second); a.Reason != packet.Success {
		t.Errorf("CONNACK %v", a.Reason)
	}
	first.takenOver()
	n.m.mu.Lock()
	defer n.m.mu.Unlock()
	if s := n.m.slots[id]; s != nil && s.lock != nil && s.lock.callers > 1 {
		t.Errorf("%d callers have the lock after all CONNECTs", s.lock.callers)
	}
}
