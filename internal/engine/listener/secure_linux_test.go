package listener

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/netio"
)

// halves is a connection that sends the second half of each write only on request.
type halves struct {
	net.Conn
	split bool
	rest  []byte
}

func (h *halves) Write(b []byte) (int, error) {
	n := len(b)
	if h.split {
		n /= 2
		h.rest = append([]byte(nil), b[n:]...)
	}
	_, err := h.Conn.Write(b[:n])
	return len(b), err
}

type resumed chan struct{}

func (r resumed) Resume() { r <- struct{}{} }

// TestTLSWithoutWaiting: a TLS connection reports that there is no data, continues after that, and
// its socket wakes the Poll when data arrives.
func TestTLSWithoutWaiting(t *testing.T) {
	f, o, a := secure(t)
	served, release := make(chan net.Conn, 1), make(chan struct{})
	defer close(release)
	_, addr := start(t, Options{ReadFile: f.read, Serve: func(c net.Conn, _ *Info, ended func()) {
		served <- c
		<-release
		ended()
	}}, Config{Key: Key{SSL, "s"}, TLS: o})
	line := &halves{Conn: dial(t, "tcp", addr)}
	cfg := trust(a)
	cfg.ServerName = "127.0.0.1"
	client := tls.Client(line, cfg)
	if err := client.Handshake(); err != nil {
		t.Fatal(err)
	}
	c, ok := (<-served).(*secureConn)
	if !ok {
		t.Fatal("the connection cannot be read without waiting")
	}
	var p netio.Poll
	defer p.Close()
	woken := make(resumed, 1)
	idle := netio.Idle{Reader: woken}
	b := make([]byte, 3)
	read := func(want string, wantErr error) {
		t.Helper()
		if n, err := c.TryRead(b); string(b[:n]) != want || !errors.Is(err, wantErr) {
			t.Fatalf("read %q, %v, want %q, %v", b[:n], err, want, wantErr)
		}
	}
	await := func(cause func()) {
		t.Helper()
		if !p.Await(&idle, c.Socket()) {
			t.Fatal("the socket cannot wait")
		}
		cause()
		select {
		case <-woken:
		case <-time.After(10 * time.Second):
			t.Fatal("not woken")
		}
	}
	write := func() {
		if _, err := client.Write([]byte("hello")); err != nil {
			t.Error(err)
		}
	}
	read("", netio.ErrNoData)
	await(write)
	read("hel", nil)
	read("lo", nil) // from the memory of TLS: the socket is empty
	read("", netio.ErrNoData)
	line.split = true
	await(write)
	read("", netio.ErrNoData) // half of a record
	await(func() { _, _ = line.Conn.Write(line.rest) })
	read("hel", nil)
	read("lo", nil)
	line.split = false
	await(func() { client.Close() })
	read("", io.EOF)
}
