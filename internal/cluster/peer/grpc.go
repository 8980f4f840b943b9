package peer

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// callerCredentials passes the identity of a caller to gRPC. The rest of the interface does nothing,
// because connections of the port have TLS already.
type callerCredentials struct {
	credentials.TransportCredentials
}

func (callerCredentials) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	c, ok := raw.(*conn)
	if !ok {
		return nil, nil, errors.New("the connection did not come through the cluster port")
	}
	return newCallConn(c), c.peer, nil
}

// Conn returns the connection for calls to a member, or to a node of AllowCalls. There is one per
// node, made by the first Conn and kept until the member is removed; do not close it. It connects
// at the first call and reconnects when needed.
func (p *Port) Conn(ctx context.Context, node message.NodeID) (*grpc.ClientConn, error) {
	c, err := p.findClient(node)
	if err == nil && c.GetState() == connectivity.TransientFailure && p.IsUp(node) {
		// The node has just returned. Until gRPC has connected again, a call would fail with the error of its last attempt.
		ctx, cancel := context.WithTimeout(ctx, keepAlive)
		defer cancel()
		c.WaitForStateChange(ctx, connectivity.TransientFailure)
	}
	return c, err
}

func (p *Port) findClient(node message.NodeID) (*grpc.ClientConn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ctx.Err() != nil {
		return nil, ErrClosed
	}
	if c := p.clients[node]; c != nil {
		return c, nil
	}
	if _, ok := p.Address(node); !ok {
		return nil, fmt.Errorf("connecting to node %s: %w", node, ErrUnknownNode)
	}
	c, err := p.newClient(node.String(), func(ctx context.Context) (net.Conn, error) {
		address, ok := p.Address(node)
		if !ok {
			return nil, ErrUnknownNode
		}
		return asNet(p.dialNode(ctx, KindGRPC, address, node, false))
	})
	if err != nil {
		return nil, err
	}
	p.clients[node] = c
	return c, nil
}

// DialAddress connects to a node of any cluster, member or not, and returns its identity:
// discovery before a join. The caller closes the connection.
func (p *Port) DialAddress(ctx context.Context, address string) (*grpc.ClientConn, Identity, error) {
	return p.DialAddressWith(ctx, address, p.Secret())
}

// DialAddressWith is DialAddress with any secret.
func (p *Port) DialAddressWith(ctx context.Context, address string, secret Secret) (*grpc.ClientConn, Identity, error) {
	with := proofs{secret, p.client}
	first, err := p.dialWith(ctx, with, KindGRPC, address, 0, true)
	if err != nil {
		return nil, Identity{}, err
	}
	conns := make(chan *conn) // passes first to gRPC, which dials again only after a failure
	c, err := p.newClient(address, func(ctx context.Context) (net.Conn, error) {
		if c, ok := <-conns; ok {
			return c, nil
		}
		return asNet(p.dialWith(ctx, with, KindGRPC, address, first.peer.Node, true))
	})
	if err != nil {
		first.abort()
		return nil, Identity{}, err
	}
	c.Connect()
	conns <- first
	close(conns)
	return c, first.peer, nil
}

// asNet converts the results of dialNode, so that a nil *conn does not become a non-nil net.Conn.
func asNet(c *conn, err error) (net.Conn, error) {
	if err != nil {
		return nil, err
	}
	return c, nil
}

// callKeepAlive is the time without received data after which a call sends a ping to the other
// node: the shortest that gRPC allows.
const callKeepAlive = 10 * time.Second

// callWindow is the flow-control window in bytes, for one call and for all calls on a connection.
// With a dynamic window gRPC measures the bandwidth with a ping for nearly every message, and most
// messages between nodes are small.
const callWindow = 4 << 20

// maxResponse bounds a response between members, in bytes. It equals the limit of mqadmin, which
// receives the response from the member that forwards it. gRPC's default is less than a page of
// retained messages.
const maxResponse = 512 << 20

// ServerOptions returns the options of the internal grpc.Server: the credentials that CallerFrom
// needs in handlers, the window, and permission for the pings of callKeepAlive.
func ServerOptions() []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.Creds(callerCredentials{insecure.NewCredentials()}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: callKeepAlive / 2}),
		grpc.StaticStreamWindowSize(callWindow), grpc.StaticConnWindowSize(callWindow),
	}
}

