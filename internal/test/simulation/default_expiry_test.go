package simulation_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

func TestDefaultExpiryFreesQueuesWithoutAReader(t *testing.T) {
	t.Parallel()
	for _, filter := range []string{"t", "$share/g/t"} {
		for _, fault := range []string{"none", "restart", "other node down", "owner down"} {
			t.Run(filter+"/"+fault, func(t *testing.T) {
				bubble(t, pairWith("default_message_expiry", "30s"), func(c *simulation.Cluster) {
					n, owner := c.Nodes[1], c.Nodes[0]
					if fault == "other node down" {
						owner = n
					}
					sub := connect(c, "sub", 4, true, owner)
					subscribe(c, sub, filter, 2)
					sub.Disconnect()
					if strings.HasSuffix(fault, "down") {
						killFirst(c)
					}
					patient := connect(c, "patient", 5, false, n)
					patient.Lifetime = 3600
					publish(c, patient, "t", "own expiry", 2, false)
					publishAll(c, connect(c, "pub", 4, false, n), "t", numbered("m", 20))
					if fault == "restart" {
						powerCycle(c, owner)
					}
					time.Sleep(100 * time.Second)
					if lost := c.Losses(); lost[simulation.Lost{Reason: "expired"}] != 20 {
						c.T.Errorf("losses: %v", lost)
					}
					if !c.Nodes[0].Running() {
						startNode(c, c.Nodes[0])
					}
					c.AwaitSettled()
					c.Await("one message is left", func() error {
						if n := metric(c, "queue_message_waiting"); n != 1 {
							return fmt.Errorf("%d are waiting", n)
						}
						return nil
					})
					expect(c, connect(c, "sub", 4, true, n), "own expiry")
				})
			})
		}
	}
}

func TestRetainedMessagesHaveTheirOwnDefaultExpiry(t *testing.T) {
	t.Parallel()
	bubble(t, pairWith("default_message_expiry", "10s", "default_retained_expiry", "1m"), func(c *simulation.Cluster) {
		publish(c, connect(c, "pub", 4, false, c.Nodes[0]), "state", "on", 1, true)
		time.Sleep(30 * time.Second)
		early := connect(c, "early", 4, true, c.Nodes[1])
		subscribe(c, early, "state", 1)
		expect(c, early, "on")
		time.Sleep(95 * time.Second)
		for _, n := range c.Nodes {
			n.Parts().Meta.View().AllRetained(func(m *message.Packed) bool {
				c.T.Errorf("%s still has %s", n.Name, m.Topic())
				return true
			})
		}
	})
}
