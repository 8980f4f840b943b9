package sso

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/plugin/jwt"
)

var (
	// ErrUnavailable is returned while this node does not know the provider's keys. The log has the cause.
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
	Role            pb.Role
	SignIn          signIn
	Issued, Expires time.Time
}

// signIn is equal for a token and its renewals. Session is empty if the provider does not send the claim sid.
type signIn struct{ Subject, Session string }

// IsToken distinguishes a JWT from an API key.
func IsToken(secret string) bool {
	return strings.HasPrefix(secret, "eyJ") && strings.Count(secret, ".") == 2
}

// Verify returns the account of an ID token or an access token.
func (p *Provider) Verify(ctx context.Context, token string) (Account, error) {
	a, _, err := p.verifyToken(ctx, token)
	return a, err
}

func (p *Provider) verifyToken(ctx context.Context, token string) (_ Account, nonce string, _ error) {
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
	if err != nil {
		return Account{}, "", fmt.Errorf("the token is not a valid one of %s: %.200s", p.cfg.Issuer, err.Error())
	}
	if err := p.checkAudience(t); err != nil {
		return Account{}, "", err
	}
	session, _ := claims["sid"].(string)
	a := Account{Name: t.Subject, Role: p.findRole(claims), SignIn: signIn{t.Subject, session}, Issued: t.IssuedAt, Expires: t.Expiry}
	if names := listValues(claims, p.cfg.NameClaim); len(names) > 0 {
		a.Name = names[0]
	}
	p.noteAccount(a)
	return a, t.Nonce, nil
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

// findRole returns the highest role that the claims grant.
func (p *Provider) findRole(claims map[string]any) (highest pb.Role) {
	values := listValues(claims, p.cfg.RoleClaim)
	for role, granting := range p.cfg.Roles {
		if slices.ContainsFunc(values, func(v string) bool { return slices.Contains(granting, v) }) {
			highest = max(highest, role)
		}
	}
	return highest
}

// listValues returns the texts of a claim that is a string or a list.
func listValues(claims map[string]any, path string) (values []string) {
	v, _ := jwt.FindClaim(claims, path)
	list, isList := v.([]any)
	if !isList {
		list = []any{v}
	}
	for _, element := range list {
		if text, _ := element.(string); text != "" {
			values = append(values, text)
		}
	}
	return values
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

// CheckAccount returns an error if a call that began with an account must end. A stream cannot send a new token. It
// continues for as long as other calls bring renewed tokens with the same role to this node.
func (p *Provider) CheckAccount(a Account) error {
	p.mu.Lock()
	latest := p.latest[a.SignIn]
	p.mu.Unlock()
	if !latest.Issued.After(a.Issued) {
		latest = a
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
	return []string{"issuer", p.cfg.Issuer, "client_id", p.cfg.CLIClientID, "scope", strings.Join(p.cfg.Scopes, " ")}
}

// RoleClaim returns the claim that grants roles.
func (p *Provider) RoleClaim() string { return p.cfg.RoleClaim }
