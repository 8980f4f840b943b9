// Package signin gets, stores and renews the tokens with which mqadmin calls a broker on behalf of a person.
package signin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/internal/admin/sso"
	"github.com/mqadmin/mqadmin/internal/base/outbound"
	"github.com/mqadmin/mqadmin/internal/plugin/jwt"
)

const (
	requestTimeout = 10 * time.Second
	// retryInterval is the pause after a renewal that has failed.
	retryInterval = 2 * time.Second
)

// Provider describes an identity provider, as the broker names it.
type Provider struct {
	Issuer, ClientID string
	// ClientSecret is empty for a public client. RoleClaim is empty if the broker cannot ask UserInfo.
	ClientSecret, RoleClaim string
	Scopes                  []string
	// CAFile verifies the provider. Without it, the CAs of the system do.
	CAFile string
}

// record is the content of a login's file.
type record struct {
	Provider
	// Addresses are the only brokers that may see the token.
	Addresses               []string
	TokenURL, RevocationURL string
	// IDToken has the access token attached if it lacks the RoleClaim.
	IDToken, RefreshToken string
	// RenewAt and Expires follow the clock of this host, which may differ from that of the provider.
	RenewAt, Expires time.Time
}

// Login is a sign-in of a person. It implements client.TokenSource.
type Login struct {
	mu sync.Mutex // guards the fields below, and is locked during a renewal
	record
	// path is empty until the login is saved.
	path string
}

func (p Provider) newClient() (*http.Client, error) {
	secured, err := outbound.TLS{CAFile: p.CAFile}.Config()
	if err != nil {
		return nil, fmt.Errorf("loading the CA of the identity provider: %w", err)
	}
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: secured, DisableKeepAlives: true}
	return &http.Client{Transport: transport, Timeout: requestTimeout}, nil
}

func (p Provider) newOAuthConfig(endpoint oauth2.Endpoint) *oauth2.Config {
	if p.ClientSecret == "" {
		endpoint.AuthStyle = oauth2.AuthStyleInParams
	}
	return &oauth2.Config{ClientID: p.ClientID, ClientSecret: p.ClientSecret, Endpoint: endpoint, Scopes: p.Scopes}
}

// SignIn runs the device flow. It passes the page and the code for the person to ask, and waits until that person has confirmed them.
func SignIn(ctx context.Context, p Provider, ask func(page, code string)) (*Login, error) {
	client, err := p.newClient()
	if err != nil {
		return nil, err
	}
	ctx = oidc.ClientContext(ctx, client)
	found, err := oidc.NewProvider(ctx, p.Issuer)
	if err != nil {
		return nil, fmt.Errorf("contacting the identity provider: %w", err)
	}
	var more struct {
		RevocationURL string `json:"revocation_endpoint"`
	}
	if err := found.Claims(&more); err != nil {
		return nil, err
	}
	config, verifier := p.newOAuthConfig(found.Endpoint()), oauth2.GenerateVerifier()
	options := []oauth2.AuthCodeOption{oauth2.S256ChallengeOption(verifier)}
	if p.ClientSecret != "" { // the library sends it only with the later requests
		options = append(options, oauth2.SetAuthURLParam("client_secret", p.ClientSecret))
	}
	device, err := config.DeviceAuth(ctx, options...)
	if err != nil {
		return nil, fmt.Errorf("beginning the device flow as the client %q, which must allow that flow, and may need --client-secret-file: %w", p.ClientID, err)
	}
	ask(cmp.Or(device.VerificationURIComplete, device.VerificationURI), device.UserCode)
	t, err := config.DeviceAccessToken(ctx, device, oauth2.VerifierOption(verifier))
	if errors.Is(err, context.DeadlineExceeded) {
		return nil, errors.New("the code has expired before it was confirmed")
	} else if err != nil {
		return nil, fmt.Errorf("waiting for the confirmation: %w", err)
	}
	l := &Login{record: record{Provider: p, TokenURL: config.Endpoint.TokenURL, RevocationURL: more.RevocationURL}}
	return l, l.applyToken(ctx, t)
}

