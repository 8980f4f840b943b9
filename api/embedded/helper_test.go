package embedded_test

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	mqtt "github.com/mochi-mqtt/server/v2"
	"github.com/mochi-mqtt/server/v2/hooks/auth"
	"github.com/mochi-mqtt/server/v2/listeners"
	"github.com/mochi-mqtt/server/v2/packets"
	"go.uber.org/goleak"

	"github.com/mqadmin/mqadmin/api/embedded"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
	"github.com/mqadmin/mqadmin/internal/test/kit/mqtttest"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// roleVariable makes the test program a broker; see runRole.
const roleVariable = "EMBEDDED_TEST_ROLE"

func TestMain(m *testing.M) {
	if role := os.Getenv(roleVariable); role != "" {
		runRole(role)
	}
	const argon2 = "golang.org/x/crypto/argon2." // a start that fails does not wait for the key of the cookie
	goleak.VerifyTestMain(machine.Isolate(m), goleak.IgnoreAnyFunction(argon2+"deriveKey"), goleak.IgnoreAnyFunction(argon2+"processBlocks.func1"))
}

// server has the methods that both brokers have.
type server interface {
	AddHook(mqtt.Hook, any) error
	AddHooksFromConfig([]mqtt.HookLoadConfig) error
	AddListener(listeners.Listener) error
	AddListenersFromConfig([]listeners.Config) error
	Serve() error
	Close() error
	Publish(string, []byte, bool, byte) error
	InjectPacket(*mqtt.Client, packets.Packet) error
	Subscribe(string, int, mqtt.InlineSubFn) error
	Unsubscribe(string, int) error
	EstablishConnection(string, net.Conn) error
	DisconnectClient(*mqtt.Client, packets.Code) error
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func quiet() *mqtt.Options {
	return &mqtt.Options{InlineClient: true, Logger: slog.New(slog.DiscardHandler), Capabilities: mqtt.NewDefaultServerCapabilities()}
}

// sockets has the admin socket of each result of newServer.
var sockets sync.Map

func newServer(t testing.TB, o *mqtt.Options, settings ...string) *embedded.Server {
	socket := filepath.Join(t.TempDir(), "a")
	s := embedded.New(o, append(settings, "admin.socket = "+socket)...)
	sockets.Store(s, socket)
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Errorf("Close: %v", err)
		}
	})
	return s
}

// serve adds the hooks and a TCP listener, and returns its address.
func serve(t testing.TB, s server, hooks ...mqtt.Hook) string {
	t.Helper()
	for _, h := range hooks {
		must(t, s.AddHook(h, nil))
	}
	l := listeners.NewTCP(listeners.Config{ID: "t1", Address: "127.0.0.1:0"})
	must(t, errors.Join(s.AddListener(l), s.Serve()))
	return l.Address()
}

func allow() mqtt.Hook { return new(auth.AllowHook) }

func freeAddress(t testing.TB) string {
	t.Helper()
	address, err := machine.FreeAddress()
	must(t, err)
	return address
}

func hello(version byte, id string) *packet.Connect {
	return &packet.Connect{
		Version: version, ClientID: id, CleanStart: true, KeepAlive: 600, Username: id,
		HasUsername: true, ReceiveMaximum: 1000, RequestProblem: true,
	}
}

func durable(id string) *packet.Connect {
	p := hello(packet.V311, id)
	p.CleanStart = false
	return p
}

func join(t testing.TB, address string, p *packet.Connect) *mqtttest.Conn {
	t.Helper()
	c, _, err := mqtttest.Join(t.Context(), address, p)
	must(t, err)
	c.Timeout = poll.Patience
	t.Cleanup(func() { c.Close() })
	return c
}

// tryJoin describes the answer to a CONNECT, and closes the connection.
func tryJoin(t testing.TB, address string, p *packet.Connect) string {
	t.Helper()
	c, err := mqtttest.Dial(t.Context(), address)
	must(t, err)
	defer c.Close()
	c.Version, c.Timeout = p.Version, poll.Patience
	_ = c.Send(p) // a refusal may come first
	return next(c)
}

func pub(topic string, qos byte, id uint16) *packet.Publish {
	return &packet.Publish{Topic: topic, Payload: []byte("x"), QoS: qos, PacketID: id}
}

// next describes the next packet.
func next(c *mqtttest.Conn) string {
	p, err := c.Receive()
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return "timeout"
	} else if err != nil {
		return "closed"
	}
	switch p := p.(type) {
	case *packet.Connack:
		return fmt.Sprintf("CONNACK %#x", byte(p.Reason))
	case *packet.Publish:
		return p.Topic + "=" + string(p.Payload)
	case *packet.Ack:
		if p.Reason.Failed() {
			return fmt.Sprintf("%v %d %#x", p.Kind, p.PacketID, byte(p.Reason))
		}
		return fmt.Sprintf("%v %d", p.Kind, p.PacketID)
	case *packet.Suback:
		return fmt.Sprintf("SUBACK %#x", p.Reasons)
	case *packet.Disconnect:
		return fmt.Sprintf("DISCONNECT %#x", byte(p.Reason))
	}
	return strings.TrimPrefix(fmt.Sprintf("%T", p), "*packet.")
}

