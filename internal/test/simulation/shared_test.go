package simulation_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

const groupFilter = "$share/g/work"

// TestShared has the promises of a shared group across nodes, each by its name.
func TestShared(t *testing.T) {
	t.Parallel()
	random := map[string]string{"shared_subscription_policy": "random"}
	for _, s := range []struct {
		name     string
		settings map[string]string
		run      func(c *simulation.Cluster)
	}{
		{"equal_shares_whatever_the_members_per_node", random, sharedFair},
		{"clean_member_ends_with_its_node", random, func(c *simulation.Cluster) { sharedNodeEnds(c, (*simulation.Node).Kill) }},
		{"clean_member_and_its_node_stops", random, func(c *simulation.Cluster) { sharedNodeEnds(c, (*simulation.Node).Stop) }},
		{"clean_member_passes_on_and_its_node_dies", random, sharedPassedOnThenNodeDies},
		{"session_ends_with_a_queue", random, func(c *simulation.Cluster) { sharedSessionEnds(c, false) }},
		{"session_begins_anew_elsewhere", random, sharedSessionBeginsAnew},
		{"session_ends_with_a_queue_and_its_node_dies", random, func(c *simulation.Cluster) { sharedSessionEnds(c, true) }},
		{"offline_member_is_the_last_resort", random, sharedOffline},
		{"topic_stays_with_its_member", map[string]string{"shared_subscription_policy": "by_topic"}, sharedByTopic},
		{"member_goes_offline_with_a_queue", random, func(c *simulation.Cluster) { sharedGoesOffline(c, false) }},
		{"member_goes_offline_with_a_queue_and_its_node_dies", random, func(c *simulation.Cluster) { sharedGoesOffline(c, true) }},
		{"member_comes_online_while_others_have_queues", random, func(c *simulation.Cluster) { sharedComesOnline(c, false) }},
		{"member_comes_online_while_others_have_queues_and_their_node_dies", random, func(c *simulation.Cluster) { sharedComesOnline(c, true) }},
	} {
		t.Run(s.name, func(t *testing.T) {
			bubble(t, simulation.Options{Seed: 21, Nodes: 3, Settings: s.settings}, s.run)
		})
	}
}

// work publishes numbered messages of a QoS from a client, up to 50 at a time,
// and returns their payloads once all are acknowledged.
func work(c *simulation.Cluster, cl *simulation.Client, what string, n int, qos byte) (payloads []string) {
	c.T.Helper()
	var under []*simulation.Sending
	for i := range n {
		p := fmt.Sprintf("%s q%d %05d", what, qos, i)
		payloads = append(payloads, p)
		under = append(under, cl.Publish("work", p, qos, false))
		if len(under) == 50 {
			<-under[0].Done()
			under = under[1:]
		}
	}
	for _, s := range under {
		<-s.Done()
	}
	return payloads
}

// disconnect ends the connection and waits until its node knows: a DISCONNECT may be late.
func disconnect(c *simulation.Cluster, cl *simulation.Client) {
	c.T.Helper()
	cl.Disconnect()
	c.Await(cl.ID+" is offline", func() error {
		if n := online(c, cl.ID); n > 0 {
			return fmt.Errorf("%d connections", n)
		}
		return nil
	})
}

// sums are how often each payload came to any of the clients.
func sums(clients []*simulation.Client) map[string]int {
	sum := map[string]int{}
	for _, cl := range clients {
		for _, r := range cl.Got() {
			sum[r.Payload]++
		}
	}
	return sum
}

// metric sums a metric over the running nodes.
func metric(c *simulation.Cluster, names ...string) (sum int64) {
	for _, n := range c.Nodes {
		if !n.Running() {
			continue
		}
		for _, s := range n.Parts().Metrics.Samples() {
			if slices.Contains(names, s.Name) {
				sum += s.Value
			}
		}
	}
	return sum
}

