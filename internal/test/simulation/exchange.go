package simulation

import (
	"maps"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// Sending is a message on its way to the broker.
type Sending struct {
	Topic, Payload string
	QoS            byte
	Retain         bool
	// Began is when it was first written.
	Began time.Time
	// Lifetime is its expiry interval in seconds, 0 for none.
	Lifetime uint32
	// Node took it first; Moved says that the client was connected to another
	// one before it was complete.
	Node  *Node
	Moved bool
	// Repeated: a connection broke before the broker was responsible; it was
	// written again at Again.
	Repeated bool
	Again    time.Time
	pid      uint16
	received bool
	// Kept is set once the broker is responsible: PUBACK or PUBREC came.
	Kept   bool
	KeptAt time.Time
	// Refused has the reason of a negative acknowledgement.
	Refused packet.Reason
	// Lost: the session in which it was sent has ended, and the result is unknown.
	Lost bool
	done chan struct{}
}

// Done is closed when the exchange is over.
func (s *Sending) Done() <-chan struct{} { return s.done }

// Open counts the exchanges that are not over, in both directions.
func (cl *Client) Open() int {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	return len(cl.open) + len(cl.have)
}

// Unreleased are the payloads of QoS 2 that no PUBREL has come for, in order.
func (cl *Client) Unreleased() []string {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	return slices.Sorted(maps.Values(cl.have))
}

// nextPID returns a free packet identifier; the caller holds mu.
func (cl *Client) nextPID() uint16 {
	for {
		cl.pid++
		used := slices.ContainsFunc(cl.open, func(s *Sending) bool { return s.pid == cl.pid })
		if cl.pid != 0 && !used && cl.answers[cl.pid] == nil {
			return cl.pid
		}
	}
}

// Publish writes a message, if there is a connection; of QoS 1 and 2 it is sent
// until it is complete. Its exchange is over when Done is closed.
func (cl *Client) Publish(topic, payload string, qos byte, retain bool) *Sending {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	s := &Sending{Topic: topic, Payload: payload, QoS: qos, Retain: retain, Began: time.Now(), Node: cl.node, Lifetime: cl.Lifetime, done: make(chan struct{})}
	if qos > 0 {
		s.pid = cl.nextPID()
		cl.open = append(cl.open, s)
	} else {
		close(s.done)
	}
	if cl.conn != nil {
		cl.c.History.Add(cl.ID, "PUBLISH %s %s qos=%d retain=%v pid=%d #%d", topic, payload, qos, retain, s.pid, cl.number)
		cl.send(cl.conn, s.packet(false))
	}
	return s
}

func (s *Sending) packet(dup bool) *packet.Publish {
	return &packet.Publish{Topic: s.Topic, Payload: []byte(s.Payload), QoS: s.QoS, Retain: s.Retain, PacketID: s.pid, Dup: dup, Expiry: s.Lifetime, HasExpiry: s.Lifetime > 0}
}

// resume repeats incomplete packets [MQTT-4.4.0-1], or forgets them with the session
// [MQTT-3.2.2-5].
func (cl *Client) resume(conn *Conn, present bool) {
	if !present {
		if cl.had && cl.Durable {
			cl.resets++
			cl.c.History.Add(cl.ID, "the session is gone")
		}
		for _, s := range cl.open {
			if s.Began.IsZero() || cl.had {
				s.Lost = true
				close(s.done)
			}
		}
		if cl.had {
			cl.open = nil
		}
		cl.have = map[uint16]string{}
	}
	cl.had = true
	for _, s := range cl.open {
		if s.Node == nil {
			s.Node = cl.node
		}
		s.Moved = s.Moved || s.Node != cl.node
		if s.received {
			cl.send(conn, &packet.Ack{Kind: packet.TypePubrel, PacketID: s.pid})
			continue
		}
		s.Repeated, s.Again = true, time.Now()
		cl.c.History.Add(cl.ID, "PUBLISH %s %s qos=%d again pid=%d", s.Topic, s.Payload, s.QoS, s.pid)
		cl.send(conn, s.packet(true))
	}
}

func (cl *Client) publish(conn *Conn, number int, p *packet.Publish) {
	cl.c.History.Add(cl.ID, "got %s %s qos=%d dup=%v pid=%d #%d", p.Topic, p.Payload, p.QoS, p.Dup, p.PacketID, number)
	if _, again := cl.have[p.PacketID]; p.QoS < 2 || !again {
		cl.got = append(cl.got, Received{
			Topic: p.Topic, Payload: string(p.Payload), QoS: p.QoS, Retain: p.Retain, Dup: p.Dup, At: time.Now(), Connection: number, Resets: cl.resets,
		})
	}
	if p.QoS == 2 {
		cl.have[p.PacketID] = string(p.Payload)
	}
	if p.QoS == 0 {
		cl.settled[string(p.Payload)] = true
	}
	if cl.taken++; p.QoS == 0 || cl.AckOnly < 0 || cl.AckOnly > 0 && cl.taken > cl.AckOnly {
		return
	}
	kind := packet.TypePuback
	if p.QoS == 2 {
		kind = packet.TypePubrec
	}
	cl.settled[string(p.Payload)] = true
	cl.send(conn, &packet.Ack{Kind: kind, PacketID: p.PacketID})
}

func (cl *Client) ack(conn *Conn, a *packet.Ack) {
	if a.Kind == packet.TypePubrel {
		delete(cl.have, a.PacketID)
		cl.send(conn, &packet.Ack{Kind: packet.TypePubcomp, PacketID: a.PacketID})
		return
	}
	i := slices.IndexFunc(cl.open, func(s *Sending) bool { return s.pid == a.PacketID })
	if i < 0 {
		return // of an exchange before a crash
	}
	s := cl.open[i]
	failed := a.Reason.Failed()
	switch {
	case a.Kind == packet.TypePubrec && !failed:
		s.received = true
		s.kept()
		cl.c.History.Add(cl.ID, "PUBREC %s", s.Payload)
		cl.send(conn, &packet.Ack{Kind: packet.TypePubrel, PacketID: s.pid})
		return
	case a.Kind == packet.TypePuback && !failed:
		s.kept()
	case failed && a.Kind != packet.TypePubcomp:
		s.Refused = a.Reason
	}
	cl.c.History.Add(cl.ID, "%v %s 0x%02X", a.Kind, s.Payload, byte(a.Reason))
	cl.open = slices.Delete(cl.open, i, i+1)
	close(s.done)
}

func (s *Sending) kept() {
	if !s.Kept {
		s.Kept, s.KeptAt = true, time.Now()
	}
}
