package router

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// neighbours are two nodes. "there" is a clean member on the second node; "here" is a member on the
// first node, offline until it joins.
type neighbours struct {
	one, two *world
	// cut drops the answers of the second node.
	cut bool
}

func newNeighbours(t *testing.T) *neighbours {
	n := &neighbours{one: newWorld(t, nil)}
	n.restartSecond(t)
	n.one.links.answer = func(_ message.NodeID, f sentFrame) (peer.Code, error) {
		code := n.deliverFrame(self, n.two, f)
		if n.cut && f.Message != nil {
			return 0, peer.ErrUnknownOutcome
		}
		return code, nil
	}
	n.addMember("there", other)
	return n
}

// restartSecond replaces the second node by a new process.
func (n *neighbours) restartSecond(t *testing.T) {
	n.two = newWorld(t, func(c *testConfig) { c.Self = other })
	n.two.links.answer = func(_ message.NodeID, f sentFrame) (peer.Code, error) { return n.deliverFrame(other, n.one, f), nil }
}

func (n *neighbours) deliverFrame(from message.NodeID, to *world, f sentFrame) (code peer.Code) {
	to.Receive(context.Background(), peer.Identity{Node: from}, f.frame, func(c peer.Code) { code = c })
	return code
}

// addMember adds a clean member of the group to the metadata of the first node.
func (n *neighbours) addMember(id string, node message.NodeID) {
	s := &state.Session{ID: clientID(id), Owner: node}
	n.one.meta.mu.Lock()
	n.one.meta.sessions[s.ID] = s
	n.one.meta.mu.Unlock()
	n.one.Apply(1, []state.Event{state.SharedChanged{Present: true, Member: state.SharedMember{
		Session: s.ID, Node: node, Group: "g", Inner: "t", Subscription: message.Subscription{Filter: "$share/g/t", QoS: 2},
	}}})
}

// setSecondState applies, on the first node, the event that the second node is down, with its clean
// sessions deleted, or up again.
func (n *neighbours) setSecondState(up bool, incarnation uint32) {
	m := state.Member{ID: other, Up: !up, Incarnation: incarnation - 1}
	now := state.Member{ID: other, Up: up, Incarnation: incarnation}
	n.one.Apply(2, []state.Event{
		state.SharedChanged{Member: state.SharedMember{Session: clientID("there"), Group: "g", Inner: "t"}},
		state.MemberChanged{Old: &m, New: &now},
	})
}

func (n *neighbours) publish(t *testing.T, seq uint64, qos byte) {
	t.Helper()
	m := &message.Message{ID: message.ID{Origin: 1, Sequence: seq}, Topic: "t", QoS: qos, Payload: []byte(fmt.Sprint(seq))}
	if r := n.one.publish(t, m); r.Err != nil {
		t.Fatal(r.Err)
	}
}

func payloadsOf(list []queue.Delivery) (out []string) {
	for _, d := range list {
		out = append(out, string(d.Message.Payload))
	}
	slices.Sort(out)
	return out
}

// TestNoCopyOfWhatFollowsItsSession: a clean member has become a durable session on a third node.
// That node stores the message, so nobody redispatches it when the second node fails.
func TestNoCopyOfWhatFollowsItsSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const third = message.NodeID(33)
		for what, since := range map[string]uint64{"before it was sent": 0, "meanwhile": 1 << 20} {
			n := newNeighbours(t)
			n.two.meta.sessions[clientID("there")] = &state.Session{ID: clientID("there"), Durable: true, Owner: third, Since: since}
			n.two.queues.deliver = func(message.SessionID, queue.Delivery) error { return queue.ErrNoSession }
			passed, back := 0, n.two.links.answer
			n.two.links.answer = func(to message.NodeID, f sentFrame) (peer.Code, error) {
				if to == third {
					passed++
					return peer.CodeAccepted, nil
				}
				return back(to, f)
			}
			n.publish(t, 1, 2)
			synctest.Wait()
			if copies := n.one.copies.Count(); passed != 1 || copies != 0 {
				t.Errorf("it has moved %s: %d messages passed on, %d copies", what, passed, copies)
			}
		}
	})
}

