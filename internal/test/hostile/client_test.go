package hostile

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/kit/mqtttest"
)

func dial(addr string) (*mqtttest.Conn, error) {
	c, err := net.DialTimeout("tcp", addr, patience)
	if err != nil {
		return nil, err
	}
	return &mqtttest.Conn{Conn: c, Timeout: patience}, nil
}

func socketOf(c *mqtttest.Conn) *net.TCPConn { return c.Conn.(*net.TCPConn) }

// join connects, sends CONNECT and waits for CONNACK.
func join(addr string, p packet.Connect) (*mqtttest.Conn, error) {
	c, err := dial(addr)
	if err != nil {
		return nil, err
	}
	p.RequestProblem = true
	if _, err := mqtttest.Ask[*packet.Connack](c, &p); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// mustJoin closes the connection at the end of the test.
func mustJoin(t *testing.T, addr string, p packet.Connect) *mqtttest.Conn {
	t.Helper()
	c, err := join(addr, p)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// reset closes with RST instead of FIN.
func reset(c *mqtttest.Conn) {
	_ = socketOf(c).SetLinger(0)
	c.Close()
}

// press writes b again and again until n bytes are through, the broker has
// closed the connection, or it has read nothing for stall: then the sender has
// been blocked, as it should be. It returns the bytes that were taken.
func press(c *mqtttest.Conn, b []byte, n int, stall time.Duration) (sent int) {
	for sent < n {
		c.SetWriteDeadline(time.Now().Add(stall))
		k, err := c.Write(b)
		sent += k
		if err != nil {
			return sent
		}
	}
	return sent
}

// closedWithin waits until the broker has closed the connection, and reads the data before that.
func closedWithin(c *mqtttest.Conn, limit time.Duration) error {
	c.SetReadDeadline(time.Now().Add(limit))
	_, err := io.Copy(io.Discard, c)
	var ne net.Error
	if errors.As(err, &ne) && ne.Timeout() {
		return fmt.Errorf("the connection is open after %v", limit)
	}
	return nil
}

// probe is an honest pair of clients that exchange messages during attacks.
type probe struct {
	pub, sub *mqtttest.Conn
	stop     context.CancelFunc
	once     sync.Once // of end
	done     chan struct{}

	mu      sync.Mutex
	took    []time.Duration // since the last window
	err     error
	longest time.Duration
}

// pace is the pause between two messages of a probe.
const pace = 2 * time.Millisecond

// startProbe publishes with QoS 1 and receives until the end of the test, at
// which it must still work.
func startProbe(t *testing.T, addr string) *probe {
	t.Helper()
	p := &probe{
		pub:  mustJoin(t, addr, packet.Connect{Version: 4, ClientID: "probe-pub", CleanStart: true}),
		sub:  mustJoin(t, addr, packet.Connect{Version: 5, ClientID: "probe-sub", CleanStart: true}),
		done: make(chan struct{}),
	}
	subscribed(t, p.sub, "probe", 1)
	ctx, cancel := context.WithCancel(context.Background())
	p.stop = cancel
	go p.run(ctx)
	t.Cleanup(func() { p.end(t) })
	return p
}

// end stops the probe, closes its connections, and fails the test if it did
// not work to its end.
func (p *probe) end(t *testing.T) {
	p.once.Do(func() {
		p.stop()
		<-p.done
		if p.err != nil {
			t.Errorf("the probe was not served: %v", p.err)
		}
		p.pub.Close()
		p.sub.Close()
		t.Logf("the probe's longest round trip: %v", p.longest)
	})
}

func (p *probe) run(ctx context.Context) {
	defer close(p.done)
	tick := time.NewTicker(pace)
	defer tick.Stop()
	for id := uint16(1); ; id = max(id+1, 1) {
		begin := time.Now()
		err := p.trip(id)
		took := time.Since(begin)
		p.mu.Lock()
		p.took, p.err, p.longest = append(p.took, took), err, max(p.longest, took)
		p.mu.Unlock()
		if err != nil {
			return
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// trip is one message from publisher to subscriber, with both acknowledgements.
func (p *probe) trip(id uint16) error {
	if err := p.pub.Send(&packet.Publish{Topic: "probe", QoS: 1, PacketID: id, Payload: []byte("still there?")}); err != nil {
		return err
	}
	m, err := mqtttest.Expect[*packet.Publish](p.sub)
	if err != nil {
		return fmt.Errorf("sub %d: %w", id, err)
	}
	if err := p.sub.Send(&packet.Ack{Kind: packet.TypePuback, PacketID: m.PacketID}); err != nil {
		return err
	}
	_, err = mqtttest.Expect[*packet.Ack](p.pub)
	return err
}

// window returns the 99th percentile since the last call.
func (p *probe) window() time.Duration {
	p.mu.Lock()
	took := p.took
	p.took = nil
	p.mu.Unlock()
	if len(took) == 0 {
		return 0
	}
	slices.Sort(took)
	return took[len(took)*99/100]
}

// subscribed sends SUBSCRIBE and waits for SUBACK.
func subscribed(t *testing.T, c *mqtttest.Conn, filter string, qos byte) {
	t.Helper()
	if err := c.Subscribe(filter, qos); err != nil {
		t.Fatal(err)
	}
}
