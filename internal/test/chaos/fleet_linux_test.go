package chaos

import (
	"bufio"
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// fleet has the consumers of a shape. They keep no payloads, so a thousand of them need little memory and time.
type fleet struct {
	t         *testing.T
	h         *referee
	shape     shape
	offline   []*consumer
	ctx       context.Context
	cancel    context.CancelFunc
	running   sync.WaitGroup
	missing   atomic.Int64 // messages that the connected consumers have not received yet
	repeats   atomic.Int64
	lastError atomic.Pointer[error]
}

type consumer struct {
	id       string
	received map[uint32]bool // by the number of the message
	open     map[uint16]bool // the packet identifiers that await PUBREL
}

const (
	sharedTopic = "all"
	// fleetWindow limits the clients that subscribe at once, and the messages that the publisher has in flight.
	fleetWindow = 32
)

// newFleet creates the sessions on a node, and leaves them offline.
func newFleet(ctx context.Context, r *ring, s shape, n *clustertest.Node) *fleet {
	f := &fleet{t: r.t, h: r.h, shape: s}
	var subscribing errgroup.Group
	subscribing.SetLimit(fleetWindow)
	for i := range s.consumers {
		c := &consumer{id: fmt.Sprint("consumer-", i), received: map[uint32]bool{}, open: map[uint16]bool{}}
		f.offline = append(f.offline, c)
		subscribing.Go(func() error { return c.subscribe(ctx, r.h, n, s.prefix) })
	}
	if err := subscribing.Wait(); err != nil {
		r.t.Fatal(err)
	}
	f.ctx, f.cancel = context.WithCancel(ctx)
	return f
}

func (f *fleet) stop() {
	f.cancel()
	f.running.Wait()
}

func (c *consumer) subscribe(ctx context.Context, h *referee, n *clustertest.Node, prefix string) error {
	l, err := h.dialLean(ctx, n, c.id, true)
	if err != nil {
		return err
	}
	defer l.close()
	l.send(&packet.Subscribe{PacketID: 1, Subscriptions: []message.Subscription{{Filter: sharedTopic, QoS: 2}, {Filter: prefix + c.id, QoS: 2}}})
	if kind, body, err := l.receive(); err != nil || kind != packet.TypeSuback || string(body[len(body)-2:]) != "\x02\x02" {
		return fmt.Errorf("%s got %v %x for its SUBSCRIBE (%w)", c.id, kind, body, err)
	}
	l.send(&packet.Disconnect{})
	return nil
}

// publish returns when a node has accepted all messages. Each payload begins with its number among those of its consumer.
func (f *fleet) publish(ctx context.Context, n *clustertest.Node) {
	var l *leanConn
	must := func(err error) {
		if err != nil {
			f.t.Fatal("the publisher: ", err)
		}
	}
	must(poll.Await(ctx, func() (err error) {
		l, err = f.h.dialLean(ctx, n, "publisher", false)
		return err
	}))
	defer l.close()
	s, sent, open := f.shape, 0, 0
	payload := make([]byte, max(s.shared.size, s.own.size))
	rand.Read(payload) // the store would compress a regular one
	send := func(topic string, number, size int) {
		if open++; open > fleetWindow {
			must(l.awaitPubcomp())
			open--
		}
		sent++
		binary.BigEndian.PutUint32(payload, uint32(number))
		l.send(&packet.Publish{Topic: topic, QoS: 2, PacketID: uint16(sent), Payload: payload[:size]})
	}
	for i := range s.shared.count {
		send(sharedTopic, i, s.shared.size)
	}
	for i := range s.own.count {
		for c := range s.consumers {
			send(fmt.Sprint("consumer-", c), s.shared.count+i, s.own.size)
		}
	}
	for range open {
		must(l.awaitPubcomp())
	}
}

// drain connects further consumers to a node, and waits until all that are connected have their messages.
func (f *fleet) drain(ctx context.Context, n *clustertest.Node, count int) {
	f.connect(n, count)
	f.awaitMessages(ctx)
}

// connect returns when further consumers are connected to a node. They acknowledge nothing before, so that the node has all their windows
// open at once. They stay connected until stop.
func (f *fleet) connect(n *clustertest.Node, count int) {
	var connecting sync.WaitGroup
	connecting.Add(count)
	f.missing.Add(int64(count * f.shape.perConsumer()))
	for _, c := range f.offline[:count] {
		onConnected := sync.OnceFunc(func() {
			connecting.Done()
			connecting.Wait()
		})
		f.running.Go(func() {
			defer onConnected()
			for ; f.ctx.Err() == nil; time.Sleep(200 * time.Millisecond) {
				f.lastError.Store(new(f.consume(c, n, onConnected)))
			}
		})
	}
	f.offline = f.offline[count:]
	connecting.Wait()
}

func (f *fleet) awaitMessages(ctx context.Context) {
	for missing, progressAt := f.missing.Load(), time.Now(); missing > 0; time.Sleep(20 * time.Millisecond) {
		if now := f.missing.Load(); now < missing {
			missing, progressAt = now, time.Now()
		}
		// A queue that moves delivers QoS 2 only when all of it has arrived, which takes minutes on a busy machine.
		if time.Since(progressAt) > 8*patience || ctx.Err() != nil {
			f.t.Fatalf("the consumers still lack %d messages; their last error: %v", missing, f.findLastError())
		}
	}
}

func (f *fleet) findLastError() error {
	if err := f.lastError.Load(); err != nil {
		return *err
	}
	return nil
}

// consume serves one connection until it fails.
func (f *fleet) consume(c *consumer, n *clustertest.Node, onConnected func()) error {
	l, err := f.h.dialLean(f.ctx, n, c.id, true)
	if err != nil {
		return err
	}
	defer l.close()
	for onConnected(); ; {
		kind, body, err := l.receive()
		switch {
		case err != nil:
			return err
		case kind == packet.TypePubrel:
			id := binary.BigEndian.Uint16(body)
			delete(c.open, id)
			l.send(&packet.Ack{Kind: packet.TypePubcomp, PacketID: id})
		case kind == packet.TypePublish:
			id, number := parsePublish(body)
			if !c.received[number] {
				f.missing.Add(-1)
			} else if !c.open[id] {
				f.repeats.Add(1)
			}
			c.received[number], c.open[id] = true, true
			l.send(&packet.Ack{Kind: packet.TypePubrec, PacketID: id})
		default:
			return fmt.Errorf("%s got %v %x", c.id, kind, body)
		}
	}
}

// parsePublish returns the packet identifier and the number of a message.
func parsePublish(body []byte) (id uint16, number uint32) {
	body = body[2+binary.BigEndian.Uint16(body):]
	properties, n := binary.Uvarint(body[2:])
	return binary.BigEndian.Uint16(body), binary.BigEndian.Uint32(body[2+n+int(properties):])
}

// leanConn is an MQTT 5 connection that reads only the beginning of each packet.
type leanConn struct {
	*conn
	in    *bufio.Reader
	out   []byte
	close func()
}

func (h *referee) dialLean(ctx context.Context, n *clustertest.Node, id string, isDurable bool) (*leanConn, error) {
	hello := &packet.Connect{Version: packet.V5, ClientID: id, CleanStart: !isDurable, ReceiveMaximum: 1000}
	if isDurable {
		hello.SessionExpiry, hello.HasSessionExpiry = 3600, true
	}
	c, _, err := h.connect(ctx, n.MQTT, hello)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { c.nc.Close() })
	return &leanConn{conn: c, in: bufio.NewReaderSize(c.nc, 64<<10), close: func() {
		stop()
		c.nc.Close()
	}}, nil
}

