package webhooks

import (
	"crypto/tls"
	"encoding/pem"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/plugin/vernemq"
	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
)

// TestAnswers: the effect of each form of an answer on a CONNECT.
func TestAnswers(t *testing.T) {
	for _, tc := range []struct {
		name, body string
		reason     packet.Reason // 0: allowed
		cause      string
	}{
		{"ok", `{"result":"ok"}`, 0, ""},
		{"ok without modifiers", `{"result":"ok","modifiers":{}}`, 0, ""},
		{"PHP's empty object", `{"result":"ok","modifiers":[]}`, 0, ""},
		{"byte-order mark", "\ufeff" + `{"result":"ok"}`, 0, ""},
		{"next", `{"result":"next"}`, packet.NotAuthorized, "no plugin allows it"},
		{"refusal", `{"result":{"error":"not_allowed"}}`, packet.BadUserNameOrPassword, "refused the request: not_allowed"},
		{"refusal with an object", `{"result":{"error":{"reason_code":1}}}`, packet.BadUserNameOrPassword, `refused the request: {"reason_code":1}`},
		{"error", `{"result":"error"}`, packet.BadUserNameOrPassword, "refused the request"},
		{"nothing", `{}`, packet.ServerUnavailable, `must have a "result"`},
		{"null", `{"result":null}`, packet.ServerUnavailable, `must have a "result"`},
		{"a list", `[]`, packet.ServerUnavailable, "decoding the JSON response"},
		{"a page", `<html>`, packet.ServerUnavailable, "decoding the JSON response"},
		{"empty", ``, packet.ServerUnavailable, "decoding the JSON response"},
		{"unknown modifier", `{"result":"ok","modifiers":{"clean_start":true}}`, packet.ServerUnavailable, `"clean_start" is not a modifier`},
		{"wrong modifier", `{"result":"ok","modifiers":{"username":1}}`, packet.ServerUnavailable, "username: expected a string"},
		{"large", `{"result":"ok","x":"` + strings.Repeat("x", 10<<20) + `"}`, packet.ServerUnavailable, "max_response_size"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			url, _ := answering(t, tc.body)
			f := newFixture(t, testConfig())
			f.register(strings.Replace(url, "http://", "http://u:geheim@", 1)+"?token=geheim", "auth_on_register_m5")
			res := f.chain.AuthOnRegister(t.Context(), registerOf(packet.V5), false)
			if res.Reason != tc.reason || res.Allowed() != (tc.reason == 0) || !strings.Contains(res.Cause, tc.cause) {
				t.Errorf("%+v", res)
			}
			failed := tc.reason == packet.ServerUnavailable
			if got := f.value("webhooks_endpoint_failures"); (got == 1) != failed {
				t.Errorf("%d failures", got)
			}
			log := f.log.String()
			if failed != (strings.Count(log, "\n") == 1 && strings.Contains(log, "plugin=vmq_webhooks endpoint="+url+" hook=auth_on_register_m5")) ||
				strings.Contains(log, "geheim") {
				t.Errorf("log: %s", log)
			}
		})
	}
}

