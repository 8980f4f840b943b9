package listener

import (
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/netio"
)

// An idle WebSocket waits in the Poll, whatever is between it and its socket.
func TestWebSocketWithoutWaiting(t *testing.T) {
	f, o, a := secure(t)
	for _, config := range []Config{{Key: Key{WS, "plain"}}, {Key: Key{WSS, "tls"}, TLS: o}, {Key: Key{WSS, "proxy"}, TLS: o, ProxyProtocol: true}} {
		t.Run(config.Name, func(t *testing.T) {
			served := make(chan net.Conn, 1)
			_, addr := start(t, Options{ReadFile: f.read, Serve: func(c net.Conn, _ *Info, _ func()) { served <- c }}, config)
			line := &halves{Conn: dial(t, "tcp", addr)}
			if config.ProxyProtocol {
				io.WriteString(line, proxyHeader)
			}
			client := openTransport(t, config.Type, line, trust(a))
			c, ok := (<-served).(pollableWSConn)
			if !ok {
				t.Fatal("the connection cannot be read without waiting")
			}
			defer c.Close()
			defer line.Close()
			var p netio.Poll
			defer p.Close()
			woken := make(resumed, 1)
			idle := netio.Idle{Reader: woken}
			// readAfter waits in the Poll for what a function sends, and then reads all of it.
			readAfter := func(send func()) (got string) {
				if !p.Await(&idle, c.Socket()) {
					t.Fatal("the socket cannot be polled")
				}
				send()
				select {
				case <-woken:
				case <-time.After(time.Minute):
					t.Fatal("the Poll has not reported the data")
				}
				for b := make([]byte, 3); ; {
					n, err := c.TryRead(b)
					got += string(b[:n])
					if errors.Is(err, netio.ErrNoData) {
						return got
					} else if err != nil {
						t.Fatal(err)
					}
				}
			}
			line.split = true
			first := readAfter(func() { io.WriteString(client, "in two halves") })
			if rest := readAfter(func() { line.Conn.Write(line.rest) }); first+rest != "in two halves" || rest == "" {
				t.Errorf("read %q and %q", first, rest)
			}
		})
	}
}
