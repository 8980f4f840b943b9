package trace

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"

	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

func quoted(s string) string { return strconv.Quote(s) }

func bit(b bool) int {
	if b {
		return 1
	}
	return 0
}

// event writes a packet in VerneMQ's words, with all its fields.
func (r *run) event(p session.TracedPacket) Event {
	e := Event{At: p.At, Direction: Sent, Connection: p.Connection, Packet: p.Packet.Type().String()}
	if p.Received {
		e.Direction = Received
	}
	var f fields
	switch q := p.Packet.(type) {
	case *packet.Connect:
		r.connect(&e, q)
		f = ofConnect(q)
	case *packet.Connack:
		e.Text = fmt.Sprintf("CONNACK(sp: %d, rc: %s)", bit(q.SessionPresent), connackCode(p.Version, q.Reason))
		f = ofConnack(q)
	case *packet.Publish:
		e.Text = fmt.Sprintf("PUBLISH(d%d, q%d, r%d, m%d, %s) with payload:", bit(q.Dup), q.QoS, bit(q.Retain), q.PacketID, quoted(q.Topic))
		r.payload(&e, q.Payload)
		f = ofPublish(q)
	case *packet.Ack:
		e.Text = fmt.Sprintf("%s(m%d%s)", q.Kind, q.PacketID, failure(q.Reason))
		f.reason(q.ReasonString, q.User)
	case *packet.Subscribe:
		e.Text = fmt.Sprintf("SUBSCRIBE(m%d) with topics:", q.PacketID)
		f = ofSubscribe(q)
	case *packet.Suback:
		e.Text = fmt.Sprintf("SUBACK(m%d, qt[%s])", q.PacketID, codes(q.Reasons))
		f.reason(q.ReasonString, q.User)
	case *packet.Unsubscribe:
		e.Text = fmt.Sprintf("UNSUBSCRIBE(m%d) with topics:", q.PacketID)
		f = ofUnsubscribe(q)
	case *packet.Unsuback:
		e.Text = fmt.Sprintf("UNSUBACK(m%d%s)", q.PacketID, listed(q.Reasons))
		f.reason(q.ReasonString, q.User)
	case *packet.Disconnect:
		e.Text = fmt.Sprintf("DISCONNECT(rc: %s)", code(q.Reason))
		f = ofDisconnect(q)
	case *packet.Auth:
		e.Text = fmt.Sprintf("AUTH(rc: %s, m: %s)", code(q.Reason), quoted(q.Method)) // the data may hold a proof of a password
		f.reason(q.ReasonString, q.User)
	default:
		e.Text = e.Packet + "()"
	}
	e.Details = f
	return e
}

// connect never shows the password.
func (r *run) connect(e *Event, c *packet.Connect) {
	user := "undefined"
	if c.HasUsername {
		user = quoted(c.Username)
	}
	password := "undefined"
	if c.HasPassword {
		password = "present"
	}
	version := int(c.Version)
	if c.Bridge {
		version |= 0x80
	}
	e.Text = fmt.Sprintf("CONNECT(c: %s, v: %d, u: %s, p: %s, cs: %d, ka: %d)", quoted(c.ClientID), version, user, password, bit(c.CleanStart), c.KeepAlive)
	if w := c.Will; w != nil {
		e.Text += fmt.Sprintf(" with will(q%d, r%d, %s) with payload:", w.QoS, bit(w.Retain), quoted(w.Topic))
		r.payload(e, w.Payload)
	}
}

// payload keeps a copy, because that of the packet is soon another one's.
func (r *run) payload(e *Event, b []byte) {
	e.HasPayload = true
	if r.o.Payload >= 0 && len(b) > r.o.Payload {
		b, e.Cut = b[:r.o.Payload], true
	}
	e.Payload = bytes.Clone(b)
}

// connackCode returns the code in the packet, as MQTT 3 has codes of its own.
func connackCode(version byte, r packet.Reason) string {
	if version != packet.V5 {
		return strconv.Itoa(int(packet.ConnackV3(r)))
	}
	return code(r)
}

func code(r packet.Reason) string { return strconv.Itoa(int(r)) }

func codes(list []packet.Reason) string {
	out := make([]string, len(list))
	for i, r := range list {
		out[i] = code(r)
	}
	return strings.Join(out, ",")
}

func failure(r packet.Reason) string {
	if r == packet.Success {
		return ""
	}
	return ", rc: " + code(r)
}

func listed(list []packet.Reason) string {
	if len(list) == 0 {
		return ""
	}
	return ", rc[" + codes(list) + "]"
}
