package chaos

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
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

// conn is one connection of a client, for which a DISCONNECT of the broker is an error.
type conn struct{ nc *mqtttest.Conn }

// addresses are the brokers that a client knows; the first is where it is or
// was last.
type addresses []string

// dial connects a durable session to the first broker that takes it, until that
// works or ctx ends.
func (a addresses) dial(ctx context.Context, id string, version byte) (c *conn, present bool, err error) {
	for began := time.Now(); ; {
		if c, present, err = tryDial(ctx, a[0], id, version); err == nil || ctx.Err() != nil {
			return c, present, err
		}
		copy(a, append(a[1:len(a):len(a)], a[0])) // the next one has its turn
		select {
		case <-time.After(5*time.Millisecond + time.Since(began)/100): // the broker is being started
		case <-ctx.Done():
		}
	}
}

func tryDial(ctx context.Context, addr, id string, version byte) (*conn, bool, error) {
	return connect(ctx, addr, &packet.Connect{
		Version: version, ClientID: id, ReceiveMaximum: 20, SessionExpiry: message.NeverExpires, HasSessionExpiry: version == packet.V5,
	})
}

func connect(ctx context.Context, addr string, connect *packet.Connect) (*conn, bool, error) {
	nc, ack, err := mqtttest.Join(ctx, addr, connect)
	if err != nil {
		return nil, false, err
	}
	return &conn{nc}, ack.SessionPresent, nil
}

func (c *conn) send(ps ...packet.Packet) error { return c.nc.Send(ps...) }

// recv returns the next packet.
func (c *conn) recv() (packet.Packet, error) {
	p, err := c.nc.Receive()
	if d, ok := p.(*packet.Disconnect); ok {
		return nil, fmt.Errorf("the broker has sent DISCONNECT: %v", d.Reason)
	}
	return p, err
}

func ack(kind packet.Type, pid uint16) *packet.Ack { return &packet.Ack{Kind: kind, PacketID: pid} }