func (p *Port) newClient(name string, dial func(context.Context) (net.Conn, error)) (*grpc.ClientConn, error) {
	c, err := grpc.NewClient("passthrough:///"+name,
		grpc.WithTransportCredentials(insecure.NewCredentials()), // the port makes TLS,
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return dial(ctx) }),
		// Pings detect a connection that a firewall has dropped silently; without them a call to a
		// running node would hang until TCP times out.
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: callKeepAlive, Timeout: p.cfg.HandshakeTimeout}),
		grpc.WithStaticStreamWindowSize(callWindow), grpc.WithStaticConnWindowSize(callWindow),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxResponse)),
		grpc.WithConnectParams(grpc.ConnectParams{
			// A short, constant pause lets calls resume with the link. The only way to end a
			// longer pause, ClientConn.ResetConnectBackoff, reads a map of gRPC without its lock.
			Backoff:           backoff.Config{BaseDelay: minBackoff, Multiplier: 1, Jitter: 0.2, MaxDelay: minBackoff},
			MinConnectTimeout: p.cfg.HandshakeTimeout,
		}))
	if err != nil {
		return nil, fmt.Errorf("preparing calls to %s: %w", name, err)
	}
	return c, nil
}

// WhileUp returns a context that ends when the link to a member is down. A call with it waits for as long as the member
// is running, and does not hang when the member has lost its power.
func (p *Port) WhileUp(ctx context.Context, node message.NodeID) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		p.changes.Await(ctx, func() bool { return !p.IsUp(node) })
	}()
	return ctx, cancel
}

// callConn is the connection on which this node serves the calls of another one.
//
// gRPC closes a connection whose ping is not answered in time, and the caller's ping waits behind the data that it has already
// written. No option renews that deadline, but every frame from the server does. While a large request is arriving, callConn
// therefore inserts the answer to a ping between the frames of the server. The caller ignores its content.
type callConn struct {
	*conn
	reportedAt time.Time // only the reader uses it

	writing chan struct{} // is taken during a write, and guards frames
	frames  frameCursor
}

// callReportInterval is the shortest time between two inserted frames.
const callReportInterval = time.Second

// pingAnswer is a PING frame of HTTP/2 with the flag ACK: length, type, flags, stream and eight bytes of data.
const pingAnswer = "\x00\x00\x08" + "\x06" + "\x01" + "\x00\x00\x00\x00" + "progress"

func newCallConn(c *conn) *callConn { return &callConn{conn: c, writing: make(chan struct{}, 1)} }

// Read implements net.Conn.
func (c *callConn) Read(b []byte) (int, error) {
	n, err := c.conn.Read(b)
	if c.progress.unanswered.Load() >= minReportedBytes && time.Since(c.reportedAt) >= callReportInterval {
		c.reportedAt = time.Now()
		select {
		case c.writing <- struct{}{}:
			go c.insertPingAnswer() // the reader must not wait for the other direction
		default: // the server is writing a frame of its own
		}
	}
	return n, err
}

// insertPingAnswer releases writing.
func (c *callConn) insertPingAnswer() {
	defer func() { <-c.writing }()
	if c.frames.isBetweenFrames() {
		_, _ = c.Conn.Write([]byte(pingAnswer)) // the next write of the server fails too
	}
}

// Write implements net.Conn.
func (c *callConn) Write(b []byte) (int, error) {
	c.writing <- struct{}{}
	defer func() { <-c.writing }()
	c.frames.advance(b)
	return c.conn.Write(b)
}

// These frames of HTTP/2 carry a block of headers, which no other frame may interrupt. Its last frame has flagEndHeaders.
const (
	frameHeaders      = 0x01
	frameContinuation = 0x09
	flagEndHeaders    = 0x04
)

// frameCursor is a position in a sequence of HTTP/2 frames. Each has a header that begins with the length of its payload, its type
// and its flags.
type frameCursor struct {
	header      int // bytes of an incomplete header that have passed
	payload     int // bytes of the payload that have not
	kind, flags byte
}

// isBetweenFrames reports whether another frame may be inserted here.
func (f *frameCursor) isBetweenFrames() bool {
	isInBlock := (f.kind == frameHeaders || f.kind == frameContinuation) && f.flags&flagEndHeaders == 0
	return f.header == 0 && f.payload == 0 && !isInBlock
}

// advance moves the cursor past b.
func (f *frameCursor) advance(b []byte) {
	const lengthBytes, headerBytes = 3, 9
	for len(b) > 0 {
		if f.header == 0 && f.payload > 0 {
			n := min(f.payload, len(b))
			f.payload, b = f.payload-n, b[n:]
			continue
		}
		switch {
		case f.header < lengthBytes:
			f.payload = f.payload<<8 | int(b[0])
		case f.header == lengthBytes:
			f.kind = b[0]
		case f.header == lengthBytes+1:
			f.flags = b[0]
		}
		f.header, b = (f.header+1)%headerBytes, b[1:]
	}
}
