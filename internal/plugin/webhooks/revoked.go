package webhooks

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/outbound"
	"github.com/mqadmin/mqadmin/internal/base/textfile"
)

// revocations checks certificates against the lists that they name. A list is fetched
// when it is needed and kept until its authority publishes the next one.
type revocations struct {
	client *http.Client
	mu     sync.Mutex // guards lists
	lists  map[string]*x509.RevocationList
}

const (
	crlTimeout = 5 * time.Second
	// maxCRL is above the largest list of a public authority.
	maxCRL = 64 << 20
	// maxCRLAge is how long a list without an end is kept.
	maxCRLAge = time.Hour
)

func newRevocations() *revocations {
	// A list is fetched rarely, so an idle connection would only outlive the plugin.
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}
	return &revocations{client: &http.Client{Transport: transport, Timeout: crlTimeout}, lists: map[string]*x509.RevocationList{}}
}

// verify returns a check of connections that comes after another, which may be nil.
func (r *revocations) verify(before func(tls.ConnectionState) error) func(tls.ConnectionState) error {
	return func(cs tls.ConnectionState) (err error) {
		if before != nil {
			if err = before(cs); err != nil {
				return err
			}
		}
		for _, chain := range cs.VerifiedChains {
			if err = r.check(chain); err == nil {
				return nil
			}
		}
		return err
	}
}

// check refuses a chain with a revoked certificate, or whose revocation list cannot be fetched. A
// certificate without the address of a list cannot be revoked.
func (r *revocations) check(chain []*x509.Certificate) error {
	for i, c := range chain[:len(chain)-1] {
		if len(c.CRLDistributionPoints) == 0 {
			continue
		}
		list, err := r.list(c.CRLDistributionPoints, chain[i+1])
		if err != nil {
			return fmt.Errorf("cannot check whether the endpoint's certificate is revoked: %w; to skip this check, set %s.use_crls = off", err, Name)
		}
		for _, e := range list.RevokedCertificateEntries {
			if e.SerialNumber.Cmp(c.SerialNumber) == 0 {
				return errors.New("the endpoint's certificate is revoked: renew it")
			}
		}
	}
	return nil
}

// list returns the revocation list of an issuer from the first place that has it.
func (r *revocations) list(places []string, issuer *x509.Certificate) (*x509.RevocationList, error) {
	err := errors.New("the certificate has no HTTP URL for its revocation list")
	for _, place := range places {
		if !strings.HasPrefix(place, "http://") {
			continue
		}
		r.mu.Lock()
		list := r.lists[place]
		r.mu.Unlock()
		if list != nil && time.Now().Before(list.NextUpdate) && list.CheckSignatureFrom(issuer) == nil {
			return list, nil
		}
		if list, err = r.fetch(place); err != nil {
			continue
		}
		if err = list.CheckSignatureFrom(issuer); err != nil {
			err = fmt.Errorf("revocation list at %s: %w", place, err)
			continue
		}
		if list.NextUpdate.IsZero() {
			list.NextUpdate = time.Now().Add(maxCRLAge)
		}
		r.mu.Lock()
		r.lists[place] = list
		r.mu.Unlock()
		return list, nil
	}
	return nil, err
}

func (r *revocations) fetch(place string) (*x509.RevocationList, error) {
	req, err := http.NewRequestWithContext(context.Background(), http.MethodGet, place, nil)
	if err != nil {
		return nil, err
	}
	resp, err := r.client.Do(req)
	if err != nil {
		return nil, outbound.FindRoute(r.client.Transport, req.URL).Annotate(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		route := outbound.FindResponseRoute(r.client.Transport, resp.Request.URL)
		return nil, fmt.Errorf("could not fetch the revocation list at %s: status %s%s", place, resp.Status, route.Advice())
	}
	data, err := io.ReadAll(io.LimitReader(resp.Body, maxCRL))
	if err != nil {
		return nil, fmt.Errorf("revocation list at %s: %w", place, err)
	}
	return textfile.ParseRevocationList(data)
}
