package embedded_test

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
	mqtt "github.com/mochi-mqtt/server/v2"
	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/mqadmin/mqadmin/api/embedded"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/kit/mqtttest"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// recorder provides all supported methods about clients, decides by the words in names, and records its calls.
type recorder struct {
	mqtt.HookBase
	journal
	clients sync.Map
}

func (*recorder) Provides(method byte) bool {
	return slices.Contains([]byte{
		mqtt.OnStarted, mqtt.OnStopped, mqtt.OnConnect, mqtt.OnConnectAuthenticate, mqtt.OnSessionEstablish, mqtt.OnSessionEstablished, mqtt.OnDisconnect,
		mqtt.OnACLCheck, mqtt.OnSubscribe, mqtt.OnSubscribed, mqtt.OnUnsubscribe, mqtt.OnUnsubscribed, mqtt.OnPublish, mqtt.OnPublished,
	}, method)
}

func (h *recorder) OnStarted() { h.add("server OnStarted") }
func (h *recorder) OnStopped() { h.add("server OnStopped") }

func (h *recorder) OnConnect(cl *mqtt.Client, pk packets.Packet) error {
	h.clients.Store(cl.ID, cl)
	h.add(cl.ID, "OnConnect", cl.Net.Listener, string(cl.Properties.Username), cl.Properties.ProtocolVersion, cl.Properties.Clean, cl.State.Keepalive,
		cl.Net.Remote == cl.Net.Conn.RemoteAddr().String(), string(pk.Connect.Password), cl.Properties.Will.TopicName)
	if cl.ID == "banned" {
		return packets.ErrBanned
	}
	return nil
}

func (h *recorder) OnConnectAuthenticate(cl *mqtt.Client, _ packets.Packet) bool {
	h.add(cl.ID, "OnConnectAuthenticate")
	return cl.ID != "stranger"
}

func (h *recorder) OnSessionEstablish(cl *mqtt.Client, _ packets.Packet) {
	h.add(cl.ID, "OnSessionEstablish")
}

func (h *recorder) OnSessionEstablished(cl *mqtt.Client, _ packets.Packet) {
	h.add(cl.ID, "OnSessionEstablished", cl.State.Subscriptions.Len())
}

func (h *recorder) OnDisconnect(cl *mqtt.Client, err error, expire bool) {
	h.add(cl.ID, "OnDisconnect", err != nil, expire, cl.Closed(), cl.StopCause())
}

func (h *recorder) OnACLCheck(cl *mqtt.Client, topic string, write bool) bool {
	h.add(cl.ID, "OnACLCheck", topic, write)
	if write {
		return !strings.Contains(topic, "locked")
	}
	return !strings.Contains(topic, "secret")
}

func (h *recorder) OnSubscribe(cl *mqtt.Client, pk packets.Packet) packets.Packet {
	h.add(cl.ID, "OnSubscribe", pk.Filters[0].Filter, pk.PacketID)
	if pk.Filters[0].Filter == "old/#" {
		pk.Filters[0].Filter = "a/#"
	}
	return pk
}

func (h *recorder) OnSubscribed(cl *mqtt.Client, pk packets.Packet, codes []byte) {
	h.add(cl.ID, "OnSubscribed", pk.Filters[0].Filter, codes)
}

func (h *recorder) OnUnsubscribe(cl *mqtt.Client, pk packets.Packet) packets.Packet {
	h.add(cl.ID, "OnUnsubscribe", pk.Filters[0].Filter)
	return pk
}

func (h *recorder) OnUnsubscribed(cl *mqtt.Client, pk packets.Packet) {
	h.add(cl.ID, "OnUnsubscribed", pk.PacketID, len(pk.Filters), cl.State.Subscriptions.Len())
}

