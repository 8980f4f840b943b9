package embedded_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	mqtt "github.com/mochi-mqtt/server/v2"
	"github.com/mochi-mqtt/server/v2/hooks/auth"
	"github.com/mochi-mqtt/server/v2/listeners"
	"github.com/mochi-mqtt/server/v2/packets"
	"go.uber.org/goleak"

	"github.com/mqadmin/mqadmin/api/embedded"
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/api/worker"
	"github.com/mqadmin/mqadmin/internal/cli"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/kit/mqtttest"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// runMqadmin runs a command over the admin socket of s, and returns its output.
func runMqadmin(t *testing.T, s *embedded.Server, args ...string) string {
	t.Helper()
	socket, _ := sockets.Load(s)
	out, err := callMqadmin(t, socket.(string), args...)
	must(t, err)
	return out
}

func callMqadmin(t *testing.T, socket string, args ...string) (string, error) {
	var out bytes.Buffer
	sys := cli.Process()
	sys.In, sys.Out, sys.Err = strings.NewReader(""), &out, &out
	sys.InTTY, sys.OutTTY, sys.ErrTTY = false, false, false
	if cli.Run(t.Context(), append([]string{"mqadmin", "--socket", socket}, args...), sys) != 0 {
		return "", errors.New(strings.Join(args, " ") + ": " + out.String())
	}
	return out.String(), nil
}

func serveHTTP(t *testing.T, handler http.HandlerFunc) (url string) {
	web := httptest.NewServer(handler)
	t.Cleanup(web.Close)
	return web.URL
}

func requestStatus(t *testing.T, method, url, body string) int {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	must(t, err)
	response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(r)
	must(t, err)
	defer response.Body.Close()
	return response.StatusCode
}

func TestStartFailsAndNamesTheCause(t *testing.T) {
	for want, prepare := range map[string]func(*embedded.Server){
		"OnPacketEncode":                func(s *embedded.Server) { _ = s.AddHook(new(providesAll), nil) },
		"OnQosPublish":                  func(s *embedded.Server) { s.Options.Hooks = []mqtt.HookLoadConfig{{Hook: new(providesAll)}} },
		"initializing hook auth-ledger": func(s *embedded.Server) { _ = s.AddHook(new(auth.Hook), "not its options") },
		"Capabilities.MaximumQos":       func(s *embedded.Server) { s.Options.Capabilities.MaximumQos = 1 },
		"Capabilities.RetainAvailable":  func(s *embedded.Server) { s.Options.Capabilities.RetainAvailable = 0 },
		`"udp"`:                         func(s *embedded.Server) { s.Options.Listeners = []listeners.Config{{Type: "udp"}} },
	} {
		s := newServer(t, quiet())
		prepare(s)
		if err := s.Serve(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %s", err, want)
		}
	}
	if err := newServer(t, quiet(), "max_mesage_size = 1").Serve(); err == nil || !strings.Contains(err.Error(), "max_mesage_size") {
		t.Errorf("a misspelled setting: %v", err)
	}
}

