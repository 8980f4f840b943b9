package sso

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
)

// This file has the authorization code flow of the console.

// Attempt is a sign-in that a browser has begun. It must stay secret until the provider has answered.
type Attempt struct{ State, Nonce, Verifier, RedirectURL string }

// Login is a completed sign-in. The cluster keeps it, encrypted, so that all nodes have its newest refresh token.
type Login struct {
	ID           string
	Account      Account
	RefreshToken string
	// RenewAt is also moved by the node that begins a renewal, so that no other one does.
	RenewAt    time.Time
	IsRenewing bool
	// Refusal is the provider's reason for ending the login.
	Refusal string
	// Ends is the time after which the login is not renewed.
	Ends time.Time

	version int64
}

// askForAccess returns the scopes and options of a sign-in. Providers differ in how they are asked for a refresh token.
func (c Config) askForAccess() (scopes []string, options []oauth2.AuthCodeOption) {
	issuer, _ := url.Parse(c.Issuer) // the settings have checked it
	switch host := issuer.Hostname(); {
	case !slices.Contains(c.Scopes, oidc.ScopeOfflineAccess):
		return c.Scopes, nil
	case host == "accounts.google.com": // it refuses the scope
		scopes = slices.DeleteFunc(slices.Clone(c.Scopes), func(s string) bool { return s == oidc.ScopeOfflineAccess })
		return scopes, []oauth2.AuthCodeOption{oauth2.AccessTypeOffline, oauth2.ApprovalForce}
	case isMicrosoft(host): // a prompt could need an administrator each time
		return c.Scopes, nil
	}
	return c.Scopes, []oauth2.AuthCodeOption{oauth2.ApprovalForce} // section 11 of OpenID Connect Core
}

// askForChoice returns the prompt that lets a person choose an account. It replaces that of askForAccess. Most providers ignore
// select_account, and Google does not know login.
func (c Config) askForChoice() oauth2.AuthCodeOption {
	issuer, _ := url.Parse(c.Issuer) // the settings have checked it
	prompt := "login"
	if host := issuer.Hostname(); host == "accounts.google.com" || isMicrosoft(host) {
		prompt = "select_account"
	}
	if _, options := c.askForAccess(); len(options) > 0 {
		prompt += " consent"
	}
	return oauth2.SetAuthURLParam("prompt", prompt)
}

func isMicrosoft(host string) bool {
	return strings.HasPrefix(host, "login.microsoftonline.") || host == "sts.windows.net"
}

func (p *Provider) newOAuthConfig(endpoint oauth2.Endpoint, redirectURL string) *oauth2.Config {
	if p.cfg.ClientSecret == "" {
		endpoint.AuthStyle = oauth2.AuthStyleInParams
	}
	scopes, _ := p.cfg.askForAccess()
	return &oauth2.Config{ClientID: p.cfg.ClientID, ClientSecret: string(p.cfg.ClientSecret), Endpoint: endpoint, RedirectURL: redirectURL, Scopes: scopes}
}

// BeginLogin returns the page of the provider at which a browser signs in. The provider then sends it to redirectURL. With
// offersChoice, the provider does not simply take the account that is signed in there.
func (p *Provider) BeginLogin(ctx context.Context, redirectURL string, offersChoice bool) (page string, _ Attempt, _ error) {
	d, err := p.discover(ctx)
	if err == nil {
		err = p.ensureSalt(ctx)
	}
	if err != nil {
		return "", Attempt{}, err
	}
	a := Attempt{State: rand.Text(), Nonce: rand.Text(), Verifier: oauth2.GenerateVerifier(), RedirectURL: redirectURL}
	_, options := p.cfg.askForAccess()
	if offersChoice {
		options = append(options, p.cfg.askForChoice())
	}
	options = append(options, oidc.Nonce(a.Nonce), oauth2.S256ChallengeOption(a.Verifier))
	return p.newOAuthConfig(d.provider.Endpoint(), redirectURL).AuthCodeURL(a.State, options...), a, nil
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
	switch {
	case err != nil:
	case nonce != a.Nonce:
		err = errors.New("the token belongs to another sign-in")
	case l.Account.Refusal == "":
		_, err = p.saveLogin(ctx, &l)
	}
	return l, err
}

// applyToken changes l only if the ID token in the provider's answer is valid.
func (p *Provider) applyToken(ctx context.Context, l *Login, t *oauth2.Token) (nonce string, _ error) {
	raw, _ := t.Extra("id_token").(string)
	if raw == "" {
		return "", errors.New("the identity provider has sent no ID token; oidc.scopes must include openid")
	}
	account, nonce, err := p.verifyToken(ctx, raw, accessToken{value: t.AccessToken, isTrusted: true})
	if err == nil {
		l.Account, l.RefreshToken, l.RenewAt = account, t.RefreshToken, time.Now().Add(time.Until(account.Expires)*2/3)
	}
	return nonce, err
}
