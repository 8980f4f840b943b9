package listener

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/textfile"
)

// RevocationList describes a certificate revocation list that is in use.
type RevocationList struct {
	Path, Issuer string
	// NextUpdate is zero if the list has none. An overdue list stays in use.
	ThisUpdate, NextUpdate time.Time
	// IsUnused: the port asks for no client certificate. If it has no CA file either, only Path is known.
	IsUnused bool
}

// revocations are the (issuer, serial number) pairs that CRLs name.
type revocations map[[2]string]struct{}

// has reports whether a certificate was revoked.
func (r revocations) has(c *x509.Certificate) bool {
	_, ok := r[[2]string{string(c.RawIssuer), c.SerialNumber.String()}]
	return ok
}

// parseCRL reads the revocation lists of a file, each signed by one of the CAs.
func parseCRL(path string, data []byte, cas []*x509.Certificate) (revocations, []RevocationList, error) {
	lists, err := textfile.RevocationLists(data)
	if err != nil {
		return nil, nil, err
	}
	revoked := revocations{}
	var described []RevocationList
	for _, list := range lists {
		issuers := listIssuerNames(list, cas)
		if issuers == nil {
			return nil, nil, errors.New("revocation list is not signed by a CA in cafile")
		}
		for _, e := range list.RevokedCertificateEntries {
			for _, issuer := range issuers {
				revoked[[2]string{issuer, e.SerialNumber.String()}] = struct{}{}
			}
		}
		described = append(described, RevocationList{Path: path, Issuer: list.Issuer.String(), ThisUpdate: list.ThisUpdate, NextUpdate: list.NextUpdate})
	}
	return revoked, described, nil
}

// listIssuerNames returns the encodings of the name of the CA that has signed a list, or nil if none of cas has. A verified certificate
// repeats the bytes of its CA's subject, but tools such as cfssl write that name with another string type in a list.
func listIssuerNames(list *x509.RevocationList, cas []*x509.Certificate) (names []string) {
	for _, ca := range cas {
		if list.CheckSignatureFrom(ca) == nil {
			names = append(names, string(ca.RawSubject), string(list.RawIssuer))
		}
	}
	return slices.Compact(names)
}

// verifyChains returns an error unless one of the chains is short enough and free of revoked
// certificates. Without chains no client certificate was required.
func verifyChains(chains [][]*x509.Certificate, revoked revocations, depth int) error {
	if len(chains) == 0 {
		return nil
	}
	var fault string
	for _, chain := range chains {
		if depth >= 0 && len(chain)-2 > depth {
			continue
		}
		switch i := slices.IndexFunc(chain, revoked.has); i {
		case -1:
			return nil
		case 0:
			fault = "is revoked"
		default:
			fault = "depends on the revoked " + describeCertificate(chain[i])
		}
	}
	if fault == "" {
		fault = fmt.Sprintf("has more than %d intermediate certificates (the listener option depth sets this limit)", depth)
	}
	return fmt.Errorf("%s %s", describeCertificate(chains[0][0]), fault)
}

// describeCertificate names a certificate for the log. It shortens the values, because a stranger may have chosen them.
func describeCertificate(c *x509.Certificate) string {
	return fmt.Sprintf("certificate %.64q (serial number %.20X)", commonName(c), c.SerialNumber.Bytes())
}

// check applies the current revocation lists to verified chains.
func (s *secrets) check(chains [][]*x509.Certificate) error {
	if verify := s.good.Load().VerifyConnection; verify != nil {
		return verify(tls.ConnectionState{VerifiedChains: chains})
	}
	return nil
}

// refuseRevoked guards the handler of an https listener, whose connections can outlast a reload.
func (e *entry) refuseRevoked(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		webConnOf(connOf(r)).state.Store(r.TLS) // before the check, so that either it or closeRevoked sees a new list
		if err := e.secrets.check(r.TLS.VerifiedChains); err != nil {
			e.logRejection(err, "peer", r.RemoteAddr)
			panic(http.ErrAbortHandler) // closes the connection, as the handshake would have done
		}
		next.ServeHTTP(w, r)
	})
}

// closeRevoked closes the https connections whose certificates are revoked.
func (e *entry) closeRevoked() {
	e.mu.Lock()
	conns := slices.Collect(maps.Keys(e.conns))
	e.mu.Unlock()
	for _, c := range conns {
		w := webConnOf(c)
		if w == nil || w.state.Load() == nil {
			continue
		}
		if err := e.secrets.check(w.state.Load().VerifiedChains); err != nil {
			e.log.Info("connection closed by the broker", "peer", c.RemoteAddr().String(), "reason", err)
			c.Close()
		}
	}
}
