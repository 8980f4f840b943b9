package bridge

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/outbound"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// localBroker is a broker without other clients.
type localBroker struct{}

func (localBroker) DialLocal(*Config, LocalOptions) net.Conn {
	near, far := Pipe()
	go serveClient(far, accept)
	return near
}

func (localBroker) DialRemote(ctx context.Context, network, address string) (net.Conn, error) {
	return (&net.Dialer{}).DialContext(ctx, network, address)
}
func (localBroker) RunsElsewhere(message.SessionID) string { return "" }
func (localBroker) IsCatchingUp() bool                     { return false }
func (localBroker) HasClient(string) bool                  { return false }
func (localBroker) Cluster() string                        { return "0123456789abcdef" }
func (localBroker) UntilExpiry(expires int64) time.Duration {
	return time.Until(time.UnixMilli(expires))
}

func (localBroker) Retained(context.Context, string, string) []*message.Packed { return nil }
func (localBroker) Subscriptions(message.SessionID) []message.Subscription     { return nil }
func (localBroker) Waiting(message.SessionID) int                              { return 0 }
func (localBroker) CountSetAside(message.SessionID) int                        { return 0 }
func (localBroker) RetrySetAside(message.SessionID)                            {}
func (localBroker) IsIncomplete(message.SessionID) bool                        { return false }
func (localBroker) Unreleased(message.SessionID) ([]uint16, error)             { return nil, nil }
func (localBroker) SetWindow(message.SessionID, int)                           {}

func accept(*packet.Connect) packet.Reason { return packet.Success }

// serveClient answers the packets of a bridge before its first message.
func serveClient(nc net.Conn, decide func(*packet.Connect) packet.Reason) {
	defer nc.Close()
	var d packet.Decoder
	var in []byte
	for b := make([]byte, 1000); ; {
		p, n, err := d.Decode(in)
		if err != nil {
			return
		}
		if p == nil {
			n, err := nc.Read(b)
			if err != nil {
				return
			}
			in = append(in, b[:n]...)
			continue
		}
		in = in[n:]
		var answer packet.Packet
		switch p := p.(type) {
		case *packet.Connect:
			answer = &packet.Connack{Reason: decide(p)}
		case *packet.Subscribe:
			answer = &packet.Suback{PacketID: p.PacketID, Reasons: make([]packet.Reason, len(p.Subscriptions))}
		case *packet.Pingreq:
			answer = &packet.Pingresp{}
		case *packet.Disconnect:
			return
		default:
			continue
		}
		if _, err := nc.Write(packet.Append(nil, d.Version, answer)); err != nil {
			return
		}
	}
}

// listen lets serve have the connections to a free port, or to addr.
func listen(t *testing.T, addr string, serve func(net.Conn)) string {
	t.Helper()
	l, err := net.Listen("tcp4", addr)
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			nc, err := l.Accept()
			if err != nil {
				return
			}
			wg.Go(func() { serve(nc) })
		}
	})
	t.Cleanup(func() { l.Close(); wg.Wait() })
	return l.Addr().String()
}

// closedPort returns an address without a listener.
func closedPort(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l.Close()
	return l.Addr().String()
}

// journal keeps log lines.
type journal struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (j *journal) Write(p []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.b.Write(p)
}

// lines returns those that have a text.
func (j *journal) lines(text string) (out []string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for line := range strings.Lines(j.b.String()) {
		if strings.Contains(line, text) {
			out = append(out, line)
		}
	}
	return out
}

// newSet returns a Set without bridges, and its log.
func newSet(b Broker) (*Set, *journal) {
	log := &journal{}
	return NewSet(b, slog.New(slog.NewTextHandler(log, nil)), metrics.New(), NewLosses(loss.New(1))), log
}

// run runs bridges until stop.
func run(t *testing.T, list ...*Config) (s *Set, log *journal, stop func()) {
	t.Helper()
	s, log = newSet(localBroker{})
	s.Configure(list)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() { defer close(done); s.Run(ctx) }()
	return s, log, func() { cancel(); <-done }
}

func testConfig(name, addr string) *Config {
	return &Config{
		Name: name, Network: "tcp4", Address: addr, Version: packet.V311, Retry: 10 * time.Millisecond, KeepAlive: time.Minute,
		AnswerTimeout: time.Minute, MaxAttempts: 5,
		Rules: []Rule{{Pattern: "#", Out: true, QoS: 1}},
	}
}

