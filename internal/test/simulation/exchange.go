package simulation

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// Sending is a message on its way to the broker.
type Sending struct {
	Topic, Payload string
	QoS            byte
	Retain         bool
	// Began is when it was first written.
	Began time.Time
	// Lifetime is its expiry interval in seconds, 0 for none.
	Lifetime  uint32
	attempts  []record.Attempt
	completed time.Time
	pid       uint16
	received  bool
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

// nextPID returns a free packet identifier; the caller holds mu.
func (cl *Client) nextPID() uint16 {
	if cl.ReusesIDs {
		cl.pid = 0
	}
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
	s := &Sending{Topic: topic, Payload: payload, QoS: qos, Retain: retain, Began: time.Now(), Lifetime: cl.Lifetime, done: make(chan struct{})}
	if qos > 0 {
		s.pid = cl.nextPID()
		cl.open = append(cl.open, s)
	} else {
		close(s.done)
	}
	if cl.conn != nil {
		cl.c.History.Add(cl.ID, "PUBLISH %s %s qos=%d retain=%v pid=%d #%d on %s", topic, payload, qos, retain, s.pid, cl.number, cl.node.Name)
		cl.sendPublish(s, false)
	}
	return s
}

func (cl *Client) sendPublish(s *Sending, dup bool) {
	s.attempts = append(s.attempts, record.Attempt{At: cl.c.History.Now(), Node: cl.node.Name, Connection: cl.number - 1})
	p := s.packet(dup)
	if cl.c.o.PadsPayloads && !s.Retain || strings.HasPrefix(s.Payload, FramePrefix) { // workloads read retained messages from the metadata
		p.Payload = pad(p.Payload)
	}
	cl.send(cl.conn, p)
}

func (s *Sending) packet(dup bool) *packet.Publish {
	return &packet.Publish{
		Topic: s.Topic, Payload: []byte(s.Payload), QoS: s.QoS, Retain: s.Retain,
		PacketID: s.pid, Dup: dup, Expiry: s.Lifetime, HasExpiry: s.Lifetime > 0,
	}
}

// resume repeats incomplete packets [MQTT-4.4.0-1], or forgets them with the session
// [MQTT-3.2.2-5].
func (cl *Client) resume(conn *Conn, present bool) {
	cl.connections[cl.number-1].Accepted = cl.c.History.Now()
	if !present {
		if cl.had && cl.Durable {
			cl.connections[cl.number-1].Reset = true
			cl.c.History.Add(cl.ID, "the session is gone")
		}
		for _, s := range cl.open {
			if s.Began.IsZero() || cl.had {
				s.Lost, s.completed = true, time.Now()
				close(s.done)
			}
		}
		if cl.had {
			cl.open = nil
		}
		clear(cl.have)
	}
	cl.had = true
	for _, s := range cl.open {
		if s.received {
			cl.send(conn, &packet.Ack{Kind: packet.TypePubrel, PacketID: s.pid})
			continue
		}
		cl.c.History.Add(cl.ID, "PUBLISH %s %s qos=%d again pid=%d", s.Topic, s.Payload, s.QoS, s.pid)
		cl.sendPublish(s, true)
	}
}

func (cl *Client) ack(conn *Conn, a *packet.Ack) {
	if a.Kind == packet.TypePubrel {
		cl.onRelease(conn, a.PacketID)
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
	s.completed = time.Now()
	close(s.done)
}

func (s *Sending) kept() {
	if !s.Kept {
		s.Kept, s.KeptAt = true, time.Now()
	}
}

// recordEnd records the end of the present connection, if there is one. The caller has locked cl.mu.
func (cl *Client) recordEnd(byClient bool) {
	if cl.conn == nil {
		return
	}
	if c := &cl.connections[cl.number-1]; c.To == record.Never {
		c.To, c.ClosedByClient = cl.c.History.Now(), byClient
	}
}

// Record returns the history of the client's connections.
func (cl *Client) Record() record.Client {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	return record.Client{ID: cl.ID, Version: cl.Version, Durable: cl.Durable, Connections: slices.Clone(cl.connections), Denials: slices.Clone(cl.denials)}
}

// RecordMessages returns the history of some of the client's messages, except those that it has never sent.
func (cl *Client) RecordMessages(sent []*Sending) (messages []*record.Message) {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	for _, s := range sent {
		if len(s.attempts) > 0 {
			topic, delay := s.splitDelay()
			messages = append(messages, &record.Message{
				Topic: topic, Delay: delay, Payload: s.Payload, QoS: s.QoS, Retain: s.Retain, PacketID: s.pid, Attempts: slices.Clone(s.attempts),
				Lifetime:     time.Duration(s.Lifetime) * time.Second,
				Acknowledged: cl.c.History.Offset(s.KeptAt), Completed: cl.c.History.Offset(s.completed),
			})
		}
	}
	return messages
}

// splitDelay returns the topic on which subscribers get the message, and the time after which they do.
func (s *Sending) splitDelay() (topic string, delay time.Duration) {
	var seconds int
	if _, err := fmt.Sscanf(s.Topic, "$delayed/%d/%s", &seconds, &topic); err != nil {
		return s.Topic, 0
	}
	return topic, time.Duration(seconds) * time.Second
}
