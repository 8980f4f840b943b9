package listener

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pires/go-proxyproto"

	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// lines is a log that a test reads while it is written.
type lines struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *lines) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(b)
}

func (l *lines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

// read is a Refuse that reads the client's data and answers it.
func read(c net.Conn, _ *Info) bool {
	b := make([]byte, 16)
	n, _ := io.ReadAtLeast(c, b, 1) // one Read of a WebSocket may get only a part of a frame's header
	if n > 0 {
		_, _ = c.Write([]byte("busy"))
	}
	return n > 0
}

// A refused connection that sends a PROXY header, or a part of one, and then
// nothing is over after refusalTime.
func TestRefusalBehindProxyEnds(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	header := proxyproto.HeaderProxyFromAddrs(1, &net.TCPAddr{IP: net.IPv4(10, 1, 2, 3), Port: 4}, &net.TCPAddr{IP: net.IPv4(10, 1, 2, 4), Port: 5})
	var whole bytes.Buffer
	if _, err := header.WriteTo(&whole); err != nil {
		t.Fatal(err)
	}
	for name, sent := range map[string][]byte{
		"header": whole.Bytes(), "half a header": whole.Bytes()[:10], "header and packet": append(whole.Bytes(), "connect"...),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := newEcho()
			m, addr := start(t, Options{Serve: e.serve, Refuse: read}, Config{
				Key: tcpKey, MaxConnections: 1, MaxRefusals: 1, ProxyProtocol: true,
				HandshakeTimeout: time.Hour, // only refusalTime can end the connection
			})
			first := dial(t, "tcp", addr)
			if _, err := first.Write(whole.Bytes()); err != nil {
				t.Fatal(err)
			}
			roundTrip(t, first)
			c := dial(t, "tcp", addr)
			if _, err := c.Write(sent); err != nil {
				t.Fatal(err)
			}
			_, _ = io.ReadAll(c) // until the answer's end; c stays open
			awaitSlots(t, m)
		})
	}
}

// awaitSlots waits until no refusal is under way.
func awaitSlots(t *testing.T, m *Manager) {
	t.Helper()
	awaitStatus(t, m, "the slot", func(Status) bool { return len(m.all[tcpKey].slots) == 0 && m.shared.refusals.used.Load() == 0 })
}

// The process's limit holds for all listeners of MQTT clients together, and not
// for those of machines.
func TestClientsOfAllListenersAreBounded(t *testing.T) {
	e := newEcho()
	reg := metrics.New()
	m, addr := start(t, Options{Serve: e.serve, Metrics: reg, MaxClients: 2, MaxRequests: 1, Handler: hello}, Config{Key: tcpKey})
	second, machines := Key{TCP, "second"}, Key{HTTP, "status"}
	for _, k := range []Key{second, machines} {
		if err := m.Start(Config{Key: k, Network: "tcp", Address: "127.0.0.1:0"}); err != nil {
			t.Fatal(err)
		}
	}
	first := dial(t, "tcp", addr)
	roundTrip(t, first)
	roundTrip(t, dial(t, "tcp", bound(m, second)))
	for _, a := range []string{addr, bound(m, second)} {
		wantClosed(t, dial(t, "tcp", a))
	}
	c := dial(t, "tcp", bound(m, machines))
	fmt.Fprint(c, "GET / HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n")
	if got, err := io.ReadAll(c); err != nil || !strings.Contains(string(got), " 200 ") {
		t.Errorf("%q, %v", got, err)
	}
	if n := reg.Counter("listener_connections_refused_by_file_limit", "", metrics.Label{Name: "listener", Value: "tcp.default"}).Value(); n != 1 {
		t.Errorf("%d refusals were counted", n)
	}
	first.Close()
	awaitStatus(t, m, "room", func(Status) bool { return m.shared.clients.used.Load() == 1 })
	roundTrip(t, dial(t, "tcp", bound(m, second)))
}

