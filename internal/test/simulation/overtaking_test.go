package simulation_test

import (
	"slices"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

func expectSequence(c *simulation.Cluster, cl *simulation.Client, want ...string) {
	c.T.Helper()
	c.Await(cl.ID+" gets its messages", func() error { return expectCount(len(cl.Got()), len(want)) })
	if got := listArrivals(cl); !slices.Equal(got, want) {
		c.T.Errorf("%s got %v, want %v\n%s", cl.ID, got, want, c.History.About(60))
	}
}

func TestNewMessagesWaitForASourceWithABadDisk(t *testing.T) {
	t.Parallel()
	many := numbered("new", 30)
	for name, tc := range map[string]struct {
		repairAfter time.Duration
		later, want []string
		yields      int64
	}{
		"until it answers":           {12 * time.Second, []string{"new"}, []string{"old", "new"}, 0},
		"until it is skipped":        {40 * time.Second, []string{"new"}, []string{"new", "old"}, 1},
		"while their queue has room": {8 * time.Second, many, append(slices.Clone(many), "old"), 1},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, pairWith("message_store.copies", "1", "max_online_messages", "20"), func(c *simulation.Cluster) {
				source, owner := c.Nodes[0], c.Nodes[1]
				sub, pub := connect(c, "sub", 5, true, source), connect(c, "pub", 5, false, owner)
				subscribe(c, sub, "t", 1)
				c.Net.Partition(source.Name, "client")
				publish(c, pub, "t", "old", 1, false)
				source.FailStore(100, 100) // it hands no queue over before it has stored the end of the connection
				time.AfterFunc(tc.repairAfter, func() { source.FailStore(0, 0) })
				mustResume(c, sub, owner)
				for _, payload := range tc.later {
					pub.Publish("t", payload, 1, false)
					time.Sleep(10 * time.Millisecond)
				}
				time.Sleep(tc.repairAfter)
				expectSequence(c, sub, tc.want...)
				expectYields(c, owner, tc.yields)
			})
		})
	}
}

// Offers reach the subscriber's new node before it has fetched the queue.
func TestNewMessagesWaitForASourceAfterACut(t *testing.T) {
	t.Parallel()
	o := pairWith("message_store.copies", "1")
	o.Nodes = 3
	bubble(t, o, func(c *simulation.Cluster) {
		c.Net.SetRoundTrip(40 * time.Millisecond)
		sub, pub := leaveSession(c, "sub", c.Nodes[0]), connect(c, "pub", 5, false, c.Nodes[0])
		time.Sleep(time.Second)
		c.Split(c.Nodes[:2], c.Nodes[2:])
		time.Sleep(6 * time.Second)
		mustResume(c, sub, c.Nodes[2])
		c.Heal()
		want := numbered("m", 150)
		for _, payload := range want {
			pub.Publish("t", payload, 1, false)
			time.Sleep(20 * time.Millisecond)
		}
		expectSequence(c, sub, want...)
	})
}

// The outbox on the publisher's former node pauses, because the subscriber's node has refused its offers.
func TestPublisherThatMovesDoesNotOvertakeItsOutbox(t *testing.T) {
	t.Parallel()
	bubble(t, pairWith("message_store.copies", "1"), func(c *simulation.Cluster) {
		former, next := c.Nodes[0], c.Nodes[1]
		sub, pub := connect(c, "sub", 5, true, next), connect(c, "pub", 5, true, former)
		subscribe(c, sub, "t", 1)
		next.FailStore(0, 100)
		want := numbered("m", 3)
		for _, payload := range want {
			pub.Publish("t", payload, 1, false)
			time.Sleep(1100 * time.Millisecond)
		}
		next.FailStore(0, 0)
		c.Await("the disk works", next.Parts().Txns.Admit)
		mustResume(c, pub, next)
		publish(c, pub, "t", "last", 1, false)
		expectSequence(c, sub, append(want, "last")...)
	})
}