// expectShared waits until the group has every message: of QoS 2 once, but for
// those that are counted as written to a member that ended [MQTT-4.8.2-5].
func expectShared(c *simulation.Cluster, clients []*simulation.Client, want []string, qos byte) {
	c.T.Helper()
	c.Await("the group gets its messages", func() error {
		sum := sums(clients)
		missing := 0
		first := ""
		for _, p := range want {
			if sum[p] == 0 {
				if missing++; first == "" {
					first = p
				}
			}
			if sum[p] > 1 && qos == 2 {
				c.T.Fatalf("%s came %d times\n%s", p, sum[p], c.History.Around(100, p))
			}
		}
		if qos == 2 && int64(missing) <= metric(c, "router_shared_lost", "queue_shared_message_lost") {
			return nil
		}
		if missing > 0 {
			return fmt.Errorf("%d are missing, such as %s", missing, first)
		}
		return nil
	})
}

// sharedFair: while all members have room, none gets more than 5 % above another, from publishers on all nodes. Behind a
// backlog, the shares follow the members' speeds instead.
func sharedFair(c *simulation.Cluster) {
	const messages = 10_000
	var members []*simulation.Client
	for node, n := range []int{1, 2, 4} {
		for i := range n {
			cl := connect(c, fmt.Sprintf("m%d%d", node, i), 5, false, c.Nodes[node])
			subscribe(c, cl, groupFilter, 1)
			members = append(members, cl)
		}
	}
	sent := 0
	for i, n := range c.Nodes {
		pub := connect(c, fmt.Sprint("pub", i), 5, false, n)
		for range messages / len(c.Nodes) {
			sent += len(work(c, pub, fmt.Sprint(sent, "-"), 1, 1))
			time.Sleep(5 * time.Millisecond)
		}
	}
	total := func() (n, least, most int) {
		least = sent
		for _, m := range members {
			k := len(m.Got())
			n, least, most = n+k, min(least, k), max(most, k)
		}
		return n, least, most
	}
	c.Await("all have come", func() error {
		if n, _, _ := total(); n != sent {
			return fmt.Errorf("%d of %d", n, sent)
		}
		return nil
	})
	n, least, most := total()
	mean := float64(n) / float64(len(members))
	c.T.Logf("%d messages, %d members: %d to %d each, spread %.2f %%", n, len(members), least, most, 100*float64(most-least)/mean)
	if float64(most-least) > 0.05*mean {
		c.T.Errorf("spread of more than 5 %%")
	}
}

// sharedNodeEnds: clean members with full windows and further messages end with their node. The
// others get these messages.
func sharedNodeEnds(c *simulation.Cluster, end func(*simulation.Node)) {
	for qos := byte(1); qos <= 2; qos++ {
		slow := c.Client(fmt.Sprint("slow", qos), 5, false)
		slow.AckOnly = 10
		if _, err := slow.Connect(c.Nodes[1]); err != nil {
			c.T.Fatal(err)
		}
		subscribe(c, slow, groupFilter, 2)
		other := connect(c, fmt.Sprint("other", qos), 5, false, c.Nodes[2])
		subscribe(c, other, groupFilter, 2)
		pub := connect(c, fmt.Sprint("pub", qos), 5, false, c.Nodes[0])
		want := work(c, pub, "before", 200, qos)
		time.Sleep(100 * time.Millisecond)
		if n := len(slow.Got()); n == 0 || n >= 100 {
			c.T.Errorf("the slow member got %d", n)
		}
		end(c.Nodes[1])
		want = append(want, work(c, pub, "after", 100, qos)...)
		expectShared(c, []*simulation.Client{slow, other}, want, qos)
		lost := metric(c, "router_shared_lost", "queue_shared_message_lost")
		c.T.Logf("QoS %d: %d sent, %d came, %d counted as lost", qos, len(want), len(sums([]*simulation.Client{slow, other})), lost)
		if lost > 20 {
			c.T.Errorf("%d counted as lost; at most the window of the client can be", lost)
		}
		slow.Drop()
		other.Disconnect()
		if err := c.Nodes[1].Start(); err != nil {
			c.T.Fatal(err)
		}
		c.AwaitSettled()
	}
}

