package netio

import (
	"bytes"
	"errors"
	"io"
	"net"
	"slices"
	"testing"
	"time"

	"golang.org/x/net/nettest"
	"golang.org/x/sys/unix"
)

func skipWithoutRawCalls(t testing.TB) {
	t.Helper()
	if rawCallsOff.Load() {
		t.Skip("Conn is used only with raw system calls")
	}
}

// connect returns both ends of a connection; the second one is a Conn.
func connect(t testing.TB) (client net.Conn, c *Conn) {
	t.Helper()
	return connectTo(t, "127.0.0.1:0")
}

func connectTo(t testing.TB, address string) (client net.Conn, c *Conn) {
	t.Helper()
	skipWithoutRawCalls(t)
	ln, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	ln = Unpolled(ln)
	defer ln.Close()
	if client, err = net.Dial("tcp", ln.Addr().String()); err != nil {
		t.Fatal(err)
	}
	accepted, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		client.Close()
		accepted.Close()
	})
	return client, accepted.(*Conn)
}

// TestConn: a Conn does what each net.Conn does.
func TestConn(t *testing.T) {
	skipWithoutRawCalls(t)
	nettest.TestConn(t, func() (net.Conn, net.Conn, func(), error) {
		client, c := connect(t)
		return client, c, func() {
			client.Close()
			c.Close()
		}, nil
	})
}

// TestConnIsPolledWhenItWaits: only a read without data, and a write without room, need Go's poller.
func TestConnIsPolledWhenItWaits(t *testing.T) {
	client, c := connect(t)
	if got, want := c.RemoteAddr().String(), client.LocalAddr().String(); got != want {
		t.Errorf("peer %s, want %s", got, want)
	}
	if got, want := c.LocalAddr().String(), client.RemoteAddr().String(); got != want {
		t.Errorf("local address %s, want %s", got, want)
	}
	if _, err := client.Write([]byte("ping")); err != nil {
		t.Fatal(err)
	}
	raw := Raw(c)
	if raw == nil {
		t.Fatal("no plain socket")
	}
	b := make([]byte, 8)
	for n := 0; n == 0; { // the data may still be on its way
		if err := raw.Read(func(fd uintptr) bool {
			n, _ = readFD(fd, b)
			return true
		}); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := c.Write([]byte("pong")); err != nil {
		t.Fatal(err)
	}
	if c.polled.Load() != nil {
		t.Error("the poller has a connection that did not wait")
	}
	if err := c.SetReadDeadline(time.Now().Add(time.Hour)); err != nil {
		t.Fatal(err)
	}
	read := make(chan error, 1)
	go func() {
		_, err := c.Read(b)
		read <- err
	}()
	for c.polled.Load() == nil {
		time.Sleep(time.Millisecond)
	}
	c.Close()
	if err := <-read; !errors.Is(err, net.ErrClosed) {
		t.Errorf("a read that waits while the connection is closed: %v", err)
	}
	if _, err := c.Write(b); !errors.Is(err, net.ErrClosed) {
		t.Errorf("writing to a closed connection: %v", err)
	}
}

// TestConnWritesToSlowPeer: a write that exceeds the buffers of the system waits for the peer.
func TestConnWritesToSlowPeer(t *testing.T) {
	client, c := connect(t)
	sent := bytes.Repeat([]byte("0123456789abcdef"), 1<<20)
	failed := make(chan error, 1)
	go func() {
		_, err := c.Write(sent)
		failed <- errors.Join(err, c.CloseWrite())
	}()
	got, err := io.ReadAll(client)
	if err := errors.Join(err, <-failed); err != nil || !bytes.Equal(got, sent) {
		t.Errorf("%d of %d bytes arrived: %v", len(got), len(sent), err)
	}
}

// TestOptions: a Conn has the options of a connection of package net.
func TestOptions(t *testing.T) {
	client, c := connect(t)
	options := func(nc net.Conn) (list []int) {
		t.Helper()
		err := Raw(nc).Control(func(fd uintptr) {
			for _, o := range [][2]int{
				{unix.IPPROTO_TCP, unix.TCP_NODELAY},
				{unix.SOL_SOCKET, unix.SO_KEEPALIVE},
				{unix.IPPROTO_TCP, unix.TCP_KEEPIDLE},
				{unix.IPPROTO_TCP, unix.TCP_KEEPINTVL},
				{unix.IPPROTO_TCP, unix.TCP_KEEPCNT},
			} {
				v, err := unix.GetsockoptInt(int(fd), o[0], o[1])
				if err != nil {
					t.Error(err)
				}
				list = append(list, v)
			}
		})
		if err != nil {
			t.Fatal(err)
		}
		return list
	}
	if got, want := options(c), options(client); !slices.Equal(got, want) {
		t.Errorf("options %v, those of package net are %v", got, want)
	}
}

// TestAddresses: both ends agree on their addresses.
func TestAddresses(t *testing.T) {
	for _, address := range []string{"127.0.0.1:0", "[::1]:0"} {
		t.Run(address, func(t *testing.T) {
			if address[0] == '[' && !nettest.SupportsIPv6() {
				t.Skip("the machine has no IPv6")
			}
			client, c := connectTo(t, address)
			if got, want := c.RemoteAddr().String(), client.LocalAddr().String(); got != want {
				t.Errorf("peer %s, want %s", got, want)
			}
			if got, want := c.LocalAddr().String(), client.RemoteAddr().String(); got != want {
				t.Errorf("own address %s, want %s", got, want)
			}
		})
	}
}
