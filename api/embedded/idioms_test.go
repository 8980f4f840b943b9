package embedded_test

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	mqtt "github.com/mochi-mqtt/server/v2"
	"github.com/mochi-mqtt/server/v2/listeners"
	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/mqadmin/mqadmin/api/embedded"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/kit/mqtttest"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// onBothBrokers runs a test on mochi too, which shows that its expectations are those of a ported program.
func onBothBrokers(t *testing.T, test func(*testing.T, server)) {
	for name, s := range map[string]server{"mochi": mqtt.New(quiet()), "ours": embedded.New(quiet())} {
		t.Run(name, func(t *testing.T) {
			defer closeServer(t, s)
			test(t, s)
		})
	}
}

// packetHook records and changes single packets.
type packetHook struct {
	mqtt.HookBase
	journal
}

func (*packetHook) Provides(method byte) bool {
	return slices.Contains([]byte{mqtt.OnPacketRead, mqtt.OnQosComplete, mqtt.OnWillSent}, method)
}

func (h *packetHook) OnPacketRead(cl *mqtt.Client, pk packets.Packet) (packets.Packet, error) {
	h.add("read", cl.ID, packets.PacketNames[pk.FixedHeader.Type])
	switch {
	case pk.Connect.ClientIdentifier == "old":
		pk.Connect.ClientIdentifier = "new"
	case pk.TopicName == "old":
		pk.TopicName = "a"
	case pk.TopicName == "a": // in place, like the filter below
		pk.Payload[0] = 'y'
	case len(pk.Filters) > 0:
		pk.Filters[0].Filter = "a"
	case pk.TopicName == "forbidden":
		return pk, packets.ErrRejectPacket
	}
	return pk, nil
}

func (h *packetHook) OnQosComplete(cl *mqtt.Client, pk packets.Packet) {
	h.add("complete", cl.ID, packets.PacketNames[pk.FixedHeader.Type])
}

func (h *packetHook) OnWillSent(cl *mqtt.Client, pk packets.Packet) {
	h.add("will", cl.ID, pk.TopicName, string(pk.Payload))
}

func TestHooksFollowPacketsExchangesAndWills(t *testing.T) {
	for _, version := range []byte{packet.V311, packet.V5} {
		onBothBrokers(t, func(t *testing.T, s server) {
			h := new(packetHook)
			address := serve(t, s, allow(), h)
			sub := join(t, address, hello(version, "sub"))
			must(t, errors.Join(sub.Subscribe("old", 1), sub.Send(pub("a", 0, 0))))
			expect(t, sub, "a=y")
			connect := hello(version, "old")
			connect.Will = &packet.Will{Topic: "gone", Payload: []byte("bye")}
			p := join(t, address, connect)
			must(t, p.Send(pub("old", 1, 1)))
			expect(t, p, "PUBACK 1")
			got, err := mqtttest.Expect[*packet.Publish](sub)
			must(t, errors.Join(err, sub.Send(&packet.Ack{Kind: packet.TypePuback, PacketID: got.PacketID}), p.Send(pub("b", 2, 2))))
			expect(t, p, "PUBREC 2")
			must(t, p.Send(&packet.Ack{Kind: packet.TypePubrel, PacketID: 2}))
			expect(t, p, "PUBCOMP 2")
			must(t, p.Send(pub("forbidden", 0, 0)))
			until(p, "closed")
			for _, want := range []string{"read  Connect", "read new Pubrel", "complete new Puback", "complete sub Puback", "complete new Pubrel", "will new gone bye"} {
				h.await(t, want)
			}
		})
	}
}

func TestHookChangesTheWillAndSeesAnAssignedID(t *testing.T) {
	onBothBrokers(t, func(t *testing.T, s server) {
		var got journal
		address := serve(t, s, allow(), &funcs{connect: func(cl *mqtt.Client, pk packets.Packet) error {
			got.add(fmt.Sprintf("%q %v", pk.Connect.ClientIdentifier, cl.ID == cl.Properties.Props.AssignedClientID))
			cl.Properties.Will = mqtt.Will{Flag: 1, TopicName: "gone", Payload: []byte("bye")}
			return nil
		}})
		must(t, s.Subscribe("gone", 1, got.handle))
		join(t, address, hello(packet.V5, "")).Close()
		got.await(t, `"" true`)
		got.await(t, "gone=bye")
	})
}