func (h *recorder) OnPublish(cl *mqtt.Client, pk packets.Packet) (packets.Packet, error) {
	h.add(cl.ID, "OnPublish", pk.TopicName, pk.FixedHeader.Qos, pk.FixedHeader.Retain, pk.PacketID, pk.Origin, pk.Properties.ContentType, pk.Properties.User)
	return applyTopicRules(pk)
}

func (h *recorder) OnPublished(cl *mqtt.Client, pk packets.Packet) {
	h.add(cl.ID, "OnPublished", pk.TopicName, string(pk.Payload), pk.Ignore)
}

// trial is one scenario on one broker.
type trial struct {
	*testing.T
	server
	hook    *recorder
	address string
	version byte
	trace   []string
}

func (r *trial) note(lines ...string) { r.trace = append(r.trace, lines...) }

// leave disconnects a client with a clean session, and notes its calls.
func (r *trial) leave(c *mqtttest.Conn, id string) {
	_ = c.Send(&packet.Disconnect{}) // the broker may have closed the connection
	r.noteCalls(id)
}

// noteCalls waits for the last call for a clean session.
func (r *trial) noteCalls(id string) {
	r.Helper()
	r.hook.await(r, id+" OnDisconnect")
	poll.Until(r, "the end of "+id, func() bool {
		calls := r.hook.list(id + " ")
		return strings.Contains(calls[len(calls)-1], "OnUnsubscribed")
	})
	r.note(r.hook.list(id + " ")...)
}

// exchange sends the packets one by one to a subscriber of a/#, and notes what both clients and the hook get.
func (r *trial) exchange(list ...packet.Packet) {
	sub, p := join(r, r.address, hello(packet.V311, "sub")), join(r, r.address, hello(r.version, "pub"))
	must(r, sub.Subscribe("a/#", 0))
	for _, each := range list {
		must(r, p.Send(each))
	}
	_ = p.Send(pub("last", 1, 99)) // the broker may have closed the connection
	r.note(until(p, "PUBACK 99")...)
	if r.trace[len(r.trace)-1] == "PUBACK 99" {
		r.hook.await(r, "pub OnPublished last")
	}
	_ = p.Send(&packet.Disconnect{})
	r.hook.await(r, "pub OnDisconnect")
	must(r, r.Publish("a/end", nil, false, 0))
	r.note(until(sub, "a/end=")...)
	for _, method := range []string{"OnACLCheck", "OnPublish ", "OnPublished"} { // OnPublished may come after the calls for the next message
		r.note(r.hook.list("pub " + method)...)
	}
}

// scenario is compared between the brokers.
type scenario struct {
	name string
	run  func(*trial)
	// difference begins the row in the guide that explains onlyMochi and onlyOurs, the lines that the other trace lacks.
	difference          string
	onlyMochi, onlyOurs []string
	versions            []byte // nil for 3.1.1 and 5
}

