package broker

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// wideBroker is a ruledBroker with allow_wide_subscriptions. eve may use all topics below p, and ann may read p/ann and p/bob.
type wideBroker struct{ ruledBroker }

func serveWideBroker(t *testing.T, lines ...string) wideBroker {
	b := wideBroker{serveRuledBroker(t, append(lines, "allow_wide_subscriptions = on")...)}
	b.setRule("eve", "p/#", "readwrite")
	b.setRule("", "p/%u", "read")
	b.setRule("ann", "p/bob", "read")
	return b
}

func (b wideBroker) expectWithheld(want int64) {
	b.t.Helper()
	poll.Until(b.t, "the withheld messages are counted", func() bool { return metric(b.Broker, "mqtt_publish_withheld") >= want })
	if got := metric(b.Broker, "mqtt_publish_withheld"); got != want {
		b.t.Errorf("%d messages are counted as withheld, want %d", got, want)
	}
}

func (b ruledBroker) run(input, line string) string {
	stdout, stderr := runAdmin(b.t, b.Broker, input, strings.Fields(line)...)
	return stdout + stderr
}

func (c *client) subscribeAt(qos byte, filters ...string) []packet.Reason {
	c.t.Helper()
	s := &packet.Subscribe{PacketID: 1}
	for _, f := range filters {
		s.Subscriptions = append(s.Subscriptions, message.Subscription{Filter: f, QoS: qos})
	}
	c.write(s)
	ack, ok := c.read().(*packet.Suback)
	if !ok {
		c.t.Fatal("no SUBACK")
	}
	return ack.Reasons
}

// expectMessage returns the next packet, which must be a PUBLISH on the topic, and does not acknowledge it.
func (c *client) expectMessage(topic string) *packet.Publish {
	c.t.Helper()
	next := c.read()
	p, ok := next.(*packet.Publish)
	if !ok || p.Topic != topic {
		c.t.Fatalf("got %+v, want a message on %s", next, topic)
	}
	return p
}

func (b ruledBroker) produceExactlyOnce(topics ...string) {
	for _, topic := range topics {
		b.producer.write(&packet.Publish{Topic: topic, QoS: 2, PacketID: 1})
		b.producer.read()
		b.producer.write(&packet.Ack{Kind: packet.TypePubrel, PacketID: 1})
		b.producer.read()
	}
}

func TestWideFilterDeliversOnlyPermittedTopics(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		for _, expiry := range []uint32{0, 60} {
			b := serveWideBroker(t, "max_online_messages = 4")
			b.setRule("ann", "p/bob/#", "read")
			b.setRule("ann", "p/bob/secret", "deny")
			b.producer.publishPayload("p/eve", []byte("retained"), true)
			b.producer.publishPayload("p/bob", []byte("retained"), true)
			ann, _ := b.join("ann", "ann", expiry)
			want := []packet.Reason{1, packet.NotAuthorized, 1, packet.NotAuthorized}
			if got := ann.subscribeAt(1, "p/#", "q/#", "open", "p/eve/+"); !slices.Equal(got, want) {
				t.Fatalf("SUBACK has %v, want %v", got, want)
			}
			ann.consume("p/bob")
			// The window is full after the first message, and the withheld ones must not fill the queue behind it.
			b.produce("p/ann", "p/bob", "p/1", "p/2", "p/3", "p/4", "p/5", "p/bob/secret", "p/bob/phone")
			ann.consume("p/ann", "p/bob", "p/bob/phone")
			b.expectWithheld(7)

			enter(t, b.Broker, "will", packet.Connect{Username: "eve", HasUsername: true, Will: &packet.Will{Topic: "p/eve", QoS: 1}}).nc.Close()
			b.expectWithheld(8)
			b.setRule("ann", "p/eve", "read")
			b.setRule("ann", "p/bob/#", "write")
			b.produce("p/bob/phone", "p/eve")
			ann.consume("p/eve")
		}
	})
}

