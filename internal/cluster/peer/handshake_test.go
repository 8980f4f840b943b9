package peer

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

func reason(r string) metrics.Label { return metrics.Label{Name: "reason", Value: r} }

func TestRefusals(t *testing.T) {
	other := NewSecret("another cookie of some length")
	cases := []struct {
		name   string
		kind   Kind
		any    bool
		target int
		change func(*testConfig)
		after  func(one, two *Port)
		want   error
		reason string
		says   []string
	}{
		{name: "raft", kind: KindRaft, target: 2},
		{name: "grpc", kind: KindGRPC, target: 2},
		{name: "discovery", kind: KindGRPC, any: true, change: func(c *testConfig) { c.Identity.Cluster = 0 }},
		{
			name: "cookie", kind: KindGRPC, any: true, change: func(c *testConfig) { c.Secret = other }, want: ErrCookie, reason: "cookie",
			says: []string{nodeAddr(2), "distributed_cookie on both nodes"},
		},
		{
			name: "version", kind: KindGRPC, any: true, after: func(one, _ *Port) { one.versions = versionRange{98, 99} }, want: ErrVersion, reason: "version",
			says: []string{"node2@test", "versions 98 to 99", "versions 7 to 8", "upgrade"},
		},
		{
			name: "too old", kind: KindRaft, after: func(one, _ *Port) { one.versions = versionRange{1, 2} }, want: ErrVersion, reason: "version",
			says: []string{upgradeAdvice, "supports versions 7 to 8"},
		},
		{
			name: "cluster", kind: KindRaft, change: func(c *testConfig) { c.Identity.Cluster = 5 }, want: ErrCluster, reason: "cluster",
			says: []string{"0000000000000005", "join"},
		},
		{
			name: "no cluster yet", kind: KindLink, change: func(c *testConfig) { c.Identity.Cluster = 0 }, want: ErrCluster, reason: "cluster",
			says: []string{"no cluster yet"},
		},
		{
			name: "any cluster is for calls only", kind: KindRaft, any: true, change: func(c *testConfig) { c.Identity.Cluster = 5 },
			want: ErrCluster, reason: "cluster",
		},
		{
			name: "generation", kind: KindLink, change: func(c *testConfig) { c.Identity.Generation.Number = 2 }, want: ErrGeneration, reason: "generation",
			says: []string{"forced recovery"},
		},
		{name: "diverged", kind: KindLink, change: func(c *testConfig) { c.Identity.Generation.Random = 2 }, want: ErrGeneration, reason: "generation"},
		{
			name: "not a member", kind: KindRaft, after: func(_, two *Port) { two.SetMembers([]Member{member(2)}) }, want: ErrNotMember, reason: "member",
			says: []string{"as a member"},
		},
		{name: "wiped disk", kind: KindRaft, target: 3, want: ErrWrongNode, reason: "node", says: []string{"0000000000000003", "0000000000000002"}},
		{
			name: "itself", kind: KindGRPC, any: true, change: func(c *testConfig) { c.Identity.Node = 2 }, want: ErrSelf, reason: "self",
			after: func(one, two *Port) { one.start, one.id.Address = two.start, two.id.Address }, says: []string{"specify another node"},
		},
		{
			name: "its copy", kind: KindGRPC, any: true, change: func(c *testConfig) { c.Identity.Node = 2 },
			want: ErrDuplicate, reason: "self", says: []string{"cloned"},
		},
		{name: "kind", kind: 99, want: ErrProtocol, reason: "kind"},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			f := newFabric()
			two := startPort(t, f, 2, nil)
			one := startPort(t, f, 1, c.change)
			ids := []Member{member(1), member(2)}
			two.SetMembers(ids)
			one.links.Store(&map[message.NodeID]*link{2: newLink(one, member(2), 1)}) // which does not dial on its own
			if c.after != nil {
				c.after(one, two)
			}
			got, err := one.dialNode(t.Context(), c.kind, nodeAddr(2), message.NodeID(c.target), c.any)
			if !errors.Is(err, c.want) {
				t.Fatalf("error %v, want %v", err, c.want)
			}
			if parted := errors.Is(c.want, ErrGeneration); isOtherGeneration(one, 2) != parted || isOtherGeneration(two, 1) != parted {
				t.Errorf("diverged: %v and %v, want %v", isOtherGeneration(one, 2), isOtherGeneration(two, 1), parted)
			}
			if one.SetIdentity(Identity{Node: 1, Cluster: 9}); isOtherGeneration(one, 2) {
				t.Error("still diverged after a join")
			}
			if c.want == nil {
				if got.peer != two.Identity() {
					t.Errorf("peer %+v", got.peer)
				}
				got.Close()
				return
			}
			for _, s := range c.says {
				if !strings.Contains(err.Error(), s) {
					t.Errorf("%q does not say %q", err, s)
				}
			}
			poll.Until(t, "a refusal for "+c.reason, func() bool { return counted(two, "cluster_peer_refused", reason(c.reason)) > 0 })
		})
	}
}

