package embedded_test

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"

	mqtt "github.com/mochi-mqtt/server/v2"
	"github.com/mochi-mqtt/server/v2/hooks/debug"
	"github.com/mochi-mqtt/server/v2/packets"
	"github.com/mochi-mqtt/server/v2/system"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/kit/mqtttest"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// This file tests the parts of mochi that programs use to observe their server.

func TestDebugHookLogsBothDirections(t *testing.T) {
	var log journal
	address := serve(t, newServer(t, logTo(&log)), new(debug.Hook), allow())
	must(t, join(t, address, hello(packet.V5, "c")).Subscribe("a", 1))
	for _, text := range []string{"CONNACK >> c", "SUBSCRIBE << c", "SUBACK >> c", "OnRetainMessage"} {
		log.awaitText(t, text)
	}
}

func TestCompatibilitiesObscureARefusalAndNameThePassiveDisconnect(t *testing.T) {
	var log journal
	o := logTo(&log)
	o.Capabilities.Compatibilities = mqtt.Compatibilities{ObscureNotAuthorized: true, PassiveClientDisconnect: true, NoInheritedPropertiesOnAck: true}
	c := join(t, serve(t, newServer(t, o), new(recorder)), hello(packet.V5, "c"))
	must(t, c.Send(&packet.Subscribe{PacketID: 1, Subscriptions: []message.Subscription{{Filter: "secret"}, {Filter: "a", QoS: 1}}}))
	expect(t, c, "SUBACK 0x8001")
	log.awaitText(t, "PassiveClientDisconnect")
}

// infoRecorder records OnSysInfoTick.
type infoRecorder struct {
	mqtt.HookBase
	journal
}

func (*infoRecorder) Provides(method byte) bool { return method == mqtt.OnSysInfoTick }

func (h *infoRecorder) OnSysInfoTick(i *system.Info) {
	h.add("clients", i.ClientsConnected, i.ClientsDisconnected, i.ClientsTotal, i.ClientsMaximum, "packets", i.PacketsReceived, i.PacketsSent,
		"messages", i.MessagesReceived, i.MessagesSent, i.Inflight, "tables", i.Subscriptions, i.Retained,
		i.BytesReceived > 0 && i.BytesSent > 0 && i.MemoryAlloc > 0 && i.Threads > 0 && i.Uptime > 0)
}

func TestInfoCountsTheWorkOfTheNode(t *testing.T) {
	s, h := newServer(t, quiet()), new(infoRecorder)
	address := serve(t, s, allow(), h)
	offline, c := join(t, address, durable("offline")), join(t, address, hello(packet.V311, "c"))
	if got := s.Info.Clone().ClientsConnected; got != 2 {
		t.Errorf("%d clients are connected", got)
	}
	must(t, errors.Join(offline.Subscribe("a", 1), c.Subscribe("a", 0), offline.Send(&packet.Disconnect{})))
	h.await(t, "clients 1 1")
	must(t, s.Publish("a", []byte("x"), true, 1))
	expect(t, c, "a=x")
	h.await(t, "clients 1 1 2 2 packets 6 5 messages 1 1 1 tables 2 1 true")
}

func TestEstablishConnectionReturnsTheCauseOfTheEnd(t *testing.T) {
	onBothBrokers(t, func(t *testing.T, s server) {
		h := new(recorder)
		serve(t, s, h)
		for id, want := range map[string]error{"polite": nil, "lost": io.EOF, "stranger": packets.ErrBadUsernameOrPassword} {
			near, far := net.Pipe()
			result := make(chan error)
			go func() { result <- s.EstablishConnection("pipe", far) }()
			_, err := near.Write(mqtttest.Encode(packet.V5, hello(packet.V5, id)))
			must(t, err)
			_, err = near.Read(make([]byte, 1024))
			must(t, err)
			if want == nil {
				_, err = near.Write(mqtttest.Encode(packet.V5, &packet.Disconnect{}))
				must(t, err)
			} else if id == "lost" {
				h.await(t, "lost OnSessionEstablished")
				near.Close()
			}
			if got := <-result; !errors.Is(got, want) {
				t.Errorf("%s: got %v, want %v", id, got, want)
			}
			near.Close()
		}
	})
}

func TestSilentClientEndsAtTheDeadlineOfItsListenerOrOfTheNode(t *testing.T) {
	for timeout, deadline := range map[string]time.Time{"3600000": time.Unix(1, 0), "10": {}} {
		s := newServer(t, quiet(), "mqtt_connect_timeout = "+timeout)
		near, far := net.Pipe()
		must(t, far.SetReadDeadline(deadline))
		giveUp := time.AfterFunc(poll.Patience, func() { near.Close() })
		if err := s.EstablishConnection("pipe", far); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("with a timeout of %s ms: %v", timeout, err)
		}
		giveUp.Stop()
	}
}
