package broker

import (
	"strings"
	"testing"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/ban"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// ruledBroker is a broker on which ann and eve may use the topic jobs, and all clients the topic open.
type ruledBroker struct {
	*Broker
	t        *testing.T
	producer *client
}

func serveRuledBroker(t *testing.T, lines ...string) ruledBroker {
	b := ruledBroker{t: t, Broker: serveBroker(t, append(lines, "allow_anonymous = on", "plugins.vmq_acl = off")...)}
	b.setRule("", "open", "readwrite")
	b.setRule("ann", "jobs", "readwrite")
	b.setRule("eve", "jobs", "readwrite")
	b.producer, _ = b.join("producer", "eve", 0)
	return b
}

// setRule returns when the connected clients have been checked.
func (b ruledBroker) setRule(user, topic, access string) {
	b.t.Helper()
	if _, err := b.users.newService().AddRule(b.t.Context(), &pb.AddRuleRequest{User: user, AllClients: user == "", Topic: topic, Access: access}); err != nil {
		b.t.Fatal(err)
	}
	b.sessions.ReauthorizeConnected(b.t.Context(), func(*hook.Client, string) bool { return true })
}

// join connects a client with the password "one" and a window of one message.
func (b ruledBroker) join(id, user string, expiry uint32, filters ...string) (c *client, isPresent bool) {
	b.t.Helper()
	c = dialClient(b.t, "tcp", addressOf(b.t, b.Broker, "listener.tcp.default"))
	c.write(&packet.Connect{
		Version: 5, ClientID: id, Username: user, HasUsername: true, Password: []byte("one"), HasPassword: true,
		SessionExpiry: expiry, HasSessionExpiry: true, ReceiveMaximum: 1,
	})
	ack, ok := c.read().(*packet.Connack)
	if !ok || ack.Reason.Failed() {
		b.t.Fatalf("%s: %+v", id, ack)
	}
	if len(filters) > 0 {
		c.watch(filters...)
	}
	return c, ack.SessionPresent
}

func (b ruledBroker) produce(topics ...string) {
	for _, topic := range topics {
		b.producer.publishPayload(topic, nil, false)
	}
}

// consume expects and acknowledges messages. It skips SUBACK, which they may overtake.
func (c *client) consume(topics ...string) {
	c.t.Helper()
	for _, topic := range topics {
		next := c.read()
		if _, ok := next.(*packet.Suback); ok {
			next = c.read()
		}
		p, ok := next.(*packet.Publish)
		if !ok || p.Topic != topic {
			c.t.Fatalf("got %+v, want a message on %s", next, topic)
		}
		c.write(&packet.Ack{Kind: packet.TypePuback, PacketID: p.PacketID})
	}
}

func (c *client) hangUp() {
	c.write(&packet.Disconnect{})
	for p := c.read(); p != nil; {
		p = c.read()
	}
}

func TestRevokedRightWithholdsMessages(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := serveRuledBroker(t)
		clean, _ := b.join("clean", "ann", 0, "jobs", "open")
		member, _ := b.join("member", "ann", 60, "$share/g/jobs", "open")
		offline, _ := b.join("offline", "ann", 60, "jobs", "open")
		offline.hangUp()
		b.setRule("ann", "jobs", "write")
		b.produce("jobs", "jobs", "open")
		offline, _ = b.join("offline", "ann", 60)
		for _, c := range []*client{clean, member, offline} {
			c.consume("open")
		}
		b.setRule("ann", "jobs", "read")
		for _, c := range []*client{clean, member, offline} {
			c.consume("jobs", "jobs")
		}
	})
}

func TestRevokedMemberLeavesItsJobsToTheGroup(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		for _, expiry := range []uint32{0, 60} {
			b := serveRuledBroker(t)
			ann, _ := b.join("ann", "ann", expiry, "$share/g/jobs")
			b.produce("jobs", "jobs", "jobs")
			ann.read() // in flight
			eve, _ := b.join("eve", "eve", expiry, "$share/g/jobs")
			b.setRule("eve", "jobs", "write")
			b.setRule("ann", "jobs", "write")
			b.setRule("eve", "jobs", "readwrite")
			b.produce("jobs", "jobs")
			eve.consume("jobs", "jobs", "jobs", "jobs")
		}
	})
}