// After the first withheld message, the router passes over the filter. That must end as soon as the client may read the topic.
func TestScreenEndsWithItsGrounds(t *testing.T) {
	for name, allow := range map[string]func(wideBroker, *client) *client{
		"a new rule": func(b wideBroker, c *client) *client { b.setRule("ann", "p/eve", "read"); return c },
		"an operator's subscription": func(b wideBroker, c *client) *client {
			b.run("", "subscription add client-id=c topic=p/+ qos=2")
			return c
		},
		"another user": func(b wideBroker, _ *client) *client { c, _ := b.join("c", "eve", 60, "p/+"); return c },
	} {
		for _, expiry := range []uint32{0, 60} {
			t.Run(fmt.Sprint(name, ", expiry ", expiry), func(t *testing.T) {
				inVirtualTime(t, func(t *testing.T) {
					b := serveWideBroker(t, "reserve_sessions = off")
					c, _ := b.join("c", "ann", expiry, "p/+")
					b.produce("p/eve")
					visits := metric(b.Broker, "router_matches_local")
					b.produce("p/eve", "p/eve")
					b.expectWithheld(3)
					if more := metric(b.Broker, "router_matches_local") - visits; more != 0 {
						t.Errorf("the router has visited the queue %d more times", more)
					}
					c = allow(b, c)
					b.produce("p/eve")
					c.consume("p/eve")
				})
			})
		}
	}
}

func TestWideFilterFollowsTheACLFile(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "acl")
		writeFile(t, path, "user dan\ntopic read p/#\n")
		b := serveWideBroker(t, "vmq_acl.acl_file = "+path)
		if _, err := b.plugins.SwitchPlugin("vmq_acl", true, false); err != nil {
			t.Fatal(err)
		}
		load := func(text string) {
			writeFile(t, path, text)
			for _, p := range b.plugins.all() {
				if err := p.Reload(); err != nil {
					t.Fatal(err)
				}
			}
		}
		dan, _ := b.join("phone", "dan", 60, "p/x/+")
		b.produce("p/x/a", "p/x/b", "p/x/phone")
		first := dan.expectMessage("p/x/a")
		load("pattern read p/x/%c\n")
		dan.write(&packet.Ack{Kind: packet.TypePuback, PacketID: first.PacketID})
		dan.consume("p/x/phone")
		b.expectWithheld(1)

		load("topic read other\n") // a subscription without any readable topic is suspended, and keeps its messages
		b.produce("p/x/phone")
		poll.Until(t, "the message is blocked", func() bool {
			return b.queues.Capacity(new(queue.Place), message.SessionID{ClientID: "phone"}, "", "").Hidden == 1
		})
		load("pattern read p/x/%c\n")
		b.sessions.ReauthorizeConnected(t.Context(), nil)
		dan.consume("p/x/phone")
	})
}

func TestWideFilterOfOfflineSession(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := serveWideBroker(t, "max_offline_messages = 3")
		ann, _ := b.join("ann", "ann", 60, "p/#")
		b.leave(ann)
		b.produce("p/1", "p/2", "p/3", "p/4", "p/bob", "p/ann")
		b.expectWithheld(4)
		b.setRule("ann", "p/bob", "write")
		ann, _ = b.join("ann", "ann", 60)
		ann.consume("p/ann")
		b.expectWithheld(5)
	})
}

func TestWithheldMessageIsNotSentAgain(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		for _, qos := range []byte{1, 2} {
			b := serveWideBroker(t)
			ann, _ := b.join("ann", "ann", 60)
			ann.subscribeAt(qos, "p/#")
			b.produceExactlyOnce("p/bob", "p/ann")
			open := ann.expectMessage("p/bob")
			b.leave(ann)
			b.setRule("ann", "p/bob", "write")
			ann, _ = b.join("ann", "ann", 60)
			if p := ann.expectMessage("p/ann"); p.PacketID == open.PacketID {
				t.Errorf("QoS %d: the identifier %d is used again, although the client may hold it", qos, p.PacketID)
			}
			b.expectWithheld(1)
		}
	})
}

