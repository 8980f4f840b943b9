package broker

import (
	"fmt"
	"path/filepath"
	"slices"
	"testing"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// leaveOffline gives ann a durable session without a connection.
func (b ruledBroker) leaveOffline(filters ...string) {
	c, _ := b.join("ann", "ann", 600, filters...)
	b.leave(c)
}

func (b ruledBroker) leave(c *client) {
	c.write(&packet.Disconnect{})
	poll.Until(b.t, "the session is offline", func() bool {
		info, _ := b.queues.Info(message.SessionID{ClientID: "ann"})
		return !info.OfflineSince.IsZero()
	})
}

func (b ruledBroker) awaitWaiting(n int) {
	b.t.Helper()
	poll.Until(b.t, fmt.Sprint(n, " messages wait"), func() bool { return b.queues.Get(message.SessionID{ClientID: "ann"}).Waiting() == n })
}

func repeatTopic(name string, n int) []string { return slices.Repeat([]string{name}, n) }

func TestUnreadableMessagesMakeRoom(t *testing.T) {
	for _, order := range []string{"fifo", "lifo"} {
		for _, access := range []string{"deny", "deny-read", "write"} {
			t.Run(order+" "+access, func(t *testing.T) {
				b := serveRuledBroker(t, "max_offline_messages = 5", "queue_type = "+order)
				b.setRule("eve", "#", "write")
				b.setRule("ann", "other", "read")
				b.leaveOffline("jobs", "open", "other")
				b.produce("other")
				b.produce(repeatTopic("jobs", 4)...)
				b.setRule("ann", "jobs", access)
				b.produce("jobs", "jobs", "open", "open")
				b.awaitWaiting(5)

				b.setRule("ann", "jobs", "read") // only two messages had to make room
				ann, _ := b.join("ann", "ann", 600)
				want := []string{"other", "jobs", "jobs", "open", "open"}
				if order == "lifo" {
					slices.Reverse(want)
				}
				ann.consume(want...)
			})
		}
	}
}

func TestUnreadableMessagesMakeRoomInBytes(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := serveRuledBroker(t, "max_offline_bytes = 4KB")
		b.leaveOffline("jobs", "open")
		b.setRule("ann", "jobs", "write")
		for range 4 {
			b.producer.publishPayload("jobs", make([]byte, 1100), false)
		}
		b.produce("open")
		b.awaitWaiting(4)
		ann, _ := b.join("ann", "ann", 600)
		ann.consume("open")
	})
}

func TestDeniedMessagesDoNotStopPublishers(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := serveRuledBroker(t, "max_offline_messages = 3", "queue_overflow = refuse", "overflow_wait = 60s")
		b.leaveOffline("jobs", "open")
		b.produce(repeatTopic("jobs", 3)...)
		b.setRule("ann", "jobs", "deny")
		if !b.producer.isAccepted("open") {
			t.Fatal("the message was refused")
		}
		b.produce(repeatTopic("jobs", 5)...)
		ann, _ := b.join("ann", "ann", 600)
		ann.consume("open")
	})
}

// The connection leaves its permissions to the queue if that has blocked messages.
func TestRemovedDenyRuleReachesOfflineQueue(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := serveRuledBroker(t)
		ann, _ := b.join("ann", "ann", 600, "jobs", "open")
		b.setRule("ann", "jobs", "write")
		b.produce("jobs")
		b.setRule("ann", "late", "deny")
		b.setRule("", "late", "readwrite")
		b.applyDenyRules()
		b.leave(ann)
		if _, err := b.sessions.Subscribe(t.Context(), message.SessionID{ClientID: "ann"}, message.Subscription{Filter: "late", QoS: 1}); err != nil {
			t.Fatal(err)
		}
		b.produce("late")
		b.setRule("ann", "late", "read")
		b.produce("late", "open")
		ann, _ = b.join("ann", "ann", 600)
		ann.consume("late", "open")
	})
}

func TestOfflineQueueKeepsWhatAnotherListenerAllows(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "acl")
		writeFile(t, path, "user ann\ntopic deny jobs\n")
		b := serveRuledBroker(t, "vmq_acl.acl_file = "+path, "listener.tcp.default.authz_plugins = [vmq_users]")
		if _, err := b.plugins.SwitchPlugin("vmq_acl", true, false); err != nil {
			t.Fatal(err)
		}
		b.leaveOffline("jobs")
		b.produce("jobs")
		ann, _ := b.join("ann", "ann", 600)
		ann.consume("jobs")
	})
}
