package sso

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apikey"
)

var (
	// ErrUnavailable is returned while the provider does not answer a question that this node has to ask. The log has the cause.
	ErrUnavailable = errors.New("the broker cannot use its identity provider; use an API key or the local socket, and run: mqadmin doctor")
	// ErrExpired is returned for a token that has expired, unless it was renewed.
	ErrExpired = errors.New("the token of the identity provider has expired, and was not renewed")
	// ErrRoleLost is returned after a renewal that grants a lower role.
	ErrRoleLost = errors.New("the identity provider no longer grants this role")
)

// Account is the content of a valid token.
type Account struct {
	Name string
	// Role is unspecified if the token has no value that grants one.
	Role pb.Role
	// Refusal says why there is no role.
	Refusal         string
	SignIn          signIn
	Issued, Expires time.Time
}

// signIn is equal for a token and its renewals. Session is empty if the provider does not send the claim sid.
type signIn struct{ Subject, Session string }

// IsToken distinguishes a JWT from an API key.
func IsToken(secret string) bool {
	return strings.HasPrefix(secret, "eyJ") && strings.Count(secret, ".") == 2
}

// accessSeparator cannot occur in a JWT.
const accessSeparator = "~"

// AttachAccessToken returns the token with which a caller lets the broker ask UserInfo for a claim that its ID token lacks.
func AttachAccessToken(idToken, accessToken string) string {
	return idToken + accessSeparator + base64.RawURLEncoding.EncodeToString([]byte(accessToken))
}

// Verify returns the account of an ID token, an access token, or the result of AttachAccessToken.
func (p *Provider) Verify(ctx context.Context, token string) (Account, error) {
	token, encoded, _ := strings.Cut(token, accessSeparator)
	access, _ := base64.RawURLEncoding.DecodeString(encoded) // the provider refuses what is left of invalid text
	a, _, err := p.verifyToken(ctx, token, accessToken{value: string(access), isTrusted: p.cfg.TrustsAccessTokens})
	return a, err
}

func (p *Provider) verifyToken(ctx context.Context, token string, access accessToken) (_ Account, nonce string, _ error) {
	d, err := p.discover(ctx)
	if err != nil {
		return Account{}, "", err
	}
	t, err := d.verifier.Verify(ctx, token)
	if _, isExpired := errors.AsType[*oidc.TokenExpiredError](err); isExpired {
		return Account{}, "", ErrExpired
	}
	var claims map[string]any
	if err == nil {
		err = t.Claims(&claims)
	}
	if err != nil && strings.HasPrefix(err.Error(), "failed to verify signature") && p.keys.mayLackKeys() { // go-oidc has no type for it
		return Account{}, "", ErrUnavailable
	} else if err != nil {
		return Account{}, "", fmt.Errorf("the token is not a valid one of %s: %.200s", p.cfg.Issuer, err.Error())
	}
	if claims["aud"] == nil { // an access token of Amazon Cognito
		t.Audience = listValues(claims, "client_id")
	}
	if err := p.checkAudience(t); err != nil {
		return Account{}, "", err
	}
	a, err := p.readAccount(ctx, d.provider, t, claims, access)
	if err == nil {
		p.noteAccount(a)
	}
	return a, t.Nonce, err
}

// audienceError is the refusal of a token that the provider has made for another service.
type audienceError struct {
	subject         string
	found, accepted []string
	at              time.Time
}

func (e *audienceError) Error() string {
	return fmt.Sprintf("the token is for the audience %.100q, but the broker accepts only %q", e.found, e.accepted)
}

// checkAudience replaces the check of go-oidc, which knows only one audience.
func (p *Provider) checkAudience(t *oidc.IDToken) error {
	accepted := slices.Compact(append([]string{p.cfg.ClientID, p.cfg.CLIClientID}, p.cfg.Audiences...))
	p.mu.Lock()
	defer p.mu.Unlock()
	if !slices.ContainsFunc(t.Audience, func(audience string) bool { return slices.Contains(accepted, audience) }) {
		p.wrongAudience = &audienceError{t.Subject, t.Audience, accepted, time.Now()}
		return p.wrongAudience
	}
	if p.wrongAudience != nil && p.wrongAudience.subject == t.Subject { // the mistake has been corrected
		p.wrongAudience = nil
	}
	return nil
}

// noteAccount lets a renewed token decide about the calls that began with its predecessors.
func (p *Provider) noteAccount(a Account) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if a.Expires.After(p.latest[a.SignIn].Expires) {
		maps.DeleteFunc(p.latest, func(_ signIn, known Account) bool { return known.isExpired() })
		p.latest[a.SignIn] = a
	}
}

func (a Account) isExpired() bool { return !time.Now().Before(a.Expires) }

func (s signIn) nameNote() string { return fmt.Sprintf("token %q %q", s.Subject, s.Session) }

// ShareAccount tells all nodes about a token. Behind a load balancer, the stream that needs it may be on any of them.
func (p *Provider) ShareAccount(ctx context.Context, a Account) {
	name := a.SignIn.nameNote()
	if known, _ := p.cfg.Notes.ReadNote(name); known >= a.Expires.Unix() {
		return
	}
	if _, err := p.writeNote(ctx, apikey.Note{Name: name, Version: a.Expires.Unix(), Holder: "tokens of " + a.SignIn.Subject, Expires: a.Expires}, a); err != nil {
		p.cfg.Logger.Debug("the other nodes were not told about a renewed token", "account", a.Name, "error", err)
	}
}

// CheckAccount returns an error if a call that began with an account must end. A stream cannot send a new token. It
// continues for as long as other calls bring renewed tokens with the same role.
func (p *Provider) CheckAccount(a Account) error {
	p.mu.Lock()
	latest := p.latest[a.SignIn]
	p.mu.Unlock()
	if !latest.Issued.After(a.Issued) {
		latest = a
	}
	if latest.isExpired() {
		var shared Account
		if _, isValid := p.readNote(a.SignIn.nameNote(), &shared); isValid {
			latest = shared
			p.noteAccount(shared)
		}
	}
	switch {
	case latest.isExpired():
		return ErrExpired
	case latest.Role < a.Role:
		return ErrRoleLost
	}
	return nil
}

// DescribeSignIn returns the settings with which mqadmin signs in, as pairs of a name and a value. None is secret.
func (p *Provider) DescribeSignIn() []string {
	scopes, _ := p.cfg.askForAccess()
	return []string{"issuer", p.cfg.Issuer, "client_id", p.cfg.CLIClientID, "scope", strings.Join(scopes, " "), "role_claim", p.cfg.RoleClaim}
}