// The node that dispatches a message to a clean member of another node keeps a copy until the
// client has acknowledged it.
func TestCopyUntilAcknowledged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNeighbours(t)
		n.publish(t, 0, 0)
		n.publish(t, 1, 1)
		n.publish(t, 2, 2)
		if got := n.one.copies.Count(); got != 2 {
			t.Fatalf("%d copies", got)
		}
		got := n.two.queues.got["there"]
		if len(got) != 3 || got[0].Copy != nil {
			t.Fatalf("%+v", got)
		}
		allowed := false
		got[2].Copy.Ask(func(ok bool) { allowed = ok })
		synctest.Wait()
		if !allowed {
			t.Error("the message may not be written")
		}
		got[1].Copy.Delete()
		got[2].Copy.Delete()
		synctest.Wait()
		if got := n.one.copies.Count(); got != 0 {
			t.Errorf("%d copies are left", got)
		}
	})
}

// When the member's node fails, its messages are redispatched; QoS 2 messages only if that node had
// no permission to send them [MQTT-4.8.2-5].
func TestCopiesOfANodeThatEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNeighbours(t)
		n.publish(t, 1, 1)
		n.publish(t, 2, 2)
		n.publish(t, 3, 2)
		n.two.queues.got["there"][1].Copy.Ask(func(bool) {})
		synctest.Wait()
		n.addMember("here", self)
		n.setSecondState(false, 2)
		synctest.Wait()
		if got := payloadsOf(n.one.queues.got["here"]); !slices.Equal(got, []string{"1", "3"}) {
			t.Errorf("the other member got %v", got)
		}
		// A node that was only disconnected gets no permission for messages that were redispatched.
		denied := false
		n.two.queues.got["there"][2].Copy.Ask(func(ok bool) { denied = !ok })
		synctest.Wait()
		if !denied {
			t.Error("two members may have the message")
		}
		n.restartSecond(t) // with empty memory
		n.setSecondState(true, 3)
		synctest.Wait()
		if lost, left := n.one.counters.sharedLost.Value(), n.one.copies.Count(); lost != 1 || left != 0 {
			t.Errorf("%d counted as lost, %d copies left", lost, left)
		}
	})
}

// A node that was only disconnected, but declared down, does not redispatch QoS 2 messages that
// were redispatched elsewhere.
func TestPassedOnByANodeTakenForDead(t *testing.T) {
	for _, dead := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			n := newNeighbours(t)
			n.publish(t, 1, 2)
			n.addMember("here", self)
			if dead {
				n.setSecondState(false, 2)
				synctest.Wait()
			}
			n.two.joinGroup(other, true, "next")
			d := n.two.queues.got["there"][0]
			d.Group, d.Filter = "g", "t"
			done := 0
			n.two.Redispatch(clientID("there"), d, false, func(error) { done++ })
			synctest.Wait()
			here, next := len(n.one.queues.got["here"]), len(n.two.queues.got["next"])
			if dead != (here == 1) || dead != (next == 0) || done != 1 || n.one.copies.Count() != 0 {
				t.Errorf("dead %v: %d here, %d there, done %d times, %d copies are left", dead, here, next, done, n.one.copies.Count())
			}
		})
	}
}

// TestDenialOutlivesTheMemberThatAsked: a member ends while it waits for permission, and the next one asks again.
func TestDenialOutlivesTheMemberThatAsked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNeighbours(t)
		n.publish(t, 1, 2)
		n.addMember("here", self)
		n.setSecondState(false, 2)
		var answers []bool
		for range 2 {
			synctest.Wait()
			n.two.queues.got["there"][0].Copy.Ask(func(ok bool) { answers = append(answers, ok) })
		}
		synctest.Wait()
		if !slices.Equal(answers, []bool{false, false}) {
			t.Errorf("the answers are %v, want two denials", answers)
		}
	})
}

// When the node with the copies fails, the member's node needs no permission any more, and the next
// process of the failed node does not deny it.
func TestCopiesEndWithTheirNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNeighbours(t)
		n.publish(t, 1, 2)
		n.publish(t, 2, 2)
		n.publish(t, 3, 2)
		got := n.two.queues.got["there"]
		restarted := newWorld(t, func(c *testConfig) { c.Incarnation = 5 })
		restarted.links.answer = n.one.links.answer
		n.one = restarted
		allowed := make([]bool, 3)
		got[0].Copy.Ask(func(ok bool) { allowed[0] = ok })
		synctest.Wait()
		n.two.links.answer = func(message.NodeID, sentFrame) (peer.Code, error) { return 0, peer.ErrUnknownNode }
		got[1].Copy.Ask(func(ok bool) { allowed[1] = ok })
		synctest.Wait()
		if !allowed[0] || allowed[1] {
			t.Errorf("before the end is known: %v", allowed)
		}
		n.two.Apply(2, []state.Event{state.MemberChanged{Old: &state.Member{ID: self, Up: true, Incarnation: 1}, New: &state.Member{ID: self, Incarnation: 1}}})
		synctest.Wait()
		got[2].Copy.Ask(func(ok bool) { allowed[2] = ok })
		if !allowed[1] || !allowed[2] {
			t.Errorf("after it: %v", allowed)
		}
	})
}

