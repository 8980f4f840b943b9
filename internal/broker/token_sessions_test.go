package broker

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync/atomic"
	"testing"

	jwtlib "github.com/golang-jwt/jwt/v5"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// tokenBroker is a broker with tokens, whose client "dev" has a durable session.
type tokenBroker struct {
	*Broker
	t *testing.T
}

var devSession = message.SessionID{ClientID: "dev"}

func serveTokenBroker(t *testing.T, lines ...string) tokenBroker {
	t.Helper()
	return tokenBroker{t: t, Broker: serveBroker(t, append([]string{
		"allow_anonymous = off", "authentication_methods = OAUTH2-JWT", "plugins.vmq_jwt = on", "vmq_jwt.secret_file = " + tempFile(t, "secret", tokenSecret),
	}, lines...)...)}
}

// tokenFor returns a token of ann that may read the filters. Without any it says nothing about topics.
func (b tokenBroker) tokenFor(filters ...string) []byte {
	claims := jwtlib.MapClaims{"sub": "ann"}
	if len(filters) > 0 {
		claims["subscribe_acl"], claims["publish_acl"] = filters, filters
	}
	return []byte(token(b.t, claims))
}

func (b tokenBroker) resume(p packet.Connect) (*client, *packet.Connack) {
	b.t.Helper()
	c := dialClient(b.t, "tcp", addressOf(b.t, b.Broker, "listener.tcp.default"))
	p.Version, p.ClientID, p.SessionExpiry, p.HasSessionExpiry = 5, devSession.ClientID, 3600, true
	c.write(&p)
	ack, ok := c.read().(*packet.Connack)
	if !ok {
		b.t.Fatal("no CONNACK")
	}
	return c, ack
}

func (b tokenBroker) resumeWithToken(filters ...string) (*client, *packet.Connack) {
	b.t.Helper()
	return b.resume(packet.Connect{Password: b.tokenFor(filters...), HasPassword: true})
}

// subscribeAndLeave subscribes to the filters, and returns when the session is offline.
func (b tokenBroker) subscribeAndLeave(c *client, filters ...string) {
	b.t.Helper()
	for _, f := range filters {
		if r := c.subscribe(f); r.Failed() {
			b.t.Fatalf("%s: %v", f, r)
		}
	}
	c.nc.Close()
	poll.Until(b.t, "the session is offline", func() (isOffline bool) {
		b.sessions.Each(func(i session.Info) bool {
			isOffline = isOffline || i.ID == devSession && len(i.Connections) == 0
			return true
		})
		return isOffline
	})
}

func (b tokenBroker) wantSubscriptions(when string, want ...string) {
	b.t.Helper()
	got := hook.Filters(b.router.Subscriptions(devSession))
	if slices.Sort(got); !slices.Equal(got, want) {
		b.t.Errorf("%s: subscriptions %v, want %v", when, got, want)
	}
}

// A session keeps only the subscriptions, and the queued messages, that its newest token allows.
func TestNarrowerTokenOnResuming(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := serveTokenBroker(t)
		c, _ := b.resumeWithToken("a", "b")
		b.subscribeAndLeave(c, "a", "b")
		publisher := enter(t, b.Broker, "publisher", packet.Connect{Password: b.tokenFor("#"), HasPassword: true})
		publisher.publish("a")
		publisher.publish("b")

		c, ack := b.resumeWithToken("b")
		if p, ok := c.read().(*packet.Publish); !ok || p.Topic != "b" || ack.SessionPresent {
			t.Errorf("%+v, then %+v", ack, p)
		}
		b.wantSubscriptions("with fewer rights", "b")
		if _, ack := b.resumeWithToken("b"); !ack.SessionPresent {
			t.Errorf("with the same rights: %+v", ack)
		}
		b.resumeWithToken()
		b.wantSubscriptions("without rights")
	})
}

