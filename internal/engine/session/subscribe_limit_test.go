package session

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/mqadmin/mqadmin/internal/base/budget"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// subscribeMany sends one SUBSCRIBE with n filters, and returns how many are granted. The others must get 0x97.
func (c *client) subscribeMany(t *testing.T, n int) (granted int) {
	t.Helper()
	p := &packet.Subscribe{PacketID: 1}
	for i := range n {
		p.Subscriptions = append(p.Subscriptions, message.Subscription{Filter: fmt.Sprint("a/b/c/d/e/", i)})
	}
	c.send(p)
	reasons := expect[*packet.Suback](c).Reasons
	refused := slices.DeleteFunc(slices.Clone(reasons), func(r packet.Reason) bool { return r == packet.Success })
	if len(reasons) != n || slices.ContainsFunc(refused, func(r packet.Reason) bool { return r != packet.QuotaExceeded }) {
		t.Fatalf("%d filters got %d reason codes, with the refusals %v", n, len(reasons), slices.Compact(refused))
	}
	return n - len(refused)
}

func TestFiltersBeyondTheBudgetAreRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const bytes, requested = 2 << 20, 3000
		n := newNode(t)
		n.m.cfg.Budget = budget.New(bytes)
		c := n.join(packet.V5, &packet.Connect{ClientID: "c"})
		granted := c.subscribeMany(t, requested)
		if granted <= basicSubscriptions || granted >= bytes/filterShare {
			t.Errorf("%d filters were granted", granted)
		}
		if got := n.metric("mqtt_subscribe_quota_exceeded"); got != int64(requested-granted) {
			t.Errorf("%d of %d refusals are counted", got, requested-granted)
		}
		c.send(&packet.Unsubscribe{PacketID: 2, Filters: slices.Repeat([]string{"a"}, requested)})
		if p := expect[*packet.Disconnect](c); p.Reason != packet.QuotaExceeded {
			t.Errorf("an UNSUBSCRIBE with too many filters got %v", p.Reason)
		}
	})
}

func TestConsumersSubscribeAboveTheBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		c := n.join(packet.V5, &packet.Connect{ClientID: "c"})
		go n.m.cfg.Budget.Watch(t.Context(), fullHeap{}, n.queues, n.log)
		synctest.Wait()
		for range 2 { // the second packet replaces the subscriptions
			if granted := c.subscribeMany(t, 2*basicSubscriptions); granted != basicSubscriptions {
				t.Errorf("%d filters were granted", granted)
			}
		}
	})
}
