package session

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

func TestExhaustedNodeAdmitsWorkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, durable, with(func(s *Settings) { s.MaxConcurrentConnects = 2 }))
		n.m.cfg.NeedsWorkers = func() bool { return true }
		go n.m.cfg.Budget.Watch(t.Context(), fullHeap{}, n.queues, n.log)
		synctest.Wait()
		hello := func(id string) *packet.Connect {
			return &packet.Connect{ClientID: id, SessionExpiry: 3600, HasSessionExpiry: true}
		}
		subscribe := func(c *client, filter string, want packet.Reason) {
			t.Helper()
			if got := c.subscribe(filter, 2).Reasons[0]; got != want {
				t.Errorf("%s got %v, want %v", filter, got, want)
			}
		}
		worker, device := n.join(packet.V5, hello("worker")), n.join(packet.V5, hello("device"))
		if ack := n.dial(packet.V5).connect(hello("third")); ack.Reason != packet.ServerBusy {
			t.Errorf("a client beyond the limit got %v", ack.Reason)
		}
		subscribe(device, "commands", packet.QuotaExceeded)
		subscribe(worker, "$share/g/jobs", 2)
		subscribe(worker, "commands", 2)
		clean := n.join(packet.V5, &packet.Connect{ClientID: "clean", CleanStart: true}) // the worker has left its place
		subscribe(clean, "commands", 2)

		time.Sleep(probationTime)
		for _, c := range []*client{device, clean} {
			if got := expect[*packet.Disconnect](c); got.Reason != packet.ServerBusy {
				t.Errorf("a client that is no worker got %v", got.Reason)
			}
			c.closed()
		}
		synctest.Wait()
		worker.send(&packet.Pingreq{})
		expect[*packet.Pingresp](worker)
		ends, open := n.registrar.ends, len(n.m.probations.open)
		if len(ends) != 2 || ends[0].Expiry+ends[1].Expiry > 0 || open > 0 {
			t.Errorf("the connections have ended with %+v, and %d probations are open; want two sessions that end at once", ends, open)
		}
	})
}