func TestNarrowerTokenByAuth(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := serveTokenBroker(t)
		c, _ := b.resume(packet.Connect{HasAuthMethod: true, AuthMethod: "OAUTH2-JWT", AuthData: b.tokenFor("a", "b")})
		c.subscribe("a")
		c.subscribe("b")
		c.write(&packet.Auth{Reason: packet.ReAuthenticate, Method: "OAUTH2-JWT", Data: b.tokenFor("b")})
		if a, ok := c.read().(*packet.Auth); !ok || a.Reason != packet.Success {
			t.Fatalf("%+v", a)
		}
		b.wantSubscriptions("after AUTH", "b")
	})
}

func TestNarrowerTokenCannotShareSession(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := serveTokenBroker(t, "allow_multiple_sessions = on")
		c, _ := b.resumeWithToken("a", "b")
		c.subscribe("a")
		if _, ack := b.resumeWithToken("b"); ack.Reason != packet.NotAuthorized {
			t.Errorf("%+v", ack)
		}
		b.wantSubscriptions("after the refusal", "a")
	})
}

// The broker does not have the token of an offline client, so it postpones the decision to the next CONNECT.
func TestReauthorizeOfflineBesideTokens(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		acl := tempFile(t, "acl", "topic a\n")
		b := serveTokenBroker(t, "plugins.vmq_acl = on", "vmq_acl.acl_file = "+acl,
			"plugins.vmq_passwd = on", "vmq_passwd.password_file = "+passwordFile(t, "alice", "sesame"), "reserve_sessions = off")
		c, _ := b.resumeWithToken("b")
		b.subscribeAndLeave(c, "a", "b")
		if _, _, err := b.sessions.Reauthorize(t.Context(), devSession, "ann"); !errors.Is(err, hook.ErrUndecided) {
			t.Errorf("a client with a token: %v", err)
		}
		if _, ack := b.resumeWithToken("b"); !ack.SessionPresent {
			t.Errorf("%+v", ack)
		}
		b.wantSubscriptions("with the same token", "a", "b")

		alice := packet.Connect{Username: "alice", HasUsername: true, Password: []byte("sesame"), HasPassword: true, CleanStart: true}
		c, _ = b.resume(alice)
		b.subscribeAndLeave(c, "a")
		writeFile(t, acl, "topic other\n")
		b.Reload()
		if _, _, err := b.sessions.Reauthorize(t.Context(), devSession, "alice"); !errors.Is(err, hook.ErrUndecided) {
			t.Errorf("a client with a password: %v", err)
		}
		alice.CleanStart = false
		b.resume(alice)
		b.wantSubscriptions("after the right was revoked")
	})
}

// A plugin that fails is no reason to remove subscriptions.
func TestFailingPluginRemovesNoSubscription(t *testing.T) {
	var isBroken atomic.Bool
	endpoint := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if isBroken.Load() {
			w.WriteHeader(http.StatusInternalServerError)
		}
		_, _ = io.WriteString(w, `{"result": "ok"}`)
	}))
	defer endpoint.Close()
	script := tempFile(t, "guard.lua", `hooks = {auth_on_subscribe_m5 = function(sub) assert(sub.username == "ann") end}`)
	b := serveTokenBroker(t, "plugins.vmq_webhooks = on", "vmq_webhooks.x.hook = auth_on_subscribe_m5", "vmq_webhooks.x.endpoint = "+endpoint.URL,
		"plugins.vmq_diversity = on", "vmq_diversity.guard.file = "+script)
	c, _ := b.resumeWithToken()
	c.subscribe("a")
	if _, _, err := b.sessions.Reauthorize(t.Context(), devSession, "bob"); !errors.Is(err, hook.ErrUndecided) {
		t.Errorf("reauthorize while the script fails: %v", err)
	}
	isBroken.Store(true)
	if _, _, err := b.sessions.Reauthorize(t.Context(), devSession, "ann"); !errors.Is(err, hook.ErrUndecided) {
		t.Errorf("reauthorize while the webhook fails: %v", err)
	}
	if _, ack := b.resumeWithToken(); ack.Reason != packet.ServerUnavailable {
		t.Errorf("CONNECT while the webhook fails: %+v", ack)
	}
	isBroken.Store(false)
	if _, ack := b.resumeWithToken(); !ack.SessionPresent {
		t.Errorf("afterwards: %+v", ack)
	}
	b.wantSubscriptions("afterwards", "a")
}