// TestModifiers: an answer changes its packet, and an MQTT 3 client is refused with 5.
func TestModifiers(t *testing.T) {
	f := newFixture(t, testConfig())
	publish, _ := answering(t, `{"result":"ok","modifiers":{"topic":"new","payload":"eW8=","properties":{"p_response_topic":"r"}}}`)
	f.register(publish, "auth_on_publish_m5", "on_deliver_m5")
	p := publishOf(packet.V5)
	p.Properties = &message.Properties{ContentType: "old"}
	if res := f.chain.AuthOnPublish(t.Context(), p); !res.Allowed() || p.Topic != "new" || string(p.Payload) != "yo" {
		t.Errorf("%+v %+v", res, p)
	}
	if d := cmp.Diff(&message.Properties{ResponseTopic: "r"}, p.Properties); d != "" {
		t.Error("properties are replaced: ", d)
	}
	d := &hook.Deliver{Client: clientFor(packet.V5), Topic: "old"}
	if f.chain.OnDeliver(t.Context(), d); d.Topic != "new" {
		t.Errorf("%+v", d)
	}

	for version, body := range map[byte]string{
		packet.V311: `{"result":"ok","topics":[{"topic":"x","qos":0},{"topic":"b","qos":128}]}`,
		packet.V5:   `{"result":"ok","modifiers":{"topics":[{"topic":"x","qos":0},{"topic":"b","qos":135}]}}`,
	} {
		url, _ := answering(t, body)
		f.register(url, vernemq.AuthOnSubscribe.Of(version).String())
		s := &hook.Subscribe{Client: clientFor(version), Subscriptions: []message.Subscription{{Filter: "a"}, {Filter: "b"}}}
		if res := f.chain.AuthOnSubscribe(t.Context(), s); !res.Allowed() || s.Subscriptions[0].Filter != "x" || s.Reasons[0].Failed() || !s.Reasons[1].Failed() {
			t.Errorf("MQTT %d: %+v %+v", version, res, s)
		}
	}
	for version, body := range map[byte]string{packet.V311: `{"result":"ok","topics":["x"]}`, packet.V5: `{"result":"ok","modifiers":{"topics":["x"]}}`} {
		url, _ := answering(t, body)
		f.register(url, vernemq.OnUnsubscribe.Of(version).String())
		u := &hook.Unsubscribe{Client: clientFor(version), Filters: []string{"a"}}
		if f.chain.OnUnsubscribe(t.Context(), u); u.Filters[0] != "x" {
			t.Errorf("MQTT %d: %+v", version, u)
		}
	}
	refuse, _ := answering(t, `{"result":{"error":"no"}}`)
	f.register(refuse, "auth_on_register")
	if res := f.chain.AuthOnRegister(t.Context(), registerOf(packet.V311), false); packet.ConnackV3(res.Reason) != 5 {
		t.Errorf("%+v", res)
	}
	auth, _ := answering(t, `{"result":"ok","modifiers":{"reason_code":24,"properties":{"p_authentication_data":"eW8="}}}`)
	f.register(auth, "on_auth_m5")
	a := &hook.Auth{Client: clientFor(packet.V5), Method: "TOKEN"}
	if res := f.chain.OnAuth(t.Context(), a); res.Reason != packet.ContinueAuthentication || string(a.Answer.Data) != "yo" {
		t.Errorf("%+v %+v", res, a.Answer)
	}
}

// TestOrder: the first endpoint that decides is the last that is asked.
func TestOrder(t *testing.T) {
	f := newFixture(t, testConfig())
	next, nexts := answering(t, `{"result":"next"}`)
	ok, oks := answering(t, `{"result":"ok"}`)
	last, lasts := answering(t, `{"result":{"error":"no"}}`)
	for _, url := range []string{next, ok, last} {
		f.register(url, "auth_on_register")
	}
	if res := f.chain.AuthOnRegister(t.Context(), registerOf(packet.V311), false); !res.Allowed() || nexts() != 1 || oks() != 1 || lasts() != 0 {
		t.Errorf("%+v, %d %d %d", res, nexts(), oks(), lasts())
	}
}

