package migratecmd

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// errClosed is the cause of errors after the connection has ended.
var errClosed = errors.New("the connection was closed")

// client is an MQTT connection to the old broker. Either its own reader receives retained messages, or a relay reads a queue.
type client struct {
	*packet.ClientConn
	onValue  func(*packet.Publish) // called for each message
	clientID string
	// maxPacket is the limit that VerneMQ has announced, 0 without one.
	maxPacket  int
	hasSession bool   // the session present flag of CONNACK
	id         uint16 // of the last SUBSCRIBE or UNSUBSCRIBE

	acks chan []packet.Reason // reason codes of SUBACK and UNSUBACK
	gone chan struct{}        // closed when the connection has ended, with err
	err  error
}

// connect logs in with a clean session, and starts the reader.
func (s *source) connect(ctx context.Context, onValue func(*packet.Publish)) (*client, error) {
	id := cmp.Or(s.o.clientID, "mqadmin-migrate-"+rand.Text())
	c, err := s.openSession(ctx, packet.Connect{Version: packet.V5, ClientID: id, CleanStart: true, ReceiveMaximum: maxBatch})
	if err != nil {
		return nil, err
	}
	c.onValue, c.clientID = onValue, id
	go c.read() // ends with the connection; disconnect waits for it
	return c, nil
}

// openSession logs in. It uses MQTT 3.1.1 if the broker does not allow MQTT 5.
func (s *source) openSession(ctx context.Context, p packet.Connect) (*client, error) {
	c, reason, err := s.login(ctx, p)
	mayBeOld := err != nil || reason == packet.UnsupportedProtocolVersion // old versions answer with a packet of MQTT 3, or not at all
	if mayBeOld && p.Version == packet.V5 {
		p.Version = packet.V311
		c, reason, err = s.login(ctx, p)
	}
	switch {
	case err != nil:
		return nil, unreachable("cannot connect to "+s.name()+" at "+s.listener, err,
			"vernemq= must be the address of an MQTT listener; to list those of VerneMQ, run: vmq-admin listener show")
	case reason.Failed():
		return nil, refused(fmt.Sprintf("%s at %s refused the connection: %s", s.name(), s.listener, reason),
			"set "+usernameEnv+" and "+passwordEnv+", or use --credentials; if logins depend on the client id, also set client-id=")
	}
	return c, nil
}

// login adds the credentials to p. It returns a client, or the reason code with which the broker refused it.
func (s *source) login(ctx context.Context, p packet.Connect) (*client, packet.Reason, error) {
	address, secure := parseListener(s.listener)
	nc, err := s.dial(ctx, "tcp", address)
	if err != nil {
		return nil, 0, err
	}
	if secure {
		cfg := s.tls.Clone()
		cfg.ServerName, _, _ = net.SplitHostPort(address)
		nc = tls.Client(nc, cfg)
	}
	c := &client{ClientConn: packet.NewClientConn(nc, p.Version, 64<<10), acks: make(chan []packet.Reason, 1), gone: make(chan struct{})}
	_ = nc.SetDeadline(time.Now().Add(dialTimeout)) // the read fails if this does
	p.RequestProblem = true
	p.Username, p.HasUsername = s.username, s.username != ""
	p.Password, p.HasPassword = []byte(s.password), s.password != ""
	connack, err := c.Connect(&p)
	switch {
	case err != nil:
		nc.Close()
		return nil, 0, err
	case connack.Reason.Failed():
		nc.Close()
		return nil, connack.Reason, nil
	}
	_ = nc.SetDeadline(time.Time{})
	c.maxPacket, c.hasSession = int(connack.MaximumPacketSize), connack.SessionPresent
	return c, packet.Success, nil
}

// read handles packets until the connection ends.
func (c *client) read() {
	defer close(c.gone)
	for c.err == nil {
		var next packet.Packet
		if next, c.err = c.Receive(); c.err != nil {
			return
		}
		switch p := next.(type) {
		case *packet.Disconnect:
			c.err = errors.New(p.Reason.String())
		case *packet.Suback:
			c.acks <- p.Reasons
		case *packet.Unsuback:
			c.acks <- p.Reasons
		case *packet.Publish:
			switch p.QoS {
			case 1:
				c.err = c.Send(&packet.Ack{Kind: packet.TypePuback, PacketID: p.PacketID})
			case 2:
				c.err = c.Send(&packet.Ack{Kind: packet.TypePubrec, PacketID: p.PacketID})
			}
			c.onValue(p)
		case *packet.Ack:
			if p.Kind == packet.TypePubrel {
				c.err = c.Send(&packet.Ack{Kind: packet.TypePubcomp, PacketID: p.PacketID})
			}
		}
	}
}