func isOtherGeneration(p *Port, node message.NodeID) bool {
	return slices.Contains(p.OtherGeneration(), node)
}

// Connections that do not speak the protocol are closed and counted, without an answer that
// depends on the cookie.
func TestStrangers(t *testing.T) {
	cases := []struct {
		name   string
		talk   func(net.Conn)
		reason string
	}{
		{"scanner", func(c net.Conn) { c.Close() }, "tls"},
		{"plaintext", func(c net.Conn) {
			go io.Copy(io.Discard, c) //nolint:errcheck // ends with the connection
			io.WriteString(c, "GET / HTTP/1.1\r\n\r\n")
		}, "tls"},
		{"tls 1.2", func(c net.Conn) {
			t := tls.Client(c, &tls.Config{InsecureSkipVerify: true, MaxVersion: tls.VersionTLS12})
			t.Handshake() //nolint:errcheck,noctx // it fails
		}, "tls"},
		{"garbage", overTLS(func(c net.Conn, _ handshake) { c.Write(bytes.Repeat([]byte{0xff}, 200)) }), "protocol"},
		{"huge body", overTLS(func(c net.Conn, _ handshake) {
			b := append([]byte(magic), bytes.Repeat([]byte{0xff}, 200)...)
			c.Write(b)
		}), "protocol"},
		{"well formed without the cookie", overTLS(func(c net.Conn, s handshake) {
			s.writeHello(c, labelDialer, nil, hello{kind: byte(KindGRPC), id: identity(1)}) //nolint:errcheck // seen by the port
		}), "cookie"},
		{"proof of the acceptor's role", overTLS(func(c net.Conn, s handshake) {
			s.secret = testSecret()
			s.writeHello(c, labelAcceptor, nil, hello{kind: byte(KindGRPC), id: identity(1)}) //nolint:errcheck // seen by the port
		}), "cookie"},
		{"hangs up in mid-proof", overTLS(func(c net.Conn, _ handshake) { c.Write([]byte(magic)); c.Close() }), "protocol"},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			f := newFabric()
			two := startPort(t, f, 2, nil)
			raw, err := f.dial(t.Context(), nodeAddr(2))
			if err != nil {
				t.Fatal(err)
			}
			c.talk(raw)
			poll.Until(t, "a refusal for "+c.reason, func() bool { return counted(two, "cluster_peer_refused", reason(c.reason)) == 1 })
			raw.Close()
		})
	}
}

func overTLS(fn func(net.Conn, handshake)) func(net.Conn) {
	return func(c net.Conn) { fn(tlsClient(c)) }
}

func tlsClient(c net.Conn) (net.Conn, handshake) {
	t := tls.Client(c, &tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS13})
	if err := t.HandshakeContext(context.Background()); err != nil {
		panic(err)
	}
	s, err := newHandshake(NewSecret("of a stranger"), t)
	if err != nil {
		panic(err)
	}
	return t, s
}

func TestNothingIsAnsweredToAWrongProof(t *testing.T) {
	f := newFabric()
	startPort(t, f, 2, nil)
	raw, err := f.dial(t.Context(), nodeAddr(2))
	if err != nil {
		t.Fatal(err)
	}
	c, s := tlsClient(raw)
	if _, err := s.writeHello(c, labelDialer, nil, hello{kind: byte(KindGRPC), id: identity(1)}); err != nil {
		t.Fatal(err)
	}
	if b, err := io.ReadAll(c); len(b) != 0 || (err != nil && !errors.Is(err, io.ErrUnexpectedEOF)) {
		t.Errorf("answered %d bytes, %v", len(b), err)
	}
	raw.Close()
}

// A relay that terminates TLS on both sides and forwards all data is refused.
func TestRelay(t *testing.T) {
	f := newFabric()
	two := startPort(t, f, 2, nil)
	ln := f.listen("relay:1")
	defer ln.Close()
	cert, err := newSelfSigned()
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		a, err := ln.Accept()
		if err != nil {
			return
		}
		defer a.Close()
		front := tls.Server(a, &tls.Config{Certificates: []tls.Certificate{cert}, MinVersion: tls.VersionTLS13})
		b, err := f.dial(context.Background(), nodeAddr(2))
		if err != nil {
			return
		}
		defer b.Close()
		back := tls.Client(b, &tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS13})
		go io.Copy(back, front) //nolint:errcheck // ends with the connection
		io.Copy(front, back)    //nolint:errcheck // ends with the connection
	}()
	one := startPort(t, f, 1, nil)
	if _, _, err := one.DialAddress(t.Context(), "relay:1"); !errors.Is(err, ErrCookie) {
		t.Errorf("error %v", err)
	}
	poll.Until(t, "the refusal is counted", func() bool { return counted(two, "cluster_peer_refused", reason("cookie")) == 1 })
}

