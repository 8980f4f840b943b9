package simulation

import (
	"fmt"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// Received is a message that the client has passed to its application.
type Received struct {
	Topic, Payload string
	QoS            byte
	Retain, Dup    bool
	At             time.Time
	// Connection on which it came, counted from 1.
	Connection int
	// Properties may be nil.
	Properties *message.Properties
}

// incoming is an exchange in which the client receives a message.
type incoming struct {
	record.Receipt
	message Received
}

// work is a message that the application has finished, or will have at a time.
type work struct {
	payload string
	end     time.Time
}

// Done returns the payloads on which the application has finished its work without a failure.
func (cl *Client) Done() (payloads []string) {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	for _, w := range cl.work {
		if !w.end.After(time.Now()) {
			payloads = append(payloads, w.payload)
		}
	}
	return payloads
}

// DoneAt is Done with the time at which each payload was first finished.
func (cl *Client) DoneAt() map[string]time.Time {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	ends := map[string]time.Time{}
	for _, w := range slices.Backward(cl.work) {
		if !w.end.After(time.Now()) {
			ends[w.payload] = w.end
		}
	}
	return ends
}

// Forget is Drop by a process that is killed. The next one knows neither its QoS 2 exchanges nor its unfinished work.
func (cl *Client) Forget() {
	cl.Drop()
	cl.mu.Lock()
	defer cl.mu.Unlock()
	clear(cl.have)
	cl.work = slices.DeleteFunc(cl.work, func(w work) bool { return w.end.After(time.Now()) })
	cl.busyUntil = time.Time{}
}

// Receipts returns the exchanges in which the client has received messages.
func (cl *Client) Receipts() (receipts []record.Receipt) {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	for _, in := range cl.incoming {
		in.Unreleased = cl.have[in.PacketID] == in
		receipts = append(receipts, in.Receipt)
	}
	return receipts
}

// Unreleased returns the sorted payloads of QoS 2 for which no PUBREL has come.
func (cl *Client) Unreleased() (payloads []string) {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	for _, in := range cl.have {
		payloads = append(payloads, in.Payload)
	}
	slices.Sort(payloads)
	return payloads
}

// onPublish handles a PUBLISH of the broker. The caller has locked cl.mu, as in all functions below.
func (cl *Client) onPublish(conn *Conn, p *packet.Publish) {
	p.Payload = Unpad(p.Payload)
	cl.c.History.Add(cl.ID, "got %s %s qos=%d dup=%v pid=%d #%d on %s", p.Topic, p.Payload, p.QoS, p.Dup, p.PacketID, cl.number, cl.node.Name)
	in, ready := cl.have[p.PacketID], time.Now()
	if p.QoS < 2 || in == nil || in.Payload != string(p.Payload) {
		in = cl.beginExchange(p)
	}
	if cl.taken++; p.QoS > 0 && (cl.AckOnly < 0 || cl.AckOnly > 0 && cl.taken > cl.AckOnly) {
		return
	}
	cl.settled[in.Payload] = true
	switch {
	case p.QoS == 0:
		in.Completed = in.At
	case cl.Rejects != "" && in.Payload == cl.Rejects:
		delete(cl.have, p.PacketID)
		cl.send(conn, &packet.Ack{Kind: packet.TypePuback + packet.Type(p.QoS-1), PacketID: p.PacketID, Reason: packet.UnspecifiedError})
	case p.QoS == 1:
		cl.acknowledge(conn, cl.busyUntil, packet.TypePuback, in)
	case cl.Flush > 0:
		cl.acknowledge(conn, ready.Truncate(cl.Flush).Add(cl.Flush), packet.TypePubrec, in)
	case cl.DeliversAtRelease:
		cl.acknowledge(conn, ready, packet.TypePubrec, in)
	default:
		cl.acknowledge(conn, cl.busyUntil, packet.TypePubrec, in)
	}
}

// beginExchange records a new message. If its packet identifier still awaits PUBREL, one of the two messages is
// lost: a client that delivers at PUBREL overwrites the old one, and any other takes the new one for a repetition.
func (cl *Client) beginExchange(p *packet.Publish) *incoming {
	payload := string(p.Payload)
	in := &incoming{
		Receipt: record.Receipt{
			Payload: payload, QoS: p.QoS, PacketID: p.PacketID, Dup: p.Dup,
			At: cl.c.History.Now(), Node: cl.node.Name, Connection: cl.number - 1, Completed: record.Never,
		},
		message: Received{
			Topic: p.Topic, Payload: payload, QoS: p.QoS, Retain: p.Retain, Dup: p.Dup,
			At: time.Now(), Connection: cl.number, Properties: p.Properties,
		},
	}
	cl.incoming = append(cl.incoming, in)
	var earlier *incoming
	if p.QoS == 2 {
		earlier, cl.have[p.PacketID] = cl.have[p.PacketID], in
	}
	if earlier != nil {
		in.CollidesWith, earlier.CollidesWith = earlier.Payload, payload
		cl.c.History.Add(cl.ID, "%s has the packet identifier of %s, which awaits PUBREL", payload, earlier.Payload)
	} else if p.QoS < 2 || !cl.DeliversAtRelease {
		cl.deliverMessage(in)
	}
	return in
}

func (cl *Client) onRelease(conn *Conn, pid uint16) {
	in, ready := cl.have[pid], time.Now()
	if in == nil {
		cl.send(conn, &packet.Ack{Kind: packet.TypePubcomp, PacketID: pid})
		return
	}
	delete(cl.have, pid)
	cl.c.History.Add(cl.ID, "got PUBREL %s #%d", in.Payload, cl.number)
	if cl.DeliversAtRelease {
		cl.deliverMessage(in)
		ready = cl.busyUntil
	}
	cl.acknowledge(conn, ready, packet.TypePubcomp, in)
}

// deliverMessage passes a message to the application, which works on one message at a time.
func (cl *Client) deliverMessage(in *incoming) {
	cl.got = append(cl.got, in.message)
	in.Position = len(cl.got)
	cl.busyUntil = time.Now().Add(max(time.Until(cl.busyUntil), 0) + cl.Work)
	in.HasFailed = cl.Fails != nil && cl.Fails(in.message)
	if !in.HasFailed {
		cl.work = append(cl.work, work{in.Payload, cl.busyUntil})
	}
}

// acknowledge sends an acknowledgement at a time, unless the connection has ended by then.
func (cl *Client) acknowledge(conn *Conn, at time.Time, kind packet.Type, in *incoming) {
	if wait := time.Until(at); wait > 0 {
		cl.busyUntil = cl.busyUntil.Add(time.Nanosecond) // timers with equal times would run in any order
		time.AfterFunc(wait, func() {
			cl.mu.Lock()
			defer cl.mu.Unlock()
			if cl.conn == conn {
				cl.acknowledge(conn, at, kind, in)
			}
		})
		return
	}
	if in.HasFailed {
		cl.c.History.Add(cl.ID, "asks for a retry of %s", in.Payload)
		cl.send(conn, &packet.Publish{Topic: fmt.Sprint("$job/retry/", in.PacketID)})
	}
	if kind != packet.TypePubrec {
		in.Completed = cl.c.History.Now()
	}
	cl.send(conn, &packet.Ack{Kind: kind, PacketID: in.PacketID})
}
