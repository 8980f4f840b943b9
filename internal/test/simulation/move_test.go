package simulation_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// TestMoveIsCut moves a session with messages of QoS 2 while its former node is cut off, a little
// later each time, and then again while the second is down: to a third node, from there to the
// second when that has started, or back to the first. The first does not always know which messages
// the second has fetched and may have delivered. Each message arrives once nevertheless.
func TestMoveIsCut(t *testing.T) {
	t.Parallel()
	for _, on := range []string{"third", "third and second", "first", "first and third"} {
		for cut := 250 * time.Millisecond; cut <= 700*time.Millisecond; cut += 75 * time.Millisecond {
			t.Run(fmt.Sprintf("to the %s after %v", on, cut), func(t *testing.T) {
				bubble(t, simulation.Options{Seed: 7, Nodes: 3}, func(c *simulation.Cluster) { moveIsCut(c, cut, on) })
			})
		}
	}
}

func moveIsCut(c *simulation.Cluster, cut time.Duration, on string) {
	first := c.Nodes[0]
	if first == c.Leader() {
		first = c.Nodes[1]
	}
	rest := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *simulation.Node) bool { return n == first })
	second, third := rest[0], rest[1]
	sub := connect(c, "sub", 5, true, first)
	subscribe(c, sub, "t", 2)
	sub.Disconnect()
	want := numbered("m", 5)
	pub := connect(c, "pub", 5, true, third)
	for _, p := range want {
		publish(c, pub, "t", p, 2, false)
	}
	c.Net.SetDelay(50 * time.Millisecond)
	moved := make(chan error, 1)
	go func() {
		_, err := sub.Connect(second)
		moved <- err
	}()
	time.Sleep(cut)
	c.Split([]*simulation.Node{first}, rest)
	if err := <-moved; err != nil {
		c.T.Fatal(err)
	}
	time.Sleep(5 * time.Second) // all messages that may be sent are sent
	second.Kill()
	sub.Drop()
	c.Net.SetDelay(time.Millisecond)
	c.Heal()
	time.Sleep(8 * time.Second) // the first node reopens if its copy was used
	if strings.HasPrefix(on, "first") {
		third = first
	}
	home := func(n *simulation.Node) {
		c.Await("the subscriber comes back", func() error {
			_, err := sub.Connect(n)
			return err
		})
	}
	home(third)
	time.Sleep(5 * time.Second)
	if on == "first and third" {
		third = rest[1]
		home(third)
		time.Sleep(5 * time.Second)
	}
	if err := second.Start(); err != nil {
		c.T.Fatal(err)
	}
	if on == "third and second" {
		home(second)
	}
	c.Await("everything is fetched", func() error {
		if s, _ := third.Parts().Meta.Session(message.SessionID{ClientID: "sub"}); len(s.Sources) > 0 {
			return fmt.Errorf("sources %v", s.Sources)
		}
		return nil
	})
	time.Sleep(2 * time.Second)
	if got := payloads(sub); !slices.Equal(got, want) {
		c.T.Errorf("got %v\n%s", got, c.History.About(80, "net", "sub", first.Name, second.Name))
	}
}

// TestBackAndForthWhileANodeIsAway moves a session between two nodes while the third is down, so
// that neither can be removed as a source. Messages on the former node are neither lost nor
// delivered twice, whatever was fetched from there before.
func TestBackAndForthWhileANodeIsAway(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 8, Nodes: 3}, backAndForth)
}

func backAndForth(c *simulation.Cluster) {
	c.Nodes[2].Kill()
	sub := connect(c, "sub", 5, true, c.Nodes[0])
	subscribe(c, sub, "t", 2)
	sub.Disconnect()
	pub := connect(c, "pub", 5, true, c.Nodes[0])
	var want []string
	for i := range 6 {
		for j := range 3 {
			want = append(want, fmt.Sprintf("%d-%d", i, j))
			publish(c, pub, "t", want[len(want)-1], 2, false)
		}
		if err := sub.Abort(c.Nodes[(i+1)%2]); err != nil {
			c.T.Fatal(err)
		}
		time.Sleep(10 * time.Second)
	}
	if _, err := sub.Connect(c.Nodes[1]); err != nil {
		c.T.Fatal(err)
	}
	expect(c, sub, want...)
}

