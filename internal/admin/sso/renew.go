package sso

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
	"golang.org/x/sync/singleflight"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/apikey"
)

// This file renews the logins to the console. Some providers end a sign-in whose refresh token is used twice, so a node first
// writes the next version of the login, which only one node can do.

const (
	// renewalTime is the time after which another node may repeat a renewal. The renewing node extends it while it waits.
	renewalTime = 3 * noteTimeout
	// refreshTimeout is long, because a provider that hangs may still use up the refresh token, and would end the login at a repeat.
	refreshTimeout = 5 * time.Minute
	// renewalPoll is how often a request looks for the result of another node's renewal.
	renewalPoll = 50 * time.Millisecond
)

// ErrNoLogin is returned for a login that the cluster does not have.
var ErrNoLogin = errors.New("the login has reached its time limit, or the cluster no longer has it")

// IsRefusal reports whether the provider has ended a sign-in. A rate limit, an outage or a mistake in the client's settings has not.
func IsRefusal(err error) bool {
	answer, isAnswered := errors.AsType[*oauth2.RetrieveError](err)
	return isAnswered && answer.Response.StatusCode < http.StatusTooManyRequests &&
		slices.Contains([]string{"invalid_grant", "access_denied", "login_required", "consent_required", "interaction_required"}, answer.ErrorCode)
}

// FindLogin returns a login as it is stored. Its token may have expired.
func (p *Provider) FindLogin(id string) (l Login, exists bool) {
	version, exists := p.readNote("login "+id, &l)
	l.version = version
	return l, exists
}

// saveLogin reports false if another node has changed the login since it was read.
func (p *Provider) saveLogin(ctx context.Context, l *Login) (bool, error) {
	l.version++
	return p.writeNote(ctx, apikey.Note{Name: "login " + l.ID, Version: l.version, Holder: l.Account.SignIn.Subject, Expires: l.Ends}, l)
}

func (l Login) isRenewable() bool { return l.RefreshToken != "" && l.Refusal == "" }

// ContinueLogin returns the account of a result of FindLogin, which it renews if that is due. While the provider is down, the login works
// until its token expires, and again when the provider is back. The error tells the person why the login does not work.
func (p *Provider) ContinueLogin(ctx context.Context, l Login) (Account, error) {
	id, exists := l.ID, true
	var renewed <-chan singleflight.Result
	if l.isRenewable() && time.Now().After(l.RenewAt) {
		renewed = p.renewals.DoChan(id, func() (any, error) {
			return nil, p.renewLogin(context.WithoutCancel(ctx), id) // an abandoned request would lose the new refresh token
		})
	}
	if l.Account.isExpired() && (renewed != nil || l.IsRenewing) {
		l, exists = p.awaitRenewal(ctx, id, renewed)
	}
	switch {
	case !exists:
		return Account{}, ErrNoLogin
	case l.Refusal != "":
		return Account{}, fmt.Errorf("the identity provider has ended the login: %s", l.Refusal)
	case l.Account.Refusal != "":
		return Account{}, fmt.Errorf("your account, %s, no longer has a role here: %s", l.Account.Name, l.Account.Refusal)
	case !l.Account.isExpired():
		p.noteAccount(l.Account)
		return l.Account, nil
	case l.isRenewable():
		return Account{}, errors.New("the login cannot be renewed at the moment; reload this page when the identity provider is available again")
	}
	return Account{}, errors.New("the login has expired, because the identity provider has sent no refresh token; it may need offline_access in oidc.scopes")
}

// awaitRenewal returns a login after its renewal by any node. own is nil unless this node has tried to begin one.
func (p *Provider) awaitRenewal(ctx context.Context, id string, own <-chan singleflight.Result) (l Login, exists bool) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if own != nil {
		select {
		case <-own:
		case <-ctx.Done():
		}
	}
	cadence.Await(ctx, renewalPoll, func() bool {
		l, exists = p.FindLogin(id)
		return !l.IsRenewing || !l.Account.isExpired()
	})
	return l, exists
}

// renewLogin asks the provider for a new token, unless another node does.
func (p *Provider) renewLogin(ctx context.Context, id string) error {
	l, _ := p.FindLogin(id)
	if !l.isRenewable() || time.Now().Before(l.RenewAt) {
		return nil
	}
	l.IsRenewing, l.RenewAt = true, time.Now().Add(renewalTime)
	if isOwn, err := p.saveLogin(ctx, &l); !isOwn {
		return err
	}
	l, err := p.redeemWhileClaimed(ctx, l)
	if answer, _ := errors.AsType[*oauth2.RetrieveError](err); IsRefusal(err) {
		l.Refusal = fmt.Sprintf("%.200s", cmp.Or(answer.ErrorDescription, answer.ErrorCode))
	} else if err != nil {
		p.cfg.Logger.Debug("a login to the console could not be renewed", "account", l.Account.Name, "error", err)
	}
	_, err = p.saveLogin(ctx, &l)
	return err
}

// redeemWhileClaimed returns the next state of a login that this node has claimed, also after an error.
func (p *Provider) redeemWhileClaimed(ctx context.Context, claimed Login) (Login, error) {
	next, result := claimed, make(chan error, 1)
	go func() { result <- p.redeemRefreshToken(ctx, &next) }()
	for {
		select {
		case err := <-result:
			if next.IsRenewing, next.version = false, claimed.version; err != nil {
				next.RenewAt = time.Now().Add(retryInterval)
			}
			return next, err
		case <-time.After(noteTimeout):
			claimed.RenewAt = time.Now().Add(renewalTime)
			_, _ = p.saveLogin(ctx, &claimed) // the request cannot be taken back
		}
	}
}

func (p *Provider) redeemRefreshToken(ctx context.Context, l *Login) error {
	patient := *p.client
	patient.Timeout = refreshTimeout
	d, err := p.discover(ctx)
	if err != nil {
		return err
	}
	t, err := p.newOAuthConfig(d.provider.Endpoint(), "").TokenSource(oidc.ClientContext(ctx, &patient), &oauth2.Token{RefreshToken: l.RefreshToken}).Token()
	if err != nil {
		return err
	}
	l.RefreshToken = t.RefreshToken // the former one is used up, even if the ID token cannot be verified now
	_, err = p.applyToken(ctx, l, t)
	return err
}