// sharedPassedOnThenNodeDies: a clean member ends, and another one on the same node gets its messages. That node then
// dies, so the publisher's node must still have its copies.
func sharedPassedOnThenNodeDies(c *simulation.Cluster) {
	for qos := byte(1); qos <= 2; qos++ {
		connectStalled := func(id string) *simulation.Client {
			cl := c.Client(fmt.Sprint(id, qos), 5, false)
			cl.AckOnly = -1
			if _, err := cl.Connect(c.Nodes[1]); err != nil {
				c.T.Fatal(err)
			}
			subscribe(c, cl, groupFilter, 2)
			return cl
		}
		first := connectStalled("first")
		want := work(c, connect(c, fmt.Sprint("pub", qos), 5, false, c.Nodes[0]), "m", 100, qos)
		second := connectStalled("second")
		first.Drop()
		time.Sleep(time.Second)
		other := connect(c, fmt.Sprint("other", qos), 5, false, c.Nodes[2])
		subscribe(c, other, groupFilter, 2)
		c.Nodes[1].Kill()
		if err := c.Nodes[1].Start(); err != nil {
			c.T.Fatal(err)
		}
		expectShared(c, []*simulation.Client{first, second, other}, want, qos)
		if lost, sent := metric(c, "router_shared_lost"), len(second.Got()); lost > int64(sent) {
			c.T.Errorf("QoS %d: %d messages are counted as lost, but only %d were sent to the member that died", qos, lost, sent)
		}
		c.Await("no copy is left", func() error {
			if n := metric(c, "router_shared_copies"); n != 0 {
				return fmt.Errorf("%d copies", n)
			}
			return nil
		})
		other.Disconnect()
		c.AwaitSettled()
	}
}

// sharedSessionEnds: a durable member that is offline has a long queue when its
// session ends; a member on another node gets it, also when the node dies
// meanwhile.
func sharedSessionEnds(c *simulation.Cluster, dies bool) {
	first := connect(c, "first", 5, true, c.Nodes[1])
	subscribe(c, first, groupFilter, 2)
	disconnect(c, first)
	pub := connect(c, "pub", 5, false, c.Nodes[0])
	one, two := work(c, pub, "m", 450, 1), work(c, pub, "m", 450, 2)
	second := connect(c, "second", 5, true, c.Nodes[2])
	subscribe(c, second, groupFilter, 2)
	again := connect(c, "first", 5, false, c.Nodes[1]) // a clean start
	if dies {
		c.Nodes[1].Kill()
		if err := c.Nodes[1].Start(); err != nil {
			c.T.Fatal(err)
		}
	}
	clients := []*simulation.Client{second, again}
	expectShared(c, clients, one, 1)
	expectShared(c, clients, two, 1) // of QoS 1 in that a crash may repeat it
	if n := metric(c, "router_shared_lost", "queue_shared_message_lost"); n != 0 {
		c.T.Errorf("%d counted as lost, none was written", n)
	}
}

// sharedSessionBeginsAnew: two durable members are offline, and messages wait for both. One begins a new session on
// another node; the other one gets all messages.
func sharedSessionBeginsAnew(c *simulation.Cluster) {
	first, second := connect(c, "first", 5, true, c.Nodes[1]), connect(c, "second", 5, true, c.Nodes[2])
	for _, cl := range []*simulation.Client{first, second} {
		subscribe(c, cl, groupFilter, 1)
		disconnect(c, cl)
	}
	time.Sleep(time.Second) // all nodes know
	want := work(c, connect(c, "pub", 5, false, c.Nodes[0]), "m", 100, 1)
	connect(c, "first", 5, false, c.Nodes[0]) // a clean start
	if _, err := second.Connect(c.Nodes[2]); err != nil {
		c.T.Fatal(err)
	}
	expectShared(c, []*simulation.Client{second}, want, 1)
}

// sharedOffline: a durable member that is offline gets messages only while no member is online on
// any node.
func sharedOffline(c *simulation.Cluster) {
	away := connect(c, "away", 5, true, c.Nodes[0])
	subscribe(c, away, groupFilter, 1)
	disconnect(c, away)
	there := connect(c, "there", 5, false, c.Nodes[1])
	subscribe(c, there, groupFilter, 1)
	pub := connect(c, "pub", 5, false, c.Nodes[0])
	online := work(c, pub, "online", 20, 1)
	expect(c, there, online...)
	disconnect(c, there)
	time.Sleep(time.Second) // the other nodes know as well
	offline := work(c, pub, "offline", 20, 1)
	if _, err := away.Connect(c.Nodes[2]); err != nil {
		c.T.Fatal(err)
	}
	expect(c, away, offline...)
}

