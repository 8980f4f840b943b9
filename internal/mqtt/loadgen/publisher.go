package loadgen

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// step is the state of a message at its publisher.
type step byte

const (
	finished  step = iota
	published      // waits for PUBACK or PUBREC
	released       // waits for PUBCOMP
)

// exchange is a message of QoS 1 or 2 in the publisher's window.
type exchange struct {
	step   step
	sentAt time.Duration
}

// packetIDs is the number of valid packet identifiers, which a publisher uses in turn.
const packetIDs = math.MaxUint16

func toPacketID(seq int64) uint16 { return uint16(seq%packetIDs + 1) }

// publisher has two goroutines: one sends new messages, and one reads acknowledgements and reconnects.
type publisher struct {
	client
	index int
	topic string
	head  []byte // a PUBLISH up to its payload
	idAt  int    // the offset of the packet identifier in head
	quota int64  // its share of Config.Count
	wake  chan struct{}

	due       atomic.Int64 // the messages whose time has come
	sent      atomic.Int64 // also the next sequence number; changed under mu
	delivered atomic.Int64 // copies that have arrived, without repeats
	ledger    ledger       // only for a shared group

	mu sync.Mutex // guards the fields below, and is not locked during I/O
	// ready is the connection for new messages. It is nil until the unfinished exchanges have been sent again.
	ready             *Conn
	window            []exchange // by sequence number modulo its length
	oldest            int64      // all earlier exchanges are finished
	accepted, refused int64      // at QoS 0, a message counts as accepted when it is sent
	lastAcceptedAt    time.Duration
	ackLatency        Histogram
}

func (f *Flow) newPublisher(index int) *publisher {
	cfg := &f.cfg
	p := &publisher{
		client: f.newClient("pub", index, cfg.PublishAt, cfg.DurablePublishers), index: index, topic: cfg.formatTopic(index),
		quota: math.MaxInt64, wake: make(chan struct{}, 1), window: make([]exchange, cfg.Window),
	}
	p.head, _ = packet.AppendPublishHead(nil, cfg.Login.Version, &packet.Publish{
		QoS: cfg.QoS, PacketID: 1, Topic: p.topic, Payload: make([]byte, cfg.PayloadBytes),
	})
	p.idAt = bytes.LastIndex(p.head, []byte(p.topic)) + len(p.topic)
	if cfg.Count > 0 {
		p.quota = cfg.Count / int64(cfg.Publishers)
		if int64(index) < cfg.Count%int64(cfg.Publishers) {
			p.quota++
		}
	}
	if cfg.Rate == 0 {
		p.due.Store(p.quota)
	}
	return p
}

// sendMessages publishes until the quota is reached or ctx ends.
func (p *publisher) sendMessages(ctx context.Context) {
	defer context.AfterFunc(ctx, func() { latch.Signal(p.wake) })()
	var out []byte
	for ctx.Err() == nil && p.sent.Load() < p.quota {
		var conn *Conn
		if out, conn = p.appendBurst(out[:0]); len(out) == 0 {
			<-p.wake
		} else if conn.writePackets(out) != nil {
			// The reader may still find the broker's reason. It then reconnects, and sends these messages again.
			p.suspendSending(conn)
			time.AfterFunc(closeTime, conn.Abort)
		}
	}
}

// countCredit returns the number of messages to send now. The caller has locked p.mu.
func (p *publisher) countCredit() int64 {
	if p.ready == nil {
		return 0
	}
	cfg, sent := &p.flow.cfg, p.sent.Load()
	window := int64(min(cfg.Window, int(cmp.Or(p.ready.connack.ReceiveMaximum, packetIDs))))
	backlog := sent - p.refused - p.delivered.Load()/cfg.countCopies()
	room := min(window-(sent-p.oldest), int64(cfg.Backlog)-backlog)
	if cfg.Rate == 0 && room < min(window, int64(cfg.Backlog))/2 {
		return 0
	}
	return min(room, min(p.due.Load(), p.quota)-sent)
}

// appendBurst starts as many exchanges as it may, and returns their packets with the connection to write them to.
func (p *publisher) appendBurst(out []byte) ([]byte, *Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	cfg, now, seq := &p.flow.cfg, p.flow.readClock(), p.sent.Load()
	for range p.countCredit() {
		e := p.findExchange(seq)
		*e = exchange{step: published, sentAt: now}
		if cfg.Rate > 0 && !cfg.TimesFromWrite {
			e.sentAt = cfg.planTime(seq*int64(cfg.Publishers) + int64(p.index))
		}
		out = p.appendPublish(out, seq)
		if cfg.QoS == 0 {
			p.recordAccepted(seq, now)
			p.oldest++
		}
		seq++
	}
	p.sent.Store(seq)
	return out, p.ready
}

