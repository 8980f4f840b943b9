package listener

import (
	"crypto/tls"
	"net"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// clientHello returns the first packet of a TLS client.
func clientHello(t *testing.T, c *tls.Config) []byte {
	t.Helper()
	client, server := net.Pipe()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = tls.Client(client, c).HandshakeContext(t.Context()) // fails when the pipe is closed
	}()
	b := make([]byte, 16<<10)
	n, err := server.Read(b)
	server.Close()
	<-ended
	if err != nil {
		t.Fatal(err)
	}
	return b[:n]
}

// TestHandshakesAreBounded: a handshake waits while others are computed, not while others wait for
// their clients.
func TestHandshakesAreBounded(t *testing.T) {
	f, o, a := secure(t)
	for _, typ := range []Type{SSL, WSS} {
		t.Run(string(typ), func(t *testing.T) {
			e := newEcho()
			reg := metrics.New()
			m, addr := start(t, Options{Serve: e.serve, ReadFile: f.read, Metrics: reg, MaxHandshakes: 1}, Config{Key: Key{typ, "s"}, TLS: o})
			client := trust(a)
			client.ServerName = "127.0.0.1"
			silent := dial(t, "tcp", addr)
			if _, err := silent.Write(clientHello(t, client)); err != nil {
				t.Fatal(err)
			}
			if _, err := silent.Read(make([]byte, 1)); err != nil { // ServerHello; nothing answers it
				t.Fatal(err)
			}
			if err := dialTLS(t, addr, client).HandshakeContext(t.Context()); err != nil {
				t.Fatal(err)
			}

			h := m.shared.handshakes
			h.places <- struct{}{} // another one is being computed
			before, done := h.waited.Value(), make(chan error, 1)
			c := dialTLS(t, addr, client)
			go func() { done <- c.HandshakeContext(t.Context()) }()
			awaitStatus(t, m, "a handshake that waits", func(Status) bool { return h.waited.Value() > before })
			select {
			case err := <-done:
				t.Fatalf("a handshake did not wait: %v", err)
			default:
			}
			<-h.places
			if err := <-done; err != nil {
				t.Error(err)
			}
			awaitStatus(t, m, "the place", func(Status) bool { return len(h.places) == 0 })
		})
	}
}

// TestHandshakesThatWaitInVain: a handshake that waits too long is refused, and one whose client
// has left is not computed.
func TestHandshakesThatWaitInVain(t *testing.T) {
	f, o, a := secure(t)
	e := newEcho()
	m, addr := start(t, Options{Serve: e.serve, ReadFile: f.read, Metrics: metrics.New(), MaxHandshakes: 1, HandshakePatience: 50 * time.Millisecond},
		Config{Key: Key{SSL, "s"}, TLS: o})
	h := m.shared.handshakes
	h.places <- struct{}{}
	client := trust(a)
	client.ServerName = "127.0.0.1"
	if err := dialTLS(t, addr, client).HandshakeContext(t.Context()); err == nil {
		t.Error("a handshake was made without a place")
	}
	awaitStatus(t, m, "the failure", func(s Status) bool { return s.Failed == 1 && h.dropped.Value() == 1 })

	h.patience = time.Minute
	gone := dial(t, "tcp", addr)
	if _, err := gone.Write(clientHello(t, client)); err != nil {
		t.Fatal(err)
	}
	awaitStatus(t, m, "a handshake that waits", func(Status) bool { return h.waited.Value() == 2 })
	gone.Close()
	<-h.places
	awaitStatus(t, m, "the failure", func(s Status) bool { return s.Failed == 2 && h.dropped.Value() == 2 && len(h.places) == 0 })
}
