package listener

import (
	"bytes"
	"crypto/tls"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/netio"
	"github.com/mqadmin/mqadmin/internal/test/kit/certtest"
)

func TestParseRecordLimit(t *testing.T) {
	for extensions, want := range map[string]int{
		"":                                     0,
		"\x00\x01\x00\x01\x01":                 512,
		"\x00\x17\x00\x00\x00\x01\x00\x01\x04": 4096,
		"\x00\x01\x00\x01\x40":                 0,
		"\x00\x01\x00\x01":                     0,
		"\x00\x1c\x00\x02\x04\x01":             1024,
		"\x00\x1c\x00\x02\x40\x01":             0,
		"\x00\x1c\x00\x02\x00\x00":             0,
	} {
		body := slices.Concat(make([]byte, 34), []byte{0, 0, 2, 0xc0, 0x2f, 1, 0, 0, byte(len(extensions))}, []byte(extensions))
		hello := append([]byte{1, 0, 0, byte(len(body))}, body...)
		for _, size := range []int{3, len(hello)} {
			var records []byte
			for part := range slices.Chunk(hello, size) {
				records = append(append(records, 22, 3, 1, 0, byte(len(part))), part...)
			}
			if got := parseRecordLimit(records); got != want {
				t.Errorf("%q in records of %d bytes: %d, want %d", extensions, size, got, want)
			}
		}
	}
}

func TestSystemShortRecords(t *testing.T) {
	if version, _ := exec.Command("openssl", "version").Output(); !strings.HasPrefix(string(version), "OpenSSL 3") {
		t.Skip("needs OpenSSL 3 (Debian package openssl)")
	}
	const size, limit, overhead = 20_000, 1024, 24
	f, o, _ := secure(t)
	serve := func(c net.Conn, _ *Info, ended func()) {
		c.Write(bytes.Repeat([]byte("~"), size))
		c.Close()
		ended()
	}
	for typ, request := range map[Type]string{
		SSL: "",
		WSS: "GET /mqtt HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n" +
			"Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\nSec-WebSocket-Protocol: mqtt\r\n\r\n",
	} {
		_, addr := start(t, Options{Serve: serve, ReadFile: f.read}, Config{Key: Key{typ, "s"}, TLS: o})
		for _, version := range []string{"-tls1_2", "-tls1_3"} {
			cmd := exec.CommandContext(t.Context(), "openssl", "s_client", "-connect", addr, version, "-maxfraglen", strconv.Itoa(limit), "-quiet", "-msg")
			cmd.Stdin = strings.NewReader(request)
			out, err := cmd.Output()
			largest := 0
			for _, m := range regexp.MustCompile(`<<<.*RecordHeader.*\n\s+17 03 03 (..) (..)`).FindAllStringSubmatch(string(out), -1) {
				n, _ := strconv.ParseInt(m[1]+m[2], 16, 32)
				largest = max(largest, int(n))
			}
			if n := bytes.Count(out, []byte("~")); n < size || largest < limit || largest > limit+overhead {
				t.Errorf("%s %s: %d bytes in records of up to %d bytes; %v", typ, version, n, largest, err)
			}
		}
	}
}

func TestIncompleteRecordsAndFramesAreInflow(t *testing.T) {
	const partOfRecord, partOfFrame = "\x17\x03\x03\x10\x00abc", "\x82\xf0maskab"
	f, o, a := secure(t)
	for typ, part := range map[Type]string{SSL: partOfRecord, WSS: partOfRecord, WS: partOfFrame} {
		var inflow netio.Inflow
		cfg := Config{Key: Key{typ, "s"}}
		if typ.secure() {
			cfg.TLS = o
		}
		m, addr := start(t, Options{ReadFile: f.read, Serve: func(c net.Conn, i *Info, ended func()) {
			c.(interface{ ReportInflow(*netio.Inflow) }).ReportInflow(&inflow)
			newEcho().serve(c, i, ended)
		}}, cfg)
		socket := dial(t, "tcp", addr)
		roundTrip(t, openTransport(t, typ, socket, trust(a)))
		inflow.Take()
		io.WriteString(socket, part)
		awaitStatus(t, m, "the bytes on "+string(typ), func(Status) bool { n, _ := inflow.Take(); return n > 0 })
	}
}

