package simulation_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// One lasting message is in front of those that expire, and the next ones arrive before any sweep.
func TestExpiredMessagesTakeNoRoom(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		filter      string
		isOwnerDown bool
		settings    []string
	}{
		"queue":           {"t", false, []string{"max_offline_messages", "21"}},
		"queue in bytes":  {"t", false, []string{"max_offline_bytes", "10KB"}},
		"refusing queue":  {"t", false, []string{"max_offline_messages", "21", "queue_overflow", "refuse"}},
		"group":           {"$share/g/t", false, []string{"max_offline_messages", "21"}},
		"outbox":          {"t", true, []string{"cluster_spool_max_bytes", "10KB", "cluster_spool_full", "drop"}},
		"refusing outbox": {"t", true, []string{"cluster_spool_max_bytes", "10KB"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			bubble(t, pairWith(append(tc.settings, "message_store.copies", "1")...), func(c *simulation.Cluster) {
				owner, n := c.Nodes[0], c.Nodes[0]
				sub := connect(c, "sub", 5, true, owner)
				subscribe(c, sub, tc.filter, 2)
				sub.Disconnect()
				if time.Sleep(time.Second); tc.isOwnerDown {
					owner.Stop()
					n = c.Nodes[1]
					time.Sleep(10 * time.Second)
				}
				time.Sleep(time.Until(time.Now().Truncate(5 * time.Second).Add(5100 * time.Millisecond)))
				pub := connect(c, "pub", 5, false, n)
				publish(c, pub, "t", "lasting", 2, false)
				pub.Lifetime = 2
				for range 20 {
					<-pub.Publish("t", strings.Repeat("x", 500), 2, false).Done()
				}
				time.Sleep(2 * time.Second)
				pub.Lifetime = 0
				live := numbered("m", 5)
				for _, payload := range live {
					publish(c, pub, "t", payload, 2, false)
				}
				if tc.isOwnerDown {
					mustStart(c, owner)
				}
				mustResume(c, sub, owner)
				expect(c, sub, append(live, "lasting")...)
			})
		})
	}
}

func TestOverdueJobsTakeNoRoom(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, _ *simulation.Node) {
		q.declare(groupRules{MaxMessages: 5, MessageExpiry: 2 * time.Second})
		pub := connect(q.Cluster, "pub", 5, false, a)
		for range 3 { // at different distances from the partition's tick
			if refused := q.awaitAnswers(q.send(pub, 2, numbered("j", 5)...)); refused > 0 {
				q.T.Errorf("%d jobs were refused", refused)
			}
			time.Sleep(2 * time.Second)
		}
	}, "overflow_wait", "0")
}

// A will is the only message to which the clients of the simulation can give an interval of 0.
func TestExpiryOfZeroReachesOnlyConnectedSubscribers(t *testing.T) {
	t.Parallel()
	bubble(t, pairWith(), func(c *simulation.Cluster) {
		var subs []*simulation.Client
		for i, filter := range []string{"t", "t", "$share/g/t", "t"} {
			subs = append(subs, connect(c, numbered("sub", 4)[i], 5, true, c.Nodes[min(i, 1)]))
			subscribe(c, subs[i], filter, 2)
		}
		offline := subs[3]
		offline.Disconnect()
		device := c.Client("device", 5, false)
		device.Will = &packet.Will{Topic: "t", Payload: []byte("now"), QoS: 2, HasExpiry: true}
		if _, err := device.Connect(c.Nodes[0]); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		device.Drop()
		for _, sub := range slices.Delete(subs, 3, 4) {
			expect(c, sub, "now")
		}
		mustResume(c, offline, c.Nodes[1])
		if time.Sleep(time.Second); len(offline.Got()) > 0 {
			t.Error("the message has waited for a client that was offline")
		}
	})
}