// send leaves errors to the next receive.
func (l *leanConn) send(p packet.Packet) {
	l.out = packet.Append(l.out[:0], packet.V5, p)
	l.nc.Write(l.out)
}

// receive returns the first bytes of the next packet's body.
func (l *leanConn) receive() (_ packet.Type, _ []byte, err error) {
	defer func() {
		if err != nil {
			l.checkEnd(err)
		}
	}()
	first, err := l.in.ReadByte()
	if err != nil {
		return 0, nil, err
	}
	size, err := binary.ReadUvarint(l.in)
	if err != nil {
		return 0, nil, err
	}
	start, _ := l.in.Peek(min(int(size), 256)) // Discard reports the error
	start = append([]byte(nil), start...)
	_, err = l.in.Discard(int(size))
	if kind := packet.Type(first >> 4); err == nil && kind == packet.TypeDisconnect {
		err = fmt.Errorf("the broker has sent DISCONNECT %x", start)
	}
	return packet.Type(first >> 4), start, err
}

// awaitPubcomp continues the exchanges of a publisher until one is complete.
func (l *leanConn) awaitPubcomp() error {
	for {
		kind, body, err := l.receive()
		switch {
		case err != nil:
			return err
		case kind == packet.TypePubcomp:
			return nil
		case kind != packet.TypePubrec || len(body) > 2 && packet.Reason(body[2]).Failed():
			return fmt.Errorf("got %v %x", kind, body)
		}
		l.send(&packet.Ack{Kind: packet.TypePubrel, PacketID: binary.BigEndian.Uint16(body)})
	}
}
