package sso

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
)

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
