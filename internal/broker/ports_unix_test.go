//go:build unix

package broker

import (
	"net"
	"strings"
	"syscall"
	"testing"

	"github.com/mqadmin/mqadmin/internal/config"
)

// buffer_sizes of the cluster port reach the sockets that it accepts.
func TestClusterPortBuffers(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	sized := &sizedListener{ln, config.BufferSizes{Send: 8 << 10, Receive: 12 << 10}}
	defer sized.Close()
	dialClient(t, "tcp", ln.Addr().String())
	c, err := sized.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	raw, err := c.(*net.TCPConn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	var send, receive int
	if err := raw.Control(func(fd uintptr) {
		send, _ = syscall.GetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_SNDBUF)
		receive, _ = syscall.GetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF)
	}); err != nil {
		t.Fatal(err)
	}
	// Linux doubles the requested size, other systems round it.
	if send < 8<<10 || send > 16<<10 || receive < 12<<10 || receive > 24<<10 {
		t.Errorf("send buffer %d, receive buffer %d", send, receive)
	}
}

func TestRemedyForAnAddressOfAnotherHost(t *testing.T) {
	for cause, want := range map[error]string{syscall.EADDRINUSE: "stop the program", syscall.EADDRNOTAVAIL: "does not have that address"} {
		if err := bindError("admin.listener", "203.0.113.77:8889", cause); !strings.Contains(err.Error(), want) {
			t.Errorf("got %q, want %q", err, want)
		}
	}
}
