package broker

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc/test/bufconn"
)

// inVirtualTime runs a test with a clock that advances only while everything waits, so a busy machine cannot fail it. Its brokers have a
// network in memory, which only dial reaches. They do not watch their files.
func inVirtualTime(t *testing.T, test func(t *testing.T)) {
	synctest.Test(t, func(t *testing.T) {
		networks.Store(t, &network{listeners: map[string]*bufconn.Listener{}})
		t.Cleanup(func() { networks.Delete(t) })
		test(t)
	})
}

// networks has the *network of each test in virtual time.
var networks sync.Map

func isVirtual(t testing.TB) bool {
	_, ok := networks.Load(t)
	return ok
}

// chooseSystem returns nil, which stands for the operating system, unless the test runs in virtual time.
func chooseSystem(t testing.TB) *System {
	found, ok := networks.Load(t)
	if !ok {
		return nil
	}
	n, s := found.(*network), GuestSystem()
	s.Listen, s.Dial, s.DialBridge, s.DialProvider = n.listen, n.dial, nil, n.dial
	s.ListenAdmin = func(path, _ string) (net.Listener, error) { return n.listen("unix", path) }
	s.AcceptDelay, s.Heap, s.Watch = 0, nil, false
	return s
}

// dial connects to a broker of the test.
func dial(t testing.TB, kind, address string) (net.Conn, error) {
	if n, ok := networks.Load(t); ok {
		return n.(*network).dial(t.Context(), kind, address)
	}
	return new(net.Dialer).DialContext(t.Context(), kind, address)
}

type network struct {
	mu        sync.Mutex
	listeners map[string]*bufconn.Listener // by address
	lastPort  uint16
}

func (n *network) takeAddress() netip.AddrPort {
	n.lastPort++
	return netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), 10_000+n.lastPort)
}

func (n *network) listen(kind, address string) (net.Listener, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	at, _ := netip.ParseAddrPort(address) // a path has no port either
	if at.Port() == 0 {
		at = n.takeAddress()
	}
	if kind != "unix" {
		address = at.String()
	}
	n.listeners[address] = bufconn.Listen(1 << 16)
	return memoryListener{n.listeners[address], n, at}, nil
}

func (n *network) dial(ctx context.Context, kind, address string) (net.Conn, error) {
	n.mu.Lock()
	l := n.listeners[address]
	n.mu.Unlock()
	if l != nil {
		if conn, err := l.DialContext(ctx); err == nil || ctx.Err() != nil {
			return conn, err
		}
	}
	return nil, &net.OpError{Op: "dial", Net: kind, Err: syscall.ECONNREFUSED}
}

// memoryListener gives itself and its connections the addresses of TCP.
type memoryListener struct {
	*bufconn.Listener
	network *network
	address netip.AddrPort
}

func (l memoryListener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.address) }

func (l memoryListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, net.ErrClosed
	}
	l.network.mu.Lock()
	defer l.network.mu.Unlock()
	return memoryConn{conn, l.Addr(), net.TCPAddrFromAddrPort(l.network.takeAddress())}, nil
}

type memoryConn struct {
	net.Conn
	local, remote net.Addr
}

func (c memoryConn) LocalAddr() net.Addr  { return c.local }
func (c memoryConn) RemoteAddr() net.Addr { return c.remote }