// Why a connection was refused before MQTT stands in the log, but not for every
// one of many, and not for clients that only look whether the port is open.
func TestReasonOfRefusalIsLogged(t *testing.T) {
	const upgrade = "GET /mqtt HTTP/1.1\r\nHost: x\r\n"
	for _, c := range []struct {
		name, sent, want string
		cfg              Config
	}{
		{"no PROXY header", "\x10\x0c\x00\x04MQTT\x04\x02\x00\x00\x00\x00", "no valid PROXY header", Config{Key: Key{TCP, "x"}, ProxyProtocol: true}},
		{
			"no name in it", "PROXY TCP4 10.1.2.3 10.1.2.4 5 6\r\n", "contains no verified client certificate",
			Config{Key: Key{TCP, "x"}, ProxyProtocol: true, ProxyCN: true, RequireProxyCN: true},
		},
		{
			"no name in it, ws", "PROXY TCP4 10.1.2.3 10.1.2.4 5 6\r\n" + upgrade + "Sec-WebSocket-Protocol: mqtt\r\n\r\n", "contains no verified client certificate",
			Config{Key: Key{WS, "x"}, ProxyProtocol: true, ProxyCN: true, RequireProxyCN: true},
		},
		{"no PROXY header, ws", upgrade + "\r\n", "no valid PROXY header", Config{Key: Key{WS, "x"}, ProxyProtocol: true}},
		{"subprotocol", upgrade + "\r\n", "the WebSocket subprotocol must be mqtt", Config{Key: Key{WS, "x"}}},
		{"path", "GET /ws HTTP/1.1\r\nHost: x\r\n\r\n", "is not in websocket_paths", Config{Key: Key{WS, "x"}}},
		{"cookies", upgrade + "Cookie: " + strings.Repeat("x", 101) + "\r\n\r\n", "max_header_value_length", Config{Key: Key{WS, "x"}, MaxHeaderValue: 100}},
		{"no upgrade", upgrade + "Sec-WebSocket-Protocol: mqtt\r\n\r\n", "does not contain Upgrade", Config{Key: Key{WS, "x"}}},
		{
			"untrusted", upgrade + "Sec-WebSocket-Protocol: mqtt\r\n\r\n", "not from a trusted proxy",
			Config{Key: Key{WS, "x"}, Forwarded: &Forwarded{Trusted: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}}},
		},
		{"no HTTP", "hello\r\n\r\n", "did not send a WebSocket handshake", Config{Key: Key{WS, "x"}}},
		{"plain MQTT", "\x10\x0c\x00\x04MQTT", "speaks plain MQTT", Config{Key: Key{WS, "x"}}},
	} {
		t.Run(c.name, func(t *testing.T) {
			log := &lines{}
			e := newEcho()
			c.cfg.HandshakeTimeout = time.Second
			m, addr := start(t, Options{Serve: e.serve, Logger: slog.New(slog.NewTextHandler(log, nil))}, c.cfg)
			dial(t, "tcp", addr).Close() // a load balancer's look
			refused := func() {
				conn := dial(t, "tcp", addr)
				_, _ = conn.Write([]byte(c.sent))
				_, _ = io.ReadAll(conn)
			}
			refused()
			awaitStatus(t, m, "both failures and a line", func(s Status) bool { return s.Failed == 2 && s.Active == 0 && log.String() != "" })
			if got := log.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, c.want) || !strings.Contains(got, "peer=") {
				t.Errorf("%s", got)
			}
			if len(e.infos) > 0 {
				t.Error("the connection was served")
			}
		})
	}
}

// TestReasonOfFailedHandshakeIsLogged: net/http makes the handshakes of wss.
func TestReasonOfFailedHandshakeIsLogged(t *testing.T) {
	f, o, _ := secure(t)
	log, e := &lines{}, newEcho()
	m, addr := start(t, Options{Serve: e.serve, ReadFile: f.read, Logger: slog.New(slog.NewTextHandler(log, nil))}, Config{Key: Key{WSS, "x"}, TLS: o})
	dial(t, "tcp", addr).Close()
	c := dial(t, "tcp", addr)
	_, _ = c.Write([]byte("\x10\x0c\x00\x04MQTT\x04\x02\x00\x00\x00\x00"))
	_, _ = io.ReadAll(c)
	awaitStatus(t, m, "both failures and a line", func(s Status) bool { return s.Failed == 2 && s.Active == 0 && log.String() != "" })
	if got := log.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, "speaks MQTT without TLS") {
		t.Errorf("%s", got)
	}
}

func TestNoticesAreBounded(t *testing.T) {
	n := quota{most: maxNotices, period: noticePeriod}
	now := time.Now()
	for i := range maxNotices + 3 {
		if _, ok := n.admit(now); ok != (i < maxNotices) {
			t.Errorf("line %d: %v", i, ok)
		}
	}
	if hidden, ok := n.admit(now.Add(noticePeriod)); !ok || hidden != 3 {
		t.Errorf("%d hidden, %v", hidden, ok)
	}
}

