package sso

import (
	"errors"
	"log/slog"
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
