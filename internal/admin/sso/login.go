package sso

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"sync"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
)

// This file has the authorization code flow of the console, and renews the logins that it has made.

// Attempt is a sign-in that a browser has begun. It must stay secret until the provider has answered.
type Attempt struct{ State, Nonce, Verifier, RedirectURL string }

// Login is a completed sign-in. The browser keeps it, encrypted, so that it is valid on all nodes.
type Login struct {
	ID           string
	Account      Account
	RefreshToken string
	RenewAt      time.Time
	// Ends is the time after which the login is not renewed.
	Ends time.Time
}

func (p *Provider) newOAuthConfig(endpoint oauth2.Endpoint, redirectURL string) *oauth2.Config {
	if p.cfg.ClientSecret == "" {
		endpoint.AuthStyle = oauth2.AuthStyleInParams
	}
	return &oauth2.Config{ClientID: p.cfg.ClientID, ClientSecret: string(p.cfg.ClientSecret), Endpoint: endpoint, RedirectURL: redirectURL, Scopes: p.cfg.Scopes}
}

// BeginLogin returns the page of the provider at which a browser signs in. The provider then sends it to redirectURL.
func (p *Provider) BeginLogin(ctx context.Context, redirectURL string) (page string, _ Attempt, _ error) {
	d, err := p.discover(ctx)
	if err != nil {
		return "", Attempt{}, err
	}
	a := Attempt{State: rand.Text(), Nonce: rand.Text(), Verifier: oauth2.GenerateVerifier(), RedirectURL: redirectURL}
	return p.newOAuthConfig(d.provider.Endpoint(), redirectURL).AuthCodeURL(a.State, oidc.Nonce(a.Nonce), oauth2.S256ChallengeOption(a.Verifier)), a, nil
}

// FinishLogin redeems the code that the provider has sent for an attempt.
func (p *Provider) FinishLogin(ctx context.Context, a Attempt, code string, lifetime time.Duration) (Login, error) {
	d, err := p.discover(ctx)
	if err != nil {
		return Login{}, err
	}
	t, err := p.newOAuthConfig(d.provider.Endpoint(), a.RedirectURL).Exchange(oidc.ClientContext(ctx, p.client), code, oauth2.VerifierOption(a.Verifier))
	if err != nil {
		return Login{}, fmt.Errorf("asking the identity provider for a token: %w", err)
	}
	l := Login{ID: rand.Text(), Ends: time.Now().Add(lifetime)}
	nonce, err := p.applyToken(ctx, &l, t)
	if err == nil && nonce != a.Nonce {
		err = errors.New("the token belongs to another sign-in")
	}
	return l, err
}

// applyToken changes l only if the ID token in the provider's answer is valid.
func (p *Provider) applyToken(ctx context.Context, l *Login, t *oauth2.Token) (nonce string, _ error) {
	raw, _ := t.Extra("id_token").(string)
	if raw == "" {
		return "", errors.New("the identity provider has sent no ID token; oidc.scopes must include openid")
	}
	account, nonce, err := p.verifyToken(ctx, raw)
	if err == nil {
		l.Account, l.RefreshToken, l.RenewAt = account, t.RefreshToken, time.Now().Add(time.Until(account.Expires)*2/3)
	}
	return nonce, err
}

// renewal is the newest state of a login on this node. It lets concurrent requests share one renewal, because some
// providers accept a refresh token only once.
type renewal struct {
	ends time.Time

	mu    sync.Mutex // guards the fields below, and is locked during a renewal
	login Login
	// refusal is set once the provider has refused the refresh token of login.
	refusal error
}

func (p *Provider) findRenewal(l Login) *renewal {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.logins[l.ID] == nil {
		maps.DeleteFunc(p.logins, func(_ string, r *renewal) bool { return time.Now().After(r.ends) })
		p.logins[l.ID] = &renewal{ends: l.Ends}
	}
	return p.logins[l.ID]
}

// ContinueLogin returns the current state of a login, which it renews if that is due. While the provider is down,
// the login lasts until its token expires.
func (p *Provider) ContinueLogin(ctx context.Context, l Login) (Login, error) {
	if time.Now().After(l.Ends) {
		return l, ErrExpired
	}
	r := p.findRenewal(l)
	r.mu.Lock()
	defer r.mu.Unlock()
	if l.Account.Expires.After(r.login.Account.Expires) { // another node has made or renewed it
		r.login, r.refusal = l, nil
		p.noteAccount(l.Account)
	}
	if r.refusal == nil && r.login.RefreshToken != "" && time.Now().After(r.login.RenewAt) {
		p.renewLogin(context.WithoutCancel(ctx), r) // an abandoned request would lose the new refresh token
	}
	if r.refusal == nil && r.login.Account.isExpired() {
		return r.login, ErrExpired
	}
	return r.login, r.refusal
}

// renewLogin asks the provider for a new token. The caller has locked r.mu.
func (p *Provider) renewLogin(ctx context.Context, r *renewal) {
	d, err := p.discover(ctx)
	if err == nil {
		var t *oauth2.Token
		source := p.newOAuthConfig(d.provider.Endpoint(), "").TokenSource(oidc.ClientContext(ctx, p.client), &oauth2.Token{RefreshToken: r.login.RefreshToken})
		if t, err = source.Token(); err == nil {
			_, err = p.applyToken(ctx, &r.login, t)
		}
	}
	answer, isAnswered := errors.AsType[*oauth2.RetrieveError](err)
	switch {
	case err == nil:
	case isAnswered && answer.ErrorCode != "" && answer.Response.StatusCode < http.StatusInternalServerError:
		r.refusal = fmt.Errorf("the identity provider has ended the login: %w", err)
	default:
		r.login.RenewAt = time.Now().Add(retryInterval)
		p.cfg.Logger.Debug("a login to the console could not be renewed", "account", r.login.Account.Name, "error", err)
	}
}