func listEqualScenarios() []scenario {
	v5 := []byte{packet.V5}
	return []scenario{
		{name: "refused login", run: func(r *trial) {
			r.note(tryJoin(r, r.address, hello(r.version, "stranger")))
			r.note(r.hook.list("stranger")...)
		}},
		{
			name: "packet of a handler", versions: v5, run: func(r *trial) {
				got := make(chan string, 1)
				must(r, r.Subscribe("a", 1, func(_ *mqtt.Client, _ packets.Subscription, pk packets.Packet) {
					got <- fmt.Sprintf("%q %d", pk.Origin, pk.FixedHeader.Qos)
				}))
				must(r, r.Publish("a", nil, false, 2))
				r.note(<-got)
			},
		},
		{
			name: "takeover", versions: v5, run: func(r *trial) {
				first := join(r, r.address, hello(r.version, "c"))
				r.hook.await(r, "c OnSessionEstablished")
				cl, _ := r.hook.clients.Load("c")
				join(r, r.address, hello(r.version, "c"))
				r.note(until(first, "closed")...)
				r.hook.await(r, "c OnDisconnect")
				r.note(fmt.Sprint(cl.(*mqtt.Client).StopCause()), fmt.Sprint(cl.(*mqtt.Client).IsTakenOver()))
			},
		},
		{name: "life of a subscriber", run: func(r *trial) {
			p := hello(r.version, "c")
			p.Password, p.HasPassword = []byte("pw"), true
			c := join(r, r.address, p)
			must(r, c.Send(&packet.Subscribe{PacketID: 1, Subscriptions: []message.Subscription{{Filter: "old/#", QoS: 1}, {Filter: "secret"}, {Filter: "b"}}}))
			r.note(next(c))
			must(r, errors.Join(r.Publish("a/secret", nil, false, 0), r.Publish("a/1", nil, false, 0)))
			r.note(next(c))
			must(r, c.Send(&packet.Unsubscribe{PacketID: 2, Filters: []string{"a/#"}}))
			r.note(next(c))
			r.leave(c, "c")
		}},
		{name: "retained messages", run: func(r *trial) {
			must(r, errors.Join(r.Publish("a/secret", []byte("x"), true, 1), r.Publish("a/kept", []byte("x"), true, 1)))
			c := join(r, r.address, hello(r.version, "c"))
			must(r, c.Subscribe("a/#", 0))
			r.note(next(c))
			must(r, r.Publish("a/end", nil, false, 0))
			r.note(until(c, "a/end=")...)
			r.note(r.hook.list("inline")...)
		}},
		{name: "messages", run: func(r *trial) {
			r.exchange(pub("a/1", 0, 0), pub("a/locked", 0, 0), pub("a/secret", 1, 1), pub("a/change", 1, 2), pub("a/ignore", 1, 3), pub("a/reject", 0, 0),
				pub("a/ignore", 2, 4), &packet.Ack{Kind: packet.TypePubrel, PacketID: 4}, pub("a/2", 2, 5), &packet.Ack{Kind: packet.TypePubrel, PacketID: 5})
		}},
		{name: "rejected message of MQTT 3", run: func(r *trial) {
			r.exchange(pub("a/reject", 1, 1), pub("a/reject", 2, 2), pub("a/1", 2, 2))
		}, versions: []byte{packet.V311}},
		{name: "forbidden message", run: func(r *trial) { r.exchange(pub("a/locked", 1, 1)) }, versions: v5},
		{name: "properties and codes", run: func(r *trial) {
			p := pub("a/1", 0, 0)
			p.Properties = &message.Properties{ContentType: "text/plain", User: []message.UserProperty{{Name: "k", Value: "v"}}}
			r.exchange(p, pub("a/quota", 1, 2))
		}, versions: v5},
		{name: "lost connection", run: func(r *trial) {
			c := join(r, r.address, hello(r.version, "c"))
			r.hook.await(r, "c OnSessionEstablished")
			c.Close()
			r.hook.await(r, "c OnDisconnect true true true")
		}},
		{name: "DisconnectClient", run: func(r *trial) {
			c := join(r, r.address, hello(r.version, "c"))
			r.hook.await(r, "c OnSessionEstablished")
			cl, _ := r.hook.clients.Load("c")
			r.note(fmt.Sprint(r.DisconnectClient(cl.(*mqtt.Client), packets.ErrAdministrativeAction)))
			r.note(until(c, "closed")...)
			r.noteCalls("c")
		}, versions: v5},
		{name: "DisconnectClient in OnPublished", run: disconnectInOnPublished, versions: v5},
		{name: "OnPacketSent", run: followSentPackets},
		{name: "resumed session", run: func(r *trial) {
			c := join(r, r.address, durable("c"))
			must(r, errors.Join(c.Subscribe("a/#", 1), c.Send(&packet.Disconnect{})))
			r.hook.await(r, "c OnDisconnect false false")
			must(r, r.Publish("a/1", nil, false, 1))
			r.note(next(join(r, r.address, durable("c"))))
			r.hook.await(r, "c OnSessionEstablished 1")
		}},
		{name: "inline subscription", run: func(r *trial) {
			var got journal
			must(r, errors.Join(r.Subscribe("a/#", 1, got.handle), r.Publish("a/change", nil, false, 1)))
			got.await(r, "a/changed=new")
			must(r, errors.Join(r.Unsubscribe("a/#", 1), r.Publish("a/2", nil, false, 1), r.Publish("a/ignore", nil, false, 1)))
			r.note(fmt.Sprint(r.Subscribe("a/#/b", 1, got.handle), r.Subscribe("a", 1, nil)))
			r.note(slices.Concat(got.list(""), r.hook.list("inline"))...)
		}},
	}
}