// If the answer for a message was lost, the copy is kept until the member's node reports the state
// of the message.
func TestCopyOfUnknownFate(t *testing.T) {
	for _, arrived := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			n := newNeighbours(t)
			n.addMember("here", self)
			n.one.setOnline(clientID("here"), self, false)
			n.cut = true
			there := n.two
			if !arrived {
				n.two.queues.deliver = func(message.SessionID, queue.Delivery) error { return queue.ErrNoSession }
			}
			n.publish(t, 1, 2)
			n.one.setOnline(clientID("here"), self, true)
			synctest.Wait()
			here := len(n.one.queues.got["here"])
			if got := len(there.queues.got["there"]); arrived && (got != 1 || here != 0 || n.one.copies.Count() != 1) || !arrived && (got != 0 || here != 1) {
				t.Errorf("arrived %v: %d there, %d here", arrived, got, here)
			}
		})
	}
}

// No message is sent to a member whose node was declared down in that moment: the redispatch of
// that node's messages would not include it.
func TestNoCopyForANodeThatIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNeighbours(t)
		n.one.Apply(2, []state.Event{state.MemberChanged{Old: &state.Member{ID: other, Up: true}, New: &state.Member{ID: other}}})
		n.one.joinGroup(self, true, "here")
		n.one.setOnline(clientID("here"), self, false)
		n.publish(t, 1, 2)
		if got := len(n.one.queues.got["here"]); got != 1 || len(n.two.queues.got) != 0 || n.one.copies.Count() != 0 {
			t.Errorf("%d here, %v there, %d copies", got, n.two.queues.got, n.one.copies.Count())
		}
	})
}

// A restarted node is asked which messages it has, even if an earlier question went to its former
// process, or the restart is known only from a snapshot.
func TestCopiesOfANodeThatStartsAnew(t *testing.T) {
	for _, how := range []string{"the question is lost", "by a snapshot"} {
		synctest.Test(t, func(t *testing.T) {
			n := newNeighbours(t)
			n.one.onMembersReset([]*state.Member{{ID: other, Up: true, Incarnation: 1}})
			n.publish(t, 1, 2)
			n.addMember("here", self)
			n.restartSecond(t)
			n.two.queues.deliver = func(message.SessionID, queue.Delivery) error { return queue.ErrNoSession } // clean sessions ended with the process
			if how == "by a snapshot" {
				n.one.onMembersReset([]*state.Member{{ID: other, Up: true, Incarnation: 2}})
			} else {
				answer, lost := n.one.links.answer, false
				n.one.links.answer = func(to message.NodeID, f sentFrame) (peer.Code, error) {
					if f.isNotes() && !lost {
						lost = true
						return 0, peer.ErrUnknownOutcome
					}
					return answer(to, f)
				}
				n.setSecondState(true, 2)
			}
			synctest.Wait()
			time.Sleep(notesRetry)
			synctest.Wait()
			if got := len(n.one.queues.got["here"]); got != 1 || n.one.copies.Count() != 0 {
				t.Errorf("%s: %d here, %d copies are left", how, got, n.one.copies.Count())
			}
		})
	}
}

// At the limit for copies the member is skipped.
func TestCopiesAreBounded(t *testing.T) {
	w := newWorld(t, func(c *testConfig) { c.MaxCopies = 1000 })
	n := &neighbours{one: w}
	n.addMember("there", other)
	for i := range uint64(50) {
		w.publish(t, &message.Message{ID: message.ID{Sequence: i + 1}, Topic: "t", QoS: 1, Payload: make([]byte, 100)})
	}
	if sent := len(w.links.sent); sent == 0 || sent >= 10 || w.counters.sharedFull.Value() != uint64(50-sent) {
		t.Errorf("%d sent, %d passed over", sent, w.counters.sharedFull.Value())
	}
}