func TestCapabilitiesApply(t *testing.T) {
	o := quiet()
	c := o.Capabilities
	c.MaximumClients, c.MaximumMessageExpiryInterval, c.MinimumProtocolVersion = 1, 1000, packet.V311
	c.MaximumPacketSize, c.ReceiveMaximum, c.TopicAliasMaximum = 100, 7, 3
	c.MaximumSessionExpiryInterval, c.MaximumClientWritesPending, c.MaximumInflight, o.SysTopicResendInterval = 60, 16384, 100, 5
	s := newServer(t, o)
	address := serve(t, s, allow(), &funcs{connect: func(cl *mqtt.Client, _ packets.Packet) error {
		if cl.ID == "excess" {
			t.Error("a client beyond MaximumClients has reached a hook")
		}
		return nil
	}})
	if got := tryJoin(t, address, hello(packet.V31, "old")); got != "CONNACK 0x84" {
		t.Errorf("MQTT 3.1: %s", got)
	}
	p := hello(packet.V5, "first")
	p.SessionExpiry, p.HasSessionExpiry = 600, true
	first, ack, err := mqtttest.Join(t.Context(), address, p)
	must(t, err)
	defer first.Close()
	if ack.ReceiveMaximum != 7 || ack.TopicAliasMaximum != 3 || ack.SessionExpiry != 60 || ack.MaximumPacketSize != 102 {
		t.Errorf("%+v", ack)
	}
	if got := tryJoin(t, address, hello(packet.V5, "excess")); got != "CONNACK 0x89" {
		t.Errorf("beyond MaximumClients: %s", got)
	}
	must(t, first.Subscribe("a", 0))
	must(t, errors.Join(first.Send(pub("a", 0, 0), &packet.Publish{Topic: "a", Expiry: 5000, HasExpiry: true}), s.Publish("a", nil, false, 0)))
	for range 3 {
		m, err := mqtttest.Expect[*packet.Publish](first)
		if must(t, err); !m.HasExpiry || m.Expiry > 1000 {
			t.Errorf("%+v", m)
		}
	}
	first.Close()
	poll.Until(t, "room for a client", func() bool { return tryJoin(t, address, hello(packet.V5, "second")) == "CONNACK 0x0" })
}

func TestHostIsLeftAlone(t *testing.T) {
	defer goleak.VerifyNone(t, goleak.IgnoreCurrent())
	temporary := t.TempDir()
	t.Setenv("TMPDIR", temporary)
	defer debug.SetGCPercent(debug.SetGCPercent(77))
	limit, web := debug.SetMemoryLimit(-1), freeAddress(t)
	s := embedded.New(quiet(), "listener.http.a = "+web)
	address := serve(t, s)
	if got := tryJoin(t, address, hello(packet.V5, "a")); got == "CONNACK 0x0" {
		t.Error("a server without hooks has accepted a client")
	}
	must(t, errors.Join(s.AddHook(allow(), nil), s.Subscribe("a", 1, new(journal).handle)))
	c := join(t, address, hello(packet.V5, "a"))
	conn, err := s.Admin()
	must(t, err)
	poll.Until(t, "a measurement of the memory", func() bool {
		runtime.GC()
		status, _ := pb.NewNodeServiceClient(conn).GetNodeStatus(t.Context(), &pb.GetNodeStatusRequest{})
		return status.GetMemory().GetUsed() > 0
	})
	if percent := debug.SetGCPercent(77); percent != 77 || debug.SetMemoryLimit(-1) != limit {
		t.Errorf("GOGC is %d, and the memory limit %d", percent, debug.SetMemoryLimit(-1))
	}
	must(t, errors.Join(s.Close(), s.Close()))
	expect(t, c, "DISCONNECT 0x8b")
	if left, _ := os.ReadDir(temporary); len(left) > 0 {
		t.Errorf("Close has left %v", left)
	}
	if err := s.Publish("a", nil, false, 0); !errors.Is(err, embedded.ErrClosed) {
		t.Errorf("Publish after Close: %v", err)
	}
}

// Programs call Serve on a goroutine, and exit at its error.
func TestCloseMayInterruptServe(t *testing.T) {
	s := newServer(t, quiet(), "cluster.seeds = "+freeAddress(t))
	must(t, s.AddListener(listeners.NewTCP(listeners.Config{ID: "t", Address: "127.0.0.1:0"})))
	result := make(chan error)
	go func() { result <- s.Serve() }()
	socket, _ := sockets.Load(s)
	poll.UntilNil(t, "the node looks for its cluster", func() error { _, err := os.Stat(socket.(string)); return err })
	must(t, errors.Join(s.Close(), <-result))
}

func TestDataDirOutlivesTheServer(t *testing.T) {
	setting := "data_dir = " + filepath.Join(t.TempDir(), "data")
	first := newServer(t, quiet(), setting)
	must(t, first.Publish("a", []byte("kept"), true, 1))
	second := embedded.New(quiet(), setting)
	if err := second.Serve(); err == nil || second.Close() == nil {
		t.Errorf("two nodes share a directory: %v", err)
	}
	runMqadmin(t, first, "node", "stop", "--yes")
	<-first.Done()
	var got journal
	must(t, newServer(t, quiet(), setting).Subscribe("a", 1, got.handle))
	got.await(t, "a=kept")
}

