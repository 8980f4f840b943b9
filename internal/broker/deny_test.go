package broker

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// applyDenyRules returns when the queues of the connected clients have the current deny rules.
func (b ruledBroker) applyDenyRules() {
	changes := make(chan struct{})
	go b.sessions.FollowDenyRules(b.t.Context(), changes)
	changes <- struct{}{}
	changes <- struct{}{} // received after the first one was handled
}

func TestNewDenyRuleAppliesToWaitingMessages(t *testing.T) {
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
		await(t, "the denied jobs are dropped, as no member may read them", func() bool { return b.groups.Reports()[0].Dropped == 2 })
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
}

func TestDenyLineOverridesEarlierPlugin(t *testing.T) {
	path := filepath.Join(t.TempDir(), "acl")
	if err := os.WriteFile(path, []byte("user ann\ntopic deny jobs\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	b := serveRuledBroker(t, "vmq_acl.acl_file = "+path)
	b.setRule("", "#", "read")
	ann, _ := b.join("ann", "ann", 0, "#")
	if _, err := b.switchPlugin("vmq_acl", true, false); err != nil {
		t.Fatal(err)
	}
	b.applyDenyRules()
	b.produce("jobs", "open")
	ann.consume("open")
	ann.write(&packet.Subscribe{PacketID: 2, Subscriptions: []message.Subscription{{Filter: "jobs"}, {Filter: "open"}}})
	if ack, ok := ann.read().(*packet.Suback); !ok || !ack.Reasons[0].Failed() || ack.Reasons[1].Failed() {
		t.Errorf("got %+v, want only the first filter refused", ack)
	}
}