// A client that is refused before a handshake has no name yet: the log has the address.
func TestRefusalsBeforeAHandshakeNameTheAddress(t *testing.T) {
	f, o, _ := secure(t)
	for _, typ := range []Type{SSL, WS, WSS} {
		t.Run(string(typ), func(t *testing.T) {
			log, e := &lines{}, newEcho()
			cfg := Config{Key: Key{typ, "x"}, MaxConnections: 1, MaxRefusals: 1}
			if typ.secure() {
				cfg.TLS = o
			}
			m, addr := start(t, Options{Serve: e.serve, ReadFile: f.read, Logger: slog.New(slog.NewTextHandler(log, nil))}, cfg)
			dial(t, "tcp", addr)
			awaitStatus(t, m, "the first connection", func(s Status) bool { return s.Active == 1 })
			second := dial(t, "tcp", addr)
			awaitStatus(t, m, "the refusal", func(s Status) bool {
				return s.Refused == 1 && strings.Contains(log.String(), "peer="+second.LocalAddr().String()+` reason="`+errNoRoom.Error())
			})
		})
	}
}

// A client beyond max_connections is answered and known behind a TLS or WebSocket handshake
// too, unless there are many.
func TestRefusalsBehindAHandshake(t *testing.T) {
	const upgrade = "GET /mqtt HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n" +
		"Sec-WebSocket-Key: MDEyMzQ1Njc4OWFiY2RlZg==\r\nSec-WebSocket-Protocol: mqtt\r\n\r\n"
	f, o, a := secure(t)
	for _, typ := range []Type{SSL, WS, WSS} {
		t.Run(string(typ), func(t *testing.T) {
			known := make(chan *Info, 100)
			refuse := func(c net.Conn, i *Info) bool {
				ok := read(c, i)
				if ok {
					known <- i
				}
				return ok
			}
			cfg := Config{Key: Key{typ, "x"}, MaxConnections: 1, MaxRefusals: 64, HandshakeTimeout: time.Minute}
			if typ.secure() {
				cfg.TLS = o
			}
			log, e := &lines{}, newEcho()
			m, addr := start(t, Options{Serve: e.serve, Refuse: refuse, ReadFile: f.read, Logger: slog.New(slog.NewTextHandler(log, nil))}, cfg)
			dial(t, "tcp", addr)
			awaitStatus(t, m, "the first connection", func(s Status) bool { return s.Active == 1 })
			conn := dial(t, "tcp", addr)
			peer := conn.LocalAddr().String()
			if typ.secure() {
				tc := tls.Client(conn, &tls.Config{RootCAs: a.Pool(), ServerName: "127.0.0.1"})
				if err := tc.Handshake(); err != nil {
					t.Fatal(err)
				}
				conn = tc
			}
			if typ.web() {
				conn = dialWS(t, "ws://"+addr+"/mqtt", conn)
			}
			if _, err := conn.Write([]byte("connect")); err != nil {
				t.Fatal(err)
			}
			if got, err := io.ReadAll(conn); err != nil || string(got) != "busy" {
				t.Fatalf("%q, %v", got, err)
			}
			if i := <-known; i.Peer.String() != peer {
				t.Errorf("the client has the address %v, want %s", i.Peer, peer)
			}
			if len(e.infos) > 0 {
				t.Error("it was served")
			}
			if log.String() != "" {
				t.Errorf("the address is logged as well: %s", log)
			}
			const many = 40
			handshakes := 0
			for range many {
				c := dial(t, "tcp", addr)
				if typ == WS {
					status := make([]byte, len("HTTP/1.1 101"))
					_, _ = io.WriteString(c, upgrade)
					if _, err := io.ReadFull(c, status); err != nil {
						t.Fatal(err)
					}
					if string(status) == "HTTP/1.1 101" {
						handshakes++
					}
				}
			}
			awaitStatus(t, m, "all refusals", func(s Status) bool { return s.Refused == many+1 })
			if typ.secure() {
				handshakes = len(m.all[cfg.Key].slots)
			}
			if handshakes == 0 || handshakes > 2*maxIdentified { // a period may have ended
				t.Errorf("%d handshakes with %d refused clients", handshakes, many)
			}
		})
	}
}
