package embedded_test

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/coder/websocket"
	mqtt "github.com/mochi-mqtt/server/v2"
	"github.com/mochi-mqtt/server/v2/listeners"
	"github.com/mochi-mqtt/server/v2/packets"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/kit/certtest"
	"github.com/mqadmin/mqadmin/internal/test/kit/mqtttest"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// greet sends CONNECT on a connection.
func greet(t *testing.T, nc net.Conn, id string) *mqtttest.Conn {
	t.Helper()
	t.Cleanup(func() { nc.Close() })
	c := mqtttest.New(nc, packet.V5)
	c.Timeout = poll.Patience
	_ = c.Send(hello(packet.V5, id)) // the broker may have closed the connection
	return c
}

func TestMochiListenersHaveOurLimits(t *testing.T) {
	tcp, web, path := freeAddress(t), freeAddress(t), filepath.Join(t.TempDir(), "s")
	o := quiet()
	o.Listeners = []listeners.Config{{Type: "tcp", ID: "t", Address: tcp}, {Type: "ws", ID: "w", Address: web}, {Type: "unix", ID: "u", Address: path}}
	s := newServer(t, o, "listener.max_connections = 1")
	must(t, errors.Join(s.AddHook(allow(), nil), s.Serve()))
	for id, dial := range map[string]func() (net.Conn, error){
		"t": func() (net.Conn, error) { return net.Dial("tcp", tcp) },
		"u": func() (net.Conn, error) { return net.Dial("unix", path) },
		"w": func() (net.Conn, error) {
			ws, _, err := websocket.Dial(t.Context(), "ws://"+web, &websocket.DialOptions{Subprotocols: []string{"mqtt"}}) //nolint:bodyclose // the library does that
			if err != nil {
				return nil, err
			}
			return websocket.NetConn(t.Context(), ws, websocket.MessageBinary), nil
		},
		"pipe": func() (net.Conn, error) {
			near, far := net.Pipe()
			go func() { _ = s.EstablishConnection("pipe", far) }()
			return near, nil
		},
	} {
		connect := func() (c *mqtttest.Conn) {
			poll.UntilNil(t, "listener "+id, func() error { // mochi's WebSocket listener opens its socket in the background
				nc, err := dial()
				if err == nil {
					c = greet(t, nc, id)
				}
				return err
			})
			return c
		}
		c := connect()
		expect(t, c, "CONNACK 0x0")
		must(t, errors.Join(c.Subscribe(id, 0), c.Send(pub(id, 0, 0))))
		expect(t, c, id+"=x")
		expect(t, connect(), "CONNACK 0x9f")
		if cl, ok := s.Clients.Get(id); !ok || cl.Net.Listener != id {
			t.Errorf("client %s is %+v", id, cl)
		}
	}
	conn, err := s.Admin()
	must(t, err)
	list, err := pb.NewListenerServiceClient(conn).ShowListeners(t.Context(), &pb.ShowListenersRequest{})
	must(t, err)
	var shown []string
	for _, l := range list.GetListeners() {
		shown = append(shown, fmt.Sprintf("%s %s %s:%d %d/%d", l.GetName(), l.GetType(), l.GetAddress(), l.GetPort(), l.GetActiveConns(), l.GetMaxConns()))
	}
	for _, want := range []string{
		"listener.tcp.t mqtt " + tcp + " 1/1",
		"listener.ws.w mqttws " + web + " 1/1",
		"listener.tcp.u mqtt local:" + path + ":0 1/1",
		"listener.tcp.embedded mqtt :0 1/1",
	} {
		if !slices.Contains(shown, want) {
			t.Errorf("listener show lacks %s: %q", want, shown)
		}
	}
}

func TestOperatorStopsAndCordonsAMochiListener(t *testing.T) {
	s := newServer(t, quiet())
	address := serve(t, s, allow())
	host, port, _ := net.SplitHostPort(address)
	c := join(t, address, hello(packet.V5, "c"))
	for _, step := range []struct{ command, want string }{
		{"node cordon", "closed"},
		{"node uncordon", "CONNACK 0x0"},
		{"listener stop address=" + host + " port=" + port + " --kill_sessions --yes", "closed"},
		{"listener restart address=" + host + " port=" + port, "CONNACK 0x0"},
	} {
		runMqadmin(t, s, strings.Fields(step.command)...)
		if got := tryJoin(t, address, hello(packet.V5, "other")); got != step.want {
			t.Errorf("after %s: %s", step.command, got)
		}
	}
	expect(t, c, "DISCONNECT 0x98", "closed")
}

func TestHookSeesTLSAndStopsIdleClients(t *testing.T) {
	ca := certtest.NewCA()
	identity, device := ca.Issue("server", certtest.Hosts("127.0.0.1")), ca.Issue("device-7")
	certFile, keyFile := identity.Files(t)
	addresses := map[string]string{"tcp-own": freeAddress(t), "tls-own": freeAddress(t), "tls-mochi": freeAddress(t)}
	s := newServer(t, quiet(), "listener.tcp.a = "+addresses["tcp-own"], "listener.ssl.a = "+addresses["tls-own"], "listener.ssl.a.certfile = "+certFile,
		"listener.ssl.a.keyfile = "+keyFile, "listener.ssl.a.cafile = "+ca.File(t), "listener.ssl.a.require_certificate = on")
	must(t, s.AddListener(listeners.NewTCP(listeners.Config{ID: "tls", Address: addresses["tls-mochi"], TLSConfig: &tls.Config{
		Certificates: []tls.Certificate{identity.TLS()}, ClientCAs: ca.Pool(), ClientAuth: tls.RequireAndVerifyClientCert,
	}})))
	var calls journal
	addresses["tcp-mochi"] = serve(t, s, &funcs{
		authenticate: func(cl *mqtt.Client, _ packets.Packet) bool {
			c, ok := cl.Net.Conn.(*tls.Conn)
			return strings.HasPrefix(cl.ID, "tcp") || ok && c.ConnectionState().PeerCertificates[0].Subject.CommonName == "device-7"
		},
		disconnect: func(cl *mqtt.Client, err error) { calls.add(cl.ID, err) },
	})
	for id, address := range addresses {
		nc, err := net.Dial("tcp", address)
		must(t, err)
		if strings.HasPrefix(id, "tls") {
			nc = tls.Client(nc, &tls.Config{ServerName: "127.0.0.1", RootCAs: ca.Pool(), Certificates: []tls.Certificate{device.TLS()}})
		}
		c := greet(t, nc, id)
		expect(t, c, "CONNACK 0x0")
		must(t, c.Send(&packet.Pingreq{}))
		expect(t, c, "Pingresp")
		cl, _ := s.Clients.Get(id)
		cl.Stop(errors.New("kicked"))
		calls.await(t, id+" kicked")
	}
}