// TestBadEndpoints: each failure of an endpoint names the remedy.
func TestBadEndpoints(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	dead, err := machine.FreeAddress()
	if err != nil {
		t.Fatal(err)
	}
	status := func(code int) string {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Location", "/there")
			w.WriteHeader(code)
		}))
		t.Cleanup(s.Close)
		return s.URL
	}
	secure := httptest.NewUnstartedServer(http.NotFoundHandler())
	secure.Config.ErrorLog = nil
	secure.StartTLS()
	defer secure.Close()
	plain, _ := answering(t, `{"result":"ok"}`)
	for url, want := range map[string]string{
		"http://" + silent.Addr().String():           "no response within 100ms: make the endpoint faster, or raise its response_timeout",
		"http://" + dead:                             "connection refused; check that it is running",
		status(http.StatusFound):                     "the endpoint redirects (status 302 Found)",
		status(http.StatusNoContent):                 "status 204 No Content instead of 200",
		status(http.StatusUnauthorized):              "denied access",
		status(http.StatusBadGateway):                "cannot reach the endpoint",
		secure.URL:                                   "add the CA certificate to vmq_webhooks.cafile",
		strings.Replace(plain, "http:", "https:", 1): "does not use TLS",
	} {
		f := newFixture(t, testConfig())
		timeout := 20 * time.Second
		if strings.Contains(want, "100ms") {
			timeout = 100 * time.Millisecond
		}
		if err := f.Register(Endpoint{Hook: "auth_on_register", URL: url, Timeout: timeout}); err != nil {
			t.Fatal(err)
		}
		res := f.chain.AuthOnRegister(t.Context(), registerOf(packet.V311), false)
		if packet.ConnackV3(res.Reason) != 3 || !strings.Contains(res.Cause, want) || !strings.Contains(f.log.String(), want) {
			t.Errorf("%s: %+v, want %s; log: %s", url, res, want, f.log.String())
		}
		f.stop()
	}
}

// TestTLS: an endpoint is verified by its authority's certificate, and may accept only this client.
func TestTLS(t *testing.T) {
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, `{"result":"ok"}`) }))
	s.TLS = &tls.Config{MinVersion: tls.VersionTLS12}
	s.StartTLS()
	defer s.Close()
	file := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, change := range map[string]func(*Config){
		"authority": func(c *Config) { c.TLS.CAFile, c.CheckRevoked = file, true },
		"insecure":  func(c *Config) { c.TLS.Insecure = true },
	} {
		c := testConfig()
		change(&c)
		f := newFixture(t, c)
		f.register(s.URL, "auth_on_register")
		if res := f.chain.AuthOnRegister(t.Context(), registerOf(packet.V311), false); !res.Allowed() {
			t.Errorf("%s: %+v", name, res)
		}
		f.stop()
	}
	c := testConfig()
	c.TLS.CAFile = file + ".none"
	if err := c.Check(); err == nil || !strings.Contains(err.Error(), file) {
		t.Errorf("%v", err)
	}
}

func TestRegisterErrors(t *testing.T) {
	f := newFixture(t, testConfig())
	f.register("http://u:pw@127.0.0.1:1/x", "on_publish")
	for _, tc := range []struct {
		e    Endpoint
		want string
	}{
		{Endpoint{Hook: "on_publish", URL: "http://u:pw@127.0.0.1:1/x", Timeout: 1}, "already registered"},
		{Endpoint{Hook: "on_nothing", URL: "http://127.0.0.1:1", Timeout: 1}, `unknown hook "on_nothing"`},
		{Endpoint{Hook: "on_publish", URL: "127.0.0.1:1", Timeout: 1}, "expected a URL such as"},
		{Endpoint{Hook: "on_publish", URL: "ftp://u:pw@h/", Timeout: 1}, "expected a URL"},
		{Endpoint{Hook: "on_publish", URL: "http://127.0.0.1:1"}, "response_timeout"},
	} {
		if err := f.Register(tc.e); err == nil || !strings.Contains(err.Error(), tc.want) || strings.Contains(err.Error(), "pw") {
			t.Errorf("%+v: %v", tc.e, err)
		}
	}
	if !f.chain.Has(hook.PointOnPublish) || f.chain.Has(hook.PointOnDeliver) || f.chain.MayWait(hook.PointOnPublish) {
		t.Error("the hooks are not those of the endpoints")
	}
	shown := f.Endpoints()
	if len(shown) != 1 || strings.Contains(shown[0].URL, "pw") {
		t.Errorf("%+v", shown)
	}
	if err := f.Deregister("on_publish", shown[0].URL); err != nil || f.chain.Has(hook.PointOnPublish) {
		t.Errorf("%v", err)
	}
	if err := f.Deregister("on_publish", "http://127.0.0.1:1"); err == nil {
		t.Error("an endpoint that was not there was removed")
	}
}
