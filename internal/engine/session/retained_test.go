package session

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
)

// granting is a plugin that signals when a SUBACK was sent.
type granting struct {
	decider
	granted func()
}

func (g *granting) OnSubscribe(*hook.Subscribe) { g.granted() }

// TestRetainedAfterSuback: a message that is retained after SUBACK arrives once, as a live message,
// and not also as a retained one.
func TestRetainedAfterSuback(t *testing.T) {
	g := &granting{decider: decider{register: hook.Allow(), publish: hook.Allow(), subscribe: hook.Allow()}}
	n := authenticating(t, g)
	retain := func(payload string) {
		n.router.mu.Lock()
		defer n.router.mu.Unlock()
		n.router.retained["t"] = &message.Message{Topic: "t", Payload: []byte(payload), Retain: true}
	}
	g.granted = func() { retain("after") }
	retain("before")
	c := n.join(packet.V5, &packet.Connect{ClientID: "c", CleanStart: true})
	c.send(&packet.Subscribe{PacketID: 1, Subscriptions: []message.Subscription{{Filter: "t"}}})
	expect[*packet.Suback](c)
	if m := expect[*packet.Publish](c); string(m.Payload) != "before" {
		t.Errorf("got %q", m.Payload)
	}
}

// TestRetainedOfEndedConnection: a connection that ends does not read the retained messages of its other
// subscriptions.
func TestRetainedOfEndedConnection(t *testing.T) {
	g := &granting{decider: decider{register: hook.Allow(), publish: hook.Allow(), subscribe: hook.Allow()}}
	n := authenticating(t, g)
	for i := range maxReadAhead {
		n.router.retained[fmt.Sprint(i)] = &message.Message{Topic: fmt.Sprint(i), Retain: true}
	}
	g.granted = func() { n.m.newestConn(message.SessionID{ClientID: "c"}).terminate(closeReason{}) }
	c := n.join(packet.V5, &packet.Connect{ClientID: "c", CleanStart: true})
	c.send(&packet.Subscribe{PacketID: 1, Subscriptions: []message.Subscription{{Filter: "#"}, {Filter: "+"}, {Filter: "+/#"}}})
	expect[*packet.Suback](c)
	n.stop()
	if n.router.retainedReads != 1 {
		t.Errorf("read %d times", n.router.retainedReads)
	}
}

// TestLateRetainedBeforeUnsuback: retained messages that were not available before SUBACK still come
// before the UNSUBACK of their filter, and a PUBLISH does not wait for them.
func TestLateRetainedBeforeUnsuback(t *testing.T) {
	bubble(t, func(*Settings) {}, func(n *node) {
		n.router.retained["t"] = &message.Message{Topic: "t", Payload: []byte("retained"), Retain: true}
		n.router.delay, n.router.retainedDelay = time.Second, time.Minute
		c := n.join(packet.V5, &packet.Connect{ClientID: "c", CleanStart: true})
		c.send(subscribeTo("t"), &packet.Publish{Topic: "other", QoS: 1, PacketID: 1}, &packet.Unsubscribe{PacketID: 10, Filters: []string{"t"}})
		time.Sleep(time.Hour)
		var got []string
		for _, p := range c.settled() {
			got = append(got, strings.TrimPrefix(fmt.Sprintf("%T", p), "*packet."))
		}
		if d := cmp.Diff([]string{"Suback", "Ack", "Publish", "Unsuback"}, got); d != "" {
			t.Error(d)
		}
	})
}

// TestManyWildcards: many subscriptions that match the same retained messages do not have them all
// in memory at once, and each gets all of them.
func TestManyWildcards(t *testing.T) {
	const messages, filters = 3000, 12
	n := newNode(t)
	for i := range messages {
		name := fmt.Sprint("t/", i)
		n.router.retained[name] = &message.Message{Topic: name, Retain: true}
	}
	subs := make([]message.Subscription, filters)
	for i := range subs {
		subs[i].Filter = "#"
	}
	r := &retainedDelivery{c: &conn{m: n.m, ctx: t.Context()}, subs: subs, isReady: true}
	r.read()
	ahead := 0
	for _, list := range r.lists {
		ahead += len(list)
	}
	if ahead >= maxReadAhead+messages {
		t.Errorf("%d messages are read ahead", ahead)
	}
	c := n.join(packet.V5, &packet.Connect{ClientID: "c", CleanStart: true, ReceiveMaximum: 65535})
	for i := range subs {
		subs[i].Filter = fmt.Sprintf("t/+%s", []string{"", "/#"}[i%2])
	}
	c.send(&packet.Subscribe{PacketID: 1, Subscriptions: subs})
	expect[*packet.Suback](c)
	for range messages * filters {
		expect[*packet.Publish](c)
	}
}

// unreadablePayloads is a message.PayloadStore on a disk that has failed.
type unreadablePayloads struct{}

func (u unreadablePayloads) Put([]byte) (message.StoredPayload, bool) { return u, true }
func (unreadablePayloads) Read() ([]byte, error)                      { return nil, io.ErrUnexpectedEOF }

func TestUnreadableRetainedMessageIsCounted(t *testing.T) {
	ledger, lost := loss.New(2), make(chan loss.Loss, 2)
	ledger.Observe(func(l loss.Loss) { lost <- l })
	n := newNode(t, func(n *node) { n.losses = ledger })
	n.router.payloads = unreadablePayloads{}
	n.router.retained["large"] = &message.Message{Topic: "large", Payload: make([]byte, message.MinStoredPayload), Retain: true}
	n.router.retained["small"] = &message.Message{Topic: "small", Payload: []byte("x"), Retain: true}
	c := n.join(packet.V5, &packet.Connect{ClientID: "c", CleanStart: true})
	c.send(&packet.Subscribe{PacketID: 1, Subscriptions: []message.Subscription{{Filter: "large"}, {Filter: "small"}}})
	expect[*packet.Suback](c)
	if m := expect[*packet.Publish](c); m.Topic != "small" {
		t.Errorf("got a message of topic %q", m.Topic)
	}
	if l := <-lost; l.Reason != loss.NotRetained || l.Topic != "large" || l.Client.ClientID != "c" {
		t.Errorf("counted %+v", l)
	}
}
