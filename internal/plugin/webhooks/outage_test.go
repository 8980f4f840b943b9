package webhooks

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// restartable is an endpoint that can be killed and started again at the same address.
type restartable struct {
	t       *testing.T
	address string
	handler http.HandlerFunc
	server  *httptest.Server
}

func newRestartable(t *testing.T, handler http.HandlerFunc) *restartable {
	address, err := machine.FreeAddress()
	if err != nil {
		t.Fatal(err)
	}
	r := &restartable{t: t, address: address, handler: handler}
	r.start()
	t.Cleanup(func() { r.kill() })
	return r
}

func (r *restartable) start() {
	r.t.Helper()
	l, err := net.Listen("tcp", r.address)
	if err != nil {
		r.t.Fatal(err)
	}
	r.server = &httptest.Server{Listener: l, Config: &http.Server{Handler: r.handler}}
	r.server.Start()
}

// kill closes the listener first. Otherwise a repeated request could overtake the handler of its first attempt, which still runs.
func (r *restartable) kill() {
	r.server.Config.Close()
	r.server.Close()
}

func (r *restartable) url() string { return "http://" + r.address }

func allow(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, `{"result":"ok"}`) }

// TestOpenCircuit: a dead endpoint is called a few times. After that, a login neither calls it nor waits for it.
func TestOpenCircuit(t *testing.T) {
	r := newRestartable(t, allow)
	c := testConfig()
	c.RetryInterval, c.OutageTimeout = time.Hour, time.Hour
	f := newFixture(t, c)
	f.register(r.url(), "auth_on_register")
	r.kill()
	for range 1000 {
		if f.chain.AuthOnRegister(t.Context(), registerOf(packet.V311), false).Allowed() {
			t.Fatal("a client was admitted without the endpoint")
		}
	}
	if called, skipped := f.value("webhooks_auth_on_register_requests"), f.value("webhooks_endpoint_skipped"); called != 3 || skipped != 997 {
		t.Errorf("the endpoint was called %d times and skipped %d times, want 3 and 997", called, skipped)
	}
}

// TestCircuit: new clients are admitted when a dead endpoint is back, and each change is logged once.
func TestCircuit(t *testing.T) {
	r := newRestartable(t, allow)
	f := newFixture(t, testConfig())
	f.register(r.url(), "auth_on_register")
	login := func() hook.Result { return f.chain.AuthOnRegister(t.Context(), registerOf(packet.V311), false) }
	r.kill()
	for f.value("webhooks_endpoints_away") == 0 {
		if login().Allowed() {
			t.Fatal("nobody can have allowed it")
		}
	}
	if n := f.value("webhooks_auth_on_register_requests"); n != 3 {
		t.Errorf("%d requests opened the circuit", n)
	}
	r.start()
	poll.Until(t, "a login after the endpoint was back", func() bool { return login().Allowed() })
	log := f.log.String()
	for _, want := range []string{"connection refused; check that it is running", "has failed several times in a row", "is available again"} {
		if strings.Count(log, want) != 1 {
			t.Errorf("%q is not there once: %s", want, log)
		}
	}
}

// TestConnectedClientsWait: messages and subscriptions of connected clients wait for an
// endpoint that is started again, but not for one that stays away.
func TestConnectedClientsWait(t *testing.T) {
	r := newRestartable(t, allow)
	f := newFixture(t, testConfig())
	f.register(r.url(), "auth_on_publish", "auth_on_subscribe")
	r.kill()
	var group sync.WaitGroup
	for range 20 {
		group.Go(func() {
			if res := f.chain.AuthOnPublish(t.Context(), publishOf(packet.V311)); !res.Allowed() {
				t.Errorf("publish: %+v", res)
			}
		})
		group.Go(func() {
			s := &hook.Subscribe{Client: clientFor(packet.V311), Subscriptions: []message.Subscription{{Filter: "a"}}}
			if res := f.chain.AuthOnSubscribe(t.Context(), s); !res.Allowed() {
				t.Errorf("subscribe: %+v", res)
			}
		})
	}
	poll.Until(t, "the failure is seen", func() bool { return f.value("webhooks_endpoints_away") == 1 })
	r.start()
	group.Wait()
	r.kill()
	c := testConfig()
	c.OutageTimeout = 50 * time.Millisecond
	if err := f.Configure(c); err != nil {
		t.Fatal(err)
	}
	if res := f.chain.AuthOnPublish(t.Context(), publishOf(packet.V311)); res.Allowed() || !strings.Contains(res.Cause, "refused") {
		t.Errorf("%+v", res)
	}
}

