package loadgen

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// slowReceiveMaximum keeps the backlog of subscribers with a job time in the broker, and out of their sockets.
const slowReceiveMaximum = 20

// subscriber receives, checks and acknowledges messages, in one goroutine.
type subscriber struct {
	client
	filter  string
	first   int      // the index of the publisher of sources[0]
	sources []source // the publishers whose messages may arrive

	// subscribedOn is the connection on which the session got its subscription, or nil if it has none.
	subscribedOn *Conn
	// unreleased has the packet identifiers of the QoS 2 messages that wait for PUBREL.
	unreleased map[uint16]struct{}
	// isBusy keeps the flow from ending until the subscriber has written its last acknowledgement.
	isBusy atomic.Bool

	now     time.Duration // when the packets that are being handled arrived, or the last job ended
	out     []byte
	latency Histogram
}

// source counts the messages that a subscriber has received from one publisher.
type source struct {
	next  int64 // sequence number; not used in a shared group, which may change the order
	fresh int64 // deliveries that the publisher has not been told about
}

func (f *Flow) newSubscriber(index int) *subscriber {
	cfg := &f.cfg
	s := &subscriber{
		client: f.newClient("sub", index, cfg.SubscribeAt, cfg.DurableSubscribers),
		filter: cfg.formatFilter(index), unreleased: map[uint16]struct{}{},
	}
	if cfg.Shape == Pair {
		s.first, s.sources = index, make([]source, 1)
	} else {
		s.sources = make([]source, cfg.Publishers)
	}
	if cfg.JobTime > 0 {
		s.login.ReceiveMaximum = slowReceiveMaximum
	}
	return s
}

// openSession makes the first connection.
func (s *subscriber) openSession(ctx context.Context) error {
	if err := s.connect(ctx, s.filter); err != nil {
		return err
	}
	s.subscribedOn = s.conn
	if s.flow.cfg.TimesToSocket {
		return s.conn.timeArrivals()
	}
	return nil
}

// resumeSession subscribes again if the broker has lost the session. Messages may precede the SUBACK, so it does not wait.
func (s *subscriber) resumeSession() error {
	if s.conn != s.subscribedOn && !s.conn.connack.SessionPresent {
		s.subscribedOn = nil
		clear(s.unreleased)
	}
	if s.subscribedOn != nil {
		return nil
	}
	return s.conn.sendSubscribe(s.flow.cfg.QoS, s.filter)
}

// receiveMessages serves one connection.
func (s *subscriber) receiveMessages(ctx context.Context) error {
	if err := s.resumeSession(); err != nil {
		return err
	}
	for {
		s.now = s.flow.readClock()
		if s.flow.cfg.TimesToSocket {
			s.now -= time.Now().Round(0).Sub(s.conn.arrived) // the kernel uses the wall clock, which may have been set since the start
		}
		err := s.conn.handleFrames(func(f Frame) error { return s.handleFrame(ctx, f) })
		if err := cmp.Or(err, s.flushAcks()); err != nil {
			return err
		}
		if err := s.conn.fillBuffer(); err != nil {
			return err
		}
	}
}

func (s *subscriber) handleFrame(ctx context.Context, f Frame) error {
	switch f.kind {
	case packet.TypePublish:
		return s.handlePublish(ctx, f)
	case packet.TypePubrel:
		delete(s.unreleased, f.PacketID)
		s.out = AppendAck(s.out, packet.TypePubcomp, f.PacketID)
		return nil
	case packet.TypeSuback:
		err := s.conn.checkSuback(f, s.flow.cfg.QoS, s.filter)
		if err == nil {
			s.subscribedOn = s.conn
		}
		return err
	default:
		return explainUnexpected(f)
	}
}

func (s *subscriber) handlePublish(ctx context.Context, f Frame) error {
	cfg := &s.flow.cfg
	if f.qos != cfg.QoS {
		return fmt.Errorf("%w: a message of QoS %d arrived with QoS %d", ErrMisbehaved, cfg.QoS, f.qos)
	}
	if _, isKnown := s.unreleased[f.PacketID]; isKnown { // an application would not see it again [MQTT-4.3.3-10]
		s.out = AppendAck(s.out, packet.TypePubrec, f.PacketID)
		return nil
	}
	if err := s.recordMessage(f.Payload); err != nil {
		return err
	}
	switch f.qos {
	case 1:
		s.out = AppendAck(s.out, packet.TypePuback, f.PacketID)
	case 2:
		s.unreleased[f.PacketID] = struct{}{}
		s.out = AppendAck(s.out, packet.TypePubrec, f.PacketID)
	}
	if cfg.JobTime == 0 {
		return nil
	}
	if !cadence.Pause(ctx, cfg.JobTime) {
		return ctx.Err()
	}
	s.now = s.flow.readClock()
	return s.flushAcks()
}

// recordMessage checks and counts a message that an application would see.
func (s *subscriber) recordMessage(payload []byte) error {
	f := s.flow
	m, isIntact := f.payloads.parsePayload(payload)
	isFromSource := m.publisher >= s.first && m.publisher < s.first+len(s.sources)
	if !isIntact || !isFromSource || m.seq >= f.pubs[m.publisher].sent.Load() {
		return fmt.Errorf("%w: a message arrived that was not sent: %.64q", ErrMisbehaved, payload)
	}
	s.isBusy.Store(true)
	src := &s.sources[m.publisher-s.first]
	if f.cfg.Shape != Shared && m.seq != src.next {
		return fmt.Errorf("%w: message %d of publisher %d arrived instead of %d", ErrMisbehaved, m.seq, m.publisher, src.next)
	}
	if f.cfg.Shape == Shared && !f.pubs[m.publisher].ledger.recordReceived(m.seq) {
		f.repeated.Add(1)
		if f.cfg.ToleratesFaults {
			return nil
		}
		return fmt.Errorf("%w: message %d of publisher %d arrived twice", ErrMisbehaved, m.seq, m.publisher)
	}
	src.next++
	src.fresh++
	if f.isTiming.Load() {
		s.latency.Add(s.now - m.sentAt)
	}
	return nil
}

// flushAcks writes the acknowledgements, and reports the new messages to their publishers even if that fails.
func (s *subscriber) flushAcks() error {
	err := s.conn.writePackets(s.out)
	s.out = s.out[:0]
	var sum int64
	for i := range s.sources {
		if n := s.sources[i].fresh; n > 0 {
			s.sources[i].fresh = 0
			sum += n
			p := s.flow.pubs[s.first+i]
			p.delivered.Add(n)
			latch.Signal(p.wake)
		}
	}
	if sum > 0 {
		s.flow.recordArrivals(sum, s.now)
	}
	s.isBusy.Store(len(s.unreleased) > 0)
	return err
}
