package simulation_test

import (
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

func TestQueuePrefixIsASharedSubscription(t *testing.T) {
	t.Parallel()
	bubble(t, pairWith("shared_subscription_policy", "random"), func(c *simulation.Cluster) {
		fresh, upgraded := connect(c, "fresh", 5, false, c.Nodes[0]), connect(c, "upgraded", 4, true, c.Nodes[1])
		if fresh.Subscribe("$queue/", 2) == nil {
			c.T.Error("$queue/ without a filter was granted")
		}
		subscribe(c, fresh, "$queue/jobs", 2)
		id, parts := message.SessionID{ClientID: upgraded.ID}, c.Nodes[1].Parts()
		storeAsOlderVersion := func() {
			if _, err := parts.Sessions.Subscribe(c.T.Context(), id, message.Subscription{Filter: "$queue/jobs", QoS: 2}); err != nil {
				c.T.Fatal(err)
			}
		}
		storeAsOlderVersion()
		if _, err := upgraded.Connect(c.Nodes[1]); err != nil {
			c.T.Fatal(err)
		}
		publishAll(c, connect(c, "pub", 4, false, c.Nodes[0]), "jobs", numbered("job", 60))
		time.Sleep(time.Second)
		if a, b := len(fresh.Got()), len(upgraded.Got()); a == 0 || b == 0 || a+b != 60 {
			c.T.Errorf("the workers got %d and %d of 60 jobs", a, b)
		}
		storeAsOlderVersion()
		for _, worker := range []*simulation.Client{fresh, upgraded} {
			if existed, err := worker.Unsubscribe("$queue/jobs"); !existed {
				c.T.Errorf("%s had no subscription: %v", worker.ID, err)
			}
		}
		if left := parts.Meta.Subscriptions(id); len(left) > 0 {
			c.T.Errorf("subscriptions are left: %v", left)
		}
	})
}
