package webhooks

import (
	"crypto/x509"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/test/kit/certtest"
)

// TestRevoked: a revoked certificate is refused, and so is one whose list cannot be fetched.
func TestRevoked(t *testing.T) {
	a, stranger := certtest.NewCA(), certtest.NewCA()
	var revoked *certtest.Certificate
	list := func(signer *certtest.CA) []byte {
		block, _ := pem.Decode(signer.CRL(revoked))
		return block.Bytes
	}
	asked := 0
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked++
		switch r.URL.Path {
		case "/list":
			_, _ = w.Write(list(a))
		case "/foreign":
			_, _ = w.Write(list(stranger))
		default:
			http.NotFound(w, r)
		}
	}))
	defer s.Close()
	issue := func(urls ...string) *certtest.Certificate { return a.Issue("h", certtest.CRLAt(urls...)) }
	revoked = issue(s.URL + "/list")
	r := newRevocations()
	for _, tc := range []struct {
		cert *certtest.Certificate
		want string
	}{
		{issue(), ""},
		{issue(s.URL + "/list"), ""},
		{issue(s.URL+"/none", s.URL+"/list"), ""},
		{revoked, "is revoked: renew it"},
		{issue(s.URL + "/none"), "status 404 Not Found; to skip this check, set vmq_webhooks.use_crls = off"},
		{issue(s.URL + "/foreign"), "list at " + s.URL + "/foreign"},
		{issue("ldap://h/x"), "no HTTP URL"},
	} {
		err := r.check([]*x509.Certificate{tc.cert.X509, a.X509})
		if (err == nil) != (tc.want == "") || err != nil && !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%v: %v, want %q", tc.cert.X509.CRLDistributionPoints, err, tc.want)
		}
	}
	if asked != 4 {
		t.Errorf("lists were fetched %d times: a good one is kept", asked)
	}
}
