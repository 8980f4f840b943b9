package session

import (
	"errors"
	"math"
	"testing"
	"testing/synctest"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// expectReason requires an acknowledgement, and returns its reason code.
func (c *client) expectReason(kind packet.Type, pid uint16) packet.Reason {
	c.t.Helper()
	a := expect[*packet.Ack](c)
	if a.Kind != kind || a.PacketID != pid {
		c.t.Fatalf("got %+v, want %v of %d", a, kind, pid)
	}
	return a.Reason
}

func (c *client) checkPubrel(pid uint16, want packet.Reason) {
	c.t.Helper()
	c.send(ackOf(packet.TypePubrel, pid))
	if got := c.expectReason(packet.TypePubcomp, pid); got != want {
		c.t.Errorf("the PUBCOMP of %d has the reason %v, want %v", pid, got, want)
	}
}

func TestPubrelOfRefusedMessageFails(t *testing.T) {
	for name, refusal := range map[string]struct {
		topic  string
		plugin hook.Result
		err    error
	}{
		"plugin":              {"t", hook.Deny(packet.NotAuthorized, "because"), nil},
		"plugin without code": {"t", hook.Deny(packet.Success, ""), nil},
		"plugin with 0x10":    {"t", hook.Deny(packet.NoMatchingSubscribers, ""), nil},
		"reserved topic":      {"$SYS/t", hook.Allow(), nil},
		"invalid delay":       {"$delayed/soon/t", hook.Allow(), nil},
		"invalid job request": {"$job/retry/x", hook.Allow(), nil},
		"full group":          {"t", hook.Allow(), &FullError{Destination: "g"}},
		"no quorum":           {"t", hook.Allow(), ErrNotReady},
		"no memory":           {"t", hook.Allow(), ErrNoMemory},
		"large retained":      {"t", hook.Allow(), ErrRetainTooLarge},
		"other error":         {"t", hook.Allow(), errors.New("the buffer is full")},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, d := deciding(t)
				n.set.DelayedPublish = true
				d.publish = refusal.plugin
				n.router.publish = func(_ *message.Message, _ PublishOptions, done func(PublishResult)) {
					done(PublishResult{Err: refusal.err})
				}
				c := n.join(packet.V5, &packet.Connect{ClientID: "c", CleanStart: true})
				c.send(text(refusal.topic, 2, 7, "job"))
				if reason := c.expectReason(packet.TypePubrec, 7); !reason.Failed() {
					t.Errorf("PUBREC has the reason %v", reason)
				}
				c.checkPubrel(7, packet.PacketIdentifierNotFound)
				c.checkPubrel(7, packet.PacketIdentifierNotFound)
				c.checkPubrel(8, packet.Success)
			})
		})
	}
}

func TestRefusalEndsWhenIdentifierIsUsedAgain(t *testing.T) {
	for _, next := range []struct {
		qos    byte
		answer packet.Type
	}{{1, packet.TypePuback}, {2, packet.TypePubrec}} {
		synctest.Test(t, func(t *testing.T) {
			n := newNode(t, durable)
			c := n.join(packet.V5, &packet.Connect{ClientID: "c", SessionExpiry: 60, HasSessionExpiry: true})
			for _, pid := range []uint16{7, 8} {
				c.send(text("$SYS/t", 2, pid, "refused"))
				c.expectReason(packet.TypePubrec, pid)
			}
			c.send(text("t", next.qos, 7, "accepted"))
			c.expectReason(next.answer, 7)
			c.checkPubrel(7, packet.Success)
			c.checkPubrel(8, packet.PacketIdentifierNotFound)
		})
	}
}

// The result of a message can come from another node, after the client's next packets have been handled.
func TestLateRefusalReachesItsPubcomp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		answers := make(chan func(PublishResult), 2)
		n.router.publish = func(_ *message.Message, _ PublishOptions, done func(PublishResult)) { answers <- done }
		c := n.join(packet.V5, &packet.Connect{ClientID: "c", CleanStart: true})
		c.send(text("t", 2, 7, "refused"), ackOf(packet.TypePubrel, 7), text("t", 2, 7, "accepted"), ackOf(packet.TypePubrel, 7))
		synctest.Wait()
		first, second := <-answers, <-answers
		second(PublishResult{Matched: 1})
		first(PublishResult{Err: ErrFull})
		for _, wantsError := range []bool{true, false} {
			pubrec, pubcomp := c.expectReason(packet.TypePubrec, 7), c.expectReason(packet.TypePubcomp, 7)
			if pubrec.Failed() != wantsError || pubcomp.Failed() != wantsError {
				t.Errorf("got PUBREC with %v and PUBCOMP with %v, want errors: %v", pubrec, pubcomp, wantsError)
			}
		}
	})
}

func TestIDSetIsBounded(t *testing.T) {
	var s idSet
	for pid := range math.MaxUint16 + 1 {
		s.add(uint16(pid))
	}
	if n := s.words.Len(); n != 1024 {
		t.Errorf("the full set has %d words, want 1024", n)
	}
	for pid := range math.MaxUint16 + 1 {
		wasInSet := s.has(uint16(pid))
		s.remove(uint16(pid))
		if !wasInSet || s.has(uint16(pid)) {
			t.Fatalf("%d was not in the set, or was not removed", pid)
		}
	}
	if n := s.words.Len(); n != 0 {
		t.Errorf("the empty set has %d words", n)
	}
}
