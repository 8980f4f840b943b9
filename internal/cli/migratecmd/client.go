package migratecmd

import (
	"bufio"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"math"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"
)

// errClosed is the cause of errors after the connection has ended.
var errClosed = errors.New("the connection has ended")

// client is a connection to an MQTT listener of VerneMQ that takes retained messages.
type client struct {
	protocol
	nc      net.Conn
	in      *bufio.Reader
	onValue func(*retained) // for each retained message
	// maxPacket is the limit that VerneMQ has announced, 0 without one.
	maxPacket int

	mu sync.Mutex // guards writes, which the reader makes as well
	id uint16     // of the last SUBSCRIBE or UNSUBSCRIBE

	acks chan []byte   // reasons of SUBACK and UNSUBACK
	gone chan struct{} // closed when the connection has ended, with err
	err  error
}

// connect logs in as a client with a clean session, with MQTT 5 where VerneMQ allows it.
func (s *source) connect(ctx context.Context, onValue func(*retained)) (*client, error) {
	c, answer, err := s.login(ctx, mqtt5{}, onValue)
	if err != nil || answer.tooNew { // old versions answer with a packet that MQTT 5 does not have, or with none
		c, answer, err = s.login(ctx, mqtt4{}, onValue)
	}
	switch {
	case err != nil:
		return nil, unreachable("cannot connect to VerneMQ at "+s.o.vernemq, err, "vernemq=host:port is one of its MQTT listeners; vmq-admin listener show lists them")
	case answer.refusal != "":
		return nil, refused(fmt.Sprintf("VerneMQ at %s refuses the connection: %s", s.o.vernemq, answer.refusal),
			"set "+usernameEnv+" and "+passwordEnv+", or name a file with them: --credentials; if its logins depend on the client id, set client-id=")
	}
	go c.read() // ends with the connection; close waits for it
	return c, nil
}

func (s *source) login(ctx context.Context, p protocol, onValue func(*retained)) (c *client, answer event, err error) {
	address, secure := s.o.listener()
	nc, err := s.dial(ctx, "tcp", address)
	if err != nil {
		return nil, answer, err
	}
	if secure {
		cfg := s.tls.Clone()
		cfg.ServerName, _, _ = net.SplitHostPort(address)
		nc = tls.Client(nc, cfg)
	}
	c = &client{
		protocol: p, nc: nc, in: bufio.NewReaderSize(nc, 64<<10), onValue: onValue, acks: make(chan []byte, 1), gone: make(chan struct{}),
	}
	_ = nc.SetDeadline(time.Now().Add(dialTimeout)) // the read fails if this does
	if err = p.connect(nc, cmp.Or(s.o.clientID, "mqadmin-migrate-"+rand.Text()), s.username, s.password); err == nil {
		answer, err = p.next(c.in)
	}
	if err == nil && !answer.connack {
		err = errors.New("it does not answer as an MQTT broker")
	}
	if err != nil || answer.refusal != "" {
		nc.Close()
		return nil, answer, err
	}
	_ = nc.SetDeadline(time.Time{})
	c.maxPacket = int(answer.maxPacket)
	return c, answer, nil
}

// read takes packets until the connection ends.
func (c *client) read() {
	defer close(c.gone)
	for c.err == nil {
		e, err := c.next(c.in)
		switch {
		case err != nil:
			c.err = err
		case e.goodbye != nil:
			c.err = e.goodbye
		case e.ack != nil:
			c.acks <- e.ack
		case e.puback != 0:
			c.mu.Lock()
			c.err = c.acknowledge(c.nc, e.puback)
			c.mu.Unlock()
		}
		if e.publish != nil {
			c.onValue(e.publish)
		}
	}
}

// ask sends a packet and waits for its acknowledgement.
func (c *client) ask(ctx context.Context, send func(id uint16) error) (reasons []byte, err error) {
	c.mu.Lock()
	c.id = c.id%math.MaxUint16 + 1 // 0 is not a valid identifier
	err = send(c.id)
	c.mu.Unlock()
	if err != nil {
		c.nc.Close() // ends the reader, which may know the reason
	}
	select {
	case reasons = <-c.acks:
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
		"VerneMQ's log has the reason, such as max_message_size; the command can be repeated")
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
func (c *client) subscribe(ctx context.Context, filters []string) (granted int, err error) {
	reasons, err := c.ask(ctx, func(id uint16) error { return c.protocol.subscribe(c.nc, id, filters) })
	if err != nil {
		return 0, err
	}
	if len(reasons) != len(filters) {
		return 0, errors.New("VerneMQ does not answer a SUBSCRIBE as it should")
	}
	switch i := slices.IndexFunc(reasons, func(r byte) bool { return r >= 0x80 }); i {
	case -1:
		return len(filters), nil
	case 0:
		return 0, refused("VerneMQ refuses the subscription to "+strconv.Quote(filters[0]),
			"give the user of "+usernameEnv+" the right to subscribe to it, for instance with these lines in vmq.acl: user NAME, topic read #")
	default:
		return i, nil
	}
}

func (c *client) unsubscribe(ctx context.Context, filters []string) error {
	_, err := c.ask(ctx, func(id uint16) error { return c.protocol.unsubscribe(c.nc, id, filters) })
	return err
}

func (c *client) close() {
	c.mu.Lock()
	_ = c.disconnect(c.nc) // it is leaving anyway
	c.mu.Unlock()
	c.nc.Close()
	<-c.gone
}
