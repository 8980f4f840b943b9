package listener

import (
	"crypto/x509"
	"encoding/asn1"
	"slices"
	"testing"

	"github.com/mqadmin/mqadmin/internal/test/kit/certtest"
)

func openWithList(t *testing.T, c TLS, cas, list []byte) *Secrets {
	t.Helper()
	own := certtest.SelfSigned("broker")
	files := map[string][]byte{"cert": own.PEM, "key": own.KeyPEM, "ca": cas, "crl": list}
	c.CertFile, c.KeyFile, c.CRLFile = "cert", "key", "crl"
	s, err := OpenSecrets("l", c, func(name string) ([]byte, error) { return files[name], nil })
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestListAppliesToItsSigner(t *testing.T) {
	ca, other := certtest.NewCA(), certtest.NewCA().NewIntermediate("parent").NewIntermediate("other")
	revoked, valid, sameSerial := ca.Issue("revoked"), ca.Issue("valid"), other.Issue("other")
	for _, stringType := range []byte{asn1.TagPrintableString, asn1.TagUTF8String} {
		renamed := *ca.X509
		renamed.RawSubject = slices.Clone(renamed.RawSubject)
		renamed.RawSubject[len(renamed.RawSubject)-len(renamed.Subject.CommonName)-2] = stringType
		signer := &certtest.CA{Certificate: &certtest.Certificate{X509: &renamed, Key: ca.Key}}
		s := openWithList(t, TLS{CAFile: "ca", RequireCertificate: true}, slices.Concat(other.PEM, ca.PEM), signer.CRL(revoked))
		for name, c := range map[string]struct {
			chain     []*x509.Certificate
			isRefused bool
		}{
			"revoked":                     {[]*x509.Certificate{revoked.X509, ca.X509}, true},
			"revoked, and itself trusted": {[]*x509.Certificate{revoked.X509}, true},
			"valid":                       {[]*x509.Certificate{valid.X509, ca.X509}, false},
			"same number of another CA":   {[]*x509.Certificate{sameSerial.X509, other.X509}, false},
		} {
			if err := s.Check([][]*x509.Certificate{c.chain}); (err != nil) != c.isRefused {
				t.Errorf("string type %d, %s: %v", stringType, name, err)
			}
		}
	}
}

func TestListWithoutClientCertificatesIsUnused(t *testing.T) {
	ca := certtest.NewCA()
	for _, c := range []TLS{{}, {CAFile: "ca"}, {CAFile: "ca", RequestCertificate: true}, {CAFile: "ca", RequireCertificate: true}} {
		lists := openWithList(t, c, ca.PEM, ca.CRL()).RevocationLists()
		if len(lists) != 1 || lists[0].IsUnused == (c.RequireCertificate || c.RequestCertificate) {
			t.Errorf("%+v: %+v", c, lists)
		}
	}
}
