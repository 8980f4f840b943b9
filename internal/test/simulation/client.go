package simulation

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// Client is an MQTT client that keeps its session over connections, as the
// specification wants it (MQTT 5.0 §4.1, §4.3, §4.4).
type Client struct {
	ID      string
	Version byte
	// User and Password may be empty.
	User, Password string
	// Durable sessions outlive their connections.
	Durable bool
	// Expiry of a durable session of MQTT 5 in seconds.
	Expiry uint32
	// CleanStart ends the former session of a durable client with each CONNECT. Sessions of other
	// clients always end.
	CleanStart bool
	// AckOnly is how many PUBLISHes it acknowledges on each connection; 0 for all,
	// negative for none.
	AckOnly int
	// Lifetime is the message expiry interval of the client's messages, in seconds; 0 for none.
	Lifetime uint32
	// Will is sent with each CONNECT, if it is not nil.
	Will *packet.Will
	// Timeout is how long the client waits for CONNACK and SUBACK.
	Timeout time.Duration
	// Window is the receive maximum of an MQTT 5 client.
	Window uint16
	// Work is how long the application needs for a message. The acknowledgement waits for it.
	Work time.Duration
	// Flush is the interval at which the client sends the PUBRECs for all messages that it has, as Telegraf does; 0 for none.
	Flush time.Duration
	// DeliversAtRelease passes a QoS 2 message to the application only at PUBREL, as Paho does.
	DeliversAtRelease bool
	// Rejects is a payload that the client answers with an error code.
	Rejects string
	// Fails reports whether the application fails on a job. The client then asks for a retry before it acknowledges the job. It may be nil.
	Fails func(Received) bool
	// ReusesIDs gives each packet the lowest free identifier instead of the next one.
	ReusesIDs bool
	c         *Cluster

	mu      sync.Mutex
	conn    *Conn
	node    *Node
	number  int // of connections so far
	taken   int // PUBLISHes on this one
	connack chan *packet.Connack
	answers map[uint16]chan []packet.Reason
	pid     uint16
	open    []*Sending
	have    map[uint16]*incoming // QoS 2 messages received and not released
	got     []Received
	settled map[string]bool // payloads of QoS 0, and those that it has acknowledged
	gone    chan struct{}   // closed when the connection is
	had     bool
	ends    []*Conn // all connections so far

	connections []record.Connection
	denials     []record.Denial
	incoming    []*incoming
	busyUntil   time.Time // when the application has finished the messages that it has
	work        []work    // in the order of their ends
}

// Errors of a client.
var (
	ErrGone    = errors.New("the connection is gone")
	ErrNoReply = errors.New("no answer in time")
)

// RefusedError is an answer with a reason of failure.
type RefusedError struct{ Reason packet.Reason }

func (e *RefusedError) Error() string { return fmt.Sprintf("refused with 0x%02X", byte(e.Reason)) }

// answerTime is the default of Client.Timeout.
const answerTime = 30 * time.Second

// Client makes a client; it connects with Connect.
func (c *Cluster) Client(id string, version byte, durable bool) *Client {
	return &Client{
		ID: id, Version: version, Durable: durable, Expiry: message.NeverExpires, Timeout: answerTime, Window: 20,
		c: c, have: map[uint16]*incoming{}, settled: map[string]bool{},
	}
}

// Connect connects to a node and takes the session up again. It reports whether
// the node had one.
func (cl *Client) Connect(n *Node) (present bool, err error) {
	cl.Drop()
	return cl.connect(n)
}

// TakeOver is Connect while the former connection is still open, as when the
// client has lost it and the broker has not noticed.
func (cl *Client) TakeOver(n *Node) (present bool, err error) {
	cl.mu.Lock()
	if cl.recordEnd(true); cl.conn != nil {
		cl.connections[cl.number-1].IsAbandoned = true
	}
	cl.conn = nil
	cl.mu.Unlock()
	return cl.connect(n)
}

// Abort sends CONNECT and closes the connection at once.
func (cl *Client) Abort(n *Node) error {
	ctx, cancel := context.WithTimeout(context.Background(), cl.Timeout)
	defer cancel()
	conn, err := n.dialAsClient(ctx, cl.ID)
	if err != nil {
		return err
	}
	cl.c.History.Add(cl.ID, "CONNECT to %s, and gone", n.Name)
	cl.send(conn, cl.packet())
	return conn.Close()
}

