package broker

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// applyDenyRules returns when the queues of the connected clients have the current deny rules.
func (b ruledBroker) applyDenyRules() {
	changes := make(chan struct{})
	go b.sessions.FollowDenyRules(b.t.Context(), changes)
	changes <- struct{}{}
	changes <- struct{}{} // received after the first one was handled
}

func TestNewDenyRuleAppliesToWaitingMessages(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		for _, expiry := range []uint32{0, 60} {
			b := serveRuledBroker(t)
			b.setRule("", "#", "read")
			own, _ := b.join("own", "ann", expiry, "#")
			member, _ := b.join("member", "ann", expiry, "$share/g/#")
			b.produce("open", "jobs", "jobs", "open")
			b.setRule("ann", "jobs", "deny")
			b.applyDenyRules()
			own.consume("open", "open")
			member.consume("open", "open")
			poll.Until(t, "the jobs that no member may read are dead letters", func() bool { return b.groups.Reports()[0].Dead == 2 })
			eve, _ := b.join("eve", "eve", expiry)
			eve.write(&packet.Subscribe{PacketID: 1, Subscriptions: b.router.Subscriptions(message.SessionID{ClientID: "member"})})
			eve.read() // SUBACK
			b.produce("jobs", "jobs")
			eve.consume("jobs", "jobs")

			b.setRule("ann", "jobs", "read")
			b.applyDenyRules()
			b.produce("open", "jobs")
			own.consume("open", "jobs")
		}
	})
}

func TestDenyLineOverridesEarlierPlugin(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "acl")
		if err := os.WriteFile(path, []byte("user ann\ntopic deny jobs\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		b := serveRuledBroker(t, "vmq_acl.acl_file = "+path)
		b.setRule("", "#", "read")
		ann, _ := b.join("ann", "ann", 0, "#")
		if _, err := b.plugins.SwitchPlugin("vmq_acl", true, false); err != nil {
			t.Fatal(err)
		}
		b.applyDenyRules()
		b.produce("jobs", "open")
		ann.consume("open")
		ann.write(&packet.Subscribe{PacketID: 2, Subscriptions: []message.Subscription{{Filter: "jobs"}, {Filter: "open"}}})
		if ack, ok := ann.read().(*packet.Suback); !ok || !ack.Reasons[0].Failed() || ack.Reasons[1].Failed() {
			t.Errorf("got %+v, want only the first filter refused", ack)
		}
	})
}

// isAccepted reports whether the broker acknowledges a message as a success.
func (c *client) isAccepted(topic string) bool {
	c.t.Helper()
	c.write(&packet.Publish{Topic: topic, QoS: 1, PacketID: 1})
	ack, ok := c.read().(*packet.Ack)
	return ok && !ack.Reason.Failed()
}

func TestOneWayDenyRules(t *testing.T) {
	const acl = "user ann\ntopic read jobs\ndeny topic write jobs\ndeny topic read open\n"
	path := filepath.Join(t.TempDir(), "acl")
	writeFile(t, path, acl)
	for source, install := range map[string]func(b ruledBroker){
		"file": func(b ruledBroker) {
			if _, err := b.plugins.SwitchPlugin("vmq_acl", true, false); err != nil {
				b.t.Fatal(err)
			}
		},
		"commands": func(b ruledBroker) {
			runAdmin(b.t, b.Broker, "", "acl", "add", "user=ann", "topic=jobs", "access=read,deny-write")
			runAdmin(b.t, b.Broker, "", "acl", "add", "user=ann", "topic=open", "access=deny-read")
		},
		"import": func(b ruledBroker) { runAdmin(b.t, b.Broker, acl, "user", "import", "acl-file=-") },
		"export and apply": func(b ruledBroker) {
			other := serveRuledBroker(b.t)
			runAdmin(b.t, other.Broker, acl, "user", "import", "acl-file=-")
			manifest, _ := runAdmin(b.t, other.Broker, "", "export")
			runAdmin(b.t, b.Broker, manifest, "apply", "-f", "-")
		},
	} {
		t.Run(source, func(t *testing.T) {
			b := serveRuledBroker(t, "vmq_acl.acl_file = "+path)
			b.setRule("", "+", "readwrite")
			install(b)
			ann, _ := b.join("ann", "ann", 0, "+")
			if ann.isAccepted("jobs") || !ann.isAccepted("open") {
				t.Error("ann must be able to publish to open, but not to jobs")
			}
			b.produce("open", "jobs")
			ann.consume("jobs")
			if out, _ := runAdmin(t, b.Broker, "", "acl", "check", "user=ann", "topic=open", "access=write"); !strings.HasPrefix(out, "Allowed") {
				t.Errorf("acl check: %s", out)
			}
		})
	}
}

func TestClientIDPatternAppliesToAllUsers(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := serveBroker(t, "allow_anonymous = on", "client_id_pattern = %u:*")
		runAdmin(t, b, "secret", "user", "add", "name=backend", "client-id=svc-*", "--password-stdin")
		for _, c := range []struct {
			user, id string
			want     packet.Reason
		}{
			{"ann", "ann:1", packet.Success},
			{"eve", "ann:1", packet.ClientIdentifierNotValid},
			{"*", "ann:1", packet.ClientIdentifierNotValid},
			{"", ":1", packet.ClientIdentifierNotValid},
			{"backend", "svc-1", packet.Success},
			{"backend", "backend:1", packet.ClientIdentifierNotValid},
		} {
			conn := dialClient(t, "tcp", addressOf(t, b, "listener.tcp.default"))
			conn.write(&packet.Connect{
				Version: 5, ClientID: c.id, Username: c.user, HasUsername: c.user != "", Password: []byte("secret"), HasPassword: true, ReceiveMaximum: 1,
			})
			if ack, ok := conn.read().(*packet.Connack); !ok || ack.Reason != c.want {
				t.Errorf("%+v: got %+v", c, ack)
			}
		}
	})
}
