// Package idptest is an OpenID Connect provider with one person, who confirms every sign-in at once. It can make the tokens that a real
// provider would not. TestSystemKeycloak tries the same flows with a real one.
package idptest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"sync"
	"testing"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/coreos/go-oidc/v3/oidc/oidctest"
	"github.com/go-jose/go-jose/v4"
	"golang.org/x/oauth2"
)

// AccessToken opens UserInfo.
const AccessToken = "opaque"

// Claims are added to those of a valid token for the person ann, or replace them.
type Claims map[string]any

// State has the properties that a test can change.
type State struct {
	Groups   []string
	Lifetime time.Duration
	// IsDown fails all requests, RefusesRenewals ends all logins, and RefusesRedirects stands for an unregistered address.
	IsDown, RefusesRenewals, RefusesRedirects bool
	// LimitsRate refuses renewals for the moment. HasThinTokens gives the groups only through UserInfo.
	LimitsRate, HasThinTokens bool
	// HasNoUserInfo makes UserInfo answer null.
	HasNoUserInfo bool
	ClockOffset   time.Duration
	// Issuer is the name that the provider gives itself.
	Issuer string
	// Renewals counts the refresh tokens that were redeemed.
	Renewals int
}

// Provider is a running provider.
type Provider struct {
	URL string

	mu    sync.Mutex // guards the fields below
	state State
	key   *ecdsa.PrivateKey
	keyID string
	// grants has the first request of the sign-in for each unused code or refresh token.
	grants map[string]url.Values
}

// Start runs a provider until the test ends. Its person is in the group admins.
func Start(t testing.TB) *Provider {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return StartOn(t, l)
}

// StartOn is Start with a listener, which may belong to a network in memory.
func StartOn(t testing.TB, l net.Listener) *Provider {
	p := &Provider{grants: map[string]url.Values{}}
	server := &httptest.Server{Listener: l, Config: &http.Server{Handler: p, ReadHeaderTimeout: time.Minute}}
	server.Start()
	t.Cleanup(server.Close)
	p.URL, p.state = server.URL, State{Groups: []string{"admins"}, Lifetime: time.Hour, Issuer: server.URL}
	p.RotateKey()
	return p
}

// Settings returns the lines with which a broker uses the provider.
func (p *Provider) Settings() []string {
	return []string{"oidc.issuer = " + p.URL, "oidc.admins = admins", "oidc.operators = operators", "oidc.viewers = viewers, auditors"}
}

// Change changes the state.
func (p *Provider) Change(change func(*State)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change(&p.state)
}

// RotateKey withdraws the signing key, and publishes a new one.
func (p *Provider) RotateKey() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.key, _ = ecdsa.GenerateKey(elliptic.P256(), rand.Reader) // never fails
	p.keyID = rand.Text()
}

// Sign returns a token.
func (p *Provider) Sign(c Claims) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.signToken(c)
}

func (p *Provider) signToken(c Claims) string {
	all := Claims{
		"iss": p.state.Issuer, "aud": "mqadmin", "sub": "1", "sid": rand.Text(), "preferred_username": "ann", "groups": p.state.Groups,
		"iat": time.Now().Unix(), "exp": time.Now().Add(p.state.Lifetime).Unix(),
	}
	if p.state.HasThinTokens {
		delete(all, "groups")
	}
	maps.Copy(all, c)
	text, _ := json.Marshal(all)
	return oidctest.SignIDToken(p.key, p.keyID, oidc.ES256, string(text))
}

// ServeHTTP implements http.Handler.
func (p *Provider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	w.Header().Set("Date", time.Now().Add(p.state.ClockOffset).UTC().Format(http.TimeFormat))
	w.Header().Set("Content-Type", "application/json")
	if p.state.IsDown || r.ParseForm() != nil {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	var answer any
	switch r.URL.Path {
	case "/.well-known/openid-configuration":
		answer = Claims{
			"issuer": p.state.Issuer, "jwks_uri": p.URL + "/keys", "authorization_endpoint": p.URL + "/auth", "token_endpoint": p.URL + "/token",
			"device_authorization_endpoint": p.URL + "/device", "userinfo_endpoint": p.URL + "/userinfo", "id_token_signing_alg_values_supported": []string{oidc.ES256},
		}
	case "/keys":
		answer = jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: p.key.Public(), KeyID: p.keyID, Algorithm: oidc.ES256}}}
	case "/auth":
		if !p.state.RefusesRedirects {
			query := url.Values{"state": r.Form["state"], "code": {p.addGrant(r.Form)}}
			http.Redirect(w, r, r.Form.Get("redirect_uri")+"?"+query.Encode(), http.StatusFound)
			return
		}
	case "/device":
		answer = Claims{"device_code": p.addGrant(r.Form), "user_code": "ABCD", "verification_uri": p.URL + "/confirm", "interval": 1, "expires_in": 60}
	case "/userinfo":
		if p.state.HasNoUserInfo {
			answer = json.RawMessage("null")
		} else if r.Header.Get("Authorization") == "Bearer "+AccessToken {
			answer = Claims{"sub": "1", "groups": p.state.Groups}
		}
	case "/token":
		if p.state.LimitsRate {
			w.WriteHeader(http.StatusTooManyRequests)
			answer = Claims{"error": "too_many_requests"}
			break
		}
		answer = p.redeemGrant(r.Form)
	}
	if answer == nil {
		w.WriteHeader(http.StatusBadRequest)
		answer = Claims{"error": "invalid_grant"}
	}
	_ = json.NewEncoder(w).Encode(answer) // the test notices a broken connection
}

func (p *Provider) addGrant(first url.Values) (secret string) {
	secret = rand.Text()
	p.grants[secret] = first
	return secret
}

// redeemGrant accepts each code and refresh token once, and requires PKCE. It returns nil for a refusal.
func (p *Provider) redeemGrant(form url.Values) any {
	secret := form.Get("code") + form.Get("device_code") + form.Get("refresh_token")
	first, isKnown := p.grants[secret]
	delete(p.grants, secret)
	isProved := oauth2.S256ChallengeFromVerifier(form.Get("code_verifier")) == first.Get("code_challenge")
	if form.Has("refresh_token") {
		isProved = !p.state.RefusesRenewals
	}
	if !isKnown || !isProved {
		return nil
	}
	if form.Has("refresh_token") {
		p.state.Renewals++
	}
	id := p.signToken(Claims{"nonce": first.Get("nonce"), "sid": first.Get("code_challenge")})
	return Claims{"access_token": AccessToken, "token_type": "Bearer", "id_token": id, "refresh_token": p.addGrant(first)}
}
