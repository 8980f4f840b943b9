package peer

import (
	"context"
	"net"
	"time"

	"github.com/hashicorp/raft"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// streamListener is the net.Listener for the authenticated connections of one kind, and the
// transport of Raft.
type streamListener struct {
	p      *Port
	addr   address
	queue  chan *conn
	ctx    context.Context // ends with Close or with the port
	cancel context.CancelFunc
}

var _ raft.StreamLayer = (*streamListener)(nil)

// address is a net.Addr that keeps the host name. Raft writes the address into its configuration,
// and a node may restart with another IP.
type address string

func (a address) Network() string { return "mqadmin" }
func (a address) String() string  { return string(a) }

// StreamLayer returns the transport for raft.NewNetworkTransport. Its Addr is the advertised
// address. Dial accepts host:port or a node id (16 hexadecimal digits) of a member. There is one
// layer at a time; the next call after its Close makes another.
func (p *Port) StreamLayer() raft.StreamLayer { return p.listen(KindRaft) }

// GRPC returns the listener for the internal grpc.Server, which must have ServerOptions.
func (p *Port) GRPC() net.Listener { return p.listen(KindGRPC) }

// ListenReplicas returns the listener for the connections that DialReplica makes to this node. DialerOf names their nodes.
func (p *Port) ListenReplicas() net.Listener { return p.listen(KindReplica) }

// DialReplica connects to a member that holds the replica of this node's message store. The connection's SetDeadline follows the
// progress of a request, while SetReadDeadline and SetWriteDeadline are fixed.
func (p *Port) DialReplica(ctx context.Context, holder message.NodeID) (net.Conn, error) {
	address, ok := p.Address(holder)
	if !ok {
		return nil, ErrUnknownNode
	}
	return asNet(p.dialNode(ctx, KindReplica, address, holder, false))
}

// DialerOf returns the node that has made an accepted connection, or 0 if it did not come through the cluster port.
func DialerOf(c net.Conn) message.NodeID {
	if c, ok := c.(*conn); ok {
		return c.peer.Node
	}
	return 0
}

// listen returns the listener for one kind of connection. It replaces a closed one, such as that of
// a Raft which was stopped for a recovery.
func (p *Port) listen(kind Kind) *streamListener {
	p.mu.Lock()
	defer p.mu.Unlock()
	l := p.listeners[kind]
	if l == nil || l.ctx.Err() != nil {
		l = &streamListener{p: p, addr: address(p.id.Address), queue: make(chan *conn)}
		l.ctx, l.cancel = context.WithCancel(p.ctx)
		p.listeners[kind] = l
	}
	return l
}

// enqueueConn waits until Accept takes c, for at most HandshakeTimeout.
func (l *streamListener) enqueueConn(c *conn) {
	select {
	case l.queue <- c:
		return
	case <-l.ctx.Done():
	case <-time.After(l.p.cfg.HandshakeTimeout):
	}
	c.abort()
}

// Accept returns the next connection (net.Listener).
func (l *streamListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.queue:
		return c, nil
	case <-l.ctx.Done():
		return nil, net.ErrClosed
	}
}

// Close ends Accept. The port stays open.
func (l *streamListener) Close() error {
	l.cancel()
	return nil
}

// Addr returns the advertised address, host name included.
func (l *streamListener) Addr() net.Addr { return l.addr }

// ServerAddr implements raft.ServerAddressProvider: it makes Raft dial members by their ids. Raft's own addresses are
// outdated while members move, and may even be those of other members. Raft uses them after an error.
func (p *Port) ServerAddr(id raft.ServerID) (raft.ServerAddress, error) {
	if own := p.Identity(); string(id) == own.Node.String() { // Raft asks for the sender of each request
		return raft.ServerAddress(own.Address), nil
	}
	if _, node := p.resolveTarget(string(id)); node == 0 {
		return "", ErrUnknownNode
	}
	return raft.ServerAddress(id), nil
}

// Dial connects to another node's Raft. The deadline that Raft sets for a request follows its progress.
func (l *streamListener) Dial(target raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithCancel(l.p.ctx)
	defer cancel()
	if timeout > 0 {
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	addr, node := l.p.resolveTarget(string(target))
	interrupted := l.p.raftInterrupted.Next()
	go func() {
		select {
		case <-interrupted:
			cancel()
		case <-ctx.Done():
		}
	}()
	return asNet(l.p.dialNode(ctx, KindRaft, addr, node, false))
}

// InterruptRaft fails the requests of Raft that are still connecting, and those to nodes without a link.
func (p *Port) InterruptRaft() {
	p.raftInterrupted.Wake()
	p.closeConns(func(c *conn) bool { return c.kind == KindRaft && c.isDialled && !p.IsUp(c.peer.Node) })
}
