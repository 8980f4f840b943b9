package jwt

import (
	"crypto"
	"crypto/ed25519"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

func newSigner(fill string) crypto.Signer {
	return ed25519.NewKeyFromSeed([]byte(strings.Repeat(fill, ed25519.SeedSize)))
}

func logIn(t *testing.T, p *Plugin, kid string, key crypto.Signer) hook.Result {
	_, _, res := connect(t, p, sign(t, "EdDSA", kid, key, map[string]any{"sub": "ann"}))
	return res
}

// startIssuer returns when a plugin with the default intervals has just fetched the key "k1".
func startIssuer(t *testing.T) (*issuer, *Plugin) {
	i := newIssuer(t)
	i.publish(jwkOf(t, newSigner("1"), "k1"))
	p := i.run(t)
	s := p.Settings()
	s.Source.Timeout = 5 * time.Second
	p.Configure(s)
	synctest.Wait()
	return i, p
}

func TestNewKeyIsAcceptedSoonAfterAFetch(t *testing.T) {
	for name, kid := range map[string]string{"new id": "k2", "old id": "k1", "no id": ""} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				i, p := startIssuer(t)
				time.Sleep(time.Second)
				i.publish(jwkOf(t, newSigner("2"), kid))
				if res := logIn(t, p, kid, newSigner("2")); !res.Allowed() {
					t.Errorf("the new key is refused: %+v", res)
				}
			})
		})
	}
}

func TestTokenThatCannotWaitIsNotCalledBad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		i, p := startIssuer(t)
		s := p.Settings()
		s.Source.Retry = time.Minute
		p.Configure(s)
		synctest.Wait()
		i.publish(jwkOf(t, newSigner("2"), "k1"))
		began := time.Now()
		if res := logIn(t, p, "k1", newSigner("2")); res.Reason != packet.ServerUnavailable || time.Since(began) > 0 {
			t.Errorf("got %+v after %v, want 0x88 at once", res, time.Since(began))
		}
		time.Sleep(time.Minute + time.Second)
		if res := logIn(t, p, "k1", newSigner("2")); !res.Allowed() {
			t.Errorf("the next attempt is refused: %+v", res)
		}
	})
}

// A response that was already on its way may lack the key of a token.
func TestEarlierRequestCannotRefuseAToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		i, p := startIssuer(t)
		answerWithOldKey := *i.answer.Load()
		i.serve(func(w http.ResponseWriter, r *http.Request) {
			time.Sleep(2 * time.Second)
			answerWithOldKey(w, r)
		})
		time.Sleep(p.Settings().Source.Refresh + time.Second)
		i.publish(jwkOf(t, newSigner("2"), "k2"))
		if res := logIn(t, p, "k2", newSigner("2")); !res.Allowed() {
			t.Errorf("the new key is refused: %+v", res)
		}
	})
}

func TestInvalidTokensShareRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		i, p := startIssuer(t)
		before, began := i.requests.Load(), time.Now()
		time.Sleep(50 * time.Millisecond)
		var clients sync.WaitGroup
		for n := range 200 {
			clients.Go(func() {
				if res := logIn(t, p, fmt.Sprint("k", n%4), newSigner("x")); res.Reason != packet.BadUserNameOrPassword {
					t.Errorf("got %+v, want 0x86", res)
				}
			})
			time.Sleep(100 * time.Millisecond)
		}
		waitBegan := time.Now()
		if res := logIn(t, p, "k1", newSigner("1")); !res.Allowed() || time.Since(waitBegan) > 0 {
			t.Errorf("a valid token got %+v after %v", res, time.Since(waitBegan))
		}
		clients.Wait()
		if n, limit := i.requests.Load()-before, int32(time.Since(began)/p.Settings().Source.Retry); n > limit {
			t.Errorf("the issuer got %d requests, want at most %d", n, limit)
		}
	})
}

func TestWrongSecretCausesNoRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		i, p := startIssuer(t)
		time.Sleep(time.Minute)
		before := i.requests.Load()
		_, _, res := connect(t, p, sign(t, "HS256", "k1", []byte(secret), map[string]any{"sub": "ann"}))
		if n := i.requests.Load() - before; res.Reason != packet.BadUserNameOrPassword || n > 0 {
			t.Errorf("got %+v after %d requests", res, n)
		}
	})
}

func TestFailedFetchNamesTheProxy(t *testing.T) {
	for _, isReachable := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			i := newIssuer(t)
			i.proxy = &url.URL{Scheme: "http", User: url.UserPassword("sesame", "sesame"), Host: "proxy.test:3128"}
			i.serve(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) })
			i.away.Store(!isReachable)
			res := logIn(t, i.run(t), "k1", newSigner("1"))
			if res.Reason != packet.ServerUnavailable || !strings.Contains(res.Cause, "http://proxy.test:3128") || strings.Contains(res.Cause, "sesame") {
				t.Errorf("got %+v, want 0x88 and the proxy without credentials", res)
			}
		})
	}
}
