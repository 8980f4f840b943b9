package session

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// byUser allows reading of topics that begin with the user name, and of "common".
type byUser struct{}

func (byUser) AuthOnSubscribe(_ context.Context, s *hook.Subscribe) (*hook.SubscribeModifiers, hook.Result) {
	for _, sub := range s.Subscriptions {
		if !strings.HasPrefix(sub.Filter, s.Client.Username+"/") && sub.Filter != "common" {
			return nil, hook.Pass()
		}
	}
	return nil, hook.Allow()
}

func (byUser) AuthOnPublish(context.Context, *hook.Publish) (*hook.PublishModifiers, hook.Result) {
	return nil, hook.Allow()
}

func authorized(n *node) {
	plugins := hook.New(hook.Options{})
	if err := plugins.Attach("by_user", byUser{}); err != nil {
		n.t.Fatal(err)
	}
	n.info.Chain = plugins.Default()
	n.chain = n.info.Chain
}

// as returns a CONNECT for a durable session of a user.
func as(user string) *packet.Connect {
	return &packet.Connect{ClientID: "c", Username: user, HasUsername: true, SessionExpiry: 1000, HasSessionExpiry: true}
}

// topics publishes to each of the topics, and returns the received topics up to the last one.
func (c *client) topics(from *client, names ...string) []string {
	c.t.Helper()
	var got []string
	for i, name := range names {
		from.send(&packet.Publish{Topic: name, QoS: 1, PacketID: uint16(i + 1)})
		expect[*packet.Ack](from)
	}
	for len(got) == 0 || got[len(got)-1] != names[len(names)-1] {
		p := expect[*packet.Publish](c)
		c.send(ackOf(packet.TypePuback, p.PacketID))
		got = append(got, p.Topic)
	}
	return got
}

// TestSessionOfAnotherUser: a user who takes over a session gets no message of the former user
// without permission for its topic, neither queued ones nor those in flight nor new ones.
func TestSessionOfAnotherUser(t *testing.T) {
	n := newNode(t, durable, authorized)
	pub := n.join(5, &packet.Connect{ClientID: "pub", CleanStart: true})
	alice := n.join(5, as("alice"))
	for _, f := range []string{"alice/#", "common"} {
		alice.subscribe(f, 1)
	}
	pub.send(&packet.Publish{Topic: "alice/sent", QoS: 1, PacketID: 1})
	expect[*packet.Ack](pub)
	expect[*packet.Publish](alice) // and not acknowledged
	alice.nc.Close()
	pub.send(&packet.Publish{Topic: "alice/waits", QoS: 1, PacketID: 2}, &packet.Publish{Topic: "common", QoS: 1, PacketID: 3})
	expect[*packet.Ack](pub)
	expect[*packet.Ack](pub)

	mallory := n.dial(5)
	if a := mallory.connect(as("mallory")); a.Reason != packet.Success || a.SessionPresent {
		t.Errorf("CONNACK %+v: its subscriptions are not those that the client may know", a)
	}
	if p := expect[*packet.Publish](mallory); p.Topic != "common" {
		t.Errorf("mallory was sent %s", p.Topic)
	}
	if got := mallory.topics(pub, "alice/new", "common"); !slices.Equal(got, []string{"common"}) {
		t.Errorf("mallory got %q", got)
	}
	mallory.subscribe("mallory/#", 1)
	if got := mallory.topics(pub, "mallory/1"); !slices.Equal(got, []string{"mallory/1"}) {
		t.Errorf("a new subscription brings %q", got)
	}
	mallory.nc.Close()

	again := n.dial(5)
	if a := again.connect(as("mallory")); !a.SessionPresent {
		t.Error("the same user has no session")
	}
	again.nc.Close()
	back := n.dial(5)
	if a := back.connect(as("alice")); a.SessionPresent {
		t.Error("alice is not told that her subscriptions are gone")
	}
	if n.metric("mqtt_publish_withheld") == 0 {
		t.Error("nothing was counted")
	}
}

// TestSessionOfUnknownUser: a session without a recorded user, from an older version, keeps the
// subscriptions that the client may have.
func TestSessionOfUnknownUser(t *testing.T) {
	n := newNode(t, durable, authorized)
	alice := n.join(5, as("alice"))
	alice.subscribe("alice/#", 1)
	alice.nc.Close()
	n.registrar.forgetUsers()
	pub := n.join(5, &packet.Connect{ClientID: "pub", CleanStart: true})
	back := n.dial(5)
	if a := back.connect(as("alice")); !a.SessionPresent {
		t.Error("the session is gone")
	}
	if got := back.topics(pub, "alice/1"); !slices.Equal(got, []string{"alice/1"}) {
		t.Errorf("got %q", got)
	}
}

// TestReauthorizeWithholds: messages for subscriptions that reauthorize removes are not delivered,
// whether the client is online or offline.
func TestReauthorizeWithholds(t *testing.T) {
	n := newNode(t, durable, authorized)
	pub := n.join(5, &packet.Connect{ClientID: "pub", CleanStart: true})
	alice := n.join(5, as("alice"))
	alice.subscribe("alice/#", 1)
	alice.subscribe("common", 1)
	alice.nc.Close()
	for i, topic := range []string{"alice/waits", "common"} {
		pub.send(&packet.Publish{Topic: topic, QoS: 1, PacketID: uint16(i + 1)})
		expect[*packet.Ack](pub)
	}
	removed, _, err := n.m.Reauthorize(t.Context(), message.SessionID{ClientID: "c"}, "bob")
	if err != nil || !slices.Equal(removed, []string{"alice/#"}) {
		t.Fatal(removed, err)
	}
	back := n.join(5, as("alice"))
	if p := expect[*packet.Publish](back); p.Topic != "common" {
		t.Errorf("delivered %s", p.Topic)
	}
}
