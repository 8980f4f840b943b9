package embedded_test

import (
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	mqtt "github.com/mochi-mqtt/server/v2"
	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// collector keeps the packets that each method of a hook gets for the client c.
type collector struct {
	mqtt.HookBase
	mu      sync.Mutex
	packets map[string][]packets.Packet
}

func (*collector) Provides(method byte) bool {
	return slices.Contains([]byte{
		mqtt.OnConnect, mqtt.OnConnectAuthenticate, mqtt.OnSessionEstablish, mqtt.OnSessionEstablished, mqtt.OnACLCheck,
		mqtt.OnSubscribe, mqtt.OnSubscribed, mqtt.OnUnsubscribe, mqtt.OnUnsubscribed, mqtt.OnPublish, mqtt.OnPublished,
	}, method)
}

func (h *collector) add(method string, pk packets.Packet) packets.Packet {
	h.mu.Lock()
	defer h.mu.Unlock()
	kept := pk
	if pk.Created != 0 { // the two brokers run at different times
		kept.Created, kept.Expiry = 1, max(pk.Expiry-pk.Created, 0)
	}
	h.packets[method] = append(h.packets[method], kept)
	return pk
}

func (h *collector) count(method string) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.packets[method])
}

func (*collector) OnACLCheck(*mqtt.Client, string, bool) bool { return true }
func (h *collector) OnConnect(_ *mqtt.Client, pk packets.Packet) error {
	h.add("OnConnect", pk)
	return nil
}

func (h *collector) OnConnectAuthenticate(_ *mqtt.Client, pk packets.Packet) bool {
	h.add("OnConnectAuthenticate", pk)
	return true
}

func (h *collector) OnSessionEstablish(_ *mqtt.Client, pk packets.Packet) {
	h.add("OnSessionEstablish", pk)
}

func (h *collector) OnSessionEstablished(_ *mqtt.Client, pk packets.Packet) {
	h.add("OnSessionEstablished", pk)
}

func (h *collector) OnSubscribed(_ *mqtt.Client, pk packets.Packet, _ []byte) {
	h.add("OnSubscribed", pk)
}

func (h *collector) OnUnsubscribed(_ *mqtt.Client, pk packets.Packet) { h.add("OnUnsubscribed", pk) }
func (h *collector) OnPublished(_ *mqtt.Client, pk packets.Packet)    { h.add("OnPublished", pk) }

func (h *collector) OnSubscribe(_ *mqtt.Client, pk packets.Packet) packets.Packet {
	return h.add("OnSubscribe", pk)
}

func (h *collector) OnUnsubscribe(_ *mqtt.Client, pk packets.Packet) packets.Packet {
	return h.add("OnUnsubscribe", pk)
}

func (h *collector) OnPublish(_ *mqtt.Client, pk packets.Packet) (packets.Packet, error) {
	return h.add("OnPublish", pk), nil
}

// collectPackets sends packets that have every field of their version, and some that have none.
func collectPackets(t *testing.T, s server, version byte) map[string][]packets.Packet {
	defer closeServer(t, s)
	h := &collector{packets: map[string][]packets.Packet{}}
	connect := hello(version, "c")
	connect.Password, connect.HasPassword, connect.KeepAlive = []byte("secret"), true, 30
	connect.Will = &packet.Will{Topic: "will", Payload: []byte("gone"), QoS: 1, Retain: true}
	subscribe := &packet.Subscribe{PacketID: 1, Subscriptions: []message.Subscription{{Filter: "x/#", QoS: 1}, {Filter: "y", QoS: 2}}}
	unsubscribe := &packet.Unsubscribe{PacketID: 2, Filters: []string{"x/#", "y"}}
	full := &packet.Publish{Topic: "a/full", Payload: make([]byte, 20_000), QoS: 1, PacketID: 3, Retain: true, Dup: true}
	list := []packet.Packet{subscribe, pub("a/plain", 0, 0), full}
	if version == packet.V5 {
		user := []message.UserProperty{{Name: "k", Value: "v"}}
		properties := &message.Properties{
			PayloadFormat: 1, HasFormat: true, ContentType: "text/plain", ResponseTopic: "r", CorrelationData: []byte("id"), HasCorrelation: true, User: user,
		}
		connect.SessionExpiry, connect.HasSessionExpiry, connect.ReceiveMaximum, connect.MaximumPacketSize = 60, true, 10, 1<<20
		connect.TopicAliasMaximum, connect.RequestResponse, connect.RequestProblem, connect.User = 5, true, false, user
		connect.Will.Properties, connect.Will.Delay, connect.Will.Expiry, connect.Will.HasExpiry = properties, 5, 7, true
		subscribe.User, unsubscribe.User = user, user
		subscribe.Subscriptions[0] = message.Subscription{Filter: "x/#", QoS: 1, NoLocal: true, RetainAsPublished: true, RetainHandling: 2, Identifier: 9}
		subscribe.Subscriptions[1].Identifier = 9
		full.Properties, full.Expiry, full.HasExpiry, full.TopicAlias = properties, 50, true, 1
		list = append(list, &packet.Publish{TopicAlias: 1, Payload: []byte("by alias"), Expiry: 5000, HasExpiry: true})
	}
	c := join(t, serve(t, s, h), connect)
	for _, p := range append(list, unsubscribe) {
		must(t, c.Send(p))
	}
	poll.Until(t, "the last calls", func() bool {
		return h.count("OnUnsubscribed") == 1 && h.count("OnPublished") == len(list)-1 && h.count("OnSessionEstablished") == 1
	})
	h.mu.Lock()
	defer h.mu.Unlock()
	collected := h.packets
	h.packets = map[string][]packets.Packet{}
	return collected
}

func TestHooksGetEveryFieldThatMochiFills(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	options := func() *mqtt.Options {
		o := quiet()
		o.Capabilities = mqtt.NewDefaultServerCapabilities()
		o.Capabilities.MaximumMessageExpiryInterval = 1000
		return o
	}
	for _, version := range []byte{packet.V31, packet.V311, packet.V5} {
		t.Run(fmt.Sprint(version), func(t *testing.T) {
			theirs, ours := collectPackets(t, mqtt.New(options()), version), collectPackets(t, newServer(t, options(), "topic_alias_max_client = 5"), version)
			for method, want := range theirs {
				if diff := cmp.Diff(want, ours[method], cmpopts.EquateEmpty()); diff != "" {
					t.Errorf("%s (-mochi +ours):\n%s", method, diff)
				}
			}
		})
	}
}
