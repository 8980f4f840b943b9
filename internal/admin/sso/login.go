package sso

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"github.com/mqadmin/mqadmin/internal/cluster/apikey"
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

// The code below keeps values secret from browsers, and from those who can read the cluster's metadata or a backup.

// Notes are the values that all nodes share. *apikey.Keyring implements it.
type Notes interface {
	ReadNote(name string) (version int64, text string)
	WriteNote(ctx context.Context, n apikey.Note) (isNewest bool, _ error)
}

// noteTimeout lets the survivor of a pair notice that it is alone.
const noteTimeout = 10 * time.Second

// saltNote has a random part of the key. Without it, anybody could use a sealed text to guess a short distributed_cookie.
const saltNote = "salt"

// ensureSalt precedes the first Seal.
func (p *Provider) ensureSalt(ctx context.Context) error {
	if version, _ := p.cfg.Notes.ReadNote(saltNote); version > 0 {
		return nil
	}
	_, err := p.storeNote(ctx, apikey.Note{Name: saltNote, Version: 1, Text: rand.Text()}) // that of a faster node is as good
	return err
}

func (p *Provider) storeNote(ctx context.Context, n apikey.Note) (isNewest bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, noteTimeout)
	defer cancel()
	return p.cfg.Notes.WriteNote(ctx, n)
}

func (p *Provider) newCipher() cipher.AEAD {
	secret := p.cfg.Secret()
	_, salt := p.cfg.Notes.ReadNote(saltNote)
	key := sha256.Sum256(append(secret[:], salt...))
	block, _ := aes.NewCipher(key[:])              // never fails with a key of this size
	aead, _ := cipher.NewGCMWithRandomNonce(block) // never fails with AES
	return aead
}

// Seal returns a text that only members of the cluster can read or make, and only under the same name.
func (p *Provider) Seal(name string, value any) string {
	plain, _ := json.Marshal(value) // never fails for these types
	return base64.RawURLEncoding.EncodeToString(p.newCipher().Seal(nil, nil, plain, []byte(name)))
}

// Open reverses Seal.
func (p *Provider) Open(name, text string, value any) (isValid bool) {
	sealed, _ := base64.RawURLEncoding.DecodeString(text) // the cipher refuses what is left of invalid text
	plain, err := p.newCipher().Open(nil, nil, sealed, []byte(name))
	return err == nil && json.Unmarshal(plain, value) == nil
}

func (p *Provider) readNote(name string, value any) (version int64, isValid bool) {
	version, text := p.cfg.Notes.ReadNote(name)
	return version, p.Open(name, text, value)
}

// writeNote fills the Text of n.
func (p *Provider) writeNote(ctx context.Context, n apikey.Note, value any) (isNewest bool, _ error) {
	if err := p.ensureSalt(ctx); err != nil {
		return false, err
	}
	n.Text = p.Seal(n.Name, value)
	return p.storeNote(ctx, n)
}