// applyToken takes the ID token from an answer of the provider. It reads only its lifetime, because the broker verifies it.
func (r *record) applyToken(ctx context.Context, t *oauth2.Token) error {
	raw, _ := t.Extra("id_token").(string)
	reader := oidc.NewVerifier(r.Issuer, nil, &oidc.Config{
		ClientID: r.ClientID, InsecureSkipSignatureCheck: true, SkipExpiryCheck: true,
		SupportedSigningAlgs: []string{oidc.RS256, oidc.RS384, oidc.RS512, oidc.ES256, oidc.ES384, oidc.ES512, oidc.PS256, oidc.PS384, oidc.PS512, oidc.EdDSA},
	})
	id, err := reader.Verify(ctx, raw)
	if err != nil {
		return fmt.Errorf("the identity provider has sent no usable ID token: %w", err)
	}
	var claims map[string]any
	_ = id.Claims(&claims) // the verifier has parsed them
	if _, hasRole := jwt.FindClaim(claims, r.RoleClaim); !hasRole && r.RoleClaim != "" {
		raw = sso.AttachAccessToken(raw, t.AccessToken)
	}
	lifetime := id.Expiry.Sub(id.IssuedAt)
	r.IDToken, r.RefreshToken, r.RenewAt, r.Expires = raw, t.RefreshToken, time.Now().Add(lifetime*2/3), time.Now().Add(lifetime)
	return nil
}

// Token returns a valid token, and renews it if that is due. While the provider is down, the token serves until it expires.
func (l *Login) Token(ctx context.Context) (string, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Now().Before(l.RenewAt) {
		return l.IDToken, nil
	}
	if err := l.renewToken(context.WithoutCancel(ctx)); err != nil { // an abandoned request would lose the new refresh token
		if sso.IsRefusal(err) || errors.Is(err, fs.ErrNotExist) || l.RefreshToken == "" && time.Now().After(l.Expires) {
			return "", fmt.Errorf("your login has ended, because the identity provider did not renew it: %w", err)
		}
		if time.Now().After(l.Expires) {
			return "", status.Errorf(codes.Unavailable, "your login cannot be renewed at the moment, because the identity provider is unavailable: %s",
				strings.Join(strings.Fields(err.Error()), " "))
		}
		l.RenewAt = time.Now().Add(min(retryInterval, time.Until(l.Expires)))
	}
	return l.IDToken, nil
}

// renewToken excludes the other processes of this user, because some providers accept a refresh token only once. The caller has locked l.mu.
func (l *Login) renewToken(ctx context.Context) error {
	unlock, err := lockDirectory(filepath.Dir(l.path))
	if err != nil {
		return err
	}
	defer unlock()
	saved, err := readRecord(l.path)
	if err != nil { // as after "mqadmin logout"
		return err
	}
	if l.record = saved; time.Now().Before(l.RenewAt) {
		return nil
	}
	client, err := l.newClient()
	if err != nil {
		return err
	}
	config := l.newOAuthConfig(oauth2.Endpoint{TokenURL: l.TokenURL})
	t, err := config.TokenSource(oidc.ClientContext(ctx, client), &oauth2.Token{RefreshToken: l.RefreshToken}).Token()
	if err == nil {
		err = l.applyToken(ctx, t)
	}
	if err != nil {
		return err
	}
	return writeRecord(l.path, l.record)
}

// StopRenewing waits for a renewal that is in progress. If the process ended during one, the new refresh token would be lost.
func (l *Login) StopRenewing() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.RenewAt = time.Now().AddDate(1, 0, 0)
}

// Revoke asks the provider to end the login, so that a copy of its file is of no use.
func (l *Login) Revoke(ctx context.Context) error {
	if l.RevocationURL == "" || l.RefreshToken == "" {
		return nil
	}
	client, err := l.newClient()
	if err != nil {
		return err
	}
	form := url.Values{"client_id": {l.ClientID}, "token": {l.RefreshToken}, "token_type_hint": {"refresh_token"}}
	if l.ClientSecret != "" {
		form.Set("client_secret", l.ClientSecret)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, l.RevocationURL, strings.NewReader(form.Encode()))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("the identity provider answers %s", resp.Status)
	}
	return nil
}
