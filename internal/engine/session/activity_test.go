package session

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// TestMeasure: only messages in the period count, also those of clients that connect during it.
func TestMeasure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := prepareNode(t)
		defer n.stop()
		sub := n.join(5, &packet.Connect{ClientID: "sub", CleanStart: true})
		sub.subscribe("#", 0)
		pub := n.join(5, &packet.Connect{ClientID: "pub", CleanStart: true})
		send := func(c *client, topic string, times int) {
			for range times {
				c.send(&packet.Publish{Topic: topic})
				expect[*packet.Publish](sub)
			}
		}
		send(pub, "before", 3)
		measured := make(chan Activity)
		go func() { measured <- n.m.Measure(t.Context(), time.Second, 2) }()
		synctest.Wait()
		send(pub, "a", 5)
		late := n.join(5, &packet.Connect{ClientID: "late", CleanStart: true})
		send(late, "b", 2)
		send(late, "c", 1)
		got := <-measured
		want := Activity{
			Period:  time.Second,
			Clients: []ClientActivity{{message.SessionID{ClientID: "sub"}, 0, 8}, {message.SessionID{ClientID: "pub"}, 5, 0}},
			Topics:  []TopicActivity{{"", "a", 5}, {"", "b", 2}},
		}
		if d := cmp.Diff(want, got); d != "" {
			t.Error(d)
		}
		if n.m.topicCounters.Load() != nil {
			t.Error("topics are counted still")
		}
	})
}

// TestTopicCounterIsBounded: with many messages only a sample is counted, and with many topics only
// the first ones.
func TestTopicCounterIsBounded(t *testing.T) {
	c := newTopicCounter()
	const busy = 200_000
	for i := range busy {
		c.count("", "busy")
		c.count("", fmt.Sprint(i))
	}
	if n := len(c.counts); n != maxCountedTopics {
		t.Errorf("%d topics", n)
	}
	if got := c.busiest(1)[0]; got.Topic != "busy" || got.Received < busy*8/10 || got.Received > busy*12/10 {
		t.Errorf("%+v of %d", got, busy)
	}
}