func (cl *Client) packet() *packet.Connect {
	p := &packet.Connect{
		Version: cl.Version, ClientID: cl.ID, CleanStart: cl.CleanStart || !cl.Durable, ReceiveMaximum: cl.Window, RequestProblem: true, Will: cl.Will,
		Username: cl.User, HasUsername: cl.User != "", Password: []byte(cl.Password), HasPassword: cl.Password != "",
	}
	if cl.Version == 5 && cl.Durable {
		p.SessionExpiry, p.HasSessionExpiry = cl.Expiry, true
	}
	return p
}

func (cl *Client) connect(n *Node) (present bool, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), cl.Timeout)
	defer cancel()
	conn, err := n.dialAsClient(ctx, cl.ID)
	if err != nil {
		return false, err
	}
	ack, gone := make(chan *packet.Connack, 1), make(chan struct{})
	cl.mu.Lock()
	cl.conn, cl.node, cl.connack, cl.gone = conn, n, ack, gone
	cl.number++
	cl.taken = 0
	cl.connections = append(cl.connections, record.Connection{
		Interval: record.Interval{From: cl.c.History.Now(), To: record.Never}, Node: n.Name, Accepted: record.Never, Subscribed: record.Never,
	})
	cl.ends = append(cl.ends, conn)
	cl.answers = map[uint16]chan []packet.Reason{}
	number := cl.number
	cl.mu.Unlock()
	cl.c.mu.Lock()
	cl.c.open[conn] = true
	cl.c.mu.Unlock()
	cl.c.wg.Go(func() { cl.read(conn, number, gone) })
	cl.c.History.Add(cl.ID, "CONNECT #%d to %s", number, n.Name)
	cl.send(conn, cl.packet())
	select {
	case a := <-ack:
		cl.c.History.Add(cl.ID, "CONNACK #%d 0x%02X present=%v", number, byte(a.Reason), a.SessionPresent)
		if a.Reason.Failed() {
			cl.Drop()
			return false, &RefusedError{a.Reason}
		}
		return a.SessionPresent, nil
	case <-gone:
		return false, ErrGone
	case <-ctx.Done():
		cl.Drop()
		return false, ErrNoReply
	}
}

func (cl *Client) send(conn *Conn, p packet.Packet) {
	_, _ = conn.Write(packet.Append(nil, cl.Version, p)) // a broken connection is seen by its reader
}

// Drop ends the connection without DISCONNECT, if there is one.
func (cl *Client) Drop() {
	cl.mu.Lock()
	cl.recordEnd(true)
	conn, gone := cl.conn, cl.gone
	cl.mu.Unlock()
	if conn == nil {
		return
	}
	_ = conn.Close()
	<-gone
}

// Disconnect ends the connection in good order.
func (cl *Client) Disconnect() { cl.disconnect(&packet.Disconnect{}) }

// End ends the session with the connection (MQTT 5). It waits for the broker to close
// the connection: no other node can know of a DISCONNECT that is still on its way.
func (cl *Client) End() {
	cl.mu.Lock()
	conn, gone := cl.conn, cl.gone
	cl.mu.Unlock()
	if conn != nil {
		cl.c.History.Add(cl.ID, "DISCONNECT")
		cl.send(conn, &packet.Disconnect{HasSessionExpiry: true})
		select {
		case <-gone:
		case <-time.After(time.Second): // its node is down
			cl.Drop()
		}
	}
	cl.mu.Lock()
	defer cl.mu.Unlock()
	cl.had = false
}

func (cl *Client) disconnect(p *packet.Disconnect) {
	cl.mu.Lock()
	conn := cl.conn
	cl.mu.Unlock()
	if conn != nil {
		cl.c.History.Add(cl.ID, "DISCONNECT")
		cl.send(conn, p)
		cl.Drop()
	}
}

// Connected returns the node of the connection, nil without one.
func (cl *Client) Connected() *Node {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	if cl.conn == nil {
		return nil
	}
	return cl.node
}

// Stale returns the number of former connections that are still open.
func (cl *Client) Stale() int {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	n := 0
	for _, conn := range cl.ends {
		select {
		case <-conn.closed:
		default:
			if conn != cl.conn {
				n++
			}
		}
	}
	return n
}

// Gone is closed when the present connection is.
func (cl *Client) Gone() <-chan struct{} {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	return cl.gone
}

// Number counts the connections so far.
func (cl *Client) Number() int {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	return cl.number
}

// CountUnreleased returns the number of received QoS 2 messages for which no PUBREL has arrived.
func (cl *Client) CountUnreleased() int {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	return len(cl.have)
}

// Got returns all that came so far.
func (cl *Client) Got() []Received {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	return slices.Clone(cl.got)
}

