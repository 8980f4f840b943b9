package embedded_test

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
	mqtt "github.com/mochi-mqtt/server/v2"
	"github.com/mochi-mqtt/server/v2/hooks/auth"
	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/mqadmin/mqadmin/api/embedded"
	"github.com/mqadmin/mqadmin/api/embedded/embeddedtest"
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/kit/mqtttest"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

func TestLedgerDecidesAlone(t *testing.T) {
	address := freeAddress(t)
	s := newServer(t, quiet(), "listener.tcp.own = "+address, "allow_anonymous = on")
	must(t, s.AddHook(new(auth.Hook), &auth.Options{Ledger: &auth.Ledger{
		Auth: auth.AuthRules{{Username: "alice", Password: "pw", Allow: true}},
		ACL:  auth.ACLRules{{Filters: auth.Filters{"a/secret": auth.Deny}}},
	}}))
	must(t, s.Publish("a/early", nil, false, 0))
	alice := hello(packet.V5, "alice")
	alice.Password, alice.HasPassword = []byte("pw"), true
	if got := tryJoin(t, address, alice); got != "CONNACK 0x88" {
		t.Errorf("before Serve: %s", got)
	}
	must(t, s.Serve())
	if got := tryJoin(t, address, hello(packet.V5, "mallory")); got != "CONNACK 0x86" {
		t.Errorf("allow_anonymous has overruled the hook: %s", got)
	}
	if out := runMqadmin(t, s, "plugin", "show"); !regexp.MustCompile(`embedded.*auth_on_register`).MatchString(out) {
		t.Errorf("plugin show does not say that the hooks decide:\n%s", out)
	}
	c := join(t, address, alice)
	must(t, errors.Join(c.Subscribe("a/#", 0), c.Send(pub("a/secret", 1, 1))))
	expect(t, c, "PUBACK 1 0x87")
	must(t, errors.Join(s.Publish("a/secret", nil, false, 0), s.Publish("a/end", nil, false, 0)))
	expect(t, c, "a/end=")
}

func TestBansAndDenyRulesOverruleHooks(t *testing.T) {
	s := newServer(t, quiet())
	address := serve(t, s, allow(), recordPublishes(new(journal)))
	runMqadmin(t, s, "ban", "add", "client-id=mallory")
	runMqadmin(t, s, "acl", "add", "--all-clients", "topic=a/changed", "access=deny")
	if got := tryJoin(t, address, hello(packet.V5, "mallory")); got != "CONNACK 0x8a" {
		t.Errorf("a banned client: %s", got)
	}
	c := join(t, address, hello(packet.V5, "c"))
	must(t, c.Send(pub("a/changed", 1, 1), pub("a/change", 1, 2), pub("a/invalid", 1, 3), pub("a/1", 1, 4)))
	expect(t, c, "PUBACK 1 0x87", "PUBACK 2 0x87", "PUBACK 3 0x87", "PUBACK 4")
}