// TestOtherVersion: the log names missing hooks of MQTT 5.
func TestOtherVersion(t *testing.T) {
	url, asked := answering(t, `{"result":"ok"}`)
	f := newFixture(t, testConfig())
	f.register(url, "auth_on_register", "auth_on_publish", "auth_on_subscribe")
	s := &hook.Subscribe{Client: clientFor(packet.V5), Subscriptions: []message.Subscription{{Filter: "a"}}}
	for name, res := range map[string]hook.Result{
		"auth_on_register_m5":  f.chain.AuthOnRegister(t.Context(), registerOf(packet.V5), false),
		"auth_on_publish_m5":   f.chain.AuthOnPublish(t.Context(), publishOf(packet.V5)),
		"auth_on_subscribe_m5": f.chain.AuthOnSubscribe(t.Context(), s),
	} {
		if res.Allowed() || res.Cause != "no webhook is registered for "+name {
			t.Errorf("%+v", res)
		}
	}
	if asked() != 0 {
		t.Error("the endpoint of MQTT 3 was asked")
	}
}

// TestClientHangsUp: there is no request for a client that has left.
func TestClientHangsUp(t *testing.T) {
	arrived := make(chan struct{})
	s := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		close(arrived)
		<-r.Context().Done()
	}))
	defer s.Close()
	f := newFixture(t, testConfig())
	if err := f.Register(Endpoint{Hook: "auth_on_register", URL: s.URL, Timeout: time.Minute}); err != nil {
		t.Fatal(err)
	}
	r := registerOf(packet.V311)
	r.Gone = func() bool { <-arrived; return true }
	if res := f.chain.AuthOnRegister(t.Context(), r, false); res.Allowed() {
		t.Errorf("%+v", res)
	}
	if f.value("webhooks_auth_on_register_cancelled") != 1 || f.value("webhooks_auth_on_register_errors") != 0 || f.log.String() != "" {
		t.Errorf("it counts as a failure: %s", f.log.String())
	}
}

// TestNotifications: they delay no client, arrive in the order of their client, and wait for an
// endpoint that is restarted.
func TestNotifications(t *testing.T) {
	var mu sync.Mutex
	got := map[string][]string{}
	r := newRestartable(t, func(_ http.ResponseWriter, r *http.Request) {
		var body struct {
			ClientID string `json:"client_id"`
			Topic    string `json:"topic"`
		}
		_ = json.NewDecoder(r.Body).Decode(&body)
		mu.Lock()
		defer mu.Unlock()
		if list := got[body.ClientID]; len(list) == 0 || list[len(list)-1] != body.Topic { // one may come twice
			got[body.ClientID] = append(list, body.Topic)
		}
	})
	f := newFixture(t, testConfig())
	f.register(r.url(), "on_publish")
	publish := func(from, to int) {
		for i := from; i < to; i++ {
			for _, id := range []string{"a", "b", "c"} {
				p := publishOf(packet.V311)
				p.Client.ID.ClientID, p.Topic = id, string(rune('A'+i))
				f.chain.OnPublish(p)
			}
		}
	}
	publish(0, 10)
	r.kill()
	publish(10, 20)
	poll.Until(t, "the endpoint is away", func() bool { return f.value("webhooks_endpoints_away") == 1 })
	r.start()
	poll.Until(t, "all are sent", func() bool { return f.value("webhooks_notifications_waiting") == 0 })
	mu.Lock()
	defer mu.Unlock()
	for id, list := range got {
		if strings.Join(list, "") != "ABCDEFGHIJKLMNOPQRST" {
			t.Errorf("%s: %v", id, list)
		}
	}
}

// TestNotificationBounds: notifications without room are dropped and counted.
func TestNotificationBounds(t *testing.T) {
	release := make(chan struct{})
	var sent atomic.Int64
	s := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		<-release
		sent.Add(1)
	}))
	defer s.Close()
	c := testConfig()
	c.MaxNotifications = 5
	f := newFixture(t, c)
	f.register(s.URL, "on_client_gone", "on_publish")
	for range 12 { // these calls return although the endpoint has not answered
		f.chain.OnClientGone(message.SessionID{ClientID: "a"})
	}
	if got := f.value("webhooks_notifications_dropped"); got != 7 {
		t.Errorf("%d were dropped", got)
	}
	if n := strings.Count(f.log.String(), "raise vmq_webhooks.max_notifications"); n != 1 {
		t.Errorf("logged %d times", n)
	}
	close(release)
	f.stop() // sends waiting notifications
	if sent.Load() != 5 {
		t.Errorf("%d arrived", sent.Load())
	}
}

// TestLateAnswerIsNotKept: an answer to a request from before the cache was cleared is not cached.
func TestLateAnswerIsNotKept(t *testing.T) {
	asked, release := make(chan struct{}, 1), make(chan struct{})
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		asked <- struct{}{}
		<-release
		w.Header().Set("Cache-Control", "max-age=60")
		allow(w, r)
	}))
	defer s.Close()
	f := newFixture(t, testConfig())
	f.register(s.URL, "auth_on_publish")
	done := make(chan struct{})
	go func() { defer close(done); f.chain.AuthOnPublish(context.Background(), publishOf(packet.V311)) }()
	<-asked
	f.ClearCache("anna", "")
	close(release)
	<-done
	if stats := f.CacheStats(); slices.ContainsFunc(stats, func(s CacheStat) bool { return s.Stat == "entries" && s.Value > 0 }) {
		t.Errorf("%+v", stats)
	}
}
