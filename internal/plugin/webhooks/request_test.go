package webhooks

import (
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/plugin/vernemq"
)

// update makes the tests write the golden files.
var update = os.Getenv("UPDATE_GOLDEN") != ""

// TestRequests compares the complete request of every hook with that of VerneMQ.
func TestRequests(t *testing.T) {
	requests := make(chan string, 2*int(vernemq.HookCount))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		requests <- fmt.Sprintf("%s\n%s %s\nContent-Type: %s\nAuthorization: %s\nvernemq-hook: %s\n\n%s\n", r.Header.Get("vernemq-hook"),
			r.Method, r.RequestURI, r.Header.Get("Content-Type"), r.Header.Get("Authorization"), r.Header.Get("vernemq-hook"), body)
		_, _ = io.WriteString(w, `{"result":"ok"}`)
	}))
	defer server.Close()
	f := newFixture(t, testConfig())
	f.register("http://broker:pw@"+server.Listener.Addr().String()+"/mqtt?node=1", vernemq.HookNames()...)
	for _, version := range []byte{packet.V311, packet.V5} {
		callAll(t, f.chain, version)
	}
	for _, call := range []func(message.SessionID){f.chain.OnClientWakeup, f.chain.OnClientOffline, f.chain.OnClientGone, f.chain.OnSessionExpired} {
		call(message.SessionID{Mountpoint: "m", ClientID: "dev7"})
	}
	f.chain.OnOfflineMessage(&hook.Message{
		Session: message.SessionID{ClientID: "dev7"}, QoS: 1, Message: &message.Message{Topic: "lab/t", Payload: []byte{0xff, 'h', 'i'}, QoS: 2, Retain: true},
	})
	for range vernemq.HookCount {
		select {
		case got := <-requests:
			compareGolden(t, got)
		case <-time.After(20 * time.Second):
			t.Fatal("a request is missing")
		}
	}
}

func compareGolden(t *testing.T, got string) {
	t.Helper()
	var name string
	_, _ = fmt.Sscanln(got, &name)
	got = got[len(name)+1:]
	path := filepath.Join("testdata", "requests", name+".http")
	if update {
		if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(string(want), got); d != "" {
		t.Errorf("%s: %s", name, d)
	}
}

// callAll calls the hooks that both protocol versions have.
func callAll(t *testing.T, c *hook.Chain, version byte) {
	t.Helper()
	user := []message.UserProperty{{Name: "k", Value: "v1"}, {Name: "k", Value: "v2"}}
	r := registerOf(version)
	r.Client.Connection = &hook.Connection{
		Peer:     netip.MustParseAddrPort("[::ffff:10.0.0.7]:51234"),
		Endpoint: &hook.Endpoint{ListenerType: "ssl", Local: netip.MustParseAddrPort("10.0.0.1:8883"), Certificate: &x509.Certificate{Raw: []byte("DER")}},
	}
	r.Connect = &packet.Connect{
		SessionExpiry: 3600, HasSessionExpiry: true, ReceiveMaximum: 10, MaximumPacketSize: 1000, TopicAliasMaximum: 5, RequestResponse: true, User: user,
	}
	r.Connack = &packet.Connack{AssignedClientID: "dev7", ServerKeepAlive: 30, HasServerKeepAlive: true, NoRetain: true}
	p := publishOf(version)
	p.Properties = &message.Properties{
		HasFormat: true, PayloadFormat: 1, ContentType: "text/plain", ResponseTopic: "answers", CorrelationData: []byte("id <&>"), HasCorrelation: true, User: user,
	}
	p.Expiry, p.HasExpiry = 60, true
	s := &hook.Subscribe{Client: clientFor(version), User: user, Subscriptions: []message.Subscription{
		{Filter: "a/#", QoS: 1, Identifier: 7}, {Filter: "$share/g/b", QoS: 2, NoLocal: true, RetainAsPublished: true, RetainHandling: 2, Identifier: 7},
	}}
	anonymous := clientFor(version)
	anonymous.Username, anonymous.HasUsername = "", false
	for name, res := range map[string]hook.Result{
		"auth_on_register": c.AuthOnRegister(t.Context(), r, false), "auth_on_publish": c.AuthOnPublish(t.Context(), p),
		"auth_on_subscribe": c.AuthOnSubscribe(t.Context(), s),
	} {
		if !res.Allowed() {
			t.Errorf("%s: %+v", name, res)
		}
	}
	c.OnRegister(r)
	c.OnPublish(p)
	s.Reasons = []packet.Reason{packet.GrantedQoS1, packet.NotAuthorized}
	c.OnSubscribe(s)
	c.OnUnsubscribe(t.Context(), &hook.Unsubscribe{Client: clientFor(version), Filters: []string{"a/#", "b"}, User: user})
	c.OnDeliver(t.Context(), &hook.Deliver{
		Client: anonymous, Topic: "lab/t", Payload: []byte("hi"), QoS: 2, Retain: true,
		Properties: p.Properties, Expiry: 59, HasExpiry: true, SubscriptionIDs: []uint32{7, 8},
	})
	if version == packet.V5 {
		if res := c.OnAuth(t.Context(), &hook.Auth{Client: clientFor(version), Method: "TOKEN", Data: []byte{1, 2}}); !res.Allowed() {
			t.Errorf("on_auth: %+v", res)
		}
	}
}

// TestRequestOptions: the options that leave the payload out or unchanged.
func TestRequestOptions(t *testing.T) {
	p := publishOf(packet.V311)
	p.Payload = []byte("h\xffi")
	const common = `{"username":"anna","mountpoint":"","client_id":"dev7","qos":1,"topic":"lab/t",`
	for want, got := range map[string]any{
		common + `"payload":"h` + "\ufffd" + `i","retain":false}`: newPublishRequest(p, false, false),
		common + `"retain":false}`:                                newPublishRequest(p, true, true),
		common + `"payload":"aP9p","retain":false}`:               newPublishRequest(p, true, false),
		`{"peer_addr":"local","peer_port":0,"username":null,` +
			`"mountpoint":"","client_id":"","password":null,"clean_session":false}`: newRegisterRequest(&hook.Register{}),
	} {
		if s := string(encode(got)); s != want {
			t.Errorf("%s\nwant %s", s, want)
		}
	}
}
