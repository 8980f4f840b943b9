package sso

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"golang.org/x/oauth2"

	"github.com/mqadmin/mqadmin/internal/test/kit/idptest"
)

func TestKeysSurviveADiscoveryBeforeAnOutage(t *testing.T) {
	idp := idptest.Start(t)
	p, err := New(Config{Issuer: idp.URL, ClientID: "mqadmin", Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	known := idp.Sign(nil)
	_, first := p.Verify(t.Context(), known)
	p.discovery.dueAt = time.Time{}
	_, discovered := p.discover(t.Context())
	idp.RotateKey()
	idp.Change(func(s *idptest.State) { s.IsDown = true })
	_, second := p.Verify(t.Context(), known)
	if err := errors.Join(first, discovered, second); err != nil {
		t.Error(err)
	}
	if _, err := p.Verify(t.Context(), idp.Sign(nil)); !errors.Is(err, ErrUnavailable) {
		t.Errorf("a token with a key that the node cannot fetch: %v", err)
	}
}

func TestEachProviderIsAskedForOfflineAccessInItsWay(t *testing.T) {
	for issuer, want := range map[string]string{
		"https://login.example.org":                     "?client_id=&prompt=consent&response_type=code&scope=openid+offline_access",
		"https://accounts.google.com":                   "?access_type=offline&client_id=&prompt=consent&response_type=code&scope=openid",
		"https://login.microsoftonline.com/tenant/v2.0": "?client_id=&response_type=code&scope=openid+offline_access",
	} {
		scopes, options := Config{Issuer: issuer, Scopes: []string{"openid", "offline_access"}}.askForAccess()
		if got := (&oauth2.Config{Scopes: scopes}).AuthCodeURL("", options...); got != want {
			t.Errorf("%s: %s", issuer, got)
		}
	}
}

func startProvider(t *testing.T, c Config) (*idptest.Provider, *Provider) {
	t.Helper()
	idp := idptest.Start(t)
	c.Issuer, c.ClientID, c.RoleClaim, c.Logger = idp.URL, "mqadmin", "groups", slog.New(slog.DiscardHandler)
	p, err := New(c)
	if err != nil {
		t.Fatal(err)
	}
	idp.Change(func(s *idptest.State) { s.HasThinTokens = true })
	return idp, p
}

func TestTrustIsSuggestedOnlyForAMissingClaim(t *testing.T) {
	idp, p := startProvider(t, Config{})
	for cause, claims := range map[string]idptest.Claims{
		"no claim":        nil,
		"not verified":    {"groups_verified": false},
		"too many groups": {"_claim_names": idptest.Claims{"groups": "a"}, "_claim_sources": idptest.Claims{"a": idptest.Claims{"endpoint": idp.URL}}},
	} {
		a, err := p.Verify(t.Context(), AttachAccessToken(idp.Sign(claims), idptest.AccessToken))
		if err != nil || !strings.Contains(a.Refusal, cause) || strings.Contains(a.Refusal, "trust_access_tokens") != (claims == nil) {
			t.Errorf("%s: the refusal is %q, and the error %v", cause, a.Refusal, err)
		}
	}
}

func TestUserInfoWithoutASubjectGrantsNothing(t *testing.T) {
	idp, p := startProvider(t, Config{TrustsAccessTokens: true})
	idp.Change(func(s *idptest.State) { s.HasNoUserInfo = true })
	for _, subject := range []string{"1", ""} {
		a, err := p.Verify(t.Context(), AttachAccessToken(idp.Sign(idptest.Claims{"sub": subject}), idptest.AccessToken))
		if err != nil || !strings.Contains(a.Refusal, "UserInfo refuses") {
			t.Errorf("the subject %q gives the refusal %q, and the error %v", subject, a.Refusal, err)
		}
	}
}

func TestValidLoginContinuesWithoutAnotherRead(t *testing.T) {
	_, p := startProvider(t, Config{}) // without Notes, so a read would panic
	later := time.Now().Add(time.Hour)
	a, err := p.ContinueLogin(t.Context(), Login{ID: "1", RefreshToken: "r", RenewAt: later, Account: Account{Name: "ann", Expires: later}})
	if err != nil || a.Name != "ann" {
		t.Errorf("got %+v, %v", a, err)
	}
}
