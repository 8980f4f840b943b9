package broker

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/coder/websocket"
	"github.com/google/go-cmp/cmp"
	"github.com/pires/go-proxyproto"

	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/kit/certtest"
	"github.com/mqadmin/mqadmin/internal/test/kit/mqtttest"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// sessionsOf lists user, mountpoint and address of each client id.
func sessionsOf(b *Broker) map[message.SessionID]string {
	out := map[message.SessionID]string{}
	b.sessions.Each(func(i session.Info) bool {
		c := i.Connections[0]
		out[i.ID] = c.User + " " + c.Peer.Addr().String() + " " + c.Listener
		return true
	})
	return out
}

// Certificates, revocation lists (also one that changes), versions, ciphers,
// identities and mountpoints of TLS listeners.
func TestTLSListeners(t *testing.T) {
	a, forClient := certtest.NewCA(), certtest.OnlyFor(x509.ExtKeyUsageClientAuth)
	alice, mallory, late := a.Issue("alice", forClient), a.Issue("mallory", forClient), a.Issue("late", forClient)
	cert, key := certtest.SelfSigned("broker").Files(t)
	crl := tempFile(t, "crl.pem", string(a.CRL(mallory)))
	b := serveBroker(
		t, "listener.ssl.certfile = "+cert, "listener.ssl.keyfile = "+key, "crl_refresh_interval = 0",
		"listener.ssl.own = 127.0.0.1:0", "listener.ssl.own.cafile = "+a.File(t), "listener.ssl.own.crlfile = "+crl,
		"listener.ssl.own.require_certificate = on", "listener.ssl.own.use_identity_as_username = on", "listener.ssl.own.mountpoint = m",
		"listener.ssl.own.tls_version = tlsv1.3",
		"listener.ssl.old = 127.0.0.1:0", "listener.ssl.old.tls_version = tlsv1.2", "listener.ssl.old.ciphers = ECDHE-ECDSA-AES256-GCM-SHA384",
	)
	connect := func(name, id string, c *tls.Config) (*client, error) {
		t.Helper()
		c.InsecureSkipVerify = true
		conn := tls.Client(dialClient(t, "tcp", addressOf(t, b, "listener.ssl."+name)).nc, c)
		secured := newClient(t, conn)
		// In TLS 1.3, the client learns of a refused certificate only when it reads.
		_, err := mqtttest.Ask[*packet.Connack](secured.nc, &packet.Connect{Version: 5, ClientID: id, CleanStart: true})
		return secured, err
	}
	if _, err := connect("own", "same", &tls.Config{Certificates: []tls.Certificate{alice.TLS()}}); err != nil {
		t.Fatal(err)
	}
	plain := dialClient(t, "tcp", addressOf(t, b, "listener.tcp.default"))
	if r := plain.connect(5, "same", "", ""); r.Failed() { // another client: in another mountpoint
		t.Fatal(r)
	}
	want := map[message.SessionID]string{
		{Mountpoint: "m", ClientID: "same"}: "alice 127.0.0.1 ssl.own", {ClientID: "same"}: " 127.0.0.1 tcp.default",
	}
	if d := cmp.Diff(want, sessionsOf(b)); d != "" {
		t.Error(d)
	}
	for name, c := range map[string]*tls.Config{
		"none": {}, "revoked": {Certificates: []tls.Certificate{mallory.TLS()}},
		"TLS 1.2": {Certificates: []tls.Certificate{alice.TLS()}, MaxVersion: tls.VersionTLS12},
	} {
		if _, err := connect("own", "x", c); err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
	if _, err := connect("own", "late", &tls.Config{Certificates: []tls.Certificate{late.TLS()}}); err != nil {
		t.Fatal(err)
	}
	writeFile(t, crl, string(a.CRL(mallory, late)))
	poll.Until(t, "the new revocation list", func() bool {
		_, err := connect("own", "late", &tls.Config{Certificates: []tls.Certificate{late.TLS()}})
		return err != nil
	})
	c, err := connect("old", "old", &tls.Config{})
	if err != nil {
		t.Fatal(err)
	}
	if s := c.nc.Conn.(*tls.Conn).ConnectionState(); s.Version != tls.VersionTLS12 || s.CipherSuite != tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384 {
		t.Errorf("version %x, suite %s", s.Version, tls.CipherSuiteName(s.CipherSuite))
	}
}

// PROXY protocol, protocol versions.
func TestPlainListeners(t *testing.T) {
	b := serveBroker(
		t, "listener.tcp.behind = 127.0.0.1:0", "listener.tcp.behind.proxy_protocol = on",
		"listener.tcp.five = 127.0.0.1:0", "listener.tcp.five.allowed_protocol_versions = 5",
	)
	for v, address := range map[byte]string{1: "10.1.2.3", 2: "2001:db8::7"} {
		c := dialClient(t, "tcp", addressOf(t, b, "listener.tcp.behind"))
		ip, own := net.ParseIP(address), net.ParseIP("::1")
		if ip.To4() != nil {
			own = net.IPv4(127, 0, 0, 1)
		}
		h := proxyproto.HeaderProxyFromAddrs(v, &net.TCPAddr{IP: ip, Port: 4567}, &net.TCPAddr{IP: own, Port: 1883})
		if _, err := h.WriteTo(c.nc); err != nil {
			t.Fatal(err)
		}
		id := message.SessionID{ClientID: "v" + string('0'+rune(v))}
		if r := c.connect(4, id.ClientID, "", ""); r.Failed() {
			t.Fatal(r)
		}
		if got := sessionsOf(b)[id]; got != " "+address+" tcp.behind" {
			t.Errorf("%s: %q", id, got)
		}
	}
	bare := dialClient(t, "tcp", addressOf(t, b, "listener.tcp.behind"))
	bare.write(&packet.Connect{Version: 4, ClientID: "bare", CleanStart: true})
	if p := bare.read(); p != nil {
		t.Errorf("without a header: %v", p)
	}
	for v, want := range map[byte]packet.Reason{3: packet.UnsupportedProtocolVersion, 4: packet.UnsupportedProtocolVersion, 5: packet.Success} {
		if got := dialClient(t, "tcp", addressOf(t, b, "listener.tcp.five")).connect(v, "c", "", ""); got.Failed() != want.Failed() {
			t.Errorf("version %d: %s", v, got)
		}
	}
}

// A revocation ends connections before and after their CONNECT, without a will. The listener is behind a proxy.
func TestRevokedCertificateEndsItsConnections(t *testing.T) {
	a, forClient := certtest.NewCA(), certtest.OnlyFor(x509.ExtKeyUsageClientAuth)
	alice, mallory := a.Issue("alice", forClient), a.Issue("mallory", forClient)
	cert, key := certtest.SelfSigned("broker").Files(t)
	crl := tempFile(t, "crl.pem", string(a.CRL()))
	b := serveBroker(t, append(openACL(t),
		"listener.ssl.default = 127.0.0.1:0", "listener.ssl.certfile = "+cert, "listener.ssl.keyfile = "+key, "listener.ssl.proxy_protocol = on",
		"listener.ssl.cafile = "+a.File(t), "listener.ssl.crlfile = "+crl, "listener.ssl.require_certificate = on")...)
	dial := func(own *certtest.Certificate) *client {
		socket := dialClient(t, "tcp", addressOf(t, b, "listener.ssl.default")).nc
		socket.Write([]byte("PROXY TCP4 10.1.2.3 10.1.2.4 5 6\r\n"))
		// In TLS 1.2 the server has verified the certificate when the handshake returns.
		c := tls.Client(socket, &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{own.TLS()}, MaxVersion: tls.VersionTLS12})
		if err := c.Handshake(); err != nil {
			t.Fatal(err)
		}
		return newClient(t, c)
	}
	reader, device := dial(alice), dial(mallory)
	reader.connect(5, "reader", "", "")
	reader.subscribe("valve")
	device.write(&packet.Connect{Version: 5, ClientID: "device", Will: &packet.Will{Topic: "valve", Payload: []byte("will")}})
	device.read()
	waiting := dial(mallory)

	writeFile(t, crl, string(a.CRL(mallory)))
	if err := b.secrets.reload(); err != nil {
		t.Fatal(err)
	}
	if r := waiting.connect(5, "waiting", "", ""); r != packet.NotAuthorized {
		t.Errorf("CONNECT after the revocation: %v", r)
	}
	if d, ok := device.read().(*packet.Disconnect); !ok || d.Reason != packet.AdministrativeAction || device.read() != nil {
		t.Errorf("the device got %+v", d)
	}
	reader.write(&packet.Publish{Topic: "valve", Payload: []byte("own")})
	if p, ok := reader.read().(*packet.Publish); !ok || string(p.Payload) != "own" {
		t.Errorf("the other client got %+v", p)
	}
}

func TestWebSocketPathsAndCookies(t *testing.T) {
	b := serveBroker(t, "listener.ws.plain = 127.0.0.1:0", "listener.ws.own = 127.0.0.1:0", "listener.ws.own.websocket_paths = /ws, /a/b/")
	options := &websocket.DialOptions{Subprotocols: []string{"mqtt"}, HTTPHeader: http.Header{"Cookie": {strings.Repeat("x", 12_000)}}}
	for target, want := range map[string]bool{"plain/mqtt/": true, "plain/ws": false, "own/ws?a=b": true, "own/a/b": true, "own/mqtt": false, "own/": false} {
		name, path, _ := strings.Cut(target, "/")
		c, _, err := websocket.Dial(t.Context(), "ws://"+addressOf(t, b, "listener.ws."+name)+"/"+path, options)
		if (err == nil) != want {
			t.Errorf("%s: %v", target, err)
		}
		if err == nil {
			c.CloseNow()
		}
	}
}