// TestMoveOverABrokenConnection: the connection over which a session was fetched before has
// broken unnoticed. Its owner is there all the same, and is asked again at once.
func TestMoveOverABrokenConnection(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 6, Nodes: 3}, func(c *simulation.Cluster) {
		one, two := c.Nodes[1], c.Nodes[2] // neither leads, which would notice
		sub := connect(c, "sub", 5, true, one)
		for _, n := range []*simulation.Node{two, one} {
			if _, err := sub.Connect(n); err != nil {
				c.T.Fatal(err)
			}
		}
		c.Net.Tear(one.Name, two.Name)
		time.Sleep(2 * time.Second)
		c.AwaitSettled()
		if present, err := sub.Connect(two); err != nil || !present {
			c.T.Fatalf("present %v, %v", present, err)
		}
		if n := metric(c, "cluster_move_errors"); n != 0 {
			c.T.Errorf("%d attempts failed", n)
		}
	})
}

// TestResumeUntilDisconnect: a client resumes its session on another node and lets it end with the
// connection. Until then its subscriptions are in force there.
func TestResumeUntilDisconnect(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 9, Nodes: 3}, func(c *simulation.Cluster) {
		sub := connect(c, "sub", 5, true, c.Nodes[0])
		subscribe(c, sub, "t", 1)
		sub.Disconnect()
		sub.Expiry = 0
		if present, err := sub.Connect(c.Nodes[1]); err != nil || !present {
			c.T.Fatalf("present %v, %v", present, err)
		}
		publish(c, connect(c, "pub", 5, true, c.Nodes[2]), "t", "m", 1, false)
		expect(c, sub, "m")
	})
}

// A client that may have missed session present = 0 still holds its old packet identifiers, so it is told again.
func TestResetIsRepeatedUntilTheClientAnswers(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 1, Nodes: 5, Settings: oneCopy}, func(c *simulation.Cluster) {
		leader, followers := splitRoles(c)
		sub := leaveSession(c, "sub", followers[0])
		followers[0].Kill()
		mustResume(c, sub, followers[1])
		followers[1].Kill()
		for _, n := range []*simulation.Node{leader, followers[2]} {
			if present, err := sub.Connect(n); present || err != nil {
				t.Fatalf("on %s: present %v, %v", n.Name, present, err)
			}
		}
		subscribe(c, sub, "u", 0)
		time.Sleep(time.Second)
		mustResume(c, sub, leader)
	})
}

// The session record says whether the client has seen the reset, whichever node brings the session to the new cluster first.
func TestPendingResetSurvivesAWipe(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct{ isSeen, ownerJoins bool }{
		"the owner is first": {},
		"the owner joins":    {ownerJoins: true},
		"the reset was seen": {isSeen: true},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, simulation.Options{Seed: 1, Nodes: 5, Settings: oneCopy}, func(c *simulation.Cluster) {
				owner, followers := splitRoles(c)
				sub := leaveSession(c, "sub", followers[0])
				followers[0].Kill()
				mustResume(c, sub, followers[1])
				followers[1].Kill()
				if present, err := sub.Connect(owner); present || err != nil {
					c.T.Fatalf("before the wipe: present %v, %v", present, err)
				}
				if tt.isSeen {
					subscribe(c, sub, "u", 0)
				}
				time.Sleep(time.Second)
				for _, n := range []*simulation.Node{owner, followers[2], followers[3]} {
					n.Stop()
				}
				for _, n := range []*simulation.Node{owner, followers[0]} {
					if err := n.WipeMetadata(); err != nil {
						c.T.Fatal(err)
					}
					mustStart(c, n)
				}
				if tt.ownerJoins {
					mustJoin(c, owner, followers[0])
				}
				if present, err := sub.Connect(owner); present != tt.isSeen || err != nil {
					c.T.Errorf("after the wipe: present %v, %v", present, err)
				}
			})
		})
	}
}

// The client may still hold packet identifiers of the lower half, which a missing node has assigned. It would take a new
// QoS 2 message with one of them for a repetition.
func TestHalfOfThePacketIDsSurvivesAWipe(t *testing.T) {
	t.Parallel()
	for name, ownerJoins := range map[string]bool{"the owner is first": false, "the owner joins": true} {
		t.Run(name, func(t *testing.T) {
			bubble(t, simulation.Options{Seed: 1, Nodes: 3, Settings: oneCopy}, func(c *simulation.Cluster) {
				owner, followers := splitRoles(c)
				missing, other := followers[0], followers[1]
				sub := leaveSession(c, "sub", missing)
				missing.Kill()
				mustResume(c, sub, owner)
				owner.Stop()
				other.Stop()
				for _, n := range []*simulation.Node{owner, other} {
					if err := n.WipeMetadata(); err != nil {
						c.T.Fatal(err)
					}
					mustStart(c, n)
				}
				if ownerJoins {
					mustJoin(c, owner, other)
				}
				mustResume(c, sub, owner)
				if s, ok := owner.Parts().Meta.Session(message.SessionID{ClientID: sub.ID}); !ok || !s.UpperHalf {
					c.T.Errorf("the session is back in the lower half: %+v", s)
				}
			})
		})
	}
}