// until describes the packets up to last, or up to the end of the connection.
func until(c *mqtttest.Conn, last string) (seen []string) {
	for {
		seen = append(seen, next(c))
		if slices.Contains([]string{last, "closed", "timeout"}, seen[len(seen)-1]) {
			return seen
		}
	}
}

func expect(t testing.TB, c *mqtttest.Conn, want ...string) {
	t.Helper()
	for _, w := range want {
		if got := next(c); got != w {
			t.Fatalf("got %s, want %s of %q", got, w, want)
		}
	}
}

// journal is a list of events from several goroutines.
type journal struct {
	mu    sync.Mutex
	lines []string
}

func (j *journal) add(words ...any) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.lines = append(j.lines, strings.TrimSpace(fmt.Sprintln(words...)))
}

func (j *journal) Write(line []byte) (int, error) {
	j.add(string(line))
	return len(line), nil
}

func (j *journal) list(prefix string) []string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(j.lines), func(s string) bool { return !strings.HasPrefix(s, prefix) })
}

func (j *journal) await(t testing.TB, prefix string) {
	t.Helper()
	poll.UntilNil(t, prefix, func() error {
		if len(j.list(prefix)) == 0 {
			return fmt.Errorf("the events are %q", j.list(""))
		}
		return nil
	})
}

func (j *journal) handle(_ *mqtt.Client, _ packets.Subscription, pk packets.Packet) {
	j.add(pk.TopicName + "=" + string(pk.Payload))
}

// funcs is a hook that provides the methods whose fields are set.
type funcs struct {
	mqtt.HookBase
	connect      func(*mqtt.Client, packets.Packet) error
	authenticate func(*mqtt.Client, packets.Packet) bool
	established  func(*mqtt.Client)
	disconnect   func(*mqtt.Client, error)
	acl          func(*mqtt.Client, string, bool) bool
	subscribe    func(*mqtt.Client, packets.Packet) packets.Packet
	publish      func(*mqtt.Client, packets.Packet) (packets.Packet, error)
	published    func(*mqtt.Client, packets.Packet)
	expired      func(*mqtt.Client)
}

func (h *funcs) Provides(method byte) bool {
	return map[byte]bool{
		mqtt.OnConnect: h.connect != nil, mqtt.OnConnectAuthenticate: h.authenticate != nil, mqtt.OnSessionEstablished: h.established != nil,
		mqtt.OnDisconnect: h.disconnect != nil, mqtt.OnACLCheck: h.acl != nil, mqtt.OnSubscribe: h.subscribe != nil,
		mqtt.OnPublish: h.publish != nil, mqtt.OnPublished: h.published != nil, mqtt.OnClientExpired: h.expired != nil,
	}[method]
}

func (h *funcs) OnConnect(cl *mqtt.Client, pk packets.Packet) error { return h.connect(cl, pk) }

func (h *funcs) OnConnectAuthenticate(cl *mqtt.Client, pk packets.Packet) bool {
	return h.authenticate(cl, pk)
}

func (h *funcs) OnSessionEstablished(cl *mqtt.Client, _ packets.Packet) { h.established(cl) }

func (h *funcs) OnDisconnect(cl *mqtt.Client, err error, _ bool) { h.disconnect(cl, err) }

func (h *funcs) OnACLCheck(cl *mqtt.Client, topic string, write bool) bool {
	return h.acl(cl, topic, write)
}

func (h *funcs) OnSubscribe(cl *mqtt.Client, pk packets.Packet) packets.Packet {
	return h.subscribe(cl, pk)
}

func (h *funcs) OnPublished(cl *mqtt.Client, pk packets.Packet) { h.published(cl, pk) }

func (h *funcs) OnClientExpired(cl *mqtt.Client) { h.expired(cl) }

func (h *funcs) OnPublish(cl *mqtt.Client, pk packets.Packet) (packets.Packet, error) {
	return h.publish(cl, pk)
}

func admitAll(*mqtt.Client, packets.Packet) bool { return true }

// recordPublishes returns a hook that records OnPublish and OnPublished, and applies the rules in the names of topics.
func recordPublishes(j *journal) *funcs {
	return &funcs{
		publish: func(_ *mqtt.Client, pk packets.Packet) (packets.Packet, error) {
			j.add("OnPublish", pk.TopicName)
			return applyTopicRules(pk)
		},
		published: func(_ *mqtt.Client, pk packets.Packet) { j.add("OnPublished", pk.TopicName) },
	}
}

func applyTopicRules(pk packets.Packet) (packets.Packet, error) {
	switch pk.TopicName {
	case "a/ignore":
		return pk, packets.CodeSuccessIgnore
	case "a/reject":
		return pk, packets.ErrRejectPacket
	case "a/quota":
		return pk, packets.ErrQuotaExceeded
	case "a/error":
		return pk, errors.New("the database is down")
	case "a/change":
		pk.TopicName, pk.Payload = "a/changed", []byte("new")
	case "a/invalid":
		pk.TopicName = "a/#"
	}
	return pk, nil
}