// openTransport puts TLS and WebSocket over a socket, as far as the type has them.
func openTransport(t *testing.T, typ Type, c net.Conn, client *tls.Config) net.Conn {
	t.Helper()
	if typ.secure() {
		client.ServerName = "127.0.0.1"
		c = tls.Client(c, client)
	}
	if typ.web() {
		c = dialWS(t, "ws://"+c.RemoteAddr().String()+"/mqtt", c)
	}
	return c
}

const proxyHeader = "PROXY TCP4 10.1.2.3 10.1.2.4 5 6\r\n"

func TestCertificateBehindProxyIsRevoked(t *testing.T) {
	for _, typ := range []Type{SSL, WSS} {
		f, o, a := secure(t)
		cert := a.Issue("alice")
		f.set("crl", a.CRL())
		o.CAFile, o.CRLFile, o.RequireCertificate, o.UseIdentityAsUsername = "ca", "crl", true, true
		e := newEcho()
		m, addr := start(t, Options{Serve: e.serve, ReadFile: f.read}, Config{Key: Key{typ, "s"}, TLS: o, ProxyProtocol: true})
		socket := dial(t, "tcp", addr)
		io.WriteString(socket, proxyHeader)
		roundTrip(t, openTransport(t, typ, socket, trust(a, cert)))
		info := <-e.infos
		if info.Peer.String() != "10.1.2.3:5" || info.Identity != "alice" || info.CheckCertificate() != nil {
			t.Errorf("%s: %+v", typ, info)
		}
		f.set("crl", a.CRL(cert))
		if err := m.Reload(); err != nil || info.CheckCertificate() == nil {
			t.Errorf("%s: the certificate is still accepted; reload: %v", typ, err)
		}
	}
}

func TestRevocationEndsHTTPSRequest(t *testing.T) {
	f, o, a := secure(t)
	cert := a.Issue("alice")
	f.set("crl", a.CRL())
	o.CAFile, o.CRLFile, o.RequestCertificate = "ca", "crl", true
	begun := make(chan struct{})
	stream := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { close(begun); <-r.Context().Done() })
	m, addr := start(t, Options{ReadFile: f.read, Handler: func(*Config) (http.Handler, error) { return stream, nil }}, Config{Key: Key{HTTPS, "s"}, TLS: o})
	c := dialTLS(t, addr, trust(a, cert))
	io.WriteString(c, "GET / HTTP/1.1\r\nHost: x\r\n\r\n")
	<-begun
	f.set("crl", a.CRL(cert))
	if err := m.Reload(); err != nil {
		t.Fatal(err)
	}
	wantClosed(t, c)
}

func TestFailedHandshakeNamesItsCause(t *testing.T) {
	f, o, a := secure(t)
	revoked := a.Issue("mallory")
	f.set("crl", a.CRL(revoked))
	o.CAFile, o.CRLFile, o.RequireCertificate = "ca", "crl", true
	expired := a.Issue("old", certtest.ValidFor(-time.Hour))
	for _, typ := range []Type{SSL, WSS, HTTPS} {
		log := &lines{}
		options := Options{Serve: newEcho().serve, Handler: hello, ReadFile: f.read, Logger: slog.New(slog.NewTextHandler(log, nil))}
		m, addr := start(t, options, Config{Key: Key{typ, "s"}, TLS: o, ProxyProtocol: true})
		awaitLine := func(pattern string) {
			t.Helper()
			awaitStatus(t, m, pattern, func(Status) bool { return regexp.MustCompile(pattern).MatchString(log.String()) })
		}
		for want, cert := range map[string]*certtest.Certificate{`mallory.*number 03\) is revoked`: revoked, `old.*number 04\).*has expired`: expired} {
			c := dialTLS(t, addr, trust(a, cert))
			io.WriteString(c.NetConn(), proxyHeader)
			wantClosed(t, c)
			awaitLine("peer=10.1.2.3:5 .*" + want)
		}
		wantClosed(t, dialTLS(t, addr, trust(a, revoked)))
		awaitLine("no valid PROXY header")
		_, addr = start(t, options, Config{Key: Key{typ, "slow"}, TLS: o, HandshakeTimeout: 10 * time.Millisecond})
		dial(t, "tcp", addr)
		awaitLine("within 10ms.*slow.tls_handshake_timeout")
	}
}