// A message is still on its way to a node when its session leaves that node and returns. The next message has been
// queued on the other node in between.
func TestLateMessageOfThePreviousStayKeepsItsPlace(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 8, Nodes: 3, Settings: oneCopy}, func(c *simulation.Cluster) {
		_, followers := splitRoles(c)
		home, sender := followers[0], followers[1]
		sub, pub := connect(c, "sub", 5, true, home), connect(c, "pub", 5, false, sender)
		subscribe(c, sub, "t", 2)
		sub.Disconnect()
		time.Sleep(time.Second)
		c.Net.Partition(sender.Name, home.Name) // for less time than the link needs to notice
		pub.Publish("t", "first", 2, false)
		time.Sleep(50 * time.Millisecond)
		go func() { _, _ = c.Client("sub", 5, true).Connect(c.Leader()) }() // is taken over before its CONNACK
		time.Sleep(50 * time.Millisecond)
		pub.Publish("t", "second", 2, false)
		time.Sleep(50 * time.Millisecond)
		time.AfterFunc(100*time.Millisecond, c.Heal)
		if _, err := sub.Connect(home); err != nil {
			c.T.Fatal(err)
		}
		if expect(c, sub, "first", "second"); sub.Got()[0].Payload != "first" {
			c.T.Errorf("the messages are out of order\n%s", c.History.About(20))
		}
	})
}

// The sender of a message knows that its session has left a node and returned, and that node does not. The previous
// message has been queued on the other node in between.
func TestEarlyMessageOfTheNextStayKeepsItsPlace(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 8, Nodes: 3, Settings: oneCopy}, func(c *simulation.Cluster) {
		leader, followers := splitRoles(c)
		home, away := followers[0], followers[1]
		sub, pub := connect(c, "sub", 5, true, home), connect(c, "pub", 5, false, away)
		subscribe(c, sub, "t", 2)
		sub.Disconnect()
		time.Sleep(time.Second)
		c.Net.Partition(leader.Name, home.Name) // for less time than home needs to notice
		time.AfterFunc(200*time.Millisecond, c.Heal)
		go func() { _, _ = c.Client("sub", 5, true).Connect(away) }() // is taken over before its CONNACK
		time.Sleep(50 * time.Millisecond)
		pub.Publish("t", "first", 2, false)
		time.Sleep(50 * time.Millisecond)
		time.AfterFunc(50*time.Millisecond, func() { pub.Publish("t", "second", 2, false) })
		if _, err := sub.Connect(home); err != nil {
			c.T.Fatal(err)
		}
		if expect(c, sub, "first", "second"); sub.Got()[0].Payload != "first" {
			c.T.Errorf("the messages are out of order\n%s", c.History.About(20))
		}
	})
}

// A CONNECT is refused because its node is cut off, but its registration is committed when the network heals. It replaces a
// connection on a node that lags. The next CONNECT replaces no connection itself, but its CONNACK has to wait for that one.
func TestConnackWaitsForTheTakeoverOfARefusedConnect(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 8, Nodes: 3, Settings: oneCopy}, func(c *simulation.Cluster) {
		leader, followers := splitRoles(c)
		cutOff, lagging := followers[0], followers[1]
		first := connect(c, "c", 5, false, lagging)
		c.Net.Partition(cutOff.Name, leader.Name)
		if _, err := c.Client("c", 5, true).Connect(cutOff); err == nil {
			c.T.Fatal("a node without a leader has accepted a client")
		}
		c.Net.Restore(cutOff.Name, leader.Name)
		for cutOff.Parts().Meta.Status().Leader == 0 {
			time.Sleep(100 * time.Microsecond) // far less than the registration needs to reach the leader
		}
		c.Net.Partition(leader.Name, lagging.Name) // for less time than its lease lasts
		time.AfterFunc(400*time.Millisecond, c.Heal)
		c.Await("the next CONNECT is accepted", func() error {
			_, err := c.Client("c", 5, true).Connect(cutOff)
			return err
		})
		if time.Sleep(10 * time.Millisecond); first.Connected() != nil {
			c.T.Errorf("the client has two connections\n%s", c.History.About(20))
		}
	})
}