func TestSlowStrangersAreLimited(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFabric()
		var log bytes.Buffer
		two := startPort(t, f, 2, func(c *testConfig) {
			c.Logger = slog.New(slog.NewTextHandler(&log, nil))
		})
		var conns []net.Conn
		for range maxHandshakes/2 + 1 { // half of them for one host
			c, err := f.dial(t.Context(), nodeAddr(2))
			if err != nil {
				t.Fatal(err)
			}
			conns = append(conns, c)
		}
		synctest.Wait()
		if n := counted(two, "cluster_peer_refused", reason("busy")); n != 1 {
			t.Errorf("busy: %d", n)
		}
		time.Sleep(6 * time.Second)
		synctest.Wait()
		if n := counted(two, "cluster_peer_refused", reason("timeout")); n != maxHandshakes/2 {
			t.Errorf("timeout: %d", n)
		}
		one := startPort(t, f, 1, nil)
		if c, _, err := one.DialAddress(t.Context(), nodeAddr(2)); err != nil {
			t.Errorf("after the strangers: %v", err)
		} else {
			c.Close()
		}
		if n := strings.Count(log.String(), "refused a connection"); n != 2 {
			t.Errorf("%d log lines, want one per reason:\n%s", n, &log)
		}
		for _, c := range conns {
			c.Close()
		}
	})
}

func TestSilentAcceptor(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFabric()
		ln := f.listen("silent:1")
		go func() {
			c, err := ln.Accept()
			if err == nil {
				io.Copy(io.Discard, c) //nolint:errcheck // ends with the connection
			}
		}()
		one := startPort(t, f, 1, nil)
		began := time.Now()
		_, _, err := one.DialAddress(t.Context(), "silent:1")
		if !errors.Is(err, context.DeadlineExceeded) || time.Since(began) != 5*time.Second {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
		ln.Close()
	})
}

func TestNotAClusterPort(t *testing.T) {
	f := newFabric()
	for addr, talk := range map[string]string{"http:80": "HTTP/1.1 400 Bad Request\r\n\r\n", "mute:1": ""} {
		ln := f.listen(addr)
		go func() {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			c.Read(make([]byte, 4096)) //nolint:errcheck // any answer is accepted
			io.WriteString(c, talk)
			c.Close()
		}()
		one := startPort(t, f, 1, nil)
		if _, _, err := one.DialAddress(t.Context(), addr); !errors.Is(err, ErrNotPeer) {
			t.Errorf("%s: %v", addr, err)
		}
		one.Close()
		ln.Close()
	}
	one := startPort(t, f, 1, nil)
	if _, _, err := one.DialAddress(t.Context(), "nowhere:1"); !errors.Is(err, errUnreachable) || !strings.Contains(err.Error(), "nowhere:1") {
		t.Errorf("unreachable: %v", err)
	}
}

func TestSecretHidesItself(t *testing.T) {
	s := testSecret()
	for _, f := range []string{"%v", "%+v", "%#v", "%s"} {
		if got := fmt.Sprintf(f, s); got != "[secret]" {
			t.Errorf("%s prints %s", f, got)
		}
	}
	if !NewSecret("vmq").IsShort() || s.IsShort() || NewSecret("vmq").key() == s.key() {
		t.Error("cookies are not told apart")
	}
}

func FuzzHandshake(f *testing.F) {
	s := handshake{testSecret(), make([]byte, 32)}
	var b bytes.Buffer
	if _, err := s.writeHello(&b, labelDialer, nil, hello{kind: 2, versions: supportedVersions(), id: identity(1)}); err != nil {
		f.Fatal(err)
	}
	f.Add(b.Bytes())
	f.Add([]byte(magic))
	f.Fuzz(func(t *testing.T, b []byte) {
		h, err := s.readHello(bytes.NewReader(b), labelDialer, nil)
		if err == nil && h.id.Node != 1 {
			t.Errorf("accepted %+v", h)
		}
		if len(b) >= preambleSize { // what a peer with the cookie might send
			decodeHello(b[:preambleSize], b[preambleSize:]) //nolint:errcheck // must not panic
		}
	})
}

func TestDialerRefusesANodeThatIsTooOld(t *testing.T) {
	f := newFabric()
	startPort(t, f, 2, func(c *testConfig) { c.MaxProtocol = 1 })
	_, err := startPort(t, f, 1, nil).Greet(t.Context(), nodeAddr(2))
	if old, _ := FindOldNode(err); old.Node != 2 || !errors.Is(err, ErrVersion) || !strings.Contains(err.Error(), upgradeAdvice) {
		t.Errorf("got %v", err)
	}
}