func (p *publisher) findExchange(seq int64) *exchange { return &p.window[seq%int64(len(p.window))] }

func (p *publisher) appendPublish(out []byte, seq int64) []byte {
	at := len(out)
	out = append(out, p.head...)
	if p.flow.cfg.QoS > 0 {
		binary.BigEndian.PutUint16(out[at+p.idAt:], toPacketID(seq))
	}
	return p.flow.payloads.appendPayload(out, label{publisher: p.index, seq: seq, sentAt: p.findExchange(seq).sentAt})
}

// readAcks serves one connection.
func (p *publisher) readAcks(context.Context) error {
	conn := p.conn
	if limit := int(conn.connack.MaximumPacketSize); limit > 0 && len(p.head)+p.flow.cfg.PayloadBytes > limit {
		return p.explainRefusal(packet.PacketTooLarge)
	}
	if err := conn.writePackets(p.encodeUnfinished()); err != nil {
		return err
	}
	p.mu.Lock()
	p.ready = conn
	p.mu.Unlock()
	defer p.suspendSending(conn)
	var out []byte
	for {
		var err error
		if out, err = p.handleAcks(out[:0]); err != nil {
			return err
		}
		if err := conn.writePackets(out); err != nil {
			return err
		}
		latch.Signal(p.wake)
		if err := conn.fillBuffer(); err != nil {
			return err
		}
	}
}

func (p *publisher) suspendSending(failed *Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ready == failed {
		p.ready = nil
	}
}

// encodeUnfinished returns the packets that continue the exchanges of an earlier connection [MQTT-4.4.0-1].
func (p *publisher) encodeUnfinished() (out []byte) {
	const dupFlag = 0x08
	p.mu.Lock()
	defer p.mu.Unlock()
	for seq := p.oldest; seq < p.sent.Load(); seq++ {
		switch p.findExchange(seq).step {
		case published:
			at := len(out)
			out = p.appendPublish(out, seq)
			out[at] |= dupFlag
		case released:
			out = AppendAck(out, packet.TypePubrel, toPacketID(seq))
		case finished:
		}
	}
	return out
}

// handleAcks handles the packets in the read buffer, and appends the answers to out.
func (p *publisher) handleAcks(out []byte) ([]byte, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.flow.readClock()
	err := p.conn.handleFrames(func(f Frame) error {
		if f.kind == packet.TypePubrec && !f.reason.Failed() {
			out = AppendAck(out, packet.TypePubrel, f.PacketID)
		}
		switch {
		case f.kind == packet.TypePuback, f.kind == packet.TypePubrec, f.kind == packet.TypePubcomp:
			return p.advanceExchange(f, now)
		case f.kind == packet.TypeDisconnect && isPermanent(p.explainRefusal(f.reason)):
			return p.explainRefusal(f.reason)
		}
		return explainUnexpected(f)
	})
	for p.oldest < p.sent.Load() && p.findExchange(p.oldest).step == finished {
		p.oldest++
	}
	return out, err
}

// advanceExchange applies an acknowledgement. It ignores repeated ones, which brokers send after a reconnect or a timeout.
func (p *publisher) advanceExchange(ack Frame, now time.Duration) error {
	seq := p.oldest + (int64(ack.PacketID)-int64(toPacketID(p.oldest))+packetIDs)%packetIDs
	e, answered := p.findExchange(seq), published
	if ack.kind == packet.TypePubcomp {
		answered = released
	}
	if seq >= p.sent.Load() || e.step != answered {
		return nil
	}
	e.step = finished
	if answered == published {
		if ack.reason.Failed() {
			return p.recordRefused(ack.reason)
		}
		p.recordAccepted(seq, now)
	}
	if ack.kind == packet.TypePubrec {
		e.step = released
	} else if p.flow.isTiming.Load() {
		p.ackLatency.Add(now - e.sentAt)
	}
	return nil
}

func (p *publisher) recordAccepted(seq int64, now time.Duration) {
	p.accepted++
	p.lastAcceptedAt = now
	if p.flow.cfg.Shape == Shared {
		p.ledger.recordAccepted(seq)
	}
}

// recordRefused returns an error if the refusal ends the flow.
func (p *publisher) recordRefused(reason packet.Reason) error {
	p.refused++
	err := p.explainRefusal(reason)
	if !p.flow.cfg.ToleratesFaults || isPermanent(err) {
		return err
	}
	p.flow.recordFault(err)
	return nil
}

func (p *publisher) explainRefusal(reason packet.Reason) error {
	return &RefusedError{Address: p.conn.address, Request: packet.TypePublish, Topic: p.topic, Reason: reason}
}