func TestInjectPacketKeepsPropertiesAndRefusesInvalidOnes(t *testing.T) {
	s := newServer(t, quiet())
	got := make(chan packets.Packet, 1)
	must(t, s.Subscribe("a", 1, func(_ *mqtt.Client, _ packets.Subscription, pk packets.Packet) { got <- pk }))
	cl := s.NewClient(nil, "local", "app", true)
	pk := packets.Packet{FixedHeader: packets.FixedHeader{Type: packets.Publish}, TopicName: "a"}
	pk.Properties = packets.Properties{ResponseTopic: "r", CorrelationData: []byte("1"), User: []packets.UserProperty{{Key: "k", Val: "v"}}}
	must(t, s.InjectPacket(cl, pk))
	if p := (<-got).Properties; p.ResponseTopic != "r" || string(p.CorrelationData) != "1" || !slices.Equal(p.User, pk.Properties.User) {
		t.Errorf("%+v", p)
	}
	invalid := pk
	invalid.Properties.ContentType = "\xff"
	for i, err := range []error{
		s.InjectPacket(cl, invalid), s.InjectPacket(s.NewClient(nil, "local", "app", false), pk), s.InjectPacket(cl, packets.Packet{}),
		s.Publish("a/#", nil, false, 0), s.Publish("a", nil, false, 3), s.Publish("", nil, false, 0),
	} {
		if err == nil {
			t.Errorf("call %d has succeeded", i)
		}
	}
}

func TestMessageCostsFewAllocations(t *testing.T) {
	if isRaceDetected() {
		t.Skip("the race detector makes pools drop their content")
	}
	const burst, bursts = 200, 50
	for _, c := range []struct {
		name  string
		hook  mqtt.Hook
		limit float64
	}{
		{"AllowHook", allow(), 0.5},
		{"all hooks", &funcs{
			authenticate: admitAll, acl: func(*mqtt.Client, string, bool) bool { return true },
			publish:   func(_ *mqtt.Client, pk packets.Packet) (packets.Packet, error) { return pk, nil },
			published: func(*mqtt.Client, packets.Packet) {},
		}, 3},
	} {
		s := newServer(t, quiet())
		address := serve(t, s, c.hook)
		sub, p := join(t, address, hello(packet.V311, "sub")), join(t, address, hello(packet.V311, "pub"))
		must(t, sub.Subscribe("a/b", 0))
		data := slices.Repeat(mqtttest.Encode(packet.V311, &packet.Publish{Topic: "a/b", Payload: make([]byte, 100)}), burst)
		back := make([]byte, len(data))
		perMessage := testing.AllocsPerRun(bursts, func() {
			_, err := p.Write(data)
			must(t, err)
			_, err = io.ReadFull(sub.Conn, back)
			must(t, err)
		}) / burst
		if t.Logf("%s: %.2f allocations", c.name, perMessage); perMessage > c.limit {
			t.Errorf("the limit is %v", c.limit)
		}
		must(t, s.Close())
	}
}

func isRaceDetected() bool {
	info, _ := debug.ReadBuildInfo()
	return slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}

func TestWorkerEndsWithItsServer(t *testing.T) {
	s := newServer(t, quiet())
	serve(t, s, allow())
	runMqadmin(t, s, "group", "add", "name=billing", "topic=jobs")
	runMqadmin(t, s, "pub", "topic=jobs", "message=1", "--qos", "1")
	conn, err := s.Admin()
	must(t, err)
	worked, ended := make(chan struct{}), make(chan error)
	go func() {
		ended <- worker.Run(t.Context(), worker.Config{Conn: conn, Group: "billing"}, func(context.Context, *worker.Job) error {
			close(worked)
			return nil
		})
	}()
	<-worked
	must(t, s.Close())
	if err := <-ended; !errors.Is(err, embedded.ErrClosed) {
		t.Errorf("Run returned %v", err)
	}
}
