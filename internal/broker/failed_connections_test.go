package broker

import (
	"crypto/tls"
	"io"
	"math"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/event"
	"github.com/mqadmin/mqadmin/internal/test/kit/certtest"
	"github.com/mqadmin/mqadmin/internal/test/kit/mqtttest"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

func TestConnectionThatEndsBeforeConnectIsAnEvent(t *testing.T) {
	cert, key := certtest.SelfSigned("broker").Files(t)
	b := serveBroker(t, "listener.ssl.certfile = "+cert, "listener.ssl.keyfile = "+key, "listener.wss.certfile = "+cert, "listener.wss.keyfile = "+key,
		"listener.ssl.default = 127.0.0.1:0", "listener.ws.default = 127.0.0.1:0", "listener.wss.default = 127.0.0.1:0", "listener.http.default = 127.0.0.1:0")
	send := func(data string) func(net.Conn) {
		return func(c net.Conn) {
			_, _ = io.WriteString(c, data)
			_, _ = io.Copy(io.Discard, c) // until the broker closes the connection
		}
	}
	shakeHands := func(config *tls.Config) func(net.Conn) {
		return func(c net.Conn) { _ = tls.Client(c, config).HandshakeContext(t.Context()) }
	}
	var (
		speakMQTT = send(string(mqtttest.Encode(4, &packet.Connect{Version: 4, ClientID: "oven"})))
		speakHTTP = send("GET /mqtt HTTP/1.1\r\n\r\n")
		distrust  = shakeHands(&tls.Config{ServerName: "broker"})
		trust     = shakeHands(&tls.Config{InsecureSkipVerify: true})
		leave     = func(net.Conn) {}
	)
	for _, c := range []struct {
		listener string
		act      func(net.Conn)
		want     string
	}{
		{"ssl", distrust, "rejected the broker's certificate"},
		{"wss", distrust, "rejected the broker's certificate"},
		{"ssl", trust, "the broker's name or address in the certificate"},
		{"ssl", speakMQTT, "MQTT without TLS"},
		{"wss", speakHTTP, "WebSocket without TLS"},
		{"ssl", leave, "without sending anything"},
		{"tcp", trust, "speaks TLS"},
		{"tcp", speakHTTP, "speaks HTTP or WebSocket"},
		{"tcp", send("PROXY TCP4 127.0.0.1 127.0.0.1 5 6\r\n"), "proxy_protocol is off"},
		{"tcp", leave, "before CONNECT"},
		{"ws", speakMQTT, "speaks plain MQTT"},
		{"ws", trust, "speaks TLS"},
		{"http", speakMQTT, "speaks plain MQTT"},
	} {
		conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", addressOf(t, b, "listener."+c.listener+".default"))
		if err != nil {
			t.Fatal(err)
		}
		peer := netip.MustParseAddrPort(conn.LocalAddr().String())
		c.act(conn)
		conn.Close()
		poll.Until(t, "an event on "+c.listener+" that says "+c.want, func() bool {
			events, _, _ := b.events.Read(0, math.MaxUint64)
			return slices.ContainsFunc(events, func(e event.Event) bool { return e.Peer == peer && strings.Contains(e.Reason, c.want) })
		})
	}
	if out, _ := runAdmin(t, b, "", "events", "type=connection_failed"); !strings.Contains(out, "rejected the broker's certificate") {
		t.Errorf("mqadmin events prints %s", out)
	}
}