// TestWrongRemotes: each error is in the state of its bridge and in one line of the log, and the
// other bridges work.
func TestWrongRemotes(t *testing.T) {
	refuse := func(r packet.Reason) func(net.Conn) {
		return func(nc net.Conn) { serveClient(nc, func(*packet.Connect) packet.Reason { return r }) }
	}
	closed := closedPort(t)
	wrong := map[string]struct{ addr, want string }{
		"version":  {listen(t, "127.0.0.1:0", refuse(packet.UnsupportedProtocolVersion)), "refused: " + packet.UnsupportedProtocolVersion.String()},
		"password": {listen(t, "127.0.0.1:0", refuse(packet.BadUserNameOrPassword)), "refused: " + packet.BadUserNameOrPassword.String()},
		"rubbish": {listen(t, "127.0.0.1:0", func(nc net.Conn) {
			defer nc.Close()
			_, _ = nc.Read(make([]byte, 1000)) // or closing would reset the connection
			_, _ = nc.Write([]byte("HTTP/1.1 400 Bad Request\r\n\r\n"))
		}), "not MQTT"},
		"away": {closed, "refused"},
	}
	list := []*Config{testConfig("good", listen(t, "127.0.0.1:0", func(nc net.Conn) { serveClient(nc, accept) }))}
	for name, w := range wrong {
		list = append(list, testConfig(name, w.addr))
	}
	s, log, stop := run(t, list...)
	defer stop()
	poll.UntilNil(t, "the states of the bridges", func() error {
		problem := ""
		for _, st := range s.List() {
			w, isWrong := wrong[st.Config.Name]
			switch {
			case !isWrong && st.State != Connected:
				problem += fmt.Sprintf("%s is %s: %s\n", st.Config.Name, st.State, st.Error)
			case isWrong && !strings.Contains(st.Error, w.want):
				problem += fmt.Sprintf("%s: %q, want %q\n", st.Config.Name, st.Error, w.want)
			}
		}
		if problem != "" {
			return errors.New(problem)
		}
		return nil
	})
	for name := range wrong {
		if lines := log.lines("bridge=" + name); len(lines) != 1 {
			t.Errorf("%s: %d lines in the log, want 1:\n%s", name, len(lines), strings.Join(lines, ""))
		}
	}
}

// TestTwins: two bridges with one client id end each other's connections, which the log explains.
func TestTwins(t *testing.T) {
	remote := listen(t, "127.0.0.1:0", func(nc net.Conn) { serveClient(nc, accept) })
	a, b, other := testConfig("a", remote), testConfig("b", remote), testConfig("other", remote)
	a.ClientID, b.ClientID, other.ClientID = "plant", "plant", "office"
	_, log, stop := run(t, a, b, other)
	stop()
	if lines := log.lines("client_id=plant"); len(lines) != 1 || !strings.Contains(lines[0], "bridge=b") || !strings.Contains(lines[0], "other=a") {
		t.Errorf("want one line about a and b:\n%s", strings.Join(lines, ""))
	}
}

// TestRemoteIsGoneForADay: the log says it once, and the bridge tries until the end.
func TestRemoteIsGoneForADay(t *testing.T) {
	closed := closedPort(t)
	synctest.Test(t, func(t *testing.T) {
		c := testConfig("b", closed)
		c.Retry = 10 * time.Second
		s, log, stop := run(t, c)
		defer stop()
		time.Sleep(24 * time.Hour)
		if lines := log.lines("not connected"); len(lines) != 1 {
			t.Errorf("%d lines in the log, want 1:\n%s", len(lines), strings.Join(lines, ""))
		}
		if last := time.Since(s.List()[0].ErrorAt); last > c.longestWait()+connectTimeout {
			t.Errorf("the last attempt was %v ago", last)
		}
	})
}

// TestAwaitSubscribed: this broker may accept clients once all bridges have subscribed, also those
// with an unreachable remote broker.
func TestAwaitSubscribed(t *testing.T) {
	closed := closedPort(t)
	s, _, stop := run(t, testConfig("a", closed), testConfig("b", closed))
	defer stop()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if s.AwaitSubscribed(ctx); ctx.Err() != nil {
		t.Error("the bridges have not subscribed")
	}
}

func TestTLSHelloHasProtocolAndName(t *testing.T) {
	hellos := make(chan *tls.ClientHelloInfo, 1)
	_, port, _ := net.SplitHostPort(listen(t, "127.0.0.1:0", func(nc net.Conn) {
		defer nc.Close()
		_ = tls.Server(nc, &tls.Config{GetConfigForClient: func(h *tls.ClientHelloInfo) (*tls.Config, error) {
			select {
			case hellos <- h:
			default:
			}
			return nil, net.ErrClosed
		}}).Handshake()
	}))
	c := testConfig("b", "localhost:"+port)
	c.TLS = &outbound.TLS{ALPN: "x-amzn-mqtt-ca"}
	_, _, stop := run(t, c)
	defer stop()
	if h := <-hellos; !slices.Equal(h.SupportedProtos, []string{"x-amzn-mqtt-ca"}) || h.ServerName != "localhost" {
		t.Errorf("protocols %q, server name %q", h.SupportedProtos, h.ServerName)
	}
}
