package peer

import (
	"bytes"
	"fmt"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/bodycache"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

const largeSize = 100_000

func largeEnvelope(seq uint64) *Envelope {
	payload := bytes.Repeat([]byte{byte(seq)}, largeSize)
	return &Envelope{Header: []byte{1}, Message: &message.Message{ID: message.ID{Origin: 1, Sequence: seq}, Topic: "t", QoS: 1, Payload: payload}}
}

func appendReferenceFrame(b []byte, seq uint64, f *Envelope) []byte {
	e := f.toQueued()
	e.seq, e.frameType = seq, typeReference
	return e.appendTo(b, nil)
}

// payloadPair is a link whose receiver checks each payload.
type payloadPair struct {
	fabric   *fabric
	one, two *Port
	// keeps says whether the receiver holds its messages in memory, and stores whether it finds them in its store.
	keeps, stores bool
	kept          []*message.Message
	// sent and received are the caches of the two nodes, and may be nil.
	sent, received *bodycache.Cache
}

func (p *payloadPair) start(t *testing.T) {
	p.fabric = newFabric()
	p.one = startPort(t, p.fabric, 1, func(c *testConfig) { c.Receiver, c.BufferSize, c.Bodies = newInbox(), 20*largeSize, p.sent })
	p.two = startPort(t, p.fabric, 2, func(c *testConfig) {
		c.Bodies = p.received
		c.ReadMessage = func(id message.ID) *message.Message {
			time.Sleep(time.Millisecond) // an answer must not reach the sender before offer has sent all its envelopes
			if !p.stores {
				return nil
			}
			return largeEnvelope(id.Sequence).Message
		}
		c.Receiver = receiverFunc(func(_ Identity, f Frame, done func(Code)) {
			m := f.(*Envelope).Message
			if !bytes.Equal(m.Payload, largeEnvelope(m.ID.Sequence).Message.Payload) {
				t.Errorf("message %s arrived with another payload", m.ID)
			}
			if p.keeps {
				p.kept = append(p.kept, m)
			}
			done(CodeAccepted)
		})
	})
	p.one.SetMembers([]Member{member(1), member(2)})
	p.two.SetMembers([]Member{member(1), member(2)})
	pass(time.Second)
}

// offer sends the envelopes at once, and returns their answers and the number of payloads that have crossed the link.
func (p *payloadPair) offer(times int, envelopes ...*Envelope) string {
	before, answers := counted(p.one, "cluster_bytes_sent"), map[string]int{}
	for range times {
		for _, f := range envelopes {
			send(p.one, 2, f, func(code Code, err error) {
				if err != nil {
					answers[err.Error()]++
				} else {
					answers[code.String()]++
				}
			})
		}
	}
	pass(100 * time.Millisecond)
	runtime.GC()
	return fmt.Sprint(answers, " ", (counted(p.one, "cluster_bytes_sent")-before)/largeSize)
}

func TestPayloadCrossesALinkOnce(t *testing.T) {
	first, second, changed := largeEnvelope(1), largeEnvelope(2), largeEnvelope(1)
	changed.Message.Expires = 5
	bubble(t, func(t *testing.T) {
		p := &payloadPair{keeps: true}
		p.start(t)
		check := func(step, got, want string) {
			if got != want {
				t.Errorf("%s: got %s, want %s", step, got, want)
			}
		}
		check("from memory", p.offer(200, first, second), "map[accepted:400] 2")
		if p.kept[0] != p.kept[398] {
			t.Error("the receiver has two copies of a message")
		}

		p.keeps, p.stores, p.kept = false, true, nil
		runtime.GC()
		check("from the store", p.offer(10, first), "map[accepted:10] 0")
		check("with another expiry", p.offer(1, changed), "map[no payload:1] 0")

		p.stores = false
		check("after it was deleted", p.offer(10, second), "map[no payload:10] 0")
		p.keeps = true
		check("the next attempt", p.offer(10, second), "map[accepted:10] 1")

		p.fabric.cut(true)
		pass(2 * time.Second)
		p.fabric.cut(false)
		pass(5 * time.Second)
		check("on a new connection", p.offer(10, second), "map[accepted:10] 1")
	})
}

func TestPayloadThatTheReplicaHasCarriedStaysOffTheLink(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p := &payloadPair{sent: new(bodycache.Cache), received: new(bodycache.Cache)}
		for _, c := range []*bodycache.Cache{p.sent, p.received} {
			c.SetLimit(bodycache.MaxBytes)
			defer c.SetLimit(0)
		}
		p.start(t)
		kept, evicted := largeEnvelope(1), largeEnvelope(2)
		for _, f := range []*Envelope{kept, evicted} {
			encoded := f.Message.AppendBinary(nil)
			p.sent.NoteStored(f.Message.ID, len(encoded), bodycache.Checksum(encoded))
			p.sent.Confirm([]message.ID{f.Message.ID}, 2)
		}
		p.received.Keep(kept.Message.AppendBinary(nil), 1)
		got := []string{p.offer(1, kept), p.offer(1, evicted), p.offer(1, evicted)}
		if want := []string{"map[accepted:1] 0", "map[no payload:1] 0", "map[accepted:1] 1"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