func (c *client) nextID() uint16 {
	c.id = c.id%math.MaxUint16 + 1 // 0 is not a valid identifier
	return c.id
}

// request sends a packet and waits for its acknowledgement.
func (c *client) request(ctx context.Context, p packet.Packet) ([]packet.Reason, error) {
	if err := c.Send(p); err != nil {
		c.Close() // ends the reader, which may know the reason
	}
	select {
	case reasons := <-c.acks:
		return reasons, nil
	case <-c.gone:
		return nil, c.explainClose()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// explainClose returns the error of a connection that has ended.
func (c *client) explainClose() error {
	return newCausedFailure(fmt.Errorf("%w: %w", errClosed, c.err), "reading the retained messages of VerneMQ",
		"look for the cause in VerneMQ's log, such as max_message_size; it is safe to repeat the command")
}

// limitToPacket returns the first filters that fit into one SUBSCRIBE, and at least one.
func (c *client) limitToPacket(filters []string) []string {
	const header, perFilter = 8, 3 // type, length, identifier and properties; length and options
	size := header
	for i, filter := range filters {
		if size += perFilter + len(filter); i > 0 && c.maxPacket > 0 && size > c.maxPacket {
			return filters[:i]
		}
	}
	return filters
}

// subscribe returns how many filters precede the first one that VerneMQ refuses. It is an error if there are none.
func (c *client) subscribe(ctx context.Context, filters []string, qos byte) (granted int, err error) {
	p := &packet.Subscribe{PacketID: c.nextID()}
	for _, filter := range filters {
		p.Subscriptions = append(p.Subscriptions, message.Subscription{Filter: filter, QoS: qos})
	}
	reasons, err := c.request(ctx, p)
	if err != nil {
		return 0, err
	}
	if len(reasons) != len(filters) {
		return 0, errors.New("VerneMQ sent a SUBACK with the wrong number of reason codes")
	}
	switch i := slices.IndexFunc(reasons, packet.Reason.Failed); i {
	case -1:
		return len(filters), nil
	case 0:
		return 0, refused("VerneMQ refused the subscription to "+strconv.Quote(filters[0]),
			"allow the user in "+usernameEnv+" to subscribe to this topic, for example with the lines \"user NAME\" and \"topic read #\" in vmq.acl")
	default:
		return i, nil
	}
}

func (c *client) unsubscribe(ctx context.Context, filters []string) error {
	_, err := c.request(ctx, &packet.Unsubscribe{PacketID: c.nextID(), Filters: filters})
	return err
}

func (c *client) disconnect() {
	_ = c.Send(&packet.Disconnect{}) // the connection is closed in any case
	c.Close()
	<-c.gone
}

// VerneMQ gives the whole queue to the process of the connection. If that process fails to write, it ends without returning the
// messages. So the socket must stay open until VerneMQ has stopped writing, however the command ends.

// lastingConn is a connection that outlasts a kill of this process.
type lastingConn struct {
	net.Conn
	release func()
}

// Close also ends the process that holds the socket.
func (c lastingConn) Close() error {
	c.release()
	return c.Conn.Close()
}

// withLastingSockets returns the same broker, with connections that another process keeps open from before their CONNECT.
func (s *source) withLastingSockets(onFailure func(error)) *source {
	other := *s
	other.dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		nc, err := s.dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		if release, err := holdSocket(nc); err == nil {
			nc = lastingConn{nc, sync.OnceFunc(release)}
		} else {
			onFailure(err)
		}
		return nc, nil
	}
	return &other
}

// sendDisconnect makes the old broker close the connection.
func (c *client) sendDisconnect() {
	c.SetDeadline(time.Now().Add(dialTimeout))
	_ = c.Send(&packet.Disconnect{}) // the connection may have ended
}

// awaitClose discards packets, which stay unacknowledged, until the old broker has closed the connection.
func (c *client) awaitClose() {
	c.SetReadDeadline(time.Now().Add(patience))
	_, _ = io.Copy(io.Discard, c.Conn) // a reset is as good as an orderly end
}
