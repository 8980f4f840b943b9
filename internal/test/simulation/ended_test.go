package simulation_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// TestEndedSessionIsNotFoundElsewhere: a client that ends its session and
// connects to another node at once gets a new one, though its registration there
// overtakes the end of the former session [MQTT-3.1.2-23].
func TestEndedSessionIsNotFoundElsewhere(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 5, Nodes: 3}, func(c *simulation.Cluster) {
		for i, from := range c.Nodes {
			to := c.Nodes[(i+1)%len(c.Nodes)]
			cl := connect(c, "c"+from.Name, 5, true, from)
			subscribe(c, cl, "t", 1)
			cl.End()
			present, err := cl.Connect(to)
			if err != nil || present {
				c.T.Errorf("from %s to %s: present %v, %v", from.Name, to.Name, present, err)
			}
		}
	})
}

// TestExpiredSessionIsNotFoundElsewhere: a session whose expiry has passed is not resumed, though
// the node that would have removed it is down.
func TestExpiredSessionIsNotFoundElsewhere(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 5, Nodes: 3}, func(c *simulation.Cluster) {
		cl := c.Client("c", 5, true)
		cl.Expiry = 30
		if _, err := cl.Connect(c.Nodes[2]); err != nil {
			c.T.Fatal(err)
		}
		cl.Disconnect()
		time.Sleep(time.Second)
		c.Nodes[2].Kill()
		time.Sleep(10 * time.Second)
		if present, err := cl.Connect(c.Nodes[0]); err != nil || !present {
			c.T.Errorf("in time: present %v, %v", present, err)
		}
		cl.Disconnect()
		time.Sleep(time.Second)
		c.Nodes[0].Kill()
		if err := c.Nodes[2].Start(); err != nil {
			c.T.Fatal(err)
		}
		time.Sleep(40 * time.Second)
		if present, err := cl.Connect(c.Nodes[1]); err != nil || present {
			c.T.Errorf("too late: present %v, %v", present, err)
		}
	})
}

// TestExpiredWithoutItsNode: the session of a client that had left before its node died ends when
// its expiry has passed, without that node, and with it all messages for it elsewhere and on that
// node's disk. A client that returned to another node in time keeps its session. So does one that
// was connected when the node died, as it may still be connected.
func TestExpiredWithoutItsNode(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 5, Nodes: 3, Settings: oneCopy}, func(c *simulation.Cluster) {
		down, rest := c.Nodes[2], c.Nodes[:2]
		pub := connect(c, "pub", 5, true, rest[0])
		clients := map[string]*simulation.Client{}
		for _, id := range []string{"gone", "back", "connected", "long"} {
			cl := c.Client(id, 5, true)
			if cl.Expiry = 60; id == "long" {
				cl.Expiry = 3600
			}
			if _, err := cl.Connect(down); err != nil {
				c.T.Fatal(err)
			}
			subscribe(c, cl, "of/"+id, 1)
			if id != "connected" {
				cl.Disconnect()
			}
			clients[id] = cl
		}
		publish(c, pub, "of/gone", "on its disk", 1, false)
		time.Sleep(time.Second)
		down.Kill()
		time.Sleep(10 * time.Second)
		for id := range clients {
			publish(c, pub, "of/"+id, strings.Repeat("x", 1000), 1, false)
		}
		if present, err := clients["back"].Connect(rest[1]); err != nil || !present {
			c.T.Errorf("in time: present %v, %v", present, err)
		}
		before := metric(c, "cluster_spool_bytes")
		time.Sleep(4 * time.Minute)
		want := []string{"back", "connected", "long", "pub"}
		has := func(n *simulation.Node) {
			var sessions []string
			n.Parts().Meta.View().Sessions(message.SessionID{}, func(s *state.Session) bool {
				sessions = append(sessions, s.ID.ClientID)
				return true
			})
			if !slices.Equal(sessions, want) {
				c.T.Errorf("%s has the sessions %v, want %v", n.Name, sessions, want)
			}
		}
		has(rest[0])
		has(rest[1])
		if n, freed := metric(c, "cluster_spool_ended"), before-metric(c, "cluster_spool_bytes"); n != 1 || freed < 900 || freed > 1300 {
			c.T.Errorf("%d messages and %d bytes were removed from the spool of %d, want one", n, freed, before)
		}
		if present, err := clients["connected"].Connect(rest[0]); err != nil || !present {
			c.T.Errorf("a client that its node may still have had: present %v, %v", present, err)
		}
		if err := down.Start(); err != nil {
			c.T.Fatal(err)
		}
		c.AwaitSettled()
		c.Await("its queue is deleted", func() error {
			if i, ok := down.Parts().Queues.Info(message.SessionID{ClientID: "gone"}); ok {
				return fmt.Errorf("there is %+v", i)
			}
			return nil
		})
		has(down)
		if n := metric(c, "queue_message_unhandled"); n != 1 {
			c.T.Errorf("%d messages of its queue were counted", n)
		}
		if present, err := clients["long"].Connect(rest[0]); err != nil || !present {
			c.T.Errorf("a session that has not expired: present %v, %v", present, err)
		}
		for _, id := range []string{"back", "connected", "long"} {
			expect(c, clients[id], strings.Repeat("x", 1000))
		}
	})
}

