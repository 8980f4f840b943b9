package chaos

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// publisher sends numbered messages of one QoS, and repeats unacknowledged ones on the next
// connection (MQTT 5.0 §4.4).
type publisher struct {
	id       string
	root     string // the first level of its topic; empty for defaultRoot
	addrs    addresses
	version  byte
	qos      byte
	window   int
	most     int           // messages in total; 0 sends until stop is set
	interval time.Duration // between two messages; 0 sends as fast as they are answered
	h        *referee
	progress func()
	// suffix, if set, returns further bytes for the payload of a message.
	suffix func(n int) string

	stop  atomic.Bool  // no new messages
	dials atomic.Int32 // connections so far
	open  []*sending   // in the order of their PUBLISHes
	last  uint16

	mu      sync.Mutex // guards the fields below
	acked   []bool     // by number, of all that were sent
	refused int
	resent  []int // the numbers of the PUBLISHes that were sent again
	// longestPause is the longest time between two acknowledgements, and lastAck is the time of the latest one.
	longestPause time.Duration
	lastAck      time.Time
}

// defaultRoot is the first level of the topics.
const defaultRoot = "k"

type sending struct {
	pid      uint16
	n        int
	received bool // PUBREC came
}

func (p *publisher) topic() string { return cmp.Or(p.root, defaultRoot) + "/" + p.id }

func (p *publisher) payload(n int) []byte {
	payload := fmt.Appendf(nil, "%s %d", p.id, n)
	if p.suffix != nil {
		payload = append(payload, p.suffix(n)...)
	}
	return payload
}

// kept returns the numbers that were acknowledged.
func (p *publisher) kept() (numbers []int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for n, ok := range p.acked {
		if ok {
			numbers = append(numbers, n)
		}
	}
	return numbers
}

func (p *publisher) sent() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.acked)
}

// run publishes until stop is set and everything is acknowledged.
func (p *publisher) run(ctx context.Context) error {
	for {
		c, _, err := p.h.dial(ctx, p.addrs, p.id, p.version)
		if err != nil {
			return fmt.Errorf("%s: %w", p.id, err)
		}
		p.dials.Add(1)
		unhook := context.AfterFunc(ctx, func() { c.nc.Close() })
		done, err := p.session(c)
		unhook()
		c.nc.Close()
		if done || err != nil {
			return err
		}
	}
}

// session is one connection. done: no message is left to send.
func (p *publisher) session(c *conn) (done bool, err error) {
	for _, s := range p.open {
		if s.received {
			p.h.add("%s sends PUBREL %d (%d) again", p.id, s.n, s.pid)
			_ = c.send(ack(packet.TypePubrel, s.pid))
			continue
		}
		p.h.add("%s sends PUBLISH %d (%d) again", p.id, s.n, s.pid)
		p.mu.Lock()
		p.resent = append(p.resent, s.n)
		p.mu.Unlock()
		_ = c.send(&packet.Publish{Topic: p.topic(), Payload: p.payload(s.n), QoS: p.qos, PacketID: s.pid, Dup: true})
	}
	for {
		for len(p.open) < p.window && !p.stop.Load() && (p.most == 0 || p.sent() < p.most) {
			p.publish(c)
		}
		if len(p.open) == 0 {
			return true, nil
		}
		in, err := c.recv()
		if err != nil {
			return false, nil //nolint:nilerr // the broker was killed
		}
		if err := p.handle(c, in); err != nil {
			return false, err
		}
	}
}

func (p *publisher) publish(c *conn) {
	time.Sleep(p.interval)
	for p.last++; p.last == 0 || slices.ContainsFunc(p.open, func(s *sending) bool { return s.pid == p.last }); p.last++ {
	}
	s := &sending{pid: p.last, n: p.sent()}
	p.mu.Lock()
	p.acked = append(p.acked, false)
	p.mu.Unlock()
	p.open = append(p.open, s)
	p.h.add("%s sends PUBLISH %d (%d)", p.id, s.n, s.pid)
	_ = c.send(&packet.Publish{Topic: p.topic(), Payload: p.payload(s.n), QoS: p.qos, PacketID: s.pid})
}

// handle takes an acknowledgement. Those of the PUBLISHes come in their order
// [MQTT-4.6.0-2].
func (p *publisher) handle(c *conn, in packet.Packet) error {
	a, ok := in.(*packet.Ack)
	if !ok {
		return fmt.Errorf("%s got %#v", p.id, in)
	}
	i := slices.IndexFunc(p.open, func(s *sending) bool { return s.pid == a.PacketID })
	if i < 0 {
		return fmt.Errorf("%s got %v for the unknown %d", p.id, a.Kind, a.PacketID)
	}
	s := p.open[i]
	p.h.add("%s gets %v %d (%d) %v", p.id, a.Kind, s.n, s.pid, a.Reason)
	refused := a.Reason.Failed() && a.Reason != packet.PacketIdentifierNotFound
	p.mu.Lock()
	switch {
	case refused:
		p.refused++
	case a.Kind != packet.TypePubcomp:
		p.acked[s.n] = true
		if !p.lastAck.IsZero() {
			p.longestPause = max(p.longestPause, time.Since(p.lastAck))
		}
		p.lastAck = time.Now()
	}
	p.mu.Unlock()
	if a.Kind == packet.TypePubrec && !refused {
		s.received = true
		_ = c.send(ack(packet.TypePubrel, s.pid))
	} else {
		p.open = slices.Delete(p.open, i, i+1)
	}
	p.progress()
	return nil
}

