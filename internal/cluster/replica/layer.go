package replica

import (
	"context"
	"net"
	"time"

	"github.com/hashicorp/raft"
)

// layer is the raft.StreamLayer of one side of a log. Only the owner dials. All connections are closed with the layer, because
// Raft would otherwise wait for its requests when it is stopped.
type layer struct {
	id       raft.ServerID
	ctx      context.Context
	cancel   context.CancelFunc
	dial     func(ctx context.Context) (net.Conn, error) // nil on the holder
	incoming chan net.Conn
}

func newLayer(id raft.ServerID, dial func(context.Context) (net.Conn, error)) *layer {
	l := &layer{id: id, dial: dial, incoming: make(chan net.Conn)}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	return l
}

// layerConn is a connection that is closed at the latest with its layer.
type layerConn struct {
	net.Conn
	release func() bool
}

func (c layerConn) Close() error {
	c.release()
	return c.Conn.Close()
}

func (l *layer) adopt(c net.Conn) net.Conn {
	return layerConn{c, context.AfterFunc(l.ctx, func() { c.Close() })}
}

// offer passes an accepted connection to Raft.
func (l *layer) offer(c net.Conn) {
	select {
	case l.incoming <- c:
	case <-l.ctx.Done():
		c.Close()
	}
}

func (l *layer) Accept() (net.Conn, error) {
	select {
	case c := <-l.incoming:
		return l.adopt(c), nil
	case <-l.ctx.Done():
		return nil, net.ErrClosed
	}
}

func (l *layer) Dial(_ raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	if l.dial == nil {
		return nil, errUnused
	}
	ctx, cancel := context.WithTimeout(l.ctx, timeout)
	defer cancel()
	c, err := l.dial(ctx)
	if err != nil {
		return nil, err
	}
	return l.adopt(c), nil
}

func (l *layer) Close() error {
	l.cancel()
	return nil
}

func (l *layer) Addr() net.Addr { return &net.UnixAddr{Name: string(l.id)} }