func TestUnsubscribingExposesNoMessages(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		for _, next := range []string{"bob", "ann"} {
			b := serveRuledBroker(t, "reserve_sessions = off")
			c, _ := b.join("c", "ann", 60, "jobs", "open")
			b.produce("jobs", "jobs")
			c.read()
			if next == "ann" {
				b.setRule("ann", "jobs", "write")
			}
			c.write(&packet.Unsubscribe{PacketID: 2, Filters: []string{"jobs"}})
			c.read()
			c.hangUp()
			for range 2 {
				c, _ = b.join("c", next, 60)
				b.produce("open")
				c.consume("open")
				poll.Until(t, "the user is recorded", func() bool { s, _ := b.meta.Session(message.SessionID{ClientID: "c"}); return s.User != nil })
				c.hangUp()
			}
			b.setRule("ann", "jobs", "read")
			c, _ = b.join("c", "ann", 60)
			c.write(&packet.Subscribe{PacketID: 1, Subscriptions: []message.Subscription{{Filter: "jobs", QoS: 1}}})
			c.consume("jobs", "jobs")
		}
	})
}

func TestSuspensionEndsWithANewSession(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := serveRuledBroker(t, "max_subscription_suspension = 1s")
		c, _ := b.join("c", "ann", 60, "jobs")
		b.setRule("ann", "jobs", "write")
		b.produce("jobs")
		if d, ok := c.read().(*packet.Disconnect); !ok || d.Reason != packet.NotAuthorized {
			t.Fatalf("got %+v", d)
		}
		id := message.SessionID{ClientID: "c"}
		if _, isPresent := b.join("c", "ann", 60); isPresent || b.router.CountSubscriptions(id) != 0 || b.queues.Get(id).Waiting() != 1 {
			t.Errorf("session present %v, subscriptions %v, %d messages", isPresent, b.router.Subscriptions(id), b.queues.Get(id).Waiting())
		}
	})
}

func TestResumingWithoutReauthorization(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := serveRuledBroker(t, "reauthorize_on_resume = off")
		id := message.SessionID{ClientID: "c"}
		c, _ := b.join("c", "bob", 60)
		if _, err := b.sessions.Subscribe(t.Context(), id, message.Subscription{Filter: "jobs", QoS: 1}); err != nil {
			t.Fatal(err)
		}
		c.hangUp()
		b.produce("jobs")
		c, _ = b.join("c", "bob", 60)
		c.consume("jobs")
	})
}

func TestWillNeedsCurrentRights(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := serveRuledBroker(t)
		watcher, _ := b.join("watcher", "eve", 0, "jobs", "open")
		connect := func(id, user, topic string) *client {
			return enter(t, b.Broker, id, packet.Connect{Username: user, HasUsername: true, Will: &packet.Will{Topic: topic, QoS: 1}})
		}
		revoked, allowed := connect("revoked", "ann", "jobs"), connect("allowed", "ann", "open")
		connect("banned", "eve", "jobs")
		b.setRule("ann", "jobs", "read")
		revoked.nc.Close()
		if _, err := b.bans.Add(t.Context(), ban.Ban{Target: ban.Target{Kind: ban.ByClient, Name: "banned"}}); err != nil {
			t.Fatal(err)
		}
		for _, id := range []string{"revoked", "banned"} {
			poll.Until(t, "the will is finished", func() bool { _, ok := b.meta.Will(message.SessionID{ClientID: id}); return !ok })
		}
		allowed.nc.Close()
		watcher.consume("open")
	})
}

func TestDryRunsWarnOfConsequences(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := serveRuledBroker(t)
		runAdmin(t, b.Broker, "one", "user", "add", "ann", "--password-stdin")
		offline, _ := b.join("offline", "ann", 60, "jobs", "$share/g/jobs")
		offline.hangUp()
		b.join("online", "ann", 0, "open")
		b.join("other", "eve", 60, "jobs")
		b.produce("jobs")
		for command, want := range map[string]string{
			"acl delete user=ann topic=jobs":                "lose the rule for a subscription: 1 (queued messages: 1)",
			"acl add --all-clients topic=open access=write": "lose the rule for a subscription: 1 (queued messages: 0)",
			"user delete ann":                               "keep collecting messages: 1 (queued messages: 1)",
			"user passwd ann --password-stdin":              "with the old password: 1 ",
			"ban add user=ann":                              "keep collecting messages: 1 (queued messages: 1)",
			"ban add user=ann mountpoint=m":                 "in other mountpoints: 1 ",
			"user import acl-file=-":                        "line 1 of the ACL file: the topic lines before the first user line apply to all clients",
		} {
			if _, stderr := runAdmin(t, b.Broker, "topic #", strings.Fields(command+" --dry-run")...); !strings.Contains(stderr, want) {
				t.Errorf("%s: %q, want %q", command, stderr, want)
			}
		}
	})
}