// disconnectInOnPublished has a message that is complete at once, and one that waits for the disk.
func disconnectInOnPublished(r *trial) {
	must(r, r.AddHook(&funcs{published: func(cl *mqtt.Client, _ packets.Packet) { _ = r.DisconnectClient(cl, packets.ErrAdministrativeAction) }}, nil))
	must(r, join(r, r.address, durable("sub")).Subscribe("stored", 1))
	for _, p := range []*packet.Publish{pub("a", 1, 1), pub("a", 2, 1), pub("stored", 1, 1), pub("stored", 2, 1)} {
		c := join(r, r.address, hello(r.version, fmt.Sprint(p.Topic, p.QoS)))
		must(r, c.Send(p))
		r.note(until(c, "closed")...)
		c.Close()
	}
}

// sentRecorder records OnPacketSent.
type sentRecorder struct {
	mqtt.HookBase
	journal
}

func (*sentRecorder) Provides(method byte) bool { return method == mqtt.OnPacketSent }

func (h *sentRecorder) OnPacketSent(cl *mqtt.Client, pk packets.Packet, _ []byte) {
	h.add(cl.ID, packets.PacketNames[pk.FixedHeader.Type], pk.TopicName, len(pk.Payload), pk.ReasonCodes)
}

func followSentPackets(r *trial) {
	sent := new(sentRecorder)
	must(r, r.AddHook(sent, nil))
	c := join(r, r.address, hello(r.version, "c"))
	must(r, c.Subscribe("a/#", 0))
	for _, size := range []int{1, 1 << 20, 2} { // the broker writes a large payload in parts
		must(r, r.Publish("a/1", make([]byte, size), false, 0))
		next(c)
		sent.await(r, fmt.Sprint("c Publish a/1 ", size, " "))
	}
	must(r, c.Send(&packet.Unsubscribe{PacketID: 2, Filters: []string{"a/#"}}))
	sent.await(r, "c Unsuback")
	r.note(sent.list("c Connack")...)
	r.note(sent.list("c Suback")...)
	r.note(sent.list("c Publish")...)
}