// Settled counts the messages that came with QoS 0, or that it has acknowledged.
func (cl *Client) Settled() int {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	return len(cl.settled)
}

// ask sends a request and waits for its answer.
func (cl *Client) ask(what string, request func(pid uint16) packet.Packet) ([]packet.Reason, error) {
	cl.mu.Lock()
	conn, gone, number := cl.conn, cl.gone, cl.number
	if conn == nil {
		cl.mu.Unlock()
		return nil, ErrGone
	}
	pid := cl.nextPID()
	answer := make(chan []packet.Reason, 1)
	cl.answers[pid] = answer
	cl.mu.Unlock()
	cl.c.History.Add(cl.ID, "%s #%d", what, number)
	cl.send(conn, request(pid))
	timer := time.NewTimer(cl.Timeout)
	defer timer.Stop()
	select {
	case r := <-answer:
		cl.c.History.Add(cl.ID, "%s: %x", what, r)
		for _, x := range r {
			if x.Failed() {
				return r, &RefusedError{x}
			}
		}
		return r, nil
	case <-gone:
		return nil, ErrGone
	case <-timer.C:
		return nil, ErrNoReply
	}
}

// Subscribe sends one SUBSCRIBE for all filters, and returns when SUBACK is there.
func (cl *Client) Subscribe(filter string, qos byte, more ...string) error {
	subs := []message.Subscription{{Filter: filter, QoS: qos}}
	for _, f := range more {
		subs = append(subs, message.Subscription{Filter: f, QoS: qos})
	}
	_, err := cl.ask("SUBSCRIBE "+filter, func(pid uint16) packet.Packet { return &packet.Subscribe{PacketID: pid, Subscriptions: subs} })
	return err
}

// Unsubscribe returns when UNSUBACK is there; that of MQTT 5 says whether there
// was such a subscription.
func (cl *Client) Unsubscribe(filter string) (existed bool, err error) {
	r, err := cl.ask("UNSUBSCRIBE "+filter, func(pid uint16) packet.Packet {
		return &packet.Unsubscribe{PacketID: pid, Filters: []string{filter}}
	})
	return err == nil && !slices.Contains(r, packet.NoSubscriptionExisted), err
}

// read handles the packets of the broker until the connection ends.
func (cl *Client) read(conn *Conn, number int, gone chan struct{}) {
	defer func() {
		_ = conn.Close()
		cl.mu.Lock()
		if cl.conn == conn {
			cl.recordEnd(false)
			cl.conn = nil
		}
		cl.mu.Unlock()
		cl.c.mu.Lock()
		delete(cl.c.open, conn)
		cl.c.mu.Unlock()
		cl.c.History.Add(cl.ID, "connection #%d ended", number)
		close(gone)
	}()
	d := packet.Decoder{Client: true, Version: cl.Version}
	var buf []byte
	chunk := make([]byte, 4096)
	for {
		p, n, err := d.Decode(buf)
		if err != nil {
			cl.c.History.fault(fmt.Sprintf("%s got a malformed packet: %v", cl.ID, err))
			return
		}
		if p == nil {
			if n, err = conn.Read(chunk); err != nil {
				return
			}
			buf = append(buf, chunk[:n]...)
			continue
		}
		cl.take(conn, number, p)
		buf = buf[n:]
	}
}

// take handles one packet.
func (cl *Client) take(conn *Conn, number int, p packet.Packet) {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	if cl.conn != conn {
		return // the client knows nothing any more of this connection
	}
	cl.recordDenial(p)
	switch p := p.(type) {
	case *packet.Connack:
		if !p.Reason.Failed() {
			cl.resume(conn, p.SessionPresent)
		}
		cl.connack <- p
	case *packet.Publish:
		cl.onPublish(conn, p)
	case *packet.Ack:
		cl.ack(conn, p)
	case *packet.Suback:
		if !slices.ContainsFunc(p.Reasons, packet.Reason.Failed) {
			cl.connections[number-1].Subscribed = cl.c.History.Now()
		}
		cl.answer(p.PacketID, p.Reasons)
	case *packet.Unsuback:
		cl.answer(p.PacketID, p.Reasons)
	case *packet.Disconnect:
		cl.c.History.Add(cl.ID, "got DISCONNECT 0x%02X #%d", byte(p.Reason), number)
	}
}

func (cl *Client) answer(pid uint16, r []packet.Reason) {
	if ch := cl.answers[pid]; ch != nil {
		delete(cl.answers, pid)
		ch <- r
	}
}
