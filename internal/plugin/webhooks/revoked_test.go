package webhooks

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"math/big"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

// authority signs certificates that name the list at crlURL, "" for none.
type authority struct {
	t    *testing.T
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

func newAuthority(t *testing.T) *authority {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	a := &authority{t: t, key: key}
	a.cert = &x509.Certificate{
		Subject: pkix.Name{CommonName: "ca"}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}
	a.cert = a.sign(1, a.cert)
	return a
}

func (a *authority) sign(serial int64, template *x509.Certificate) *x509.Certificate {
	a.t.Helper()
	template.SerialNumber, template.NotBefore, template.NotAfter = big.NewInt(serial), time.Now().Add(-time.Hour), time.Now().Add(time.Hour)
	der, err := x509.CreateCertificate(rand.Reader, template, a.cert, &a.key.PublicKey, a.key)
	if err != nil {
		a.t.Fatal(err)
	}
	c, err := x509.ParseCertificate(der)
	if err != nil {
		a.t.Fatal(err)
	}
	return c
}

func (a *authority) chain(serial int64, crlURL ...string) []*x509.Certificate {
	return []*x509.Certificate{a.sign(serial, &x509.Certificate{Subject: pkix.Name{CommonName: "h"}, CRLDistributionPoints: crlURL}), a.cert}
}

// TestRevoked: a revoked certificate is refused, and so is one whose list cannot be fetched.
func TestRevoked(t *testing.T) {
	a, stranger := newAuthority(t), newAuthority(t)
	list := func(signer *authority) []byte {
		der, err := x509.CreateRevocationList(rand.Reader, &x509.RevocationList{
			Number: big.NewInt(1), ThisUpdate: time.Now(), NextUpdate: time.Now().Add(time.Hour),
			RevokedCertificateEntries: []x509.RevocationListEntry{{SerialNumber: big.NewInt(7), RevocationTime: time.Now()}},
		}, signer.cert, signer.key)
		if err != nil {
			t.Fatal(err)
		}
		return der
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
	r := newRevocations()
	defer r.client.CloseIdleConnections()
	for _, tc := range []struct {
		chain []*x509.Certificate
		want  string
	}{
		{a.chain(8), ""},
		{a.chain(8, s.URL+"/list"), ""},
		{a.chain(9, s.URL+"/none", s.URL+"/list"), ""},
		{a.chain(7, s.URL+"/list"), "is revoked: renew it"},
		{a.chain(8, s.URL+"/none"), "status 404 Not Found; to skip this check, set vmq_webhooks.use_crls = off"},
		{a.chain(8, s.URL+"/foreign"), "list at " + s.URL + "/foreign"},
		{a.chain(8, "ldap://h/x"), "no HTTP URL"},
	} {
		err := r.check(tc.chain)
		if (err == nil) != (tc.want == "") || err != nil && !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%v: %v, want %q", tc.chain[0].CRLDistributionPoints, err, tc.want)
		}
	}
	if asked != 4 {
		t.Errorf("lists were fetched %d times: a good one is kept", asked)
	}
}
