// Package sso lets operators sign in with their accounts at an OpenID Connect provider.
//
// A token of the provider proves a name and a role until it expires, and each node verifies it alone. Access therefore ends when the
// provider stops renewing the token. The cluster stores only the logins to the console, and the renewals that a stream on another node
// depends on. The libraries go-oidc and oauth2 do all work on tokens.
package sso

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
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

// maxKeysSize limits the provider's list of keys, in bytes.
const maxKeysSize = 1 << 20

// keyTransport fetches the provider's keys, and answers with the last ones while the provider is down.
type keyTransport struct {
	next http.RoundTripper
	// limiter keeps forged tokens from flooding the provider, because each one makes the verifier ask for the current keys.
	limiter *rate.Limiter

	mu sync.Mutex // guards the fields below
	// last is the last list of keys, or nil. isStale says that a later request has failed.
	last    []byte
	isStale bool
}

// RoundTrip implements http.RoundTripper.
func (t *keyTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	keys, err := t.fetch(r)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.isStale = err != nil; !t.isStale {
		t.last = keys
	} else if t.last == nil {
		return nil, err
	}
	return &http.Response{StatusCode: http.StatusOK, Header: http.Header{}, Body: io.NopCloser(bytes.NewReader(t.last)), Request: r}, nil
}

func (t *keyTransport) fetch(r *http.Request) ([]byte, error) {
	ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
	defer cancel()
	if err := t.limiter.Wait(ctx); err != nil {
		return nil, err
	}
	resp, err := t.next.RoundTrip(r.WithContext(ctx))
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	keys, err := io.ReadAll(io.LimitReader(resp.Body, maxKeysSize))
	if err == nil && (resp.StatusCode != http.StatusOK || !json.Valid(keys)) {
		err = fmt.Errorf("the answer with the status %s has no keys", resp.Status)
	}
	return keys, err
}

// mayLackKeys reports whether the provider may have a key that this node could not fetch.
func (t *keyTransport) mayLackKeys() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.isStale
}

const (
	// maxClockOffset is small beside the shortest usual lifetime of a token, which is five minutes.
	maxClockOffset = 30 * time.Second
	// refusalMemory is how long a token for another audience is reported.
	refusalMemory = 15 * time.Minute
)

// Fault is a mistake in the set-up of single sign-on, with advice for the operator.
type Fault struct{ Text, Help string }

// Diagnose asks the provider whether it agrees with the settings. redirectURL is empty if this node has no console.
func (p *Provider) Diagnose(ctx context.Context, redirectURL string) (faults []Fault) {
	p.mu.Lock()
	refusal, failure := p.wrongAudience, p.userInfoFailure
	p.mu.Unlock()
	if failure != nil {
		faults = append(faults, p.explainFailure(failure))
	}
	if refusal != nil && time.Since(refusal.at) < refusalMemory {
		faults = append(faults, Fault{
			"A caller was refused, because " + refusal.Error(),
			"If that caller should have access, let the provider add an accepted audience to its tokens, or add its audience to oidc.audience.",
		})
	}
	found, err := oidc.NewProvider(oidc.ClientContext(ctx, p.client), p.cfg.Issuer)
	if err != nil {
		return append(faults, p.explainFailure(err))
	}
	if found.Endpoint().AuthURL == "" { // an issuer for machines, such as Kubernetes
		return faults
	}
	// The provider checks the client and its redirect address before it notices that nobody is signed in.
	page := p.newOAuthConfig(found.Endpoint(), redirectURL).AuthCodeURL("doctor",
		oauth2.SetAuthURLParam("prompt", "none"), oauth2.S256ChallengeOption(oauth2.GenerateVerifier()))
	status, date, err := p.requestPage(ctx, page)
	if err != nil {
		return append(faults, p.explainFailure(err))
	}
	if redirectURL != "" && status >= http.StatusBadRequest && status < http.StatusInternalServerError {
		faults = append(faults, Fault{
			fmt.Sprintf("The identity provider refuses the client %q with the redirect address %s", p.cfg.ClientID, redirectURL),
			"Check oidc.client_id, and register that redirect address for the client. If browsers reach the console at another address, set console.url.",
		})
	}
	if offset := time.Since(date).Abs(); !date.IsZero() && offset > maxClockOffset {
		faults = append(faults, Fault{
			fmt.Sprintf("The clocks of this node and the identity provider differ by %s", offset.Round(time.Second)),
			"Tokens then expire too early or too late. Synchronize both clocks with NTP.",
		})
	}
	return faults
}

func (p *Provider) explainFailure(err error) Fault {
	if mismatch, ok := errors.AsType[*oidc.IssuerMismatchError](err); ok {
		return Fault{
			fmt.Sprintf("The identity provider calls itself %.200q, but oidc.issuer is %q", mismatch.Discovered, mismatch.Provided),
			"Set oidc.issuer to exactly the provider's name, and restart the node.",
		}
	}
	return Fault{
		fmt.Sprintf("The identity provider at %s cannot be used: %.200q", p.cfg.Issuer, err),
		"Nobody can sign in with an account. API keys and the local socket still work. Check the provider, oidc.issuer and oidc.cafile.",
	}
}

// requestPage returns the status of a page, and the time of its server if that sends one.
func (p *Provider) requestPage(ctx context.Context, page string) (status int, date time.Time, _ error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, page, nil)
	if err != nil {
		return 0, date, err
	}
	resp, err := p.client.Do(req)
	if err != nil {
		return 0, date, err
	}
	defer resp.Body.Close()
	date, _ = http.ParseTime(resp.Header.Get("Date")) // the zero time without one
	return resp.StatusCode, date, nil
}