func listDifferentScenarios() []scenario {
	v5 := []byte{packet.V5}
	repeated := pub("a/1", 2, 1)
	repeated.Dup = true
	return []scenario{
		{
			name: "error from OnConnect", run: func(r *trial) { r.note(tryJoin(r, r.address, hello(r.version, "banned"))) }, versions: v5,
			difference: "`OnConnect` returns an error", onlyMochi: []string{"closed"}, onlyOurs: []string{"CONNACK 0x8a"},
		},
		{
			name: "error from OnPublish", run: func(r *trial) { r.exchange(pub("a/error", 1, 1)) }, versions: v5,
			difference: "`OnPublish` returns any other error",
			onlyMochi:  []string{"PUBACK 1", "a/error=x", "pub OnPublished a/error x false"}, onlyOurs: []string{"PUBACK 1 0x80"},
		},
		{
			name: "rejected message", run: func(r *trial) { r.exchange(pub("a/reject", 1, 1)) }, versions: v5,
			difference: "`OnPublish` returns `ErrRejectPacket`", onlyOurs: []string{"PUBACK 1 0x83"},
		},
		{
			name: "repeated QoS 2", run: func(r *trial) { r.exchange(pub("a/1", 2, 1), repeated) }, versions: v5,
			difference: "A client repeats a QoS 2 PUBLISH", onlyMochi: []string{"PUBREC 1 0x91", "pub OnACLCheck a/1 true"}, onlyOurs: []string{"PUBREC 1"},
		},
		{
			name: "reserved topic", run: func(r *trial) { r.exchange(pub("$mqadmin/x", 1, 1)) }, versions: v5,
			difference: "A client publishes to a topic that begins with `$`",
			onlyMochi:  []string{"PUBACK 1", "pub OnACLCheck $mqadmin/x true", "pub OnPublish $mqadmin/x 1 false 1 pub  []", "pub OnPublished $mqadmin/x x false"},
			onlyOurs:   []string{"PUBACK 1 0x87"},
		},
		{
			name: "forbidden will", versions: v5, run: func(r *trial) {
				p := hello(r.version, "c")
				p.Will = &packet.Will{Topic: "a/locked", Payload: []byte("x")}
				r.note(tryJoin(r, r.address, p))
			},
			difference: "A client has a will", onlyMochi: []string{"CONNACK 0x0"}, onlyOurs: []string{"CONNACK 0x87"},
		},
		{
			name: "WritePacket", versions: v5, run: func(r *trial) {
				join(r, r.address, hello(r.version, "c"))
				cl, _ := r.hook.clients.Load("c")
				r.note(fmt.Sprint(cl.(*mqtt.Client).WritePacket(packets.Packet{FixedHeader: packets.FixedHeader{Type: packets.Pingresp}}) == nil))
			},
			difference: "`cl.WritePacket`", onlyMochi: []string{"true"}, onlyOurs: []string{"false"},
		},
	}
}

func runScenario(t *testing.T, s server, sc scenario, version byte) []string {
	r := &trial{T: t, server: s, hook: new(recorder), version: version}
	func() {
		defer closeServer(t, s)
		r.address = serve(t, s, r.hook)
		sc.run(r)
	}()
	return append(r.trace, r.hook.list("server")...)
}

// closeServer first stops the clients of mochi, whose Close can deadlock with a client that is leaving.
func closeServer(t *testing.T, s server) {
	if m, ok := s.(*mqtt.Server); ok {
		m.Listeners.Close("t1", func(string) {})
		for _, cl := range m.Clients.GetAll() {
			cl.Stop(nil)
		}
	}
	must(t, s.Close())
}

// removeEach removes one occurrence of each line, and fails if there is none.
func removeEach(t *testing.T, broker string, trace, lines []string) []string {
	t.Helper()
	for _, line := range lines {
		if i := slices.Index(trace, line); i >= 0 {
			trace = slices.Delete(trace, i, i+1)
		} else {
			t.Errorf("%s lacks the expected difference %q", broker, line)
		}
	}
	return trace
}

func TestEachDifferenceFromMochiIsInTheGuide(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	guide, err := os.ReadFile("../../docs/guides/embedding.md")
	must(t, err)
	for _, sc := range append(listEqualScenarios(), listDifferentScenarios()...) {
		if sc.difference != "" && !strings.Contains(string(guide), "\n| "+sc.difference) {
			t.Errorf("the guide has no row that begins with %q", sc.difference)
		}
		if sc.versions == nil {
			sc.versions = []byte{packet.V311, packet.V5}
		}
		for _, version := range sc.versions {
			t.Run(fmt.Sprintf("%s/%d", sc.name, version), func(t *testing.T) {
				theirs := removeEach(t, "mochi", runScenario(t, mqtt.New(quiet()), sc, version), sc.onlyMochi)
				ours := removeEach(t, "our broker", runScenario(t, embedded.New(quiet()), sc, version), sc.onlyOurs)
				if diff := cmp.Diff(theirs, ours); diff != "" {
					t.Errorf("a difference is not on the list (-mochi +ours):\n%s", diff)
				}
			})
		}
	}
}