// subscriber receives the messages of all publishers, and has the QoS 2 packet identifiers without
// a PUBREL (§4.3.3, method B).
type subscriber struct {
	id       string
	addrs    addresses
	filter   string
	version  byte
	h        *referee
	progress func()
	// mayForget: the broker may answer session present = 0, as it does when two former nodes of the session
	// cannot be asked. QoS 2 messages that were in flight may then arrive twice.
	mayForget bool
	// rejects reports whether a new message gets an error code. It needs MQTT 5, and may be nil.
	rejects func(*packet.Publish) bool
	// connected gets one value for the first connection of run.
	connected chan struct{}
	dials     atomic.Int32 // connections of run so far

	mu   sync.Mutex
	have map[uint16]bool
	got  map[string][]string // payloads by topic, in the order of arrival
	n    int
	// repeatable has the payloads that had arrived when the client last had to forget its session.
	repeatable map[string]bool
}

func newSubscriber(id string, version byte, h *referee, progress func(), addrs ...string) *subscriber {
	return &subscriber{
		id: id, addrs: addrs, filter: "k/#", version: version, h: h, progress: progress, connected: make(chan struct{}, 1),
		have: map[uint16]bool{}, got: map[string][]string{}, repeatable: map[string]bool{},
	}
}

// subscribe makes the session, and leaves.
func (s *subscriber) subscribe(ctx context.Context) error {
	c, _, err := s.h.dial(ctx, s.addrs, s.id, s.version)
	if err != nil {
		return err
	}
	defer c.nc.Close()
	err = c.send(&packet.Subscribe{PacketID: 1, Subscriptions: []message.Subscription{{Filter: s.filter, QoS: 2}}})
	if err != nil {
		return err
	}
	p, err := c.recv()
	for _, early := p.(*packet.Publish); early && err == nil; _, early = p.(*packet.Publish) { // [MQTT-3.8.4]: comes again
		p, err = c.recv()
	}
	if a, ok := p.(*packet.Suback); err != nil || !ok || a.Reasons[0].Failed() {
		return fmt.Errorf("%s: SUBACK %+v: %w", s.id, p, err)
	}
	return c.send(&packet.Disconnect{})
}

// run receives until ctx ends, or with limit > 0 until so many messages more
// have come.
func (s *subscriber) run(ctx context.Context, limit int) error {
	for end := 0; ; {
		c, present, _ := s.h.dial(ctx, s.addrs, s.id, s.version)
		if c == nil {
			return nil // ctx has ended the attempt
		}
		if !present && !s.mayForget {
			return fmt.Errorf("%s: session present is 0", s.id)
		}
		if !present {
			s.forget()
		}
		s.h.add("%s is connected to %s", s.id, s.addrs[0])
		s.dials.Add(1)
		select {
		case s.connected <- struct{}{}:
		default:
		}
		if end == 0 && limit > 0 {
			end = s.count() + limit
		}
		unhook := context.AfterFunc(ctx, func() { c.nc.Close() })
		err := s.receive(c, end)
		unhook()
		c.nc.Close()
		if err != nil || ctx.Err() != nil || end > 0 && s.count() >= end {
			return err
		}
	}
}

// forget discards the state of the session [MQTT-3.2.2-5].
func (s *subscriber) forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.h.add("%s is told that it has no session", s.id)
	clear(s.have)
	for _, payloads := range s.got {
		for _, m := range payloads {
			s.repeatable[m] = true
		}
	}
}

// mayRepeat reports whether a message had arrived before the client was told to forget its session.
func (s *subscriber) mayRepeat(payload string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.repeatable[payload]
}

// receive takes packets until the connection ends or, with end > 0, so many
// messages have come.
func (s *subscriber) receive(c *conn, end int) error {
	for end == 0 || s.count() < end {
		p, err := c.recv()
		if err != nil {
			return nil //nolint:nilerr // the broker was killed
		}
		if err := s.handle(c, p); err != nil {
			return err
		}
	}
	return nil
}

func (s *subscriber) count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.n
}

func (s *subscriber) handle(c *conn, in packet.Packet) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch p := in.(type) {
	case *packet.Publish:
		s.h.add("%s gets PUBLISH %s (%d) dup=%v", s.id, p.Payload, p.PacketID, p.Dup)
		if p.QoS == 2 && !s.have[p.PacketID] && s.rejects != nil && s.rejects(p) {
			_ = c.send(&packet.Ack{Kind: packet.TypePubrec, PacketID: p.PacketID, Reason: packet.UnspecifiedError})
			return nil
		}
		if p.QoS < 2 || !s.have[p.PacketID] {
			s.got[p.Topic] = append(s.got[p.Topic], string(p.Payload))
			s.n++
			s.progress()
		}
		kind := packet.TypePuback
		if p.QoS == 2 {
			kind, s.have[p.PacketID] = packet.TypePubrec, true
		}
		_ = c.send(ack(kind, p.PacketID)) // a connection that has ended shows when reading
	case *packet.Ack:
		s.h.add("%s gets %v (%d)", s.id, p.Kind, p.PacketID)
		delete(s.have, p.PacketID)
		_ = c.send(ack(packet.TypePubcomp, p.PacketID))
	default:
		return fmt.Errorf("%s got %#v", s.id, in)
	}
	return nil
}

// of returns the messages of a topic, in the order of arrival.
func (s *subscriber) of(topic string) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.got[topic])
}