// TestEndedElsewhere: messages for a dead node are deleted also if their session has ended on
// another one.
func TestEndedElsewhere(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 5, Nodes: 3, Settings: oneCopy}, func(c *simulation.Cluster) {
		cl := connect(c, "c", 5, true, c.Nodes[2])
		subscribe(c, cl, "t", 1)
		pub := connect(c, "pub", 5, false, c.Nodes[0])
		c.Nodes[2].Kill()
		time.Sleep(10 * time.Second)
		publish(c, pub, "t", "x", 1, false)
		connect(c, "c", 5, false, c.Nodes[1]).Disconnect()
		time.Sleep(2 * time.Minute)
		if n := metric(c, "cluster_spool_ended"); n != 1 {
			c.T.Errorf("%d messages were removed from the spool, want one", n)
		}
	})
}

// TestExpiredIsRemoved: retained messages that have expired take no room for ever.
func TestExpiredIsRemoved(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 5, Nodes: 3}, func(c *simulation.Cluster) {
		for topic, expiry := range map[string]time.Duration{"short": 30 * time.Second, "long": time.Hour, "never": 0} {
			m := &message.Message{Topic: topic, Payload: []byte("x"), Retain: true}
			if expiry > 0 {
				m.Expires = time.Now().Add(expiry).UnixMilli()
			}
			if _, err := c.Nodes[0].Parts().Meta.SetRetained(c.T.Context(), m, meta.Options{}); err != nil {
				c.T.Fatal(err)
			}
		}
		time.Sleep(2 * time.Minute)
		for _, n := range c.Nodes {
			var topics []string
			n.Parts().Meta.View().AllRetained(func(m *message.Packed) bool {
				topics = append(topics, m.Topic())
				return true
			})
			if want := []string{"long", "never"}; !slices.Equal(topics, want) {
				c.T.Errorf("%s has %s, want %s", n.Name, topics, want)
			}
		}
	})
}

// TestConnectedSessionDoesNotExpire: a client stays connected to a node that is cut off for longer
// than its session may be offline. The session has not expired, and messages that were acknowledged
// for it elsewhere arrive.
func TestConnectedSessionDoesNotExpire(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 5, Nodes: 3, Settings: keepingClients}, func(c *simulation.Cluster) {
		cl := c.Client("c", 5, true)
		cl.Expiry = 60
		if _, err := cl.Connect(c.Nodes[2]); err != nil {
			c.T.Fatal(err)
		}
		subscribe(c, cl, "t", 1)
		pub := connect(c, "pub", 5, false, c.Nodes[0])
		c.Split(c.Nodes[:2], c.Nodes[2:])
		time.Sleep(10 * time.Second)
		publish(c, pub, "t", "acknowledged", 1, false)
		time.Sleep(4 * time.Minute)
		if cl.Connected() == nil {
			c.T.Fatal("the client was disconnected")
		}
		c.Heal()
		time.Sleep(20 * time.Second)
		c.AwaitSettled()
		if cl.Connected() == nil { // the others had declared its node down
			if present, err := cl.Connect(c.Nodes[2]); err != nil || !present {
				c.T.Errorf("present %v, %v", present, err)
			}
		}
		expectKept(c, cl, []string{"acknowledged"})
	})
}

// The first node is still a source of the session when the client begins a new one.
func TestCleanStartDeletesTheQueueOnASource(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 1, Nodes: 3}, func(c *simulation.Cluster) {
		f, next := newFailover(c, c.Nodes[2]), c.Nodes[1]
		f.home.FailStore(0, 100) // it cannot hand the queue over
		reconnectAll(c, next, f.sub)
		f.sub.CleanStart = true
		reconnectAll(c, next, f.sub)
		f.home.FailStore(0, 0)
		if time.Sleep(20 * time.Second); f.home.Parts().Queues.HasQueue(message.SessionID{ClientID: f.sub.ID}) {
			c.T.Error("the source has kept the queue")
		}
		f.sub.CleanStart = false
		reconnectAll(c, f.home, f.sub)
		expect(c, f.sub)
	})
}