func TestWideFilterDeliversNothingWithoutTheSetting(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		for _, origin := range []string{"subscribed", "unsubscribed", "imported"} {
			b := serveWideBroker(t, "reauthorize_on_resume = off")
			id := message.SessionID{ClientID: "ann"}
			filters := []string{"p/#", "open"}
			if origin == "imported" {
				if _, err := b.sessions.Import(t.Context(), id, []message.Subscription{{Filter: "p/#", QoS: 1}, {Filter: "open", QoS: 1}}, false); err != nil {
					t.Fatal(err)
				}
				b.produce("p/eve")
				filters = nil
			}
			ann, isPresent := b.join("ann", "ann", 60, filters...)
			if isPresent != (origin == "imported") {
				t.Fatalf("%s: session present is %v", origin, isPresent)
			}
			b.produce("open", "p/bob")
			ann.expectMessage("open")
			b.setRule("ann", "p/bob", "write")
			if origin == "unsubscribed" {
				ann.write(&packet.Unsubscribe{PacketID: 2, Filters: []string{"p/#"}})
				ann.read()
			}
			poll.Until(t, "the user is recorded", func() bool { s, _ := b.meta.Session(id); return s.User != nil })
			b.leave(ann)
			b.run("", "set allow_wide_subscriptions=off")
			b.produce("p/eve", "open")
			ann, _ = b.join("ann", "ann", 60)
			ann.consume("open", "open")
			b.produce("p/eve", "open")
			ann.consume("open")
		}
	})
}

func TestWideFilterReachesNoOlderConnectionOfTheSession(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := serveWideBroker(t, "allow_multiple_sessions = on")
		b.run("", "set allow_wide_subscriptions=off")
		older, _ := b.join("ann", "ann", 60, "open")
		b.run("", "set allow_wide_subscriptions=on")
		newer, _ := b.join("ann", "ann", 60, "p/#")
		b.produce("p/eve", "open")
		older.consume("open")
		newer.consume("open")
	})
}

// topicChecker withholds the topic p/eve from the client picky, and does not answer for the client stuck until it is released.
type topicChecker struct {
	asked, released chan struct{}
}

func (topicChecker) OnClientGone(message.SessionID) {}

func (k topicChecker) MayDeliver(ctx context.Context, c *hook.Client, _, topic string) bool {
	switch c.ID.ClientID {
	case "stuck":
		k.asked <- struct{}{}
		select {
		case <-k.released:
		case <-ctx.Done():
			return false
		}
	case "panicking":
		if topic == "p/eve" {
			panic("test")
		}
	}
	return c.ID.ClientID != "picky" || topic != "p/eve"
}

func (b wideBroker) attachChecker() topicChecker {
	k := topicChecker{asked: make(chan struct{}, 100), released: make(chan struct{})}
	if err := b.hooks.Attach("checker", k); err != nil {
		b.t.Fatal(err)
	}
	return k
}

func TestSlowDeliveryCheckStopsOnlyItsClient(t *testing.T) {
	b := serveWideBroker(t)
	b.run("", "set allow_wide_subscriptions=off")
	picky, _ := b.join("picky", "eve", 0, "p/#")
	k := b.attachChecker()
	b.applyDenyRules() // also starts the check of connected clients
	stuck, _ := b.join("stuck", "eve", 60, "p/#")
	panicking, _ := b.join("panicking", "eve", 60, "p/#")
	b.produce("p/eve")
	<-k.asked
	b.produce("p/bob") // enters the queue of the stuck client, which is therefore not locked
	picky.consume("p/bob")
	panicking.consume("p/bob")

	stuck.nc.Close() // the refusal after the end of the connection must not discard the message
	stuck, _ = b.join("stuck", "eve", 60)
	close(k.released)
	if p := stuck.expectMessage("p/eve"); p.Dup {
		t.Error("the message counted as sent while it was being checked")
	}
	b.expectWithheld(2)
}

