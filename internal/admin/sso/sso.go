// Package sso lets operators sign in with their accounts at an OpenID Connect provider.
//
// A token of the provider proves a name and a role until it expires, and each node verifies it alone. Access therefore ends when the
// provider stops renewing the token. The cluster stores only the logins to the console, and the renewals that a stream on another node
// depends on. The libraries go-oidc and oauth2 do all work on tokens.
package sso

import (
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/sync/singleflight"
	"golang.org/x/time/rate"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/outbound"
	"github.com/mqadmin/mqadmin/internal/base/redact"
)

const (
	// requestTimeout limits each request to the provider.
	requestTimeout = 5 * time.Second
	// retryInterval is the pause after a request that the provider has not answered.
	retryInterval = 2 * time.Second
	// discoveryInterval is the longest time for which a node accepts a key that the provider has withdrawn.
	discoveryInterval = 5 * time.Minute
)

// Config has the settings oidc.*.
type Config struct {
	Issuer string
	// CAFile verifies the provider. Without it, the CAs of the system do.
	CAFile string
	// ClientID and ClientSecret identify the console, and CLIClientID identifies mqadmin.
	ClientID, CLIClientID string
	ClientSecret          redact.Secret
	// Audiences are accepted in addition to the two client ids.
	Audiences []string
	Scopes    []string
	// NameClaim and RoleClaim are names of claims, or paths such as realm_access.roles.
	NameClaim, RoleClaim string
	// Roles has the values of RoleClaim that grant each role.
	Roles map[pb.Role][]string
	// TrustsAccessTokens lets a caller name any access token of its account for UserInfo.
	TrustsAccessTokens bool
	Notes              Notes
	// Secret is the same on all members.
	Secret func() [32]byte
	// Dial reaches the provider or its proxy. It may be nil.
	Dial   func(ctx context.Context, network, address string) (net.Conn, error)
	Logger *slog.Logger
}

// Provider is the identity provider as one node sees it. It is first contacted when somebody signs in, so a node starts without it.
type Provider struct {
	cfg Config
	// client is for requests on behalf of a known account, and keys for those that any caller can cause.
	client *http.Client
	keys   *keyTransport
	// renewals has the console logins that this node is renewing, by their ID.
	renewals singleflight.Group

	discovering sync.Mutex // guards discovery, and is locked during the request for it
	discovery   discovery

	mu sync.Mutex // guards the fields below
	// latest has the newest token of each sign-in.
	latest map[signIn]Account
	// completed has the accounts whose role has come from UserInfo, by the hash of their tokens.
	completed     map[[sha256.Size]byte]Account
	wrongAudience *audienceError
	// userInfoFailure is the error of the last request to UserInfo, if that was no answer.
	userInfoFailure error
}

// discovery is the provider's description of itself.
type discovery struct {
	// provider is nil until a request has succeeded, and err then says why.
	provider *oidc.Provider
	verifier *oidc.IDTokenVerifier
	err      error
	dueAt    time.Time
}

// New returns a Provider. It fails only if it cannot read c.CAFile.
func New(c Config) (*Provider, error) {
	secured, err := outbound.TLS{CAFile: c.CAFile}.Config()
	if err != nil {
		return nil, fmt.Errorf("oidc.cafile: %w", err)
	}
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, DialContext: c.Dial, TLSClientConfig: secured, DisableKeepAlives: true}
	noRedirect := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return &Provider{
		cfg: c, latest: map[signIn]Account{}, completed: map[[sha256.Size]byte]Account{},
		client: &http.Client{Transport: transport, Timeout: requestTimeout, CheckRedirect: noRedirect},
		keys:   &keyTransport{next: transport, limiter: rate.NewLimiter(1, 10)},
	}, nil
}

// discover returns the provider's endpoints and keys. While the provider is down, the last ones remain in use.
func (p *Provider) discover(ctx context.Context) (discovery, error) {
	p.discovering.Lock()
	defer p.discovering.Unlock()
	d := &p.discovery
	if time.Now().Before(d.dueAt) {
		return *d, d.err
	}
	ctx = context.WithoutCancel(ctx) // other callers get the same result
	found, err := oidc.NewProvider(oidc.ClientContext(ctx, p.client), p.cfg.Issuer)
	switch {
	case err == nil:
		verifier := found.VerifierContext(oidc.ClientContext(ctx, &http.Client{Transport: p.keys}), &oidc.Config{SkipClientIDCheck: true}) // see checkAudience
		*d = discovery{provider: found, verifier: verifier, dueAt: time.Now().Add(discoveryInterval)}
		return *d, nil
	case d.provider == nil:
		*d = discovery{err: ErrUnavailable, dueAt: time.Now().Add(retryInterval)}
	default:
		d.dueAt = time.Now().Add(time.Minute)
	}
	p.cfg.Logger.Warn("the identity provider cannot be used; run: mqadmin doctor", "issuer", p.cfg.Issuer, "error", err)
	return *d, d.err
}