func TestHookAndPluginBothChangeAClient(t *testing.T) {
	endpoint := serveHTTP(t, func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"result":"ok","modifiers":{"client_id":"from-plugin","mountpoint":""}}`)
	})
	s := newServer(t, quiet(), "plugins.vmq_webhooks = on", "vmq_webhooks.a.hook = auth_on_register_m5", "vmq_webhooks.a.endpoint = "+endpoint)
	address := serve(t, s, &funcs{connect: func(cl *mqtt.Client, _ packets.Packet) error {
		cl.Properties.Username, cl.State.Keepalive, cl.State.ServerKeepalive = []byte("from-hook"), 77, true
		return nil
	}})
	c, ack, err := mqtttest.Join(t.Context(), address, hello(packet.V5, "c"))
	must(t, err)
	defer c.Close()
	if _, ok := s.Clients.Get("from-plugin"); !ok || ack.ServerKeepAlive != 77 {
		t.Errorf("keep-alive %d, clients %v", ack.ServerKeepAlive, s.Clients.GetAll())
	}
	if out := runMqadmin(t, s, "session", "show", "--client_id", "--user"); !strings.Contains(out, "from-plugin") || !strings.Contains(out, "from-hook") {
		t.Error(out)
	}
}

func TestRepeatedQoS2ReachesTheHooksAgainOnlyAfterACrash(t *testing.T) {
	var calls journal
	n := embeddedtest.Cluster(t, 1, func(s *embedded.Server) error {
		return errors.Join(s.AddHook(allow(), nil), s.AddHook(recordPublishes(&calls), nil))
	})[0]
	sub, p := join(t, n.Address, durable("sub")), join(t, n.Address, durable("pub"))
	must(t, errors.Join(sub.Subscribe("a/#", 1), sub.Send(&packet.Disconnect{})))
	send := func(isRepeated bool, topics ...string) {
		t.Helper()
		for i, topic := range topics {
			m := pub(topic, 2, uint16(i+1))
			m.Dup = isRepeated
			must(t, p.Send(m))
			expect(t, p, fmt.Sprint("PUBREC ", i+1))
		}
	}
	all := []string{"a/change", "a/ignore"}
	send(false, all...)
	send(true, all...)
	p = join(t, n.Address, durable("pub"))
	send(true, all...)
	calls.await(t, "OnPublished a/ignore")
	n.Crash()
	n.Start()
	p = join(t, n.Address, durable("pub"))
	send(true, "a/change")
	want := []string{ // the node cannot know whether the crash has come before the hook
		"OnPublish a/change", "OnPublish a/change", "OnPublish a/ignore",
		"OnPublished a/changed", "OnPublished a/changed", "OnPublished a/ignore",
	}
	if diff := cmp.Diff(want, slices.Sorted(slices.Values(calls.list("")))); diff != "" {
		t.Error(diff)
	}
	must(t, n.Publish("a/end", nil, false, 1))
	expect(t, join(t, n.Address, durable("sub")), "a/changed=new", "a/end=")
}

func TestOnPublishedWaitsForTheStore(t *testing.T) {
	var calls journal
	s := newServer(t, quiet(), "overflow_wait = 1h")
	address := serve(t, s, allow(), recordPublishes(&calls))
	runMqadmin(t, s, "group", "add", "name=g", "topic=jobs/#", "max-messages=1")
	p := join(t, address, hello(packet.V5, "pub"))
	must(t, p.Send(pub("jobs/1", 1, 1), pub("jobs/2", 1, 2), &packet.Pingreq{}))
	until(p, "Pingresp")
	calls.await(t, "OnPublished jobs/1")
	if got := calls.list("OnPublished jobs/2"); len(got) > 0 {
		t.Errorf("the group has no room for the message, and the hook has got %q", got)
	}
	must(t, s.Subscribe("$share/g/jobs/#", 1, new(journal).handle))
	calls.await(t, "OnPublished jobs/2")
}

func TestOnPublishedKeepsOrderAndPayloads(t *testing.T) {
	const n = 300
	var kept [][]byte // the calls for one client do not overlap
	ended := make(chan struct{})
	s := newServer(t, quiet())
	address := serve(t, s, allow(), &funcs{
		published: func(_ *mqtt.Client, pk packets.Packet) { kept = append(kept, pk.Payload) },
		disconnect: func(cl *mqtt.Client, _ error) {
			if cl.ID == "pub" {
				close(ended)
			}
		},
	})
	must(t, join(t, address, durable("sub")).Subscribe("a", 1))
	p := join(t, address, hello(packet.V311, "pub"))
	for i := range n {
		must(t, p.Send(&packet.Publish{Topic: "a", Payload: []byte(strconv.Itoa(i)), QoS: byte(i % 2), PacketID: uint16(i % 2 * i)}))
	}
	must(t, p.Send(&packet.Disconnect{}))
	<-ended
	for i := range n {
		if i >= len(kept) || string(kept[i]) != strconv.Itoa(i) {
			t.Fatalf("call %d of OnPublished is wrong or missing: %q", i, kept)
		}
	}
}

// troubled returns a hook that calls fail in the method that a client has as its id.
func troubled(fail func()) *funcs {
	check := func(cl *mqtt.Client, method string) {
		if cl.ID == method {
			fail()
		}
	}
	return &funcs{
		connect:      func(cl *mqtt.Client, _ packets.Packet) error { check(cl, "OnConnect"); return nil },
		authenticate: func(cl *mqtt.Client, _ packets.Packet) bool { check(cl, "OnConnectAuthenticate"); return true },
		established:  func(cl *mqtt.Client) { check(cl, "OnSessionEstablished") },
		disconnect:   func(cl *mqtt.Client, _ error) { check(cl, "OnDisconnect") },
		acl: func(cl *mqtt.Client, topic string, write bool) bool {
			check(cl, fmt.Sprint("OnACLCheck ", topic, " ", write))
			return true
		},
		subscribe: func(cl *mqtt.Client, pk packets.Packet) packets.Packet { check(cl, "OnSubscribe"); return pk },
		publish: func(cl *mqtt.Client, pk packets.Packet) (packets.Packet, error) {
			if pk.TopicName == "a/2" {
				check(cl, "OnPublish")
			}
			return pk, nil
		},
		published: func(cl *mqtt.Client, _ packets.Packet) { check(cl, "OnPublished") },
	}
}

func TestHookThatHangsStopsOnlyItsClient(t *testing.T) {
	entered, release := make(chan struct{}), make(chan struct{})
	own := freeAddress(t)
	s := newServer(t, quiet(), "listener.tcp.own = "+own)
	defer close(release)
	serve(t, s, troubled(func() {
		select {
		case entered <- struct{}{}:
			<-release
		case <-release:
		}
	}))
	bystander := join(t, own, hello(packet.V5, "bystander"))
	must(t, bystander.Subscribe("a/#", 0))
	for _, method := range []string{
		"OnConnect", "OnConnectAuthenticate", "OnSessionEstablished", "OnSubscribe", "OnACLCheck b/# false", "OnACLCheck b/1 false",
		"OnACLCheck a/2 true", "OnPublish", "OnPublished", "OnDisconnect",
	} {
		c, err := mqtttest.Dial(t.Context(), own)
		must(t, err)
		defer c.Close()
		c.Version = packet.V5
		// One write, so that the first message is part of the same round as the call that hangs.
		data := mqtttest.Encode(packet.V5, hello(packet.V5, method), pub("a/1", 0, 0), pub("a/2", 1, 1),
			&packet.Subscribe{PacketID: 2, Subscriptions: []message.Subscription{{Filter: "b/#"}}}, pub("b/1", 0, 0))
		if method == "OnDisconnect" {
			data = append(data, mqtttest.Encode(packet.V5, &packet.Disconnect{})...)
		}
		_, err = c.Write(data)
		must(t, err)
		<-entered
		must(t, bystander.Send(pub("a/end", 0, 0)))
		if got := until(bystander, "a/end=x"); got[len(got)-1] != "a/end=x" {
			t.Fatalf("while %s hangs, another client gets %q", method, got)
		}
	}
}

func TestCloseGivesUpOnAHookThatHangs(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	entered, release := make(chan struct{}), make(chan struct{})
	defer close(release)
	s := embedded.New(quiet(), "shutdown_timeout = 1s")
	address := serve(t, s, troubled(sync.OnceFunc(func() { close(entered); <-release })))
	must(t, join(t, address, hello(packet.V5, "OnPublish")).Send(pub("a/2", 1, 1)))
	<-entered
	if err := s.Close(); err == nil || !strings.Contains(err.Error(), "have not returned") {
		t.Errorf("Close: %v", err)
	}
}

func TestHookThatPanicsRefusesOnlyItsOperation(t *testing.T) {
	s := newServer(t, quiet())
	address := serve(t, s, troubled(func() { panic("a mistake") }))
	for _, method := range []string{"OnConnect", "OnConnectAuthenticate"} {
		if got := tryJoin(t, address, hello(packet.V5, method)); got != "CONNACK 0x87" {
			t.Errorf("%s: %s", method, got)
		}
	}
	for _, method := range []string{"OnSubscribe", "OnACLCheck b/# false"} {
		if err := join(t, address, hello(packet.V5, method)).Subscribe("b/#", 0); err == nil {
			t.Errorf("%s has granted the subscription", method)
		}
	}
	for method, want := range map[string]string{
		"OnACLCheck a/2 true": "PUBACK 1 0x87", "OnPublish": "PUBACK 1 0x87", "OnPublished": "PUBACK 1",
		"OnSessionEstablished": "PUBACK 1", "OnDisconnect": "PUBACK 1",
	} {
		c := join(t, address, hello(packet.V5, method))
		must(t, c.Send(pub("a/2", 1, 1)))
		expect(t, c, want)
		c.Close()
		poll.Until(t, "the end of "+method, func() bool { _, ok := s.Clients.Get(method); return !ok })
	}
	old := join(t, address, hello(packet.V31, "OnPublish"))
	must(t, old.Send(pub("a/2", 1, 1)))
	expect(t, old, "closed") // an acknowledgement would lose the message
	reader := join(t, address, hello(packet.V5, "OnACLCheck b/1 false"))
	must(t, errors.Join(reader.Subscribe("b/#", 0), s.Publish("b/1", nil, false, 0), s.Publish("b/2", nil, false, 0)))
	expect(t, reader, "b/2=")
	if err := s.InjectPacket(s.NewClient(nil, "local", "OnPublish", true), packets.Packet{
		FixedHeader: packets.FixedHeader{Type: packets.Publish}, TopicName: "a/2",
	}); err == nil {
		t.Error("InjectPacket has succeeded after a panic")
	}
}

func TestHooksMayCallTheServer(t *testing.T) {
	s := newServer(t, quiet())
	address := serve(t, s, allow(), &funcs{
		connect:    func(cl *mqtt.Client, _ packets.Packet) error { return s.Publish("seen/"+cl.ID, []byte("on"), true, 1) },
		disconnect: func(cl *mqtt.Client, _ error) { _ = s.Publish("seen/"+cl.ID, []byte("off"), true, 1) },
		published: func(cl *mqtt.Client, pk packets.Packet) {
			if pk.TopicName == "kick" {
				_ = s.DisconnectClient(cl, packets.ErrAdministrativeAction)
			}
		},
	})
	watcher := join(t, address, hello(packet.V5, "watcher"))
	must(t, watcher.Subscribe("seen/c", 0))
	c := join(t, address, hello(packet.V5, "c"))
	must(t, c.Send(pub("kick", 0, 0)))
	expect(t, c, "DISCONNECT 0x98", "closed")
	expect(t, watcher, "seen/c=on", "seen/c=off")
}

func TestOnClientExpired(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	var calls journal
	address := serve(t, newServer(t, quiet()), allow(), &funcs{expired: func(cl *mqtt.Client) { calls.add("expired", cl.ID) }})
	p := hello(packet.V5, "c")
	p.SessionExpiry, p.HasSessionExpiry = 1, true
	join(t, address, p).Close()
	calls.await(t, "expired c")
}

func TestPublishOverHTTPPassesTheHooks(t *testing.T) {
	var calls journal
	web := freeAddress(t)
	s := newServer(t, quiet(), "plugins.vmq_http_pub = on", "listener.http.a = "+web, "listener.http.a.http_modules = [vmq_http_pub]",
		"http_module.vmq_http_pub.auth.mode = noauth")
	address := serve(t, s, recordPublishes(&calls), &funcs{
		authenticate: func(cl *mqtt.Client, _ packets.Packet) bool {
			return cl.ID == "sub" || cl.Net.Listener == "http" && cl.ID == "web"
		},
		acl: func(_ *mqtt.Client, topic string, _ bool) bool { return topic != "a/locked" },
	})
	sub := join(t, address, hello(packet.V5, "sub"))
	must(t, sub.Subscribe("a/#", 0))
	for _, c := range []struct {
		id, topic string
		want      int
	}{{"other", "a/1", 401}, {"web", "a/locked", 403}, {"web", "a/error", 403}, {"web", "a/ignore", 200}, {"web", "a/change", 200}} {
		body := fmt.Sprintf(`{"topic":%q,"payload":"x","qos":1,"client_id":%q,"user":"u","password":"p"}`, c.topic, c.id)
		if got := requestStatus(t, http.MethodPost, "http://"+web+"/restmqtt/api/v1/publish", body); got != c.want {
			t.Errorf("%+v: status %d", c, got)
		}
	}
	expect(t, sub, "a/changed=new")
	if got := calls.list("OnPublished"); !slices.Equal(got, []string{"OnPublished a/ignore", "OnPublished a/changed"}) {
		t.Errorf("got %q", got)
	}
}

func TestForbiddenJobGoesToAnotherMember(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	const jobs = 40
	nodes := embeddedtest.Cluster(t, 2, func(s *embedded.Server) error {
		return s.AddHook(&funcs{authenticate: admitAll, acl: func(cl *mqtt.Client, topic string, write bool) bool {
			return write || cl.ID == "boss" || topic != "jobs/secret"
		}}, nil)
	})
	conn, err := nodes[0].Admin()
	must(t, err)
	_, err = pb.NewGroupServiceClient(conn).AddGroup(t.Context(), &pb.AddGroupRequest{Name: "g", Topic: "jobs/#"})
	must(t, err)
	clerk, boss := join(t, nodes[0].Address, hello(packet.V5, "clerk")), join(t, nodes[1].Address, hello(packet.V5, "boss"))
	must(t, errors.Join(clerk.Subscribe("$share/g/jobs/#", 1), clerk.Subscribe("end", 0), boss.Subscribe("$share/g/jobs/#", 1)))
	p := join(t, nodes[0].Address, hello(packet.V311, "pub"))
	for i := range uint16(jobs) {
		must(t, p.Send(pub("jobs/secret", 2, i+1)))
	}
	for range jobs {
		job, err := mqtttest.Expect[*packet.Publish](boss)
		must(t, err)
		must(t, boss.Send(&packet.Ack{Kind: packet.TypePuback, PacketID: job.PacketID}))
	}
	must(t, nodes[0].Publish("end", nil, false, 0))
	expect(t, clerk, "end=")
}