// sharedGoesOffline: a durable member disconnects with a full window and further messages. Those
// that were never sent to it go to a member on another node, also when its own node dies meanwhile.
// It gets the rest itself when it is back.
func sharedGoesOffline(c *simulation.Cluster, dies bool) {
	for qos := byte(1); qos <= 2; qos++ {
		slow := c.Client(fmt.Sprint("slow", qos), 5, true)
		slow.AckOnly = 10
		if _, err := slow.Connect(c.Nodes[1]); err != nil {
			c.T.Fatal(err)
		}
		subscribe(c, slow, groupFilter, 2)
		other := connect(c, fmt.Sprint("other", qos), 5, true, c.Nodes[2])
		subscribe(c, other, groupFilter, 2)
		pub := connect(c, fmt.Sprint("pub", qos), 5, false, c.Nodes[0])
		want := work(c, pub, "m", 400, qos)
		time.Sleep(100 * time.Millisecond)
		written := len(slow.Got())
		slow.Disconnect()
		if dies {
			time.Sleep(time.Duration(c.Number(10)) * time.Millisecond)
			c.Nodes[1].Kill()
			if err := c.Nodes[1].Start(); err != nil {
				c.T.Fatal(err)
			}
		}
		clients := []*simulation.Client{slow, other}
		expectShared(c, clients, want, qos)
		if n := len(slow.Got()); n != written || n < 10 || n > 100 {
			c.T.Errorf("QoS %d: the member that is offline got %d, then %d", qos, written, n)
		}
		slow.AckOnly = 0
		if present, err := slow.Connect(c.Nodes[1]); err != nil || !present {
			c.T.Fatalf("present %v, %v", present, err)
		}
		time.Sleep(5 * time.Second)
		expectShared(c, clients, want, qos)
		if n := metric(c, "router_shared_lost", "queue_shared_message_lost"); n != 0 {
			c.T.Errorf("%d counted as lost", n)
		}
		slow.End()
		other.End()
	}
}

// sharedComesOnline: a group's messages wait for durable members of two nodes. One connects,
// disconnects at once, a few times, and then stays: it gets all messages from all queues, also when
// the other members' node dies meanwhile. Members that connect later get none of them.
func sharedComesOnline(c *simulation.Cluster, dies bool) {
	for qos := byte(1); qos <= 2; qos++ {
		var members []*simulation.Client
		for i, n := range []*simulation.Node{c.Nodes[0], c.Nodes[0], c.Nodes[1]} {
			cl := connect(c, fmt.Sprintf("m%d q%d", i, qos), 5, true, n)
			subscribe(c, cl, groupFilter, 2)
			members = append(members, cl)
		}
		for _, cl := range members {
			cl.Disconnect()
		}
		time.Sleep(time.Second)
		want := work(c, connect(c, fmt.Sprint("pub", qos), 5, false, c.Nodes[2]), "m", 300, qos)
		back := members[2]
		for range 5 {
			if _, err := back.Connect(c.Nodes[1]); err != nil {
				c.T.Fatal(err)
			}
			time.Sleep(time.Duration(c.Number(20)) * time.Millisecond)
			back.Disconnect()
		}
		if _, err := back.Connect(c.Nodes[1]); err != nil {
			c.T.Fatal(err)
		}
		if dies {
			time.Sleep(time.Duration(c.Number(10)) * time.Millisecond)
			c.Nodes[0].Kill()
			if err := c.Nodes[0].Start(); err != nil {
				c.T.Fatal(err)
			}
		}
		expectShared(c, []*simulation.Client{back}, want, qos)
		for _, cl := range members[:2] {
			if _, err := cl.Connect(c.Nodes[0]); err != nil {
				c.T.Fatal(err)
			}
		}
		time.Sleep(5 * time.Second)
		for _, cl := range members[:2] {
			if n := len(cl.Got()); n != 0 && (qos == 2 || !dies) { // of QoS 1 a crash may repeat some
				c.T.Errorf("QoS %d: %s got %d messages that another has", qos, cl.ID, n)
			}
		}
		expectShared(c, members, want, qos)
		for _, cl := range members {
			cl.End()
		}
	}
}
