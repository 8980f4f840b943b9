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
type connection struct{ *packet.ClientConn }

func newConnection(nc net.Conn) connection {
	return connection{packet.NewClientConn(nc, packet.V5, 256)}
}

// send ignores errors, because receive reports the end of the connection with its reason.
func (c connection) send(p packet.Packet) { _ = c.Send(p) }

// receive returns the next packet, or an error if the connection has ended.
func (c connection) receive() (packet.Packet, error) {
	p, err := c.Receive()
	if d, isEnd := p.(*packet.Disconnect); isEnd {
		return nil, explainDisconnect(d)
	}
	return p, replaceReadError(err, "the node has ended the membership")
}

// replaceReadError gives the end of a connection a text, because the error of the pipe says nothing. It keeps errors of decoding.
func replaceReadError(err error, text string) error {
	if _, isMalformed := errors.AsType[*packet.Error](err); err == nil || isMalformed {
		return err
	}
	return errors.New(text)
}

func explainDisconnect(d *packet.Disconnect) error {
	text := cmp.Or(d.ReasonString, d.Reason.String())
	if d.Reason == queue.AckTimeout || d.Reason == packet.AdministrativeAction {
		return fmt.Errorf("%w: %s", ErrTakenBack, text)
	}
	return fmt.Errorf("the node has ended the membership: %s", text)
}

// subscribe opens a clean session with one subscription.
func (c connection) subscribe(clientID, filter string, window uint16) error {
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

func (c connection) unsubscribe(filter string) {
	c.send(&packet.Unsubscribe{PacketID: 2, Filters: []string{filter}})
}

// disconnect ends the session without a failed attempt.
func (c connection) disconnect() {
	c.send(&packet.Disconnect{})
	c.Close()
}
