package session

import (
	"context"
	"fmt"
	"runtime"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// shared returns a node with allow_multiple_sessions.
func shared(t *testing.T, mode queue.DeliverMode) *node {
	return newNode(t, with(func(s *Settings) { s.DeliverMode = mode }), durable)
}

// joinShared connects another client to the session, with flags that would otherwise end the
// session.
func (n *node) joinShared(version byte, present bool) *client {
	n.t.Helper()
	c := n.dial(version)
	a := c.connect(&packet.Connect{
		ClientID: "c", CleanStart: true, Will: &packet.Will{Topic: "will", Delay: 100, Payload: []byte("w")},
	})
	if a.Reason != packet.Success || a.SessionPresent != present {
		n.t.Fatalf("%+v", a)
	}
	if version == 5 && (!a.HasSessionExpiry || a.SessionExpiry != message.NeverExpires) {
		n.t.Fatalf("the client is not told that its session stays: %+v", a)
	}
	return c
}

func (c *client) payloads(want int) (got []string) {
	c.t.Helper()
	for range want {
		p := expect[*packet.Publish](c)
		got = append(got, string(p.Payload))
		c.send(ackOf(packet.TypePuback, p.PacketID))
	}
	c.alive() // nothing else comes before the answer
	return got
}

func TestAllowMultipleSessions(t *testing.T) {
	for _, version := range []byte{4, 5} {
		for _, mode := range []queue.DeliverMode{queue.Fanout, queue.Balance} {
			t.Run(fmt.Sprintf("v%d/%d", version, mode), func(t *testing.T) {
				n := shared(t, mode)
				watch := n.join(4, &packet.Connect{ClientID: "", CleanStart: true}) // an assigned client id is not shared
				watch.subscribe("will", 0)
				a := n.joinShared(version, false)
				a.subscribe("t", 1) // subscriptions belong to the session, not to the connection
				b := n.joinShared(version, true)
				a.alive()
				pub := n.join(4, &packet.Connect{ClientID: "pub"})
				publishAll(pub, "t", 1, 4)
				wantA, wantB, word := numbered(4), numbered(4), "fanout"
				if mode == queue.Balance {
					wantA, wantB, word = []string{"msg1", "msg3"}, []string{"msg2", "msg4"}, "balance"
				}
				if d := cmp.Diff(wantA, a.payloads(len(wantA))); d != "" {
					t.Error(d)
				}
				if d := cmp.Diff(wantB, b.payloads(len(wantB))); d != "" {
					t.Error(d)
				}
				id := message.SessionID{ClientID: "c"}
				i, _ := n.m.Get(id)
				if i.DeliverMode != word || len(i.Connections) != 2 || i.State != queue.Online || !i.Durable {
					t.Errorf("%+v", i)
				}
				a.nc.Close() // each connection has its will, which is published without delay while other connections stay
				expect[*packet.Publish](watch)
				n.registrar.mu.Lock()
				ends := len(n.registrar.ends)
				n.registrar.mu.Unlock()
				if ends != 0 {
					t.Error("the session's end was told while a connection goes on")
				}
				publishAll(pub, "t", 1, 1)
				if d := cmp.Diff(numbered(1), b.payloads(1)); d != "" {
					t.Error(d)
				}
				b.send(&packet.Disconnect{})
				b.closed()
				for len(n.m.connsOf(id)) > 0 { // the queues of the connections are merged after the sockets are closed
					runtime.Gosched()
				}
				publishAll(pub, "t", 1, 2)
				c := n.joinShared(version, true)
				if d := cmp.Diff(numbered(2), c.payloads(2)); d != "" {
					t.Error(d)
				}
			})
		}
	}
}

func TestMultipleSessionsDisconnect(t *testing.T) {
	n := shared(t, queue.Fanout)
	a, b := n.joinShared(5, false), n.joinShared(5, true)
	id := message.SessionID{ClientID: "c"}
	if !n.m.Disconnect(id, DisconnectOptions{Reason: packet.AdministrativeAction}) {
		t.Fatal("not connected")
	}
	a.ended(packet.AdministrativeAction)
	b.ended(packet.AdministrativeAction)
	n.wg.Wait()
	if i, ok := n.m.Get(id); !ok || i.State == queue.Online {
		t.Errorf("%+v", i)
	}
	n.registrar.mu.Lock()
	defer n.registrar.mu.Unlock()
	if len(n.registrar.ends) != 1 {
		t.Errorf("its end was told %d times", len(n.registrar.ends))
	}
}

// TestMultipleSessionsNotReady: a client that may not be registered without quorum may not join a
// session either.
func TestMultipleSessionsNotReady(t *testing.T) {
	n := shared(t, queue.Fanout)
	a := n.joinShared(5, false)
	n.registrar.mu.Lock()
	n.registrar.err = ErrNotReady
	n.registrar.mu.Unlock()
	c := n.dial(5)
	if a := c.connect(&packet.Connect{ClientID: "c"}); a.Reason != packet.ServerUnavailable {
		t.Error(a.Reason)
	}
	a.alive()
	a.send(&packet.Disconnect{})
	a.closed()
	n.registrar.mu.Lock()
	defer n.registrar.mu.Unlock()
	n.registrar.err = nil
}

// leavesMeanwhile has the first user's connection end while the rights of another user are checked, and refuses
// that user.
type leavesMeanwhile struct{ leave func() }

func (l leavesMeanwhile) AuthOnSubscribe(_ context.Context, s *hook.Subscribe) (*hook.SubscribeModifiers, hook.Result) {
	if s.Client.Username == "alice" {
		return nil, hook.Allow()
	}
	l.leave()
	return nil, hook.Deny(packet.NotAuthorized, "")
}

// TestRefusedConnectionEndsSession: the end of a shared session is reported although its last connection has left
// while another was about to join and then was refused.
func TestRefusedConnectionEndsSession(t *testing.T) {
	id := message.SessionID{ClientID: "c"}
	var alice *client
	n := newNode(t, with(func(s *Settings) { s.DeliverMode = queue.Fanout }), durable, func(n *node) {
		plugins := hook.New(hook.Options{})
		err := plugins.Attach("rights", leavesMeanwhile{func() {
			alice.nc.Close()
			for len(n.m.connsOf(id)) > 1 {
				runtime.Gosched()
			}
		}})
		if err != nil {
			t.Fatal(err)
		}
		n.info.Chain = plugins.Default()
		n.chain = n.info.Chain
	})
	alice = n.join(5, as("alice"))
	alice.subscribe("t", 1)
	mallory := n.dial(5)
	if a := mallory.connect(as("mallory")); a.Reason != packet.NotAuthorized {
		t.Errorf("CONNACK %v", a.Reason)
	}
	mallory.closed()
	n.wg.Wait() // the end is reported after the socket is closed
	n.registrar.mu.Lock()
	defer n.registrar.mu.Unlock()
	if ends := n.registrar.ends; len(ends) != 1 || ends[0].ID != id || ends[0].Epoch.Index == 0 {
		t.Errorf("reported ends: %+v", ends)
	}
}
