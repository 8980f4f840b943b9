package chaos

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/installation"
	"github.com/mqadmin/mqadmin/internal/test/kit/mqtttest"
)

// patience bounds every wait of these tests.
const patience = 60 * time.Second

// history has the events in their order, for the report of a failure.
type history struct {
	start time.Time
	mu    sync.Mutex
	lines []string
}

// historyLines is the number of lines that are kept: some seconds before a failure.
const historyLines = 4000

func (h *history) add(format string, args ...any) {
	line := fmt.Sprintf("%10.4f ", time.Since(h.start).Seconds()) + fmt.Sprintf(format, args...)
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.lines = append(h.lines, line); len(h.lines) > 2*historyLines {
		h.lines = append([]string(nil), h.lines[historyLines:]...)
	}
}

// about returns the lines that have all words, the last ones.
func (h *history) about(words ...string) string {
	h.mu.Lock()
	defer h.mu.Unlock()
	var out []string
	for _, l := range h.lines {
		ok := true
		for _, w := range words {
			ok = ok && strings.Contains(l, w)
		}
		if ok || strings.Contains(l, "KILL") || strings.Contains(l, "FAULT") || strings.Contains(l, "serves") {
			out = append(out, l)
		}
	}
	return strings.Join(out[max(0, len(out)-400):], "\n")
}

// referee connects the clients of one cluster, and keeps their history. It fails the test when a client is told that it lacks a
// permission, or is disconnected by a node that stays ready.
type referee struct {
	history
	// cluster is nil for the nodes of clustertest.New, whose clients are anonymous, use plain TCP, and are not judged.
	cluster *clustertest.Installation
	// abandoned has the IDs of the clients that have given up waiting for a CONNACK. Such a CONNECT can arrive late, and take the
	// session from the client's next connection.
	abandoned sync.Map
	// refusedLogins has the ID of one client for each reason with which a CONNACK has refused a login.
	refusedLogins sync.Map
}

func newReferee(cluster *clustertest.Installation) *referee {
	return &referee{history: history{start: time.Now()}, cluster: cluster}
}

// conn is one connection of a client, for which a DISCONNECT of the broker is an error.
type conn struct {
	nc *mqtttest.Conn

	h           *referee
	id, address string
	since       time.Time
}

// addresses are the brokers that a client knows; the first is where it is or
// was last.
type addresses []string

// dial connects a durable session to the first broker that takes it, until that
// works or ctx ends.
func (h *referee) dial(ctx context.Context, a addresses, id string, version byte) (c *conn, present bool, err error) {
	for began := time.Now(); ; {
		if c, present, err = h.tryDial(ctx, a[0], id, version); err == nil || ctx.Err() != nil {
			return c, present, err
		}
		copy(a, append(a[1:len(a):len(a)], a[0]))           // the next one has its turn
		pause := 5*time.Millisecond + time.Since(began)/100 // the broker is being started
		if errors.Is(err, errRefused) {
			pause += 50 * time.Millisecond // each attempt costs both sides a TLS handshake
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
	}
}

func (h *referee) tryDial(ctx context.Context, addr, id string, version byte) (*conn, bool, error) {
	return h.connect(ctx, addr, &packet.Connect{
		Version: version, ClientID: id, ReceiveMaximum: 20, SessionExpiry: message.NeverExpires, HasSessionExpiry: version == packet.V5,
	})
}

var errRefused = errors.New("the login has failed")

// connect adds the login to hello. ctx limits the wait for CONNACK, but not the life of the connection.
func (h *referee) connect(ctx context.Context, addr string, hello *packet.Connect) (*conn, bool, error) {
	c := &conn{h: h, id: hello.ClientID, address: addr, since: time.Now()}
	socket, err := h.openSocket(ctx, addr)
	if err != nil {
		return nil, false, err
	}
	defer context.AfterFunc(ctx, func() { socket.Close() })() // a broker that is paused does not answer
	if h.cluster != nil {
		hello.Username, hello.HasUsername = installation.User, true
		hello.Password, hello.HasPassword = []byte(installation.Password), true
	}
	c.nc = mqtttest.New(socket, hello.Version)
	connack, err := c.nc.Connect(hello)
	if connack != nil {
		c.checkReasons(connack, connack.Reason)
		if connack.Reason.Failed() {
			h.refusedLogins.Store(connack.Reason, c.id)
		}
	} else if ctx.Err() != nil {
		h.abandoned.Store(c.id, true)
	}
	if err != nil {
		return nil, false, fmt.Errorf("%w: %w", errRefused, err)
	}
	return c, connack.SessionPresent, nil
}

func (h *referee) openSocket(ctx context.Context, addr string) (net.Conn, error) {
	if h.cluster == nil {
		return new(net.Dialer).DialContext(ctx, "tcp", addr)
	}
	return h.cluster.Dial(ctx, addr)
}

func (c *conn) send(ps ...packet.Packet) error { return c.nc.Send(ps...) }

// recv returns the next packet.
func (c *conn) recv() (packet.Packet, error) {
	in, err := c.nc.Receive()
	switch p := in.(type) {
	case *packet.Ack:
		c.checkReasons(p, p.Reason)
	case *packet.Suback:
		c.checkReasons(p, p.Reasons...)
	case *packet.Disconnect:
		c.checkReasons(p, p.Reason)
		in, err = nil, fmt.Errorf("the broker has sent DISCONNECT: %v", p.Reason)
	}
	if err != nil {
		c.checkEnd(err)
	}
	return in, err
}

// checkReasons fails the test for a denial, because the rules allow all that these clients do.
func (c *conn) checkReasons(p packet.Packet, reasons ...packet.Reason) {
	isDenied := slices.Contains(reasons, packet.NotAuthorized) || slices.Contains(reasons, packet.BadUserNameOrPassword)
	if isDenied && c.h.cluster != nil {
		c.h.cluster.Report("%s has told %s that it lacks a permission: %v %v", c.address, c.id, p.Type(), reasons)
	}
}

// checkEnd judges the error of a read.
func (c *conn) checkEnd(cause error) {
	if c.h.cluster == nil || errors.Is(cause, net.ErrClosed) {
		return
	}
	c.h.add("%s has lost its connection to %s: %v", c.id, c.address, cause)
	if _, isOwnFault := c.h.abandoned.LoadAndDelete(c.id); !isOwnFault {
		c.h.cluster.CheckDisconnect(c.id, c.address, c.since, cause)
	}
}

func ack(kind packet.Type, pid uint16) *packet.Ack { return &packet.Ack{Kind: kind, PacketID: pid} }
