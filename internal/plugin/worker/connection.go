package worker

import (
	"cmp"
	"errors"
	"fmt"
	"net"

	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// ErrTakenBack is wrapped by Member.Err if a job has exceeded the ack timeout, or an operator has ended the membership. Unlike after
// the stop of a node, the work on the jobs in flight is probably hung.
var ErrTakenBack = errors.New("the broker has taken the jobs back")

// connection is the MQTT side of a member. It carries only a few small packets, so no write has to wait.
type connection struct {
	nc      net.Conn
	decoder packet.Decoder
	unread  []byte
}

func newConnection(nc net.Conn) *connection {
	return &connection{nc: nc, decoder: packet.Decoder{Version: packet.V5, Client: true}}
}

// send ignores errors, because receive reports the end of the connection with its reason.
func (c *connection) send(p packet.Packet) { _, _ = c.nc.Write(packet.Append(nil, packet.V5, p)) }

// receive returns the next packet, or an error if the connection has ended.
func (c *connection) receive() (packet.Packet, error) {
	for {
		p, n, err := c.decoder.Decode(c.unread)
		c.unread = c.unread[n:]
		if d, ok := p.(*packet.Disconnect); ok {
			return nil, explainDisconnect(d)
		}
		if err != nil || p != nil {
			return p, err
		}
		var part [256]byte
		if n, err = c.nc.Read(part[:]); err != nil {
			return nil, errors.New("the node has ended the membership")
		}
		c.unread = append(c.unread, part[:n]...)
	}
}

func explainDisconnect(d *packet.Disconnect) error {
	text := cmp.Or(d.ReasonString, d.Reason.String())
	if d.Reason == queue.AckTimeout || d.Reason == packet.AdministrativeAction {
		return fmt.Errorf("%w: %s", ErrTakenBack, text)
	}
	return fmt.Errorf("the node has ended the membership: %s", text)
}

// subscribe opens a clean session with one subscription.
func (c *connection) subscribe(clientID, filter string, window uint16) error {
	c.send(&packet.Connect{Version: packet.V5, ClientID: clientID, CleanStart: true, ReceiveMaximum: window, RequestProblem: true})
	for {
		p, err := c.receive()
		if err != nil {
			return err
		}
		switch p := p.(type) {
		case *packet.Connack:
			if p.Reason.Failed() {
				return fmt.Errorf("the node refused the session: %s", cmp.Or(p.ReasonString, p.Reason.String()))
			}
			c.send(&packet.Subscribe{PacketID: 1, Subscriptions: []message.Subscription{{Filter: filter, QoS: 1}}})
		case *packet.Suback:
			return explainSuback(p)
		}
	}
}

func explainSuback(p *packet.Suback) error {
	switch reason := p.Reasons[0]; {
	case reason == packet.NotAuthorized: // no plugin is asked, so nothing else has this code
		return errors.New("the node has no majority, and allow_subscribe_during_netsplit is off")
	case reason.Failed():
		return fmt.Errorf("the node refused the subscription: %s", cmp.Or(p.ReasonString, reason.String()))
	}
	return nil
}

func (c *connection) unsubscribe(filter string) {
	c.send(&packet.Unsubscribe{PacketID: 2, Filters: []string{filter}})
}

// disconnect ends the session without a failed attempt.
func (c *connection) disconnect() {
	c.send(&packet.Disconnect{})
	c.nc.Close()
}