func TestSharePrefixMayBeInCapitals(t *testing.T) {
	onBothBrokers(t, func(t *testing.T, s server) {
		c := join(t, serve(t, s, allow()), hello(packet.V311, "worker"))
		must(t, errors.Join(c.Subscribe("$SHARE/g/jobs", 0), s.Publish("jobs", []byte("1"), false, 0)))
		expect(t, c, "jobs=1")
	})
}

func TestHookSetsTheExpiry(t *testing.T) {
	onBothBrokers(t, func(t *testing.T, s server) {
		address := serve(t, s, allow(), &funcs{publish: func(_ *mqtt.Client, pk packets.Packet) (packets.Packet, error) {
			pk.Expiry = time.Now().Unix() + 1000
			return pk, nil
		}})
		c := join(t, address, hello(packet.V5, "c"))
		must(t, errors.Join(c.Subscribe("a", 0), c.Send(pub("a", 0, 0))))
		got, err := mqtttest.Expect[*packet.Publish](c)
		if must(t, err); got.Expiry < 900 || got.Expiry > 1000 {
			t.Errorf("the message expires in %d seconds", got.Expiry)
		}
	})
}

func TestFormerConnectionEndsBeforeTheNewOneIsEstablished(t *testing.T) {
	var got journal
	address := serve(t, newServer(t, quiet()), allow(), &funcs{
		established: func(*mqtt.Client) { got.add("online") },
		disconnect:  func(cl *mqtt.Client, _ error) { got.add("offline", cl.IsTakenOver()) },
	})
	want := []string{"online"}
	join(t, address, hello(packet.V5, "device"))
	for range 20 {
		poll.Until(t, "the hooks", func() bool { return len(got.list("")) == len(want) })
		join(t, address, hello(packet.V5, "device"))
		want = append(want, "offline true", "online")
	}
	poll.Until(t, "the hooks", func() bool { return len(got.list("")) == len(want) })
	if !slices.Equal(got.list(""), want) {
		t.Errorf("got %q", got.list(""))
	}
}

func TestChangeWithoutEffectRefusesTheClient(t *testing.T) {
	address := serve(t, newServer(t, quiet()), allow(), &funcs{
		connect: func(cl *mqtt.Client, _ packets.Packet) error {
			cl.Properties.Clean = cl.ID != "early"
			return nil
		},
		established: func(cl *mqtt.Client) { cl.State.Keepalive++ },
	})
	if got := tryJoin(t, address, hello(packet.V5, "early")); got != "CONNACK 0x83" {
		t.Errorf("got %s", got)
	}
	until(join(t, address, hello(packet.V5, "late")), "closed")
}

// subscriber subscribes in its Init.
type subscriber struct {
	mqtt.HookBase
	journal
	server *embedded.Server
}

func (h *subscriber) Init(any) error { return h.server.Subscribe("a", 1, h.handle) }

func TestHookOfTheOptionsMaySubscribe(t *testing.T) {
	h, o := new(subscriber), quiet()
	o.Hooks = []mqtt.HookLoadConfig{{Hook: h}, {Hook: allow()}}
	h.server = newServer(t, o)
	must(t, join(t, serve(t, h.server), hello(packet.V5, "c")).Send(&packet.Publish{Topic: "a", Properties: &message.Properties{ContentType: "x"}}))
	h.await(t, "a=")
}

func TestServeNamesAListenerWhosePortIsTaken(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer taken.Close()
	s := newServer(t, quiet())
	must(t, s.AddListener(listeners.NewWebsocket(listeners.Config{ID: "browsers", Address: taken.Addr().String()})))
	if err := s.Serve(); err == nil || !strings.Contains(err.Error(), "browsers") {
		t.Errorf("Serve returned %v", err)
	}
}

func TestAcknowledgementWaitsForOnPublished(t *testing.T) {
	for qos, ack := range map[byte]string{1: "PUBACK 1", 2: "PUBREC 1"} {
		entered, release := make(chan struct{}), make(chan struct{})
		s := newServer(t, quiet())
		address := serve(t, s, allow(), &funcs{published: func(cl *mqtt.Client, _ packets.Packet) {
			if cl.ID == "c" {
				close(entered)
				<-release
			}
		}})
		c := join(t, address, durable("c"))
		must(t, errors.Join(c.Subscribe("marker", 0), c.Send(pub("a", qos, 1))))
		<-entered
		must(t, s.Publish("marker", nil, false, 0))
		expect(t, c, "marker=")
		close(release)
		expect(t, c, ack)
	}
}