func TestWithheldJobGoesToAnotherMember(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		for _, member := range []struct{ id, user string }{{"ann", "ann"}, {"picky", "eve"}} {
			for _, qos := range []byte{0, 1, 2} {
				b := serveWideBroker(t)
				b.attachChecker()
				b.run("", "group add name=g topic=p/# delivery-limit=1")
				var losses atomic.Int64
				b.losses.Observe(func(l loss.Loss) {
					if l.Reason == loss.NotAuthorized {
						losses.Add(1)
					}
				})
				reader, _ := b.join("reader", "eve", 60, "$share/g/p/#")
				reader.hangUp()
				refuser, _ := b.join(member.id, member.user, 60)
				refuser.subscribeAt(qos, "$share/g/p/#")
				b.produceExactlyOnce("p/eve", "p/eve", "p/bob")
				refuser.expectMessage("p/bob")
				reader, _ = b.join("reader", "eve", 60)
				reader.consume("p/eve", "p/eve")
				if r := b.groups.Reports()[0]; r.Dropped != 0 || losses.Load() != 0 {
					t.Errorf("%s at QoS %d: %d losses, and %+v", member.id, qos, losses.Load(), r)
				}
			}
		}
	})
}

func TestJobThatNoMemberMayReadIsADeadLetter(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := serveWideBroker(t)
		b.run("", "group add name=g topic=p/#")
		ann, _ := b.join("ann", "ann", 60, "$share/g/p/#")
		b.produce("p/eve", "p/bob")
		ann.consume("p/bob")
		poll.Until(t, "the job is a dead letter", func() bool { return strings.Contains(b.run("", "dead-letter show group=g"), "not_authorized") })
	})
}

func TestCommandsNameRefusedSubscriptions(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := serveRuledBroker(t)
		b.setRule("admin", "#", "read")
		b.setRule("ann", "p/#", "read")
		ann, _ := b.join("phone", "ann", 60, "p/+", "open")
		ann.hangUp()
		const refused = `refuse the filter "p/+" of client "phone" (user "ann"), because they allow only some of its topics`
		if out := b.run("user ann\ntopic write p/#\ntopic read p/bob\n", "user import acl-file=- --dry-run"); !strings.Contains(out, refused) {
			t.Errorf("user import: %s", out)
		}
		if list := b.users.ListRefusedSubscriptions(); len(list) != 0 {
			t.Errorf("the present rules refuse %v", list)
		}
		b.setRule("ann", "p/#", "write")
		b.setRule("ann", "p/bob", "read")
		b.setRule("", "home/%u/#", "read")
		clean, _ := b.join("clean", "ann", 0)
		clean.subscribeAt(1, "home/#", "unknown")
		out := strings.Join(strings.Fields(b.run("", "doctor")), " ")
		if !strings.Contains(out, refused) || !strings.Contains(out, `"home/#" of client "clean"`) || strings.Contains(out, `"unknown"`) {
			t.Errorf("doctor: %s", out)
		}

		check := func(filter string) (text string) {
			list := b.users.CheckImportedFilters(message.SessionID{ClientID: "c"}, []message.Subscription{{Filter: filter}})
			for _, r := range list {
				text += r.GetText()
			}
			return text
		}
		expect := func(wantByFilter map[string]string) {
			for filter, want := range wantByFilter {
				if got := check(filter); !strings.Contains(got, want) || want == "" && got != "" {
					t.Errorf("%s: %q, want %q", filter, got, want)
				}
			}
		}
		expect(map[string]string{"p/+": "if it logs in as", "p/bob": "", "q": ""})
		if _, err := b.users.newService().DeleteRule(t.Context(), &pb.DeleteRuleRequest{User: "admin", Topic: "#"}); err != nil {
			t.Fatal(err)
		}
		expect(map[string]string{"p/+": "only some", "$share/g/p/#": "only some", "home/+/x": "only some", "home/dan/+": "", "q": "none"})
		b.run("", "set allow_wide_subscriptions=on")
		expect(map[string]string{"p/+": "", "q": "none"})
	})
}
