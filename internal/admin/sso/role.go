package sso

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/plugin/jwt"
)

// This file finds the name and the role of an account, and explains why it has no role.

// accessToken opens the provider's UserInfo, which may have a claim that the ID token lacks.
type accessToken struct {
	value string
	// isTrusted says that the provider has issued it for the broker. One for another application could have that application's groups.
	isTrusted bool
}

// readAccount returns the account of a valid token.
func (p *Provider) readAccount(ctx context.Context, from *oidc.Provider, t *oidc.IDToken, claims map[string]any, access accessToken) (Account, error) {
	missing := fmt.Sprintf("no claim %q", p.cfg.RoleClaim)
	if _, hasClaim := jwt.FindClaim(claims, p.cfg.RoleClaim); hasClaim || access.value == "" || from.UserInfoEndpoint() == "" {
		return p.newAccount(t, claims, "its token has "+missing), nil
	}
	if !access.isTrusted && t.VerifyAccessToken(access.value) != nil {
		const advice = "; if the provider gives that claim only through UserInfo, turn on oidc.trust_access_tokens"
		return p.newAccount(t, claims, "its token has "+missing+advice), nil
	}
	key := sha256.Sum256(fmt.Appendf(nil, "%q %q", claims, access.value))
	p.mu.Lock()
	a, isKnown := p.completed[key]
	p.mu.Unlock()
	if isKnown {
		return a, nil
	}
	var more map[string]any
	info, err := from.UserInfo(oidc.ClientContext(ctx, p.client), oauth2.StaticTokenSource(&oauth2.Token{AccessToken: access.value}))
	if err == nil {
		err = info.Claims(&more)
	}
	isFailure := err != nil && !isRefusedByUserInfo(err)
	p.mu.Lock()
	defer p.mu.Unlock()
	switch p.userInfoFailure = nil; {
	case isFailure:
		p.userInfoFailure = fmt.Errorf("its UserInfo has failed: %w", err)
		p.cfg.Logger.Warn("the UserInfo of the identity provider cannot be used", "issuer", p.cfg.Issuer, "error", fmt.Sprintf("%.200s", err))
		return Account{}, ErrUnavailable
	case err != nil || info.Subject == "" || info.Subject != t.Subject: // the answer null has no subject either
		a = p.newAccount(t, claims, "UserInfo refuses its access token, and its ID token has "+missing)
	default:
		if _, hasAddress := claims["email"]; hasAddress { // the verification of another address says nothing about this one
			delete(more, "email_verified")
		}
		maps.Copy(more, claims)
		a = p.newAccount(t, more, "its token and UserInfo have "+missing)
	}
	maps.DeleteFunc(p.completed, func(_ [sha256.Size]byte, known Account) bool { return known.isExpired() })
	if len(p.completed) < maxCompleted {
		p.completed[key] = a
	}
	return a, nil
}

// maxCompleted limits the memory that one account can take with invented access tokens.
const maxCompleted = 10_000

// isRefusedByUserInfo reads the status with which go-oidc begins its error.
func isRefusedByUserInfo(err error) bool {
	return slices.ContainsFunc([]string{"400", "401", "403"}, func(status string) bool { return strings.HasPrefix(err.Error(), status) })
}

// newAccount uses ifMissing as the refusal if the role claim is missing for no known reason.
func (p *Provider) newAccount(t *oidc.IDToken, claims map[string]any, ifMissing string) Account {
	session, _ := claims["sid"].(string)
	a := Account{Name: t.Subject, SignIn: signIn{t.Subject, session}, Issued: t.IssuedAt, Expires: t.Expiry}
	if names := listValues(claims, p.cfg.NameClaim); len(names) > 0 && !isUnverified(claims, p.cfg.NameClaim) {
		a.Name = names[0]
	}
	claim := p.cfg.RoleClaim
	values := listValues(claims, claim)
	_, isLeftOut := jwt.FindClaim(claims, "_claim_names."+claim)
	switch role := p.findRole(values); {
	case isUnverified(claims, claim):
		a.Refusal = "the identity provider has not verified its address"
	case role != pb.Role_ROLE_UNSPECIFIED:
		a.Role = role
	case isLeftOut:
		a.Refusal = fmt.Sprintf("the identity provider has left out the claim %q, because the account has too many groups; "+
			"let it send only the groups that are assigned to the application", claim)
	case len(values) == 0:
		a.Refusal = ifMissing
	default:
		a.Refusal = fmt.Sprintf("its claim %q has the values %.300q, and none is in oidc.admins, oidc.operators or oidc.viewers", claim, strings.Join(values, ", "))
	}
	return a
}

// isUnverified reports whether a claim is an address that anybody could have entered. Some providers send the flag as a text.
func isUnverified(claims map[string]any, claim string) bool {
	flag, hasFlag := claims[claim+"_verified"]
	return hasFlag && fmt.Sprint(flag) != "true"
}

// findRole returns the highest role that the values of the role claim grant.
func (p *Provider) findRole(values []string) (highest pb.Role) {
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
