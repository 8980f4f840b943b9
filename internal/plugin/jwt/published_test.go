package jwt

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/plugin/rights"
)

// issuer is a server that publishes keys, reached through pipes, so that a test runs in
// virtual time.
type issuer struct {
	conns    chan net.Conn
	closed   chan struct{}
	away     atomic.Bool
	answer   atomic.Pointer[http.HandlerFunc]
	requests atomic.Int32
	proxy    *url.URL // if set, the server plays this proxy
}

func newIssuer(t *testing.T) *issuer {
	t.Helper()
	i := &issuer{conns: make(chan net.Conn), closed: make(chan struct{})}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		i.requests.Add(1)
		(*i.answer.Load())(w, r)
	})}
	var wg sync.WaitGroup
	wg.Go(func() { _ = server.Serve(i) })
	t.Cleanup(func() { server.Close(); wg.Wait() })
	return i
}

func (i *issuer) publish(keys ...string) {
	i.serve(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write([]byte(`{"keys": [` + strings.Join(keys, ",") + "]}"))
	})
}

func (i *issuer) serve(h http.HandlerFunc) { i.answer.Store(&h) }

func (i *issuer) dial(ctx context.Context, _, _ string) (net.Conn, error) {
	if i.away.Load() {
		return nil, errors.New("connection refused")
	}
	client, server := net.Pipe()
	select {
	case i.conns <- server:
		return client, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Accept implements net.Listener.
func (i *issuer) Accept() (net.Conn, error) {
	select {
	case c := <-i.conns:
		return c, nil
	case <-i.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (i *issuer) Close() error { close(i.closed); return nil }

// Addr implements net.Listener.
func (i *issuer) Addr() net.Addr { return &net.TCPAddr{} }

// run starts a plugin that reads the keys of i.
func (i *issuer) run(t *testing.T) *Plugin {
	t.Helper()
	p := New(defaults(func(s *Settings) {
		s.Source = Source{URL: "http://user:sesame@id.example.com/keys?token=sesame", Refresh: 5 * time.Minute, Retry: 5 * time.Second, Timeout: 2 * time.Second}
	}), Options{ReadFile: files{}.read, Dial: i.dial, Proxy: http.ProxyURL(i.proxy), Metrics: metrics.New(), Rights: rights.New()})
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { p.Run(ctx) })
	t.Cleanup(func() { cancel(); wg.Wait() })
	return p
}

// Published keys are there for the first client, are read again when a token comes with a
// new one, and those that are gone count no longer.
func TestPublishedKeys(t *testing.T) {
	first, second := signers()["RS256"], signers()["ES256"]
	synctest.Test(t, func(t *testing.T) {
		i := newIssuer(t)
		i.publish(jwkOf(t, first, "k1"), `{"kty": "oct", "k": "c2VzYW1l", "kid": "s"}`, `{"kty": "new"}`, `{"kty": "RSA", "use": "enc"}`)
		p := i.run(t)
		claims := map[string]any{"sub": "ann"}
		old, renewed := sign(t, "RS256", "k1", first, claims), sign(t, "ES256", "k2", second, claims)
		if _, _, res := connect(t, p, old); !res.Allowed() {
			t.Fatalf("the first client: %+v", res)
		}
		if _, _, res := connect(t, p, sign(t, "HS256", "s", []byte("sesame"), claims)); res.Allowed() {
			t.Error("a published secret is accepted")
		}
		time.Sleep(10 * time.Second)
		i.publish(jwkOf(t, second, "k2"))
		if _, _, res := connect(t, p, renewed); !res.Allowed() {
			t.Errorf("a new key: %+v", res)
		}
		if _, _, res := connect(t, p, old); res.Allowed() {
			t.Error("a key that is published no longer is accepted")
		}
		before := i.requests.Load()
		for began := time.Now(); time.Since(began) < 10*time.Second; { // invented ids cost the issuer little
			_, _, res := connect(t, p, sign(t, "ES256", "k3", second, claims))
			if res.Allowed() || !strings.Contains(res.Cause, `(kid "k3")`) || !strings.Contains(res.Cause, "vmq_jwt.jwks_url") {
				t.Fatalf("%+v", res)
			}
			time.Sleep(100 * time.Millisecond)
		}
		if n := i.requests.Load() - before; n > 3 {
			t.Errorf("%d requests in 10 s", n)
		}
		before = i.requests.Load()
		time.Sleep(time.Hour)
		if n := i.requests.Load() - before; n < 11 || n > 13 {
			t.Errorf("%d requests in an hour", n)
		}
	})
}

// While the issuer is away, or answers rubbish, its last keys stay in force. A token with
// another one is refused with the reason, and accepted once the issuer is back.
func TestIssuerAway(t *testing.T) {
	key, second := signers()["RS256"], signers()["ES256"]
	failures := map[string]struct {
		set  func(*issuer)
		want string
	}{
		"away": {func(i *issuer) { i.away.Store(true) }, "connection refused"},
		"slow": {func(i *issuer) {
			i.serve(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
		}, "vmq_jwt.jwks_timeout (2s)"},
		"rubbish": {func(i *issuer) {
			i.serve(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte("<html>")) })
		}, "not a JSON Web Key"},
		"no set": {func(i *issuer) {
			i.serve(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte(`{"error": "try later"}`)) })
		}, "not a JSON Web Key"},
		"large": {func(i *issuer) {
			i.serve(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(make([]byte, 10<<20)) })
		}, "limit of 1048576 bytes"},
		"error": {func(i *issuer) {
			i.serve(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "no", http.StatusBadGateway) })
		}, "502 Bad Gateway"},
	}
	for name, failure := range failures {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				i := newIssuer(t)
				i.publish(jwkOf(t, key, "k1"))
				p := i.run(t)
				claims := map[string]any{"sub": "ann"}
				old, renewed := sign(t, "RS256", "k1", key, claims), sign(t, "ES256", "k2", second, claims)
				if _, _, res := connect(t, p, old); !res.Allowed() {
					t.Fatalf("%+v", res)
				}
				failure.set(i)
				time.Sleep(6 * time.Minute)
				if _, _, res := connect(t, p, old); !res.Allowed() {
					t.Errorf("the last keys are not in force: %+v", res)
				}
				_, _, res := connect(t, p, renewed)
				if res.Verdict != hook.Refuse || res.Reason != packet.ServerUnavailable ||
					!strings.Contains(res.Cause, failure.want) || strings.Contains(res.Cause, "sesame") {
					t.Errorf("%+v", res)
				}
				i.away.Store(false)
				i.publish(jwkOf(t, second, "k2"))
				time.Sleep(6 * time.Second)
				if _, _, res := connect(t, p, renewed); !res.Allowed() {
					t.Errorf("the issuer is back: %+v", res)
				}
			})
		})
	}
}

// Keys of another URL count no longer, and a client that comes meanwhile waits for the new
// ones.
func TestAnotherIssuer(t *testing.T) {
	key := signers()["RS256"]
	synctest.Test(t, func(t *testing.T) {
		i := newIssuer(t)
		i.publish(jwkOf(t, key, "k1"))
		p := i.run(t)
		token := sign(t, "RS256", "k1", key, map[string]any{"sub": "ann"})
		if _, _, res := connect(t, p, token); !res.Allowed() {
			t.Fatalf("%+v", res)
		}
		i.publish(jwkOf(t, signers()["ES256"], "k1"))
		s := p.Settings()
		s.Source.URL = "http://other.example.com/keys"
		p.Configure(s)
		if _, _, res := connect(t, p, token); res.Allowed() {
			t.Error("a key of the former issuer is accepted")
		}
		if _, _, res := connect(t, p, sign(t, "ES256", "k1", signers()["ES256"], map[string]any{"sub": "ann"})); !res.Allowed() {
			t.Errorf("%+v", res)
		}
	})
}
