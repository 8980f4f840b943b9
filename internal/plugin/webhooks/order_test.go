package webhooks

import (
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// arrivals records the hooks whose notifications an endpoint has handled, by client id.
type arrivals struct {
	mu    sync.Mutex
	hooks map[string][]string
}

func (a *arrivals) handle(_ http.ResponseWriter, r *http.Request) {
	var body sessionFields
	_ = json.NewDecoder(r.Body).Decode(&body)
	name := r.Header.Get("vernemq-hook")
	if name == "on_client_gone" {
		time.Sleep(20 * time.Millisecond) // lets a later notification overtake this one
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.hooks == nil {
		a.hooks = map[string][]string{}
	}
	a.hooks[body.ClientID] = append(a.hooks[body.ClientID], name)
}

func (a *arrivals) of(id string) []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.hooks[id])
}

// reconnect notifies the plugin that a client has left and connected again.
func (f *fixture) reconnect(id string) {
	r := registerOf(packet.V311)
	r.Client.ID.ClientID = id
	f.chain.OnClientGone(r.Client.ID)
	f.chain.OnRegister(r)
}

// TestOrderAcrossURLs: the notifications about a client keep their order with one URL for each hook.
func TestOrderAcrossURLs(t *testing.T) {
	for _, name := range []string{"one server", "two servers", "one server after a long outage"} {
		t.Run(name, func(t *testing.T) {
			var got arrivals
			first := newRestartable(t, got.handle)
			second, c := first, testConfig()
			if name == "two servers" {
				second = newRestartable(t, got.handle)
			}
			isDown := name == "one server after a long outage"
			if isDown {
				c.OutageTimeout = 0
				first.kill()
			}
			f := newFixture(t, c)
			f.register(first.url()+"/gone", "on_client_gone")
			f.register(second.url()+"/register", "on_register")
			ids := []string{"a", "b", "c"}
			for _, id := range slices.Concat(ids, ids) {
				f.reconnect(id)
			}
			if isDown {
				poll.Until(t, "the endpoint is down", func() bool { return f.value("webhooks_endpoints_away") > 0 })
				first.start()
			}
			poll.Until(t, "all are sent", func() bool { return f.value("webhooks_notifications_waiting") == 0 })
			for _, id := range ids {
				if hooks := got.of(id); !slices.Equal(hooks, []string{"on_client_gone", "on_register", "on_client_gone", "on_register"}) {
					t.Errorf("%s: %v", id, hooks)
				}
			}
		})
	}
}

// TestServerThatStaysDown: after outage_timeout it no longer delays the notifications for other servers.
func TestServerThatStaysDown(t *testing.T) {
	var got arrivals
	down, up := newRestartable(t, got.handle), newRestartable(t, got.handle)
	down.kill()
	c := testConfig()
	c.OutageTimeout = 50 * time.Millisecond
	f := newFixture(t, c)
	f.register(down.url(), "on_client_gone")
	f.register(up.url(), "on_register")
	const clients = 3 * numLanes
	for i := range clients {
		f.reconnect(string(rune('A' + i)))
	}
	poll.Until(t, "only those for the first server wait", func() bool { return f.value("webhooks_notifications_waiting") == clients })
	down.start()
	poll.Until(t, "all are sent", func() bool { return f.value("webhooks_notifications_waiting") == 0 })
	if hooks := got.of("A"); !slices.Equal(hooks, []string{"on_register", "on_client_gone"}) {
		t.Errorf("%v", hooks)
	}
}

// TestBinaryPasswords: passwords that are not UTF-8 stay distinct, for the endpoint and in the cache.
func TestBinaryPasswords(t *testing.T) {
	s := newRestartable(t, func(w http.ResponseWriter, r *http.Request) {
		var body struct {
			Password []byte `json:"password"`
			Encoding string `json:"password_encoding"`
		}
		answer := `{"result": {"error": "wrong"}}`
		if err := json.NewDecoder(r.Body).Decode(&body); err == nil && body.Encoding == "base64" && string(body.Password) == "\x81\xf7\x93\xfe" {
			answer = `{"result": "ok"}`
		}
		w.Header().Set("Cache-Control", "max-age=60")
		_, _ = io.WriteString(w, answer)
	})
	f := newFixture(t, testConfig())
	f.register(s.url(), "auth_on_register")
	for i, password := range []string{"\x81\xf7\x93\xfe", "\xff\xff\xff\xff", "\ufffd\ufffd\ufffd\ufffd", "gfeT/g=="} {
		r := registerOf(packet.V311)
		r.Password = []byte(password)
		if res := f.chain.AuthOnRegister(t.Context(), r, false); res.Allowed() != (i == 0) {
			t.Errorf("password %x: %+v", password, res)
		}
	}
}

// TestIdleConnectionIsClosed: a request that meets a connection which the endpoint closes at that
// moment is sent again on a new one.
func TestIdleConnectionIsClosed(t *testing.T) {
	var used sync.Map
	s := newRestartable(t, func(w http.ResponseWriter, r *http.Request) {
		if _, isReused := used.LoadOrStore(r.RemoteAddr, true); isReused {
			panic(http.ErrAbortHandler)
		}
		allow(w, r)
	})
	f := newFixture(t, testConfig())
	f.register(s.url(), "auth_on_register")
	for i := range 5 {
		if res := f.chain.AuthOnRegister(t.Context(), registerOf(packet.V311), false); !res.Allowed() {
			t.Errorf("login %d: %+v", i, res)
		}
	}
}
