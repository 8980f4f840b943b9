//go:build unix

package listener

import (
	"io"
	"net"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// Without a free slot a client is still answered if its first packet is there.
func TestRefusalWithoutSlot(t *testing.T) {
	e := newEcho()
	reg := metrics.New()
	m, addr := start(t, Options{Serve: e.serve, Refuse: read, Metrics: reg, Listen: func(network, address string) (net.Listener, error) {
		ln, err := net.Listen(network, address)
		return lateListener{ln}, err
	}}, Config{Key: tcpKey, MaxConnections: 1})
	roundTrip(t, dial(t, "tcp", addr))
	c := dial(t, "tcp", addr)
	if _, err := c.Write([]byte("connect")); err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(c); err != nil || string(got) != "busy" {
		t.Errorf("%q, %v", got, err)
	}
	unanswered := reg.Counter("listener_refusals_unanswered", "", metrics.Label{Name: "listener", Value: "tcp.default"})
	if s := m.List()[0]; s.Refused != 1 || unanswered.Value() != 0 {
		t.Errorf("%+v, %d unanswered", s, unanswered.Value())
	}
}

// lateListener accepts a connection when its first bytes are there, as sockets of
// the broker do on Linux.
type lateListener struct{ net.Listener }

func (l lateListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err == nil {
		err = awaitBytes(c)
	}
	return c, err
}

// awaitBytes returns when there is something to read, and reads nothing.
func awaitBytes(c net.Conn) error {
	raw, err := c.(syscall.Conn).SyscallConn()
	if err != nil {
		return err
	}
	return raw.Read(func(fd uintptr) bool {
		n, _, _ := unix.Recvfrom(int(fd), make([]byte, 1), unix.MSG_PEEK)
		return n > 0
	})
}
